//! Tests of the times of appends.

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::{Batch, BatchBuilder, Compression, Rules, TimestampType, ValidationError};

use crate::partition::tests::{Fixture, durable_acks, fixture, options};
use crate::{AckLevel, Error, ExplicitIds, PartitionConfig, ProduceOptions, RequiredAcks};

const HOUR: i64 = 3_600_000;

fn stamping(is_stream: bool) -> Fixture {
    let fixture = fixture(AckLevel::Durable);
    let rules = Rules { timestamp_type: TimestampType::LogAppendTime, ..durable_acks().rules };
    fixture.partition.reconfigure(PartitionConfig { rules, is_stream, ..durable_acks() });
    fixture
}

fn epoch(fixture: &Fixture) -> LeaderEpoch {
    fixture.partition.leader_epoch().unwrap()
}

fn batch() -> Bytes {
    let mut builder = BatchBuilder::default();
    builder.append(Timestamp(1), None, Some(b"value"));
    builder.build().bytes()
}

/// Produces when the clock says `now`, and returns the time in the log.
fn produce(fixture: &Fixture, now: i64) -> Result<i64, Error> {
    let options = ProduceOptions { now: Timestamp(now), may_block: true, ..options(RequiredAcks::InSyncReplicas) };
    let appended = fixture.partition.append(batch(), &options)?;
    let (read, _) = fixture.partition.read_entries(appended.base_offset..appended.end_offset, 0)?;
    let stored = Batch::parse(read.bytes).unwrap();
    assert_eq!(stored.computed_crc(), stored.header().crc);
    assert_eq!(appended.log_append_time, Some(stored.header().max_timestamp));
    Ok(stored.header().max_timestamp.0)
}

#[test]
fn append_times_do_not_go_back_with_the_clock_or_with_a_new_leader() {
    let fixture = stamping(false);
    assert_eq!(produce(&fixture, 5000).unwrap(), 5000);
    assert_eq!(produce(&fixture, 4000).unwrap(), 5000);
    fixture.lead(epoch(&fixture).0 + 1, AckLevel::Durable);
    assert_eq!(produce(&fixture, 4500).unwrap(), 5000);
    assert_eq!(produce(&fixture, 5001).unwrap(), 5001);
}

#[test]
fn only_a_stream_keeps_the_time_of_a_clock_that_was_far_ahead() {
    for (is_stream, expected) in [(false, 5000), (true, 9 * HOUR)] {
        let fixture = stamping(is_stream);
        fixture.partition.hold_append_time(epoch(&fixture), Timestamp(0));
        produce(&fixture, 9 * HOUR).unwrap();
        assert_eq!(produce(&fixture, 5000).unwrap(), expected);
    }
}

#[test]
fn producers_wait_for_the_last_id_of_a_stream_in_each_leader_epoch() {
    let fixture = stamping(true);
    let first = epoch(&fixture);
    assert!(matches!(produce(&fixture, 5000), Err(Error::StreamNotLoaded)));
    fixture.partition.hold_append_time(first, Timestamp(7000));
    assert_eq!(produce(&fixture, 5000).unwrap(), 7000);
    fixture.lead(first.0 + 1, AckLevel::Durable);
    fixture.partition.hold_append_time(first, Timestamp(0));
    assert!(matches!(produce(&fixture, 5000), Err(Error::StreamNotLoaded)));
}

#[test]
fn explicit_ids_get_their_offset_or_none_and_hold_later_times_above_them() {
    let fixture = stamping(true);
    let add = |offset, next_time_min| {
        let ids = ExplicitIds { base_offset: Offset(offset), next_time_min: Timestamp(next_time_min) };
        fixture.partition.append_entries(batch(), epoch(&fixture), Some(ids), Timestamp(5000))
    };
    assert_eq!(add(0, 6001).unwrap().log_append_time, Some(Timestamp(5000)));
    assert_eq!(produce(&fixture, 5000).unwrap(), 6001);
    assert!(matches!(add(1, 9 * HOUR), Err(Error::LogEndMoved)));
    assert_eq!(produce(&fixture, 5000).unwrap(), 6001);
    add(3, 9 * HOUR).unwrap();
    assert!(matches!(produce(&fixture, 5000), Err(Error::StreamAhead)));
    assert_eq!(produce(&fixture, 8 * HOUR).unwrap(), 9 * HOUR);
}

#[test]
fn only_a_stream_may_append_entry_ids_and_recompression_keeps_their_mark() {
    let fixture = stamping(false);
    let config = (*fixture.partition.config()).clone();
    let rules = Rules { compression: Some(Compression::Lz4), ..config.rules.clone() };
    fixture.partition.reconfigure(PartitionConfig { rules, ..config });
    let mut builder = BatchBuilder::default().with_entry_ids();
    builder.append(Timestamp(1), None, Some(b"value"));
    let marked = builder.build().bytes();
    let produced = fixture.partition.append(marked.clone(), &options(RequiredAcks::Leader));
    assert!(matches!(produced, Err(Error::Invalid(ValidationError::EntryIds))));
    fixture.partition.append_entries(marked, epoch(&fixture), None, Timestamp(5000)).unwrap();
    let (read, _) = fixture.partition.read_entries(Offset(0)..Offset(1), 0).unwrap();
    assert!(Batch::parse(read.bytes).unwrap().header().has_entry_ids());
}
