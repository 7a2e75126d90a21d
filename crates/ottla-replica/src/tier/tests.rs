//! A tiered partition without a bucket: what it deletes, and what it never passes off as deleted.

use ottla_base::{ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{BatchBuilder, Compression, Header};
use ottla_storage::{LogConfig, Retention};

use super::*;
use crate::partition::tests::{Fixture, NOW, durable_acks, fixture, options};
use crate::{AckLevel, Error, Isolation, PartitionConfig, RequiredAcks};

const LATER: Timestamp = Timestamp(NOW.0 + 1_000_000);

/// Four segments of one record each, of which all but the last are due for eviction, and all for deletion.
fn four_segments() -> Fixture {
    let fixture = fixture(AckLevel::Durable);
    let local_retention = Some(Retention { ms: None, bytes: Some(0) });
    let log = LogConfig { segment_bytes: 100, retention_ms: Some(1), local_retention, ..LogConfig::default() };
    fixture.partition.reconfigure(PartitionConfig { log, ..durable_acks() });
    (0..4).for_each(|producer| append(&fixture, producer));
    fixture
}

fn append(fixture: &Fixture, producer: i64) {
    let mut builder = BatchBuilder::new(Compression::None).producer(ProducerId(producer), ProducerEpoch(0), 0);
    builder.append(NOW, None, Some(b"value"));
    fixture.partition.append(builder.build().bytes(), &options(RequiredAcks::InSyncReplicas)).unwrap();
    fixture.workers.run_all();
}

fn record(partition: &Partition, offset: i64, leader_epoch: i32) {
    partition.set_recorded_start(Some(LogStart { offset: Offset(offset), leader_epoch: LeaderEpoch(leader_epoch) }));
}

fn evict(partition: &Arc<Partition>, end: i64) -> bool {
    partition.evict(&partition.plan_eviction(false, NOW).unwrap().unwrap(), Offset(end)).unwrap()
}

#[test]
fn nothing_is_evicted_before_the_log_start_is_recorded() {
    let Fixture { partition, .. } = &four_segments();
    assert!(!evict(partition, 2));

    record(partition, 0, 1);

    assert!(evict(partition, 2));
    assert_eq!(partition.evicted_offsets(), Offset(0)..Offset(2));
}

#[test]
fn a_log_knows_the_last_batch_that_it_has_evicted() {
    let Fixture { partition, .. } = &four_segments();
    record(partition, 0, 1);
    assert_eq!(partition.log().last_evicted().unwrap(), None);

    for end in [1, 3] {
        let (bytes, _) = partition.read_batches(Offset(end - 1)..Offset(end), 1, Isolation::ReadUncommitted).unwrap();
        assert!(evict(partition, end));
        assert_eq!(partition.log().last_evicted().unwrap(), Some(Header::read(&bytes).unwrap().crc));
    }
}

#[test]
fn an_evicted_record_is_never_out_of_range() {
    let Fixture { partition, .. } = &four_segments();
    record(partition, 1, 1);
    assert!(partition.follow_recorded_start().unwrap() && evict(partition, 2));

    let read = |offset| partition.read_batches(Offset(offset)..Offset::MAX, 1, Isolation::ReadCommitted);
    assert!(matches!(read(0), Err(Error::Log(ottla_storage::Error::OffsetOutOfRange { .. }))));
    assert!(matches!(read(1), Err(Error::BucketUnavailable(_))));
    assert!(!read(2).unwrap().0.is_empty());
}

#[test]
fn only_a_recorded_log_start_deletes() {
    let Fixture { partition, .. } = &four_segments();
    partition.propose_first_start().unwrap();

    assert!(partition.retain(LATER).unwrap().is_empty());
    assert!(matches!(partition.delete_records(Some(Offset(2))), Err(Error::LogStartNotRecorded)));
    assert_eq!(partition.expiry(LATER).unwrap().aged_end, Offset(4));

    record(partition, 2, 1);
    drop(partition.delete_records(Some(Offset(2))).unwrap());
    assert_eq!(partition.evicted_offsets(), Offset(2)..Offset(2));
}

#[test]
fn a_log_start_from_before_a_loss_neither_deletes_nor_hides_later_records() {
    let Fixture { partition, .. } = &four_segments();
    for (offset, leader_epoch) in [(3, 0), (9, 1)] {
        record(partition, offset, leader_epoch);

        assert!(!partition.follow_recorded_start().unwrap());
        assert!(!evict(partition, 2));
        assert_eq!(partition.log_start_offset(), Offset(0));
    }
}

#[test]
fn a_replica_that_begins_at_the_local_start_knows_the_producers_of_evicted_batches() {
    let (leader, other) = (four_segments(), fixture(AckLevel::Durable));
    record(&leader.partition, 0, 1);
    assert!(evict(&leader.partition, 2));
    let (start, producers) = leader.partition.evicted_producers().unwrap();

    other.partition.with_log(|log| {
        log.truncate_fully_and_start_at(start, ottla_storage::TruncationReason::NoRecords, NOW).unwrap();
        log.inherit_producers(start, &producers).unwrap();
    });

    let known = other.partition.active_producers().unwrap();
    assert_eq!(Vec::from_iter(known.iter().map(|producer| producer.producer_id.0)), [0, 1]);
}

#[test]
fn metadata_that_has_gone_back_does_not_make_evicted_records_deleted_ones() {
    let Fixture { partition, .. } = &four_segments();
    record(partition, 0, 1);
    assert!(evict(partition, 2));
    let tiering = TieringConfig { is_possible: true, may_be_forgotten: true, ..TieringConfig::default() };

    partition.reconfigure(PartitionConfig { tiering, ..durable_acks() });
    partition.set_recorded_start(None);

    let read = || partition.read_batches(Offset::ZERO..Offset::MAX, 1, Isolation::ReadUncommitted);
    assert!(matches!(read(), Err(Error::BucketUnavailable(_))));
    assert!(matches!(partition.check_deletion(Some(Offset(1))), Err(Error::BucketUnavailable(_))));
    partition.confirm_start();
    assert!(matches!(read(), Err(Error::Log(ottla_storage::Error::OffsetOutOfRange { .. }))));
}

#[test]
fn a_log_that_has_deleted_evicted_segments_doubts_its_start_whatever_the_bucket_says() {
    let Fixture { partition, .. } = &four_segments();
    let pause = |may_be_forgotten| {
        let tiering = TieringConfig { may_be_forgotten, ..TieringConfig::default() };
        partition.reconfigure(PartitionConfig { tiering, ..durable_acks() });
        drop(partition.trim_to_log_start(NOW).unwrap());
        partition.confirm_start();
        partition.log_start_offset().0
    };
    record(partition, 0, 1);
    assert!(evict(partition, 2));
    pause(true);

    partition.set_recorded_start(None);

    assert_eq!([true, false, true].map(pause), [0, 2, 2], "only the end of the pause gives the records up");
}

#[test]
fn a_closed_segment_is_copied_when_it_has_reached_either_lag() {
    let Fixture { partition, .. } = &four_segments();
    let segment = partition.log().closed_segments()[0].1;
    let copy_end = |ms, bytes, age| {
        let tiering = TieringConfig { copy_lag: Retention { ms, bytes }, ..TieringConfig::default() };
        partition.reconfigure(PartitionConfig { tiering, ..durable_acks() });
        partition.copy_end(Timestamp(NOW.0 + age)).unwrap().0
    };

    assert_eq!([copy_end(None, None, 0), copy_end(Some(0), Some(u64::MAX), 0), copy_end(Some(9), Some(0), 0)], [3; 3]);
    assert_eq!([8, 9, -1].map(|age| copy_end(Some(9), None, age)), [0, 3, 3]);
    assert_eq!([2 * segment, 2 * segment + 1].map(|bytes| copy_end(Some(9), Some(bytes), 0)), [2, 1]);
}
