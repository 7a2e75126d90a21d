//! Nodes join and leave a cluster of three, by the steps in `docs/operating/cluster.md`.

use std::io::{BufRead as _, BufReader};

use anyhow::{Result, ensure};

use super::restarts;
use crate::routine::judge;
use crate::routine::node::free_address;
use crate::routine::site::Site;

pub(in crate::routine) fn replace_with_the_same_id(site: &mut Site) -> Result<()> {
    site.expected_warnings.extend([
        "controller-disk-replaced",
        "log-dir-missing",
        "node-handshake-failed",
        "client-rejected",
    ]);
    site.node(3).kill()?;
    site.produce_to_all()?;

    let empty = site.unique_name("disk");
    site.node(3).log_dirs = vec![empty];
    site.start_nodes(&[3])
}

pub(in crate::routine) fn replace_with_a_new_id(site: &mut Site) -> Result<()> {
    site.node(3).kill()?;
    site.produce_to_all()?;

    // Node 5 takes the place of node 3 in `controller.quorum.voters`.
    site.node(3).controller_address = None;
    site.add_node(5, &["data"])?;
    site.node(5).controller_address = Some(free_address()?);
    site.start_nodes(&[5])?;
    site.ottla("quorum add 5")?;
    site.ottla("broker decommission 3 --yes")?;
    judge::check(site)?;

    // The others read the new voters.
    restarts::clean(site)
}

pub(in crate::routine) fn add_and_decommission(site: &mut Site) -> Result<()> {
    site.add_node(4, &["data"])?;
    site.start_nodes(&[4])?;
    site.ottla("cluster rebalance --yes")?;
    judge::check(site)?;

    let mut command = site.cli().spawn(&["broker", "decommission", "4", "--yes"])?;
    let mut notes = String::new();
    for line in BufReader::new(command.stderr()).lines() {
        let line = line?;
        if line.contains("stop it now") {
            site.node(4).stop()?;
        }
        notes += &line;
    }
    ensure!(command.end()?.code == Some(0), "the broker is not decommissioned: {notes}");
    Ok(())
}
