//! EndTxn of both generations, timeouts, and the markers.

use ottla_records::TransactionResult::{Abort, Commit};

use super::TransactionError::*;
use super::TransactionVersion::{V1, V2};
use super::*;
use crate::AppendError;
use crate::transaction::shard::COMPLETION_DELAY;

const MILLISECOND: Duration = Duration::from_millis(1);

#[test]
fn markers_go_to_all_partitions_once_the_decision_is_acknowledged() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.begin();
    coordinator.add(first, 3).unwrap();
    assert_eq!([3, 4].map(|index| coordinator.verify(first, index)), [Ok(true), Ok(false)]);
    assert_eq!(coordinator.end(first, Commit, V1), Ok(first));
    let expected = Ending {
        transactional_id: ID.into(),
        producer: first,
        result: Commit,
        version: V1,
        partitions: vec![partition("orders", 0), partition("orders", 3)],
        wait_for: coordinator.shard.end_offset(),
    };
    assert_eq!(coordinator.shard.take_endings(), [expected]);
    assert_eq!((coordinator.add(first, 0), coordinator.verify(first, 0)), (Err(Concurrent), Err(Concurrent)));
    coordinator.shard.complete(&ID.into(), coordinator.now);
    assert_eq!((coordinator.state(), coordinator.verify(first, 0)), ("CompleteCommit", Ok(false)));
}

#[test]
fn repeated_end_gets_the_same_answer_and_the_opposite_is_refused() {
    for (version, next) in [(V1, producer(1, 0)), (V2, producer(1, 1))] {
        for (result, opposite) in [(Commit, Abort), (Abort, Commit)] {
            let mut coordinator = Coordinator::new();
            let first = coordinator.begin();
            let refusal = if (version, result) == (V2, Abort) { Fenced } else { InvalidState };
            let ends = |it: &mut Coordinator| [result, result, opposite].map(|result| it.end(first, result, version));
            assert_eq!(ends(&mut coordinator), [Ok(next), Ok(next), Err(refusal)]);
            assert_eq!(coordinator.write_markers(), (next, result));
            assert_eq!(ends(&mut coordinator), [Ok(next), Ok(next), Err(refusal)]);
            assert_eq!(coordinator.shard.take_endings(), []);
        }
    }
}

// KAFKA-17754, and its cure by KIP-890.
#[test]
fn late_end_hits_the_next_transaction_only_in_the_older_generation() {
    for (version, expected) in [(V1, "PrepareCommit"), (V2, "Ongoing")] {
        let mut coordinator = Coordinator::new();
        let first = coordinator.begin();
        let next = coordinator.end(first, Commit, version).unwrap();
        coordinator.write_markers();
        coordinator.add(next, 1).unwrap();
        assert_eq!(coordinator.end(first, Commit, version).err(), (version == V2).then_some(Fenced));
        assert_eq!(coordinator.state(), expected);
    }
}

#[test]
fn only_the_newer_generation_aborts_without_a_transaction() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.init(None).unwrap();
    for (result, version) in [(Commit, V1), (Abort, V1), (Commit, V2)] {
        assert_eq!(coordinator.end(first, result, version), Err(InvalidState));
    }
    assert_eq!([(); 2].map(|()| coordinator.end(first, Abort, V2)), [Ok(producer(1, 1)); 2]);
    assert_eq!((coordinator.state(), coordinator.shard.take_endings()), ("CompleteAbort", vec![]));
    assert_eq!(coordinator.add(first, 0), Err(Fenced), "a late first write begins nothing");
    assert_eq!(coordinator.end(producer(1, 1), Abort, V2), Ok(producer(1, 2)));
}

#[test]
fn transaction_of_the_last_epoch_ends_with_a_new_producer_id() {
    let (mut coordinator, last) = Coordinator::near_last_epoch(0);
    coordinator.add(last, 0).unwrap();
    let next = producer(1, 0);
    assert_eq!(coordinator.end(last, Commit, V2), Ok(next));
    coordinator.fail_over();
    coordinator.advance(Duration::ZERO);
    assert_eq!(coordinator.end(last, Commit, V2), Ok(next));
    assert_eq!((coordinator.add(next, 0), coordinator.end(next, Abort, V2)), (Err(Concurrent), Err(Concurrent)));
    assert_eq!(coordinator.write_markers(), (producer(0, i16::MAX), Commit));
    assert_eq!(coordinator.end(last, Commit, V2), Ok(next));
    assert_eq!(coordinator.add(next, 0), Ok(()));
}

#[test]
fn transaction_is_aborted_at_its_timeout_whatever_happens_meanwhile() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.begin();
    coordinator.advance(TIMEOUT / 2);
    coordinator.fail_over();
    // The wall clock is set back.
    coordinator.now.wall.0 -= 3_600_000;
    coordinator.add(first, 1).unwrap();
    coordinator.advance(TIMEOUT / 2 - MILLISECOND);
    assert_eq!(coordinator.state(), "Ongoing");
    coordinator.advance(MILLISECOND);
    assert_eq!(coordinator.write_markers(), (producer(1, 1), Abort));
    assert_eq!(coordinator.config.tally.timed_out(), 1);
    assert_eq!((coordinator.add(first, 0), coordinator.end(first, Commit, V1)), (Err(Fenced), Err(Fenced)));
    assert_eq!(coordinator.end(first, Commit, V2), Err(Fenced));
    assert_eq!(coordinator.end(first, Abort, V2), Ok(producer(1, 1)));
}

// The producer must not be given the epoch of the markers.
#[test]
fn abort_after_a_timeout_in_the_last_epoch_gets_a_new_producer_id() {
    let (mut coordinator, last) = Coordinator::near_last_epoch(0);
    coordinator.add(last, 0).unwrap();
    coordinator.advance(TIMEOUT);
    assert_eq!(coordinator.end(last, Abort, V2), Err(Concurrent));
    coordinator.write_markers();
    assert_eq!([(); 2].map(|()| coordinator.end(last, Abort, V2)), [Ok(producer(1, 0)); 2]);
}

#[test]
fn refused_append_changes_nothing_and_a_timeout_is_tried_again() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.begin();
    coordinator.log().failure = Some(AppendError::NotEnoughReplicas);
    assert_eq!(coordinator.end(first, Commit, V2), Err(Append(AppendError::NotEnoughReplicas)));
    coordinator.advance(2 * TIMEOUT);
    assert_eq!((coordinator.state(), coordinator.shard.take_endings()), ("Ongoing", vec![]));
    coordinator.log().failure = None;
    coordinator.advance(seconds(1));
    assert_eq!(coordinator.write_markers(), (producer(1, 1), Abort));
}

#[test]
fn completion_is_recorded_with_the_next_transaction_or_soon() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.begin();
    coordinator.end(first, Commit, V1).unwrap();
    let (batch_count, end_offset) = (coordinator.log().batch_count(), coordinator.shard.end_offset());
    coordinator.write_markers();
    coordinator.add(first, 0).unwrap();
    assert_eq!((coordinator.log().batch_count(), coordinator.shard.end_offset()), (batch_count + 1, end_offset + 2));
    coordinator.end(first, Abort, V1).unwrap();
    coordinator.write_markers();
    coordinator.advance(COMPLETION_DELAY);
    coordinator.fail_over();
    assert_eq!(coordinator.state(), "CompleteAbort");
}

#[test]
fn next_coordinator_writes_the_markers_unless_the_completion_is_recorded() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.begin();
    coordinator.end(first, Commit, V1).unwrap();
    coordinator.write_markers();
    coordinator.fail_over();
    coordinator.advance(2 * TIMEOUT);
    assert_eq!(coordinator.write_markers(), (first, Commit));
}

#[test]
fn reply_does_not_wait_for_the_records_of_other_ids() {
    let mut coordinator = Coordinator::new();
    coordinator.begin();
    let own_end = coordinator.shard.end_offset();
    coordinator.id = "other".into();
    coordinator.begin();
    assert_eq!(coordinator.shard.describe(ID).wait_for, own_end);
    assert_eq!(coordinator.shard.describe("unknown").wait_for, own_end + 2);
}
