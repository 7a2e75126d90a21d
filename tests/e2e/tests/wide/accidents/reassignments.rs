//! Reassignments that remove the last intact replica, or the one that reports a loss.
#![expect(clippy::disallowed_methods, reason = "changes the files of the process under test")]

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use testkit::{Cluster, ClusterPlan, OttlaCli, wait};

use crate::queues::support::ottla;

const SEGMENT: &str = "t-0/00000000000000000000.log";
const PROBLEM: &str = "no remaining one has intact";

#[test]
fn the_last_intact_replica_is_kept_and_repairs_a_partition_that_has_continued() -> Result<()> {
    let mut cluster = two_replicas()?;
    let bootstrap = cluster.bootstrap();
    // Broker 1 compares once it is back, and by then broker 2 has nothing in memory.
    cluster.node(1).stop()?;
    ottla(&bootstrap, "partition reassign t --to 2", "")?;
    cluster.node(2).stop()?;
    cluster.node(2).start()?;
    let segment = cluster.node(2).data_dir().join(SEGMENT);
    let position = fs::read(&segment)?.windows(5).position(|bytes| bytes == b"first").expect("it is not compressed");
    fs::File::options().write(true).open(segment)?.write_all_at(b"X", position as u64)?;
    cluster.node(1).start()?;
    wait_for_description(&cluster, 1, PROBLEM);
    ottla(&bootstrap, "produce t", "third")?;

    ottla(&bootstrap, "partition reassign t --to 2,1", "")?;
    wait_until_released(&mut cluster);
    assert_eq!(ottla(&bootstrap, "consume t --exit", "")?, "first\nsecond\nthird\n");

    // With an intact replica, the same reassignment needs no operator.
    cluster.wait_until_in_sync("t");
    ottla(&bootstrap, "partition reassign t --to 2", "")?;
    cluster.node(1).wait_for_log("holding reassigned replica");
    wait_until_released(&mut cluster);
    Ok(())
}

#[test]
fn records_whose_files_the_remaining_replica_has_lost_are_adopted() -> Result<()> {
    let mut cluster = two_replicas()?;
    let bootstrap = cluster.bootstrap();
    cluster.node(1).stop()?;
    ottla(&bootstrap, "partition reassign t --to 2", "")?;
    lose_segment(&mut cluster, 2)?;
    cluster.node(1).start()?;
    wait_for_description(&cluster, 1, PROBLEM);

    ottla(&bootstrap, "log stray adopt t --as saved", "")?;
    assert_eq!(ottla(&bootstrap, "consume saved --exit", "")?, "first\nsecond\n");
    ottla(&bootstrap, "partition acknowledge-loss t", "")?;
    wait_until_released(&mut cluster);
    Ok(())
}

#[test]
fn a_loss_is_reported_after_its_replica_has_moved() -> Result<()> {
    let mut cluster = two_replicas()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "partition reassign t --to 1", "")?;
    cluster.node(2).wait_for_log("deleting stray directory");
    lose_segment(&mut cluster, 1)?;
    ottla(&bootstrap, "produce t", "third")?;
    ottla(&bootstrap, "partition reassign t --to 2", "")?;
    wait::until("the records are gone", || stray(&mut cluster).filter(|it| !it.join("partition.metadata").exists()));
    cluster.node(1).stop()?;
    cluster.node(1).start()?;
    wait_for_description(&cluster, 1, "t-0 at offsets 0 to 1");

    ottla(&bootstrap, "partition acknowledge-loss t", "")?;
    wait_until_released(&mut cluster);
    Ok(())
}

#[test]
fn a_segment_that_comes_back_behind_the_new_replica_is_kept() -> Result<()> {
    let mut cluster = two_replicas()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "partition reassign t --to 1", "")?;
    cluster.node(2).wait_for_log("deleting stray directory");
    let path = cluster.node(1).data_dir().join(SEGMENT);
    let segment = fs::read(&path)?;
    lose_segment(&mut cluster, 1)?;
    ottla(&bootstrap, "produce t", "third")?;
    ottla(&bootstrap, "partition acknowledge-loss t", "")?;

    fs::write(path, segment)?;
    ottla(&bootstrap, "partition reassign t --to 2", "")?;
    wait_for_description(&cluster, 1, PROBLEM);
    ottla(&bootstrap, "log stray adopt t --as saved", "")?;
    assert_eq!(ottla(&bootstrap, "consume saved --exit", "")?, "first\nsecond\nthird\n");
    Ok(())
}

#[test]
fn a_loss_stays_reported_if_only_one_replica_gets_its_segment_back() -> Result<()> {
    let mut cluster = two_replicas()?;
    let bootstrap = cluster.bootstrap();
    ottla(&bootstrap, "partition reassign t --to 1", "")?;
    cluster.node(2).wait_for_log("deleting stray directory");
    let path = cluster.node(1).data_dir().join(SEGMENT);
    let segment = fs::read(&path)?;
    lose_segment(&mut cluster, 1)?;
    ottla(&bootstrap, "produce t", "third")?;
    ottla(&bootstrap, "partition acknowledge-loss t", "")?;
    ottla(&bootstrap, "partition reassign t --to 1,2", "")?;

    cluster.node(1).stop()?;
    fs::write(path, segment)?;
    cluster.node(1).start()?;
    wait_for_description(&cluster, 1, "t-0 at offsets 0 to 1");
    Ok(())
}

#[test]
fn records_that_were_deleted_since_the_move_raise_no_alarm() -> Result<()> {
    let mut cluster = two_replicas()?;
    cluster.node(1).stop()?;
    ottla(&cluster.bootstrap(), "partition reassign t --to 2", "")?;
    ottla(&cluster.bootstrap(), "topic delete-records t --partition 0 --before 1 --yes", "")?;
    cluster.node(1).start()?;
    cluster.node(1).wait_for_log("deleting stray directory");
    wait_until_released(&mut cluster);
    Ok(())
}

#[test]
fn an_unverified_segment_is_replicated_only_once_its_loss_is_acknowledged() -> Result<()> {
    let mut cluster = two_replicas()?;
    let (bootstrap, [first, second]) = (cluster.bootstrap(), [1, 2].map(|id| cluster.node(id).data_dir().to_owned()));
    ottla(&bootstrap, "partition reassign t --to 1", "")?;
    wait::until("broker 2 has no replica", || (!second.join(SEGMENT).exists()).then_some(()));
    cluster.node(1).stop()?;
    let segment = fs::read(first.join(SEGMENT))?;
    fs::remove_dir_all(first.join("t-0"))?;
    cluster.node(1).start()?;
    wait_for_description(&cluster, 1, "has lost records");

    cluster.node(1).stop()?;
    fs::write(first.join(SEGMENT), segment)?;
    cluster.node(1).start()?;
    cluster.node(1).wait_for_log("segment-unverified");
    wait::until("the reassignment begins", || ottla(&bootstrap, "partition reassign t --to 1,2", "").ok());
    wait::until("broker 2 has a replica", || second.join(SEGMENT).exists().then_some(()));
    let copied = || fs::metadata(second.join(SEGMENT)).ok().map(|file| file.len()).filter(|len| *len > 0);
    assert_eq!(wait::observe(Duration::from_secs(2), copied), None);

    ottla(&bootstrap, "partition acknowledge-loss t", "")?;
    wait::until("the segment is replicated", copied);
    Ok(())
}

fn two_replicas() -> Result<Cluster> {
    let cluster = ClusterPlan::dedicated(2, 1).start()?;
    ottla(&cluster.bootstrap(), "topic create t --partitions 1 --replication-factor 2", "")?;
    cluster.wait_until_in_sync("t");
    ottla(&cluster.bootstrap(), "produce t", "first")?;
    ottla(&cluster.bootstrap(), "produce t", "second")?;
    Ok(cluster)
}

fn lose_segment(cluster: &mut Cluster, id: u8) -> Result<()> {
    cluster.node(id).stop()?;
    fs::remove_file(cluster.node(id).data_dir().join(SEGMENT))?;
    cluster.node(id).start()
}

/// The stray directory of broker 1.
fn stray(cluster: &mut Cluster) -> Option<PathBuf> {
    let entries = fs::read_dir(cluster.node(1).data_dir()).expect("the log directory exists");
    entries.flatten().map(|entry| entry.path()).find(|path| path.to_string_lossy().ends_with("-stray"))
}

#[track_caller]
fn wait_until_released(cluster: &mut Cluster) {
    wait::until("the stray is deleted", || stray(cluster).is_none().then_some(()));
    wait_for_description(cluster, 0, "cluster");
}

#[track_caller]
fn wait_for_description(cluster: &Cluster, code: i32, text: &str) {
    let cli = OttlaCli::new(cluster.bootstrap());
    let describe = || cli.run_to_end(&["cluster", "describe"], b"").ok();
    wait::until(text, || describe().filter(|output| output.code == Some(code) && output.stdout.contains(text)));
}
