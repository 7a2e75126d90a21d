//! Takeovers of a bucket that has evicted records: after lost or older metadata, and from a copy of the disks.
#![expect(clippy::disallowed_methods, reason = "a test adds a file to a log")]

use std::path::Path;

use anyhow::{Context as _, Result};
use ottla_protocol::ErrorCode;
use tempfile::TempDir;
use testkit::{Broker, wait};

use super::tiering::{evict_events, first_fetch, launcher, node_with_events, offsets};
use super::{failure, json, ottla, records};

/// A bucket that a copy of a node's disks has taken over. Both have evicted a record of their own at offset 330 of `events`.
struct Fork {
    bucket: TempDir,
    /// Its directory `stale` has the bucket from before those records.
    copies: TempDir,
}

impl Fork {
    /// Also returns the node, back on its own disks, and its records.
    fn create() -> Result<(Fork, Broker, Vec<String>)> {
        Fork::with(|_| ())
    }

    /// The same, after `last_act` with the broker of the copy.
    fn with(last_act: fn(&str)) -> Result<(Fork, Broker, Vec<String>)> {
        let fork = Fork { bucket: tempfile::tempdir()?, copies: tempfile::tempdir()? };
        let (mut node, _) = node_with_events(fork.bucket.path())?;
        let write_and_evict = |broker: &str, value: &str| {
            ottla(broker, "produce events", value);
            wait::until("it is evicted", || (offsets(broker, "events") == [0, 331, 331]).then_some(()));
        };

        fork.while_stopped(&mut node, "cp -a $DATA old && cp -a $BUCKET stale")?;
        write_and_evict(&node.bootstrap(), "real");
        let real = records(&node.bootstrap(), "events", "%o %T %s");

        fork.while_stopped(&mut node, "mv $DATA real && mv old $DATA")?;
        ottla(&node.bootstrap(), "backup attach --take-over", "");
        write_and_evict(&node.bootstrap(), "other");
        last_act(&node.bootstrap());
        fork.while_stopped(&mut node, "rm -r $DATA && mv real $DATA")?;
        Ok((fork, node, real))
    }

    fn while_stopped(&self, node: &mut Broker, commands: &str) -> Result<()> {
        node.stop()?;
        let (data, objects) = (node.data_dir().display().to_string(), self.bucket.path().display().to_string());
        crate::manual::run(self.copies.path(), &[("DATA", &data), ("BUCKET", &objects)], commands).expect(commands);
        node.start()
    }
}

/// Deletes all records of `events`, also from the newest restore point.
fn delete_events(broker: &str) {
    let [.., end] = offsets(broker, "events");
    ottla(broker, &format!("topic delete-records events --before {end} --yes"), "");
    ottla(broker, "backup now", "");
}

/// Stops `node`, deletes the files `lost` from its log directory, and rebuilds its metadata.
fn rebuild(node: &mut Broker, lost: &str) -> Result<()> {
    node.stop()?;
    let commands = format!("rm -r {lost} && ottla quorum rebuild --override log.dirs=$PWD --single-node --yes");
    crate::manual::run(node.data_dir(), &[], &commands).expect("the metadata is rebuilt");
    Ok(())
}

/// Restarts `node`, and copies its metadata to `directory` meanwhile.
fn save_metadata(node: &mut Broker, directory: &Path) -> Result<()> {
    node.stop()?;
    let data = node.data_dir().display().to_string();
    crate::manual::run(directory, &[("DATA", &data)], "cp -a $DATA/__cluster_metadata-0 .").expect("it is copied");
    node.start()
}

/// Restarts `node` with the metadata in `directory`.
fn restore_metadata(node: &mut Broker, directory: &Path) -> Result<()> {
    node.stop()?;
    let data = node.data_dir().display().to_string();
    let commands = "rm -r $DATA/__cluster_metadata-0 && mv __cluster_metadata-0 $DATA \
        && ottla quorum recover --override log.dirs=$DATA --yes";
    crate::manual::run(directory, &[("DATA", &data)], commands).expect("the quorum is recovered");
    node.start()
}

fn newest_point(broker: &str) -> u64 {
    json(broker, "backup now")["number"].as_u64().expect("a point has a number")
}

#[test]
fn metadata_that_is_lost_learns_of_the_evicted_records_from_the_bucket() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, before) = node_with_events(bucket.path())?;
    let last_point = newest_point(&node.bootstrap());
    rebuild(&mut node, "__cluster_metadata-0")?;

    // At first the bucket is not mounted either, for so long that the point numbers pass the real ones.
    let (objects, elsewhere) = (bucket.path().display().to_string(), tempfile::tempdir()?);
    for commands in ["mv $BUCKET whole && mkdir $BUCKET", "rm -rf $BUCKET && mv whole $BUCKET"] {
        crate::manual::run(elsewhere.path(), &[("BUCKET", &objects)], commands).expect(commands);
        node.start()?;
        if commands.contains("mkdir") {
            wait::until("it has more points", || (newest_point(&node.bootstrap()) > last_point + 10).then_some(()));
        }
        assert_eq!(first_fetch(&node)?, ErrorCode::KafkaStorageError.code(), "no consumer may skip the records");
        assert!(failure(&node.bootstrap(), "cluster resume-deletion --yes").contains("the metadata has forgotten"));
        node.stop()?;
    }

    node.start()?;
    let broker = &node.bootstrap();
    assert!(failure(broker, "backup now").contains("--take-over"));
    ottla(broker, "backup attach --take-over", "");
    ottla(broker, "backup now", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    Ok(())
}

#[test]
fn older_metadata_does_not_advise_deleting_records_that_a_later_point_has() -> Result<()> {
    let (bucket, copies) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let (mut node, _) = node_with_events(bucket.path())?;
    save_metadata(&mut node, copies.path())?;
    ottla(&node.bootstrap(), "produce events", "later");
    wait::until("it is evicted", || (offsets(&node.bootstrap(), "events") == [0, 331, 331]).then_some(()));
    let before = records(&node.bootstrap(), "events", "%o %T %s");
    restore_metadata(&mut node, copies.path())?;

    let broker = &node.bootstrap();
    let has_gap = |problems: &String| problems.contains("offsets 330 to 330 of events-0");
    let problems = wait::until("the gap is a problem", || Some(failure(broker, "cluster describe")).filter(has_gap));
    assert!(!problems.contains("delete-records"), "{problems}");

    ottla(broker, "backup attach --take-over", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    Ok(())
}

#[test]
fn a_node_with_a_new_cluster_id_finds_its_evicted_records_and_reports_configs_that_they_rule_out() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, before) = node_with_events(bucket.path())?;
    rebuild(&mut node, "__cluster_metadata-0 meta.properties")?;
    node.start()?;

    let broker = &node.bootstrap();
    ottla(broker, "topic alter events --set cleanup.policy=compact", "");
    ottla(broker, "backup attach --take-over", "");
    ottla(broker, "backup now", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    assert!(failure(broker, "backup status").contains("events has cleanup.policy=compact"));
    Ok(())
}

#[test]
fn a_takeover_keeps_the_records_of_its_own_disks_and_needs_all_of_them() -> Result<()> {
    let (fork, mut node, expected) = Fork::create()?;
    fork.while_stopped(&mut node, "mv $BUCKET whole && mv stale $BUCKET")?;
    assert!(failure(&node.bootstrap(), "backup attach --take-over").contains("events-0 before offset 331"));

    fork.while_stopped(&mut node, "rm -r $BUCKET && mv whole $BUCKET")?;
    ottla(&node.bootstrap(), "backup attach --take-over", "");
    ottla(&node.bootstrap(), "backup now", "");
    assert_eq!((expected.len(), records(&node.bootstrap(), "events", "%o %T %s")), (201, expected));
    Ok(())
}

#[test]
fn the_point_before_a_missing_or_corrupt_one_serves_the_evicted_records() -> Result<()> {
    for damage in ["rm", "truncate --size=-1"] {
        let bucket = tempfile::tempdir()?;
        let (mut node, before) = node_with_events(bucket.path())?;
        ottla(&node.bootstrap(), "backup now", "");
        ottla(&node.bootstrap(), "backup now", "");
        ottla(&node.bootstrap(), "backup detach", "");
        node.stop()?;
        let command = format!("{damage} $(ls -d points/* | tail -1)");
        crate::manual::run(bucket.path(), &[], &command).expect("the newest point is damaged");
        node.start()?;

        let broker = &node.bootstrap();
        ottla(broker, "backup attach --take-over", "");
        ottla(broker, "backup now", "");
        assert_eq!(records(broker, "events", "%o %T %s"), before, "after {damage}");
    }
    Ok(())
}

#[test]
fn a_bucket_that_has_gone_back_to_the_history_of_a_copy_is_not_taken_over() -> Result<()> {
    let (fork, mut node, expected) = Fork::create()?;
    fork.while_stopped(&mut node, "cp -a $BUCKET of_copy")?;
    ottla(&node.bootstrap(), "backup attach --take-over", "");
    ottla(&node.bootstrap(), "backup now", "");

    fork.while_stopped(&mut node, "mv $BUCKET whole && mv of_copy $BUCKET")?;
    assert!(failure(&node.bootstrap(), "backup attach --take-over").contains("events-0 before offset 331"));

    fork.while_stopped(&mut node, "rm -r $BUCKET && mv whole $BUCKET")?;
    assert_eq!(records(&node.bootstrap(), "events", "%o %T %s"), expected);
    Ok(())
}

#[test]
fn of_two_histories_a_rebuilt_node_serves_its_own() -> Result<()> {
    let (_fork, mut node, expected) = Fork::create()?;
    rebuild(&mut node, "__cluster_metadata-0")?;
    node.start()?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    ottla(&node.bootstrap(), "backup now", "");
    assert_eq!(records(&node.bootstrap(), "events", "%o %T %s"), expected);
    Ok(())
}

#[test]
fn of_two_histories_a_node_that_cannot_tell_its_own_serves_neither() -> Result<()> {
    let (_fork, mut node, expected) = Fork::create()?;
    rebuild(&mut node, "__cluster_metadata-0 events-0/evicted-*")?;
    node.start()?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    assert_eq!(save_forgotten_events(&node)?, expected);
    Ok(())
}

#[test]
fn no_consumer_of_a_rebuilt_node_waits_for_evicted_records_that_it_has_deleted() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (mut node, _) = node_with_events(bucket.path())?;
    delete_events(&node.bootstrap());
    rebuild(&mut node, "__cluster_metadata-0")?;
    // As if it had stopped before its next retention check.
    std::fs::write(node.data_dir().join("events-0/evicted"), "")?;
    node.start()?;

    let broker = &node.bootstrap();
    ottla(broker, "backup attach --take-over", "");
    wait::until("the log start is known", || (offsets(broker, "events") == [330; 3]).then_some(()));
    assert_eq!(first_fetch(&node)?, ErrorCode::OffsetOutOfRange.code());
    ottla(broker, "cluster resume-deletion --yes", "");
    Ok(())
}

#[test]
fn a_rebuilt_node_does_not_skip_evicted_records_that_a_copy_has_deleted() -> Result<()> {
    let (_fork, mut node, expected) = Fork::with(delete_events)?;
    rebuild(&mut node, "__cluster_metadata-0")?;
    node.start()?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    assert_eq!(save_forgotten_events(&node)?, expected);
    Ok(())
}

/// A node whose metadata has gone back to before `events` existed, and the evicted records of that topic.
fn node_that_forgot_events(bucket: &Path) -> Result<(Broker, Vec<String>)> {
    let copies = tempfile::tempdir()?;
    let mut node = launcher(bucket).start()?;
    ottla(&node.bootstrap(), "backup now", "");
    save_metadata(&mut node, copies.path())?;
    let before = evict_events(&node.bootstrap())?;
    restore_metadata(&mut node, copies.path())?;
    Ok((node, before))
}

#[test]
fn the_operator_is_told_to_adopt_a_forgotten_tiered_topic_before_the_takeover() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (node, before) = node_that_forgot_events(bucket.path())?;

    let broker = &node.bootstrap();
    assert!(failure(broker, "backup now").contains("first run `ottla log stray adopt TOPIC` for those of events"));
    ottla(broker, "log stray adopt events", "");
    assert!(!failure(broker, "backup now").contains("adopt"));

    ottla(broker, "backup attach --take-over", "");
    assert_eq!(records(broker, "events", "%o %T %s"), before);
    Ok(())
}

#[test]
fn a_topic_that_is_adopted_after_a_takeover_does_not_skip_its_evicted_records() -> Result<()> {
    let bucket = tempfile::tempdir()?;
    let (node, before) = node_that_forgot_events(bucket.path())?;

    ottla(&node.bootstrap(), "backup attach --take-over", "");
    ottla(&node.bootstrap(), "log stray adopt events", "");
    assert_eq!(save_forgotten_events(&node)?, before);
    Ok(())
}

/// Checks that the consumers of `events` wait, and returns its records in the first kept point.
fn save_forgotten_events(node: &Broker) -> Result<Vec<String>> {
    let broker = &node.bootstrap();
    ottla(broker, "backup now", "");
    assert_eq!(first_fetch(node)?, ErrorCode::KafkaStorageError.code(), "no consumer may skip the records");
    assert!(failure(broker, "cluster resume-deletion --yes").contains("the metadata has forgotten"));

    let points = ottla(broker, "backup list", "");
    let kept = points.lines().rfind(|line| line.contains("kept")).and_then(|line| line.split_whitespace().next());
    ottla(broker, &format!("topic restore events --point {} --as saved", kept.context("no point is kept")?), "");
    Ok(records(broker, "saved", "%o %T %s"))
}
