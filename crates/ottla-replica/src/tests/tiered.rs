//! A follower that returns after its leader has evicted the offsets of its records.

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp, Wait};
use ottla_metadata::LogStart;
use ottla_records::batches;
use ottla_storage::directory::stray_listing;
use ottla_storage::{AbortedTxn, Inventory, Read, ReadRequest, RecordLocation, Retention, TimestampOffset};

use super::node::{config, read_batches};
use super::scripted::{NOW, Script};
use crate::{Error, FirstRecord, Isolation, Partition, RemoteLogs, TimeSearch};

/// The batches from offset 0 on, of one record each.
struct Bucket(Vec<Bytes>);

impl RemoteLogs for Bucket {
    fn read(&self, _: &Partition, request: &ReadRequest, _: Isolation) -> Result<(Read, Vec<AbortedTxn>), Error> {
        let bytes = self.0.get(request.from.0 as usize).ok_or_else(|| Error::LostFromBucket(String::new()))?.clone();
        let base_offset = request.from;
        Ok((Read { bytes, base_offset, end_offset: base_offset + 1, is_hollow: false }, Vec::new()))
    }

    fn find(&self, _: &Partition, _: Range<Offset>, _: TimeSearch) -> Result<Option<TimestampOffset>, Error> {
        unreachable!("no test searches")
    }

    fn copied_end(&self, _: &Partition) -> Result<Option<(Offset, Option<LeaderEpoch>)>, Error> {
        unreachable!("no test lists offsets")
    }

    fn estimate(&self, _: &Partition, offsets: Range<Offset>) -> Option<RecordLocation> {
        Some(RecordLocation { timestamp: Timestamp(7), bytes_to_end: 1000 * (offsets.end - offsets.start) as u64 })
    }

    fn progress(&self) -> Wait {
        unreachable!("no read misses")
    }
}

/// Broker 0 has acknowledged `a` and `b`, of which broker 1 gets `replicated`. That one then leads, and evicts all but the last of its
/// own records. Broker 0 follows it, and cannot reach the bucket yet.
fn after_an_eviction(replicated: usize) -> (Script, Arc<dyn RemoteLogs>) {
    let mut config = config(false);
    config.log.local_retention = Some(Retention { ms: None, bytes: Some(0) });
    let mut script = Script::new(config, &[0]);
    let start = LogStart { offset: Offset::ZERO, leader_epoch: LeaderEpoch(1) };
    (0..3).for_each(|at| script.partition(at).set_recorded_start(Some(start)));
    script.append("a=1 b=1").unwrap();
    (0..replicated).for_each(|_| script.fetch(1));

    script.elect(1, &[1]);
    script.append("c=1 d=1").unwrap();
    let leader = script.partition(1);
    leader.with_log(|log| log.roll(NOW)).unwrap();
    script.append("e=1").unwrap();
    let bucket = Bucket(read_batches(leader, Offset::ZERO).into_iter().map(|stored| stored.bytes).collect());
    let plan = leader.plan_eviction(false, NOW).unwrap().unwrap();
    assert!(leader.evict(&plan, plan.segments[0].0).unwrap());

    script.catch_up(0);
    assert_eq!(script.keys(0), "e");
    (script, Arc::new(bucket))
}

fn connect(partition: &Partition, bucket: &Arc<dyn RemoteLogs>) {
    partition.tier.attach(&Arc::new(OnceLock::from(Arc::downgrade(bucket))));
}

/// For each stray directory of broker 0 after the comparison, true if it is a health problem.
fn verified_strays(script: &Script) -> Vec<bool> {
    while script.partition(0).verify_set_aside() {}
    let strays = stray_listing::directories(&*script.nodes[0].disk, Path::new("/data")).unwrap();
    strays.iter().map(|stray| stray.reason.is_some()).collect()
}

#[test]
fn it_deletes_its_records_once_it_has_found_them_in_the_bucket() {
    let (script, bucket) = after_an_eviction(2);
    assert_eq!(verified_strays(&script), [false]);

    connect(script.partition(0), &bucket);

    assert!(verified_strays(&script).is_empty());
}

#[test]
fn it_keeps_and_reports_acknowledged_records_that_the_leader_had_lost() {
    let (script, bucket) = after_an_eviction(1);

    connect(script.partition(0), &bucket);

    assert_eq!(verified_strays(&script), [true]);
}

#[test]
fn it_keeps_and_reports_records_that_the_bucket_has_lost() {
    let ((script, _), emptied): (_, Arc<dyn RemoteLogs>) = (after_an_eviction(2), Arc::new(Bucket(Vec::new())));

    connect(script.partition(0), &emptied);

    assert_eq!(verified_strays(&script), [true]);
}

#[test]
fn a_retired_replica_is_compared_with_the_bucket() {
    let (script, bucket) = after_an_eviction(1);
    let leader = script.partition(1);
    assert_eq!(leader.inventory(Offset(1)), None);

    connect(leader, &bucket);

    let (read, _) = leader.read_batches(Offset(1)..Offset(2), 1, Isolation::ReadUncommitted).unwrap();
    let headers = batches(read).map(|batch| *batch.unwrap().header()).collect();
    assert_eq!(leader.inventory(Offset(1)), Some(Inventory::Intact(headers)));
}

#[test]
fn the_first_unread_record_is_estimated_once_it_is_evicted() {
    let (script, bucket) = after_an_eviction(2);
    let leader = script.partition(1);
    let first = |start, end| leader.first_record(Offset(start)..Offset(end), Isolation::ReadCommitted).unwrap();
    let FirstRecord::At(local) = first(4, 5) else { panic!("the last record is on disk") };
    assert_eq!([first(0, 5), first(0, 4)], [FirstRecord::At(local), FirstRecord::Unknown], "there is no bucket");

    connect(leader, &bucket);

    let estimate = RecordLocation { timestamp: Timestamp(7), bytes_to_end: 3000 + local.bytes_to_end };
    assert_eq!(first(1, 5), FirstRecord::At(estimate));
    assert_eq!(first(3, 4), FirstRecord::Unknown, "one offset may be a marker");
    assert_eq!(first(5, 5), FirstRecord::None);
}
