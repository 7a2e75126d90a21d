//! Node 1 gains and loses log directories, and its partitions move between them.

use std::path::Path;

use anyhow::{Context as _, Result};

use crate::routine::judge;
use crate::routine::site::{ORDERS, Site};

pub(in crate::routine) fn add(site: &mut Site) -> Result<()> {
    append_directory(site)?;
    site.create_topic("later", 2, "")
}

/// Follows "Retire a disk" of the manual.
pub(in crate::routine) fn add_and_retire(site: &mut Site) -> Result<()> {
    append_directory(site)?;
    let paths = site.node(1).paths();
    relocate_to(site, &paths[paths.len() - 1])?;
    judge::check(site)?;

    relocate_to(site, &paths[0])?;
    site.while_stopped(1, |site| {
        site.node(1).log_dirs.pop();
        Ok(())
    })
}

pub(in crate::routine) fn reorder(site: &mut Site) -> Result<()> {
    site.while_stopped(1, |site| {
        site.node(1).log_dirs.reverse();
        Ok(())
    })
}

pub(in crate::routine) fn relocate(site: &mut Site) -> Result<()> {
    let paths = site.node(1).paths();
    paths.iter().try_for_each(|path| relocate_to(site, path))
}

pub(in crate::routine) fn move_by_hand(site: &mut Site) -> Result<()> {
    site.while_stopped(1, |site| {
        let node = site.node(1);
        let has_it = |name: &&String| node.home.join(name).join("orders-0").exists();
        let from = node.log_dirs.iter().find(has_it).context("no directory has the partition")?;
        let to = node.log_dirs.iter().find(|name| *name != from).context("there is no other directory")?;
        node.shell(&format!("mv {from}/orders-0 {to}/"))
    })
}

fn append_directory(site: &mut Site) -> Result<()> {
    site.while_stopped(1, |site| {
        let name = site.unique_name("disk");
        site.node(1).log_dirs.push(name);
        Ok(())
    })
}

fn relocate_to(site: &Site, directory: &Path) -> Result<()> {
    site.ottla(&format!("partition relocate {} --broker 1 --to {}", ORDERS.0, directory.display())).map(drop)
}
