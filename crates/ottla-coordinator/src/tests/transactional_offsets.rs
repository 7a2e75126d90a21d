//! Offsets that are committed in transactions.

use std::convert::Infallible;

use ottla_base::{Offset, ProducerEpoch, ProducerId, TopicId, Uuid};
use ottla_records::TransactionResult::{self, Abort, Commit};
use ottla_records::{BatchBuilder, EndTxnMarker};

use crate::testing::{
    CHECK_INTERVAL, Coordinator, GROUP, RETENTION, committing, committing_as, joining, partition, syncing,
};
use crate::{AppendError, CommitOffsets, DeleteOffsets, DeletedPartition, Error, ItemResults, Producer, Record};

const EPOCH: ProducerEpoch = ProducerEpoch(0);

impl Coordinator {
    fn commit_by(&mut self, producer_id: i64, request: &CommitOffsets) -> ItemResults {
        let producer = Producer { id: ProducerId(producer_id), epoch: EPOCH };
        let outcome = self.shard.commit_in_transaction(request, producer, self.now);
        self.step(outcome)
    }

    /// Commits `offset` for partition 0 of `orders` in the transaction of a producer.
    fn pend(&mut self, producer_id: i64, offset: i64) {
        assert_eq!(self.commit_by(producer_id, &committing(partition("orders", 0), offset)), Ok(vec![Ok(())]));
    }

    fn end(&mut self, producer_id: i64, result: TransactionResult) {
        let id = ProducerId(producer_id);
        let log = self.shard.writer_mut();
        let end_offset = log.push(EndTxnMarker { result, coordinator_epoch: 0 }.to_batch(id, EPOCH, self.now.wall));
        let outcome = self.shard.end_transaction(id, result, |_| Ok::<_, Infallible>(end_offset));
        self.step(outcome).unwrap();
    }

    /// The offset of partition 0 of `orders`, and whether another is pending.
    fn standing(&self) -> (Option<i64>, bool) {
        let fetched = self.shard.fetch_offsets(GROUP, Some(&[partition("orders", 0)])).response.remove(0);
        (fetched.committed.map(|it| it.offset.0), fetched.is_pending)
    }
}

#[test]
fn an_offset_counts_once_its_transaction_commits() {
    let mut coordinator = Coordinator::new();
    coordinator.pend(1, 5);
    assert_eq!(coordinator.standing(), (None, true));
    coordinator.end(2, Commit);
    assert_eq!(coordinator.standing(), (None, true), "the marker is another producer's");
    coordinator.end(1, Commit);
    assert_eq!(coordinator.standing(), (Some(5), false));

    coordinator.pend(1, 9);
    assert_eq!(coordinator.standing(), (Some(5), true));
    coordinator.end(1, Abort);
    coordinator.end(1, Commit);
    assert_eq!(coordinator.standing(), (Some(5), false));
}

#[test]
fn the_next_coordinator_ends_an_open_transaction() {
    let mut coordinator = Coordinator::new();
    coordinator.pend(1, 5);
    coordinator.pend(1, 6);
    let mut coordinator = coordinator.fail_over();
    assert_eq!(coordinator.standing(), (None, true));
    coordinator.end(1, Commit);
    assert_eq!(coordinator.standing(), (Some(6), false));
}

#[test]
fn the_offset_that_is_later_in_the_log_wins() {
    let mut coordinator = Coordinator::new();
    coordinator.pend(1, 10);
    coordinator.commit(&committing(partition("orders", 0), 3)).unwrap();
    coordinator.end(1, Commit);
    assert_eq!(coordinator.standing(), (Some(3), false));

    for (ends, expected) in [
        ([(1, Commit), (2, Commit)], 22),
        ([(2, Commit), (1, Commit)], 22),
        ([(2, Abort), (1, Commit)], 11),
        ([(1, Commit), (2, Abort)], 11),
    ] {
        let mut coordinator = Coordinator::new();
        coordinator.pend(1, 11);
        coordinator.pend(2, 22);
        ends.into_iter().for_each(|(producer_id, result)| coordinator.end(producer_id, result));
        assert_eq!(coordinator.standing(), (Some(expected), false), "{ends:?}");
    }
}

/// Compaction leaves a producer's last batch without records, and markers whose transactions have lost theirs.
#[test]
fn a_compacted_log_loads_with_the_same_offsets() {
    let mut original = Coordinator::new();
    original.pend(1, 5);
    original.end(1, Commit);
    let value = original.shard.fetch_offsets(GROUP, None).response.remove(0).committed;
    let record = Record::OffsetCommit { group_id: GROUP.into(), topic_partition: partition("orders", 0), value };

    let mut compacted = Coordinator::new();
    compacted.end(1, Abort);
    compacted.end(2, Commit);
    let (encoded, wall) = (record.encode(), compacted.now.wall);
    let mut batch = BatchBuilder::default().producer(ProducerId(1), EPOCH, 0).transactional();
    batch.append(wall, Some(&encoded.key), encoded.value.as_deref());
    let log = compacted.shard.writer_mut();
    log.push(batch.build());
    log.push(EndTxnMarker { result: Commit, coordinator_epoch: 0 }.to_batch(ProducerId(1), ProducerEpoch(1), wall));
    assert_eq!(compacted.fail_over().standing(), (Some(5), false));
}

#[test]
fn a_member_of_an_older_generation_is_fenced() {
    let mut coordinator = Coordinator::new();
    let mut request = joining("", &["range"]);
    request.group_instance_id = Some("desk".to_owned());
    let joined = coordinator.joined(&request).unwrap();
    let own = committing_as(&joined, partition("orders", 0), 5);
    assert_eq!(coordinator.commit_by(1, &own), Ok(vec![Ok(())]), "it need not have its assignment yet");
    coordinator.sync(&syncing(&joined));

    let mut refusal = |request| coordinator.commit_by(1, &request).unwrap_err();
    assert_eq!(refusal(CommitOffsets { generation_id: 0, ..own.clone() }), Error::IllegalGeneration { current: 1 });
    let former = CommitOffsets { member_id: "former".to_owned(), ..own.clone() };
    assert_eq!(refusal(former.clone()), Error::UnknownMember);
    assert_eq!(refusal(CommitOffsets { group_instance_id: Some("desk".to_owned()), ..former }), Error::FencedInstance);
    assert_eq!(refusal(CommitOffsets { group_id: "other".to_owned(), ..own.clone() }), Error::GroupNotFound);
    assert_eq!(refusal(CommitOffsets { group_id: String::new(), ..own }), Error::EmptyGroupId);
    // Producers from before KIP-447 name no member.
    coordinator.pend(1, 6);
}

#[test]
fn a_refused_append_leaves_nothing_pending() {
    let mut coordinator = Coordinator::new();
    coordinator.fail_appends(Some(AppendError::NotEnoughReplicas));
    let refused = coordinator.commit_by(1, &committing(partition("orders", 0), 5));
    assert_eq!((refused, coordinator.standing()), (Err(AppendError::NotEnoughReplicas.into()), (None, false)));
    coordinator.fail_appends(None);
    coordinator.pend(1, 5);
    let outcome = coordinator.shard.end_transaction(ProducerId(1), Commit, |_| Err::<Offset, _>("refused"));
    assert_eq!((coordinator.step(outcome), coordinator.standing()), (Err("refused"), (None, true)));
}

#[test]
fn a_deleted_offset_does_not_come_back_with_its_transaction() {
    let deletions: [fn(&mut Coordinator); 3] = [
        |it| {
            let outcome = it.shard.delete_group(GROUP, it.now);
            it.step(outcome).unwrap();
            assert_eq!(it.groups(), []);
        },
        |it| {
            let request = DeleteOffsets { group_id: GROUP.to_owned(), partitions: vec![partition("orders", 0)] };
            let outcome = it.shard.delete_offsets(&request, it.now);
            it.step(outcome).unwrap();
        },
        |it| forget(it, 1),
    ];
    for delete in deletions {
        let mut coordinator = Coordinator::new();
        coordinator.pend(1, 5);
        delete(&mut coordinator);
        assert_eq!(coordinator.standing(), (None, false));
        coordinator.end(1, Commit);
        assert_eq!(coordinator.standing(), (None, false));
    }
}

/// Deletes partition 0 of `orders`, whose topic had an id of 16 times `byte`.
fn forget(coordinator: &mut Coordinator, byte: u8) {
    let deleted = DeletedPartition { topic_id: TopicId(Uuid([byte; 16])), topic_partition: partition("orders", 0) };
    let outcome = coordinator.shard.forget_partitions(&[deleted], coordinator.now);
    coordinator.step(outcome).unwrap();
}

/// A node that catches up with the metadata may hear of a deletion long after the name was given to another topic.
#[test]
fn the_deletion_of_an_earlier_topic_spares_the_offsets_of_its_successor() {
    let mut coordinator = Coordinator::new();
    let mut request = committing(partition("orders", 0), 5);
    request.offsets[0].topic_id = Some(TopicId(Uuid([2; 16])));
    coordinator.commit_by(1, &request).unwrap();
    forget(&mut coordinator, 1);
    coordinator.end(1, Commit);
    forget(&mut coordinator, 1);
    assert_eq!(coordinator.standing(), (Some(5), false));
    forget(&mut coordinator, 2);
    assert_eq!(coordinator.standing(), (None, false));
}

#[test]
fn nothing_expires_that_a_transaction_is_about_to_change() {
    for has_offset in [false, true] {
        let mut coordinator = Coordinator::new();
        if has_offset {
            coordinator.commit(&committing(partition("orders", 0), 3)).unwrap();
        }
        coordinator.pend(1, 5);
        coordinator.advance(RETENTION + CHECK_INTERVAL);
        assert_eq!(coordinator.standing(), (has_offset.then_some(3), true));
        coordinator.end(1, Abort);
        coordinator.advance(CHECK_INTERVAL);
        assert_eq!(coordinator.groups(), []);
    }
}

#[test]
fn pending_offsets_take_bounded_memory() {
    let mut coordinator = Coordinator::new();
    let mut request = committing(partition("orders", 0), 5);
    let large = |index| crate::OffsetToCommit {
        metadata: "m".repeat(4096),
        ..committing(partition("large", index), 5).offsets.remove(0)
    };
    request.offsets = (0..4000).map(large).collect();
    coordinator.commit_by(1, &request).unwrap();
    let (small, producer) = (committing(partition("orders", 0), 5), Producer { id: ProducerId(2), epoch: EPOCH });
    let refused = coordinator.shard.commit_in_transaction(&small, producer, coordinator.now);
    assert_eq!(refused.response, Err(Error::PendingOffsetsFull));
    coordinator.end(1, Abort);
    assert_eq!(coordinator.shard.commit_in_transaction(&small, producer, coordinator.now).response, Ok(vec![Ok(())]));
}
