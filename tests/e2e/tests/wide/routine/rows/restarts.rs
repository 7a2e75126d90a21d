//! Nodes stop, crash and start.

use anyhow::Result;

use crate::routine::judge;
use crate::routine::site::Site;

/// Restarts one node after the other, as the manual says.
pub(in crate::routine) fn clean(site: &mut Site) -> Result<()> {
    for id in site.ids() {
        judge::wait_until_healthy(site)?;
        site.while_stopped(id, |_| Ok(()))?;
    }
    Ok(())
}

pub(in crate::routine) fn kill_one(site: &mut Site) -> Result<()> {
    site.produce_to_all()?;
    site.node(1).kill()?;
    if site.is_replicated() {
        site.produce_to_all()?;
    }
    site.start_nodes(&[1])
}

pub(in crate::routine) fn kill_all(site: &mut Site) -> Result<()> {
    site.produce_to_all()?;
    let ids = site.kill_all()?;
    site.start_nodes(&ids)
}

pub(in crate::routine) fn kill_twice(site: &mut Site) -> Result<()> {
    kill_all(site)?;
    let ids = site.kill_all()?;
    site.start_nodes(&ids)
}

pub(in crate::routine) fn in_the_same_order(site: &mut Site) -> Result<()> {
    stop_in_turn(site)?;
    site.start_nodes(&[1, 2])?;
    site.start_nodes(&[3])
}

pub(in crate::routine) fn in_reverse_order(site: &mut Site) -> Result<()> {
    stop_in_turn(site)?;
    site.start_nodes(&[3, 2])?;
    site.start_nodes(&[1])
}

/// Leaves node 1 with fewer records than the others.
fn stop_in_turn(site: &mut Site) -> Result<()> {
    site.node(1).stop()?;
    site.produce_to_all()?;
    site.node(2).stop()?;
    site.node(3).stop()
}

pub(in crate::routine) fn suspend_one(site: &mut Site) -> Result<()> {
    site.node(2).suspend()?;
    // The records are acknowledged only once the node has left the ISR.
    site.produce_to_all()?;
    site.node(2).resume()
}
