//! Topics are deleted, grow, shrink and move. In a cluster, node 3 misses the change.

use anyhow::{Result, ensure};

use super::restarts;
use crate::routine::judge;
use crate::routine::site::Site;
use crate::routine::wire::{Partition, Record, retry};

pub(in crate::routine) fn recreate(site: &mut Site) -> Result<()> {
    create_with_records(site, "reborn")?;
    site.delete_topic("reborn")?;
    create_with_records(site, "reborn")?;
    restarts::clean(site)
}

pub(in crate::routine) fn recreate_while_down(site: &mut Site) -> Result<()> {
    create_with_records(site, "reborn")?;
    site.while_stopped(3, |site| {
        site.delete_topic("reborn")?;
        site.create_topic("reborn", 1, "")
    })
}

pub(in crate::routine) fn delete_and_crash(site: &mut Site) -> Result<()> {
    create_with_records(site, "doomed")?;
    site.delete_topic("doomed")?;
    site.node(1).kill()?;
    site.start_nodes(&[1])?;
    judge::wait_until_no_entry(site, |name| name.starts_with("doomed-"))
}

pub(in crate::routine) fn delete_while_down(site: &mut Site) -> Result<()> {
    create_with_records(site, "doomed")?;
    site.while_stopped(3, |site| site.delete_topic("doomed"))?;
    judge::wait_until_no_entry(site, |name| name.starts_with("doomed-"))
}

pub(in crate::routine) fn grow_while_down(site: &mut Site) -> Result<()> {
    create_with_records(site, "grown")?;
    site.while_stopped(3, |site| {
        site.ledger.log(("grown", 1));
        site.ottla("topic alter grown --partitions 2").map(drop)
    })
}

pub(in crate::routine) fn delete_records(site: &mut Site) -> Result<()> {
    create_with_records(site, "trimmed")?;
    delete_first_record(site, "trimmed")?;
    restarts::kill_one(site)
}

pub(in crate::routine) fn delete_records_while_down(site: &mut Site) -> Result<()> {
    create_with_records(site, "trimmed")?;
    site.while_stopped(3, |site| delete_first_record(site, "trimmed"))?;

    // The node must hide the record as a leader too.
    judge::wait_until_healthy(site)?;
    move_to(site, "trimmed", "3,1,2")?;
    retry(|| site.ottla("partition elect-leader trimmed").map(drop))
}

fn delete_first_record(site: &mut Site, topic: &'static str) -> Result<()> {
    site.ottla(&format!("topic delete-records {topic} --before 1 --yes"))?;
    site.ledger.log((topic, 0)).delete_before(1);
    Ok(())
}

/// Only for a single node, because each replica is compacted at its own time.
pub(in crate::routine) fn compact(site: &mut Site) -> Result<()> {
    const TABLE: Partition = ("table", 0);
    site.create_topic(TABLE.0, 1, "--config cleanup.policy=compact --config max.compaction.lag.ms=1")?;
    for key in ["once", "twice", "twice", "last"] {
        let record = Record { key: key.into(), ..site.new_record() };
        site.produce(TABLE, record)?;
    }

    site.ledger.log(TABLE).records.remove(&1);
    retry(|| {
        ensure!(!site.wire().consume(TABLE, 0, 4)?.contains_key(&1), "the older value is not compacted away");
        Ok(())
    })?;
    restarts::kill_one(site)
}

pub(in crate::routine) fn reassign(site: &mut Site) -> Result<()> {
    create_with_records(site, "moved")?;
    for replicas in ["1,2", "3,2"] {
        move_to(site, "moved", replicas)?;
        judge::check(site)?;
    }
    move_to(site, "moved", "1,2,3")
}

pub(in crate::routine) fn reassign_while_down(site: &mut Site) -> Result<()> {
    create_with_records(site, "withdrawn")?;
    site.while_stopped(3, |site| move_to(site, "withdrawn", "1,2"))?;
    judge::check(site)?;
    retry(|| site.node(3).shell("! ls -d */withdrawn-* >&2"))?;

    // Later rows stop nodes, and two replicas would then take no records.
    site.delete_topic("withdrawn")
}

fn move_to(site: &Site, topic: &str, replicas: &str) -> Result<()> {
    site.ottla(&format!("partition reassign {topic} --partition 0 --to {replicas}"))?;
    retry(|| {
        let listed = site.ottla("partition reassignments")?;
        ensure!(listed.starts_with("no reassignments"), "the reassignment does not end: {listed}");
        Ok(())
    })
}

/// Creates a topic with one partition and two records.
fn create_with_records(site: &mut Site, topic: &'static str) -> Result<()> {
    site.create_topic(topic, 1, "")?;
    for _ in 0..2 {
        let record = site.new_record();
        site.produce((topic, 0), record)?;
    }
    Ok(())
}
