//! Tests of a mirrored partition that has one replica.

use bytes::Bytes;
use ottla_base::{Instant, ProducerEpoch, ProducerId};
use ottla_records::{Batch, BatchBuilder, Compression, EndTxnMarker, TransactionResult, batches};
use ottla_storage::{Access, LogConfig};

use super::*;
use crate::partition::tests::{Fixture, NOW, durable_acks, fixture, leadership, options, replica};
use crate::{AckLevel, AppendResult, Assignment, Isolation, PartitionConfig, ReadRequest, RequiredAcks};

const PROMOTION: Writer = Writer::Promotion { stop_epoch: LeaderEpoch(3) };

/// A partition that a mirror fills in epoch 2.
fn mirrored() -> Fixture {
    let fixture = fixture(AckLevel::Durable);
    fixture.assign(2, Writer::Mirror);
    fixture
}

fn promoted(writable_from: i64) -> Writer {
    Writer::Promoted {
        stop_epoch: LeaderEpoch(3),
        writable_from: Offset(writable_from),
        mirrored_end: Offset(writable_from),
        keep_ms: None,
    }
}

/// The first two records of `producer_id`, at `base_offset` in the source's epoch 70.
fn source_batch(base_offset: i64, producer_id: i64, is_transactional: bool) -> Batch {
    let builder = BatchBuilder::new(Compression::Gzip).position(Offset(base_offset), LeaderEpoch(70));
    let builder = builder.producer(ProducerId(producer_id), ProducerEpoch(0), 0);
    let mut builder = if is_transactional { builder.transactional() } else { builder };
    builder.append(NOW, None, Some(b"one"));
    builder.append(NOW, None, Some(b"two"));
    builder.build()
}

impl Fixture {
    fn assign(&self, epoch: i32, writer: Writer) {
        self.partition.apply_role(&Assignment { writer, ..leadership(epoch, AckLevel::Durable) }, Instant::default());
        self.workers.run_all();
    }

    fn copy(&self, base_offset: i64, source: &[Batch]) -> Result<MirrorPosition, Error> {
        let position = self.partition.mirror_position(LeaderEpoch(2), Offset(base_offset), NOW)?;
        let records = Bytes::from(Vec::from_iter(source.iter().map(Batch::bytes)).concat());
        let appended = self.partition.append_mirrored(position, records, NOW);
        self.workers.run_all();
        appended
    }

    /// Appends what producer 0 of this cluster sends first.
    fn produce_as_client(&self) -> Result<AppendResult, Error> {
        self.partition.append(source_batch(0, 0, false).bytes(), &options(RequiredAcks::InSyncReplicas))
    }

    fn batches_from(&self, offset: i64) -> Vec<Batch> {
        let request = ReadRequest {
            from: Offset(offset),
            bytes_max: usize::MAX,
            at_least_one_batch: true,
            isolation: Isolation::ReadUncommitted,
            leader_epoch: None,
            last_fetched_epoch: None,
            access: Access::Copy,
        };
        batches(self.partition.read(&request).unwrap().records).map(Result::unwrap).collect()
    }
}

#[test]
fn batches_keep_all_but_their_leader_epoch() {
    let fixture = mirrored();
    let source = [source_batch(1000, 0, false), source_batch(1010, 1, false)];
    assert_eq!(fixture.copy(1000, &source).unwrap().offset, Offset(1012));
    assert_eq!(fixture.partition.log().local_start().offset(), Offset(1000));
    let expected = source.map(|it| it.clone().with_position(it.header().base_offset, LeaderEpoch(2)).bytes());
    assert_eq!(Vec::from_iter(fixture.batches_from(1000).iter().map(Batch::bytes)), expected);
}

#[test]
fn copied_producer_reset_has_no_record() {
    let fixture = mirrored();
    let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
    let reset =
        marker.to_batch(EndTxnMarker::PRODUCER_RESET, ProducerEpoch(0), NOW).with_position(Offset(2), LeaderEpoch(70));
    fixture.copy(0, &[source_batch(0, 0, false), reset, source_batch(3, 0, false)]).unwrap();

    assert_eq!(Vec::from_iter(fixture.batches_from(0).iter().map(|batch| batch.header().record_count)), [2, 0, 2]);
}

#[test]
fn producer_reset_that_was_copied_with_its_record_is_served_without() {
    let fixture = mirrored();
    let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
    let reset = marker.to_batch(EndTxnMarker::PRODUCER_RESET, ProducerEpoch(0), NOW);
    fixture.copy(0, &[source_batch(0, 0, false)]).unwrap();
    let stored = reset.with_position(Offset(2), LeaderEpoch(2)).bytes();
    fixture.partition.with_log(|log| log.append_replicated(stored, NOW)).unwrap();
    let position = MirrorPosition { leader_epoch: LeaderEpoch(2), offset: Offset(3) };
    fixture.partition.append_mirrored(position, source_batch(3, 0, false).bytes(), NOW).unwrap();
    fixture.workers.run_all();

    fixture.partition.set_promotion_markers(Default::default(), Offset::MAX);
    assert_eq!(Vec::from_iter(fixture.batches_from(0).iter().map(|batch| batch.header().record_count)), [2, 0, 2]);
}

#[test]
fn log_start_may_lie_inside_a_batch() {
    let fixture = mirrored();
    fixture.copy(1000, &[source_batch(1000, 0, false)]).unwrap();
    fixture.partition.follow_log_start(LeaderEpoch(2), Offset(1001), Offset(1001)).unwrap();
    assert_eq!(fixture.partition.log().local_start().offset(), Offset(1001));
    assert_eq!(fixture.batches_from(1001)[0].header().base_offset, Offset(1000));
}

#[test]
fn gap_beyond_32_bits_is_bridged() {
    let fixture = mirrored();
    let far = 5 << 31;
    let position = fixture.copy(0, &[source_batch(0, 0, false), source_batch(far, 1, false)]).unwrap();
    assert_eq!((position.offset, fixture.partition.high_watermark()), (Offset(far + 2), Offset(far + 2)));
    assert_eq!(fixture.batches_from(2).last().unwrap().header().base_offset, Offset(far));
}

#[test]
fn late_append_changes_nothing() {
    let fixture = mirrored();
    let position = fixture.partition.mirror_position(LeaderEpoch(2), Offset::ZERO, NOW).unwrap();
    let current = fixture.copy(0, &[source_batch(0, 0, false)]).unwrap();
    let late = |position| fixture.partition.append_mirrored(position, source_batch(2, 1, false).bytes(), NOW);
    assert!(matches!(late(position), Err(Error::LogEndMoved)));
    fixture.assign(3, PROMOTION);
    assert!(matches!(late(current), Err(Error::NotLeader)));
    assert_eq!(fixture.partition.log().log_end_offset(), Offset(2));
}

#[test]
fn copy_waits_until_the_followers_have_fetched() {
    let fixture = fixture(AckLevel::Durable);
    let replicas = vec![replica(1), replica(2)];
    let assignment = Assignment { replicas, writer: Writer::Mirror, ..leadership(2, AckLevel::Durable) };
    fixture.partition.apply_role(&assignment, Instant::default());
    assert!(matches!(fixture.copy(0, &[]), Err(Error::OffsetNotAvailable { .. })));
}

#[test]
fn clients_change_nothing_until_the_promotion_has_ended() {
    let fixture = mirrored();
    fixture.copy(0, &[source_batch(0, 0, false)]).unwrap();
    assert!(matches!(fixture.produce_as_client(), Err(Error::Mirrored)));
    assert!(matches!(fixture.partition.delete_records(None), Err(Error::Mirrored)));
    fixture.assign(3, PROMOTION);
    assert!(matches!(fixture.produce_as_client(), Err(Error::NotLeader)));
}

#[test]
fn retention_keeps_what_the_source_still_has() {
    let fixture = mirrored();
    let log = LogConfig { segment_bytes: 150, retention_ms: Some(0), ..LogConfig::default() };
    fixture.partition.reconfigure(PartitionConfig { log, ..durable_acks() });
    for base_offset in [0, 2, 4] {
        fixture.copy(0, &[source_batch(base_offset, base_offset, false)]).unwrap();
    }
    let retain = || fixture.partition.retain(ottla_base::Timestamp(NOW.0 + 1000)).unwrap().segment_count();
    assert_eq!(retain(), 0);
    fixture.partition.follow_log_start(LeaderEpoch(2), Offset(2), Offset::ZERO).unwrap();
    assert_eq!(retain(), 1);
}

#[test]
fn promotion_aborts_open_transactions_and_forgets_the_producers() {
    let fixture = mirrored();
    fixture.copy(0, &[source_batch(0, 0, false), source_batch(2, 7, true)]).unwrap();
    assert_eq!(fixture.partition.last_stable_offset(), Offset(2));
    fixture.assign(3, PROMOTION);
    let first = fixture.partition.end_mirror(true, NOW).unwrap();
    let aborted = vec![(ProducerId(7), Offset(2))];
    let leader_epoch = LeaderEpoch(3);
    assert_eq!(first, MirrorEnd { leader_epoch, mirrored_end: Offset(4), writable_from: Offset(6), aborted });

    // The next leader finds the same end, and the same transactions.
    fixture.assign(4, PROMOTION);
    let second = fixture.partition.end_mirror(true, NOW).unwrap();
    assert_eq!(second, MirrorEnd { leader_epoch: LeaderEpoch(4), writable_from: Offset(7), ..first });

    fixture.assign(4, promoted(7));
    assert_eq!(fixture.partition.last_stable_offset(), Offset(7));
    assert_eq!(fixture.produce_as_client().unwrap().base_offset, Offset(7));
}

/// An unclean election has made a replica the leader that missed the promotion, with a shorter or a longer log.
#[test]
fn lost_producer_reset_is_appended_again_before_the_first_record() {
    for (writable_from, first_offset) in [(10, 10), (1, 3)] {
        let fixture = mirrored();
        fixture.copy(0, &[source_batch(0, 0, false)]).unwrap();
        fixture.assign(5, promoted(writable_from));
        assert!(matches!(fixture.produce_as_client(), Err(Error::NotLeader)));
        assert_eq!(fixture.produce_as_client().unwrap().base_offset, Offset(first_offset));
    }
}
