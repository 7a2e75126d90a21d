//! InitProducerId: fencing, going on after an error, and the end of the epochs.

use ottla_records::TransactionResult::{Abort, Commit};

use super::TransactionError::*;
use super::TransactionVersion::{V1, V2};
use super::*;

#[test]
fn each_new_producer_fences_the_one_before() {
    let mut coordinator = Coordinator::new();
    let (first, second) = (coordinator.init(None).unwrap(), coordinator.init(None).unwrap());
    assert_eq!((first, second), (producer(1, 0), producer(1, 1)));
    assert_eq!(coordinator.add(first, 0), Err(Fenced));
    assert_eq!(coordinator.init(Some(first)), Err(Fenced));
    assert_eq!(coordinator.add(producer(2, 1), 0), Err(UnknownProducer));
    assert_eq!(coordinator.add(second, 0), Ok(()));
}

#[test]
fn new_producer_aborts_the_ongoing_transaction_first() {
    let mut coordinator = Coordinator::new();
    let zombie = coordinator.begin();
    assert_eq!([coordinator.init(None), coordinator.init(None)], [Err(Concurrent); 2]);
    assert_eq!(coordinator.write_markers(), (producer(1, 1), Abort));
    for (result, version) in [(Commit, V1), (Abort, V1), (Commit, V2), (Abort, V2)] {
        assert_eq!(coordinator.end(zombie, result, version), Err(Fenced), "{result:?} {version:?}");
    }
    assert_eq!(coordinator.init(Some(zombie)), Err(Fenced));
    assert_eq!(coordinator.init(None), Ok(producer(1, 2)));
}

// KIP-360.
#[test]
fn repeated_request_for_the_next_epoch_gets_the_same_one_even_after_a_failover() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.init(None).unwrap();
    assert_eq!(coordinator.init(Some(first)), Ok(producer(1, 1)));
    coordinator.fail_over();
    assert_eq!(coordinator.init(Some(first)), Ok(producer(1, 1)));
}

#[test]
fn late_request_for_the_next_epoch_leaves_its_transactions_alone() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.init(None).unwrap();
    let second = coordinator.init(Some(first)).unwrap();
    coordinator.add(second, 0).unwrap();
    assert_eq!((coordinator.init(Some(first)), coordinator.state()), (Err(Fenced), "Ongoing"));
    coordinator.end(second, Commit, V1).unwrap();
    coordinator.write_markers();
    assert_eq!((coordinator.init(Some(first)), coordinator.state()), (Err(Fenced), "CompleteCommit"));
}

#[test]
fn producer_aborts_its_own_transaction_by_asking_for_the_next_epoch() {
    let mut coordinator = Coordinator::new();
    let first = coordinator.begin();
    assert_eq!(coordinator.init(Some(first)), Err(Concurrent));
    assert_eq!(coordinator.write_markers(), (producer(1, 1), Abort));
    assert_eq!(coordinator.init(Some(first)), Ok(producer(1, 1)));
}

#[test]
fn last_epoch_is_followed_by_a_new_producer_id() {
    let (mut coordinator, last) = Coordinator::near_last_epoch(0);
    coordinator.producer_ids = 0..0;
    assert_eq!(coordinator.init(Some(last)), Err(NoProducerId));
    coordinator.producer_ids = 7..9;
    assert_eq!([coordinator.init(Some(last)), coordinator.init(Some(last))], [Ok(producer(7, 0)); 2]);
    assert_eq!(coordinator.add(last, 0), Err(UnknownProducer));
}

#[test]
fn transaction_of_the_last_epoch_can_be_fenced() {
    let (mut coordinator, last) = Coordinator::near_last_epoch(0);
    coordinator.add(last, 0).unwrap();
    assert_eq!(coordinator.init(None), Err(Concurrent));
    assert_eq!(coordinator.write_markers(), (producer(0, i16::MAX), Abort));
    assert_eq!(coordinator.add(producer(0, i16::MAX), 0), Err(Fenced), "no producer has the markers' epoch");
    assert_eq!(coordinator.init(None), Ok(producer(1, 0)));
    assert_eq!(coordinator.init(Some(last)), Err(Fenced));
}

#[test]
fn invalid_ids_and_timeouts_are_refused() {
    let mut coordinator = Coordinator::new();
    let mut init = |timeout_ms| coordinator.init_with(InitProducer { timeout_ms, current: None }).map(drop);
    assert_eq!(
        [-1, 0, 900_001, 900_000].map(&mut init),
        [Err(InvalidTimeout), Err(InvalidTimeout), Err(InvalidTimeout), Ok(())]
    );
    for (len, expected) in [(0, Err(InvalidId)), (32_768, Err(InvalidId)), (32_767, Ok(()))] {
        coordinator.id = "x".repeat(len).into();
        assert_eq!(coordinator.init(None).map(drop), expected, "{len} bytes");
    }
}
