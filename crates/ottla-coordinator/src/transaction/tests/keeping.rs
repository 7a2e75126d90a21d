//! The expiry of idle ids, and the bound on their memory.

use super::*;

#[test]
fn idle_id_expires_and_a_prepared_transaction_does_not() {
    let mut coordinator = Coordinator::new();
    let idle = coordinator.init(None).unwrap();
    coordinator.id = "prepared".into();
    coordinator.begin();
    coordinator.advance(EXPIRATION - seconds(1));
    assert_eq!(coordinator.shard.iter().count(), 2);
    coordinator.advance(2 * CHECK_INTERVAL);
    assert_eq!(coordinator.state(), "PrepareAbort");
    coordinator.id = ID.into();
    assert_eq!(coordinator.add(idle, 0), Err(TransactionError::UnknownProducer));
    assert_eq!(coordinator.init(Some(idle)), Ok(producer(3, 0)));
}

#[test]
fn full_memory_expires_the_oldest_ids_but_none_that_was_used_lately() {
    let config = TransactionConfig { memory_bytes_max: 4700, ..config() };
    let mut coordinator = Coordinator::with(MemoryLog::default(), config);
    let init = |coordinator: &mut Coordinator, letter: &str| {
        coordinator.advance(seconds(1));
        coordinator.id = letter.repeat(768).into();
        coordinator.init(None).map(drop)
    };
    assert_eq!(["c", "a", "d", "b"].map(|letter| init(&mut coordinator, letter)), [Ok(()); 4]);
    assert_eq!(init(&mut coordinator, "e"), Err(TransactionError::MemoryFull));
    assert_eq!(init(&mut coordinator, "a"), Ok(()), "an id that is there goes on");
    assert_eq!(coordinator.add(producer(2, 1), 0), Ok(()), "its transactions have room");
    coordinator.end(producer(2, 1), TransactionResult::Commit, TransactionVersion::V1).unwrap();
    coordinator.write_markers();
    coordinator.advance(TIMEOUT_MAX);
    assert_eq!(init(&mut coordinator, "e"), Ok(()));
    assert_eq!(coordinator.shard.iter().map(|(id, _)| &id[..1]).collect::<String>(), "abde");
}

#[test]
fn shard_returns_its_memory() {
    let mut coordinator = Coordinator::new();
    coordinator.begin();
    let tally = coordinator.config.tally.clone();
    let held_bytes = tally.held_bytes();
    coordinator.fail_over();
    assert!(held_bytes > 0 && tally.held_bytes() == held_bytes);
    drop(coordinator);
    assert_eq!(tally.held_bytes(), 0);
}

#[test]
fn no_epoch_is_issued_twice_after_records_were_lost() {
    let mut coordinator = Coordinator::new();
    coordinator.init(None).unwrap();
    let older = coordinator.log().clone();
    assert_eq!(coordinator.init(None), Ok(producer(1, 1)));
    let lost_end = coordinator.shard.end_offset();
    *coordinator.log() = older;
    coordinator.fail_over();
    coordinator.shard.on_records_lost(lost_end, coordinator.now);
    coordinator.fail_over();
    assert_eq!(coordinator.init(None), Ok(producer(2, 0)));
    coordinator.shard.on_records_lost(lost_end, coordinator.now);
    assert_eq!(coordinator.init(None), Ok(producer(2, 1)), "its record is newer than the loss");
}

/// A coordinator that is restored to a producer's first transaction, with that producer and the one that fenced it.
fn restored() -> (Coordinator, Producer, Producer) {
    let mut coordinator = Coordinator::new();
    let first = coordinator.begin();
    let backup = coordinator.log().clone();
    coordinator.init(None).unwrap_err();
    coordinator.write_markers();
    let second = coordinator.init(None).unwrap();

    *coordinator.log() = backup;
    coordinator.fail_over();
    coordinator.shard.retire_producer_ids(ProducerId(2));
    (coordinator, first, second)
}

#[test]
fn a_new_producer_fences_those_that_a_restore_has_forgotten() {
    let (mut coordinator, first, second) = restored();
    coordinator.init(None).unwrap_err();
    coordinator.write_markers();
    assert_eq!(coordinator.init(None), Ok(producer(2, 2)));
    for zombie in [first, second] {
        coordinator.add(zombie, 0).unwrap_err();
        assert_eq!(coordinator.init(Some(zombie)), Err(TransactionError::Fenced));
    }
    assert_eq!(coordinator.init(None), Ok(producer(2, 3)));
}

#[test]
fn a_producer_that_survives_a_restore_aborts_and_continues_under_a_new_id() {
    let (mut coordinator, first, second) = restored();
    let abort = |it: &mut Coordinator, producer| it.end(producer, TransactionResult::Abort, TransactionVersion::V2);
    assert_eq!(abort(&mut coordinator, first), Ok(producer(2, 1)));
    assert_eq!(coordinator.write_markers().0, producer(1, 1));
    assert_eq!(abort(&mut coordinator, first), Ok(producer(2, 1)), "a repetition");
    abort(&mut coordinator, second).unwrap_err();
    assert_eq!(coordinator.init(Some(second)), Err(TransactionError::Fenced));
    assert_eq!(coordinator.add(producer(2, 1), 0), Ok(()));
}

#[test]
fn the_commit_of_a_transaction_that_was_open_in_a_backup_aborts_it() {
    for version in [TransactionVersion::V1, TransactionVersion::V2] {
        let (mut coordinator, first, _) = restored();
        for _ in 0..2 {
            assert_eq!(coordinator.end(first, TransactionResult::Commit, version), Err(TransactionError::Fenced));
            assert_eq!(coordinator.state(), "PrepareAbort");
        }
        coordinator.write_markers();

        let next = coordinator.begin();
        coordinator.end(first, TransactionResult::Commit, version).unwrap_err();
        coordinator.end(next, TransactionResult::Commit, version).unwrap();
    }
}

#[test]
fn a_transaction_that_began_after_a_backup_does_not_commit() {
    for version in [TransactionVersion::V1, TransactionVersion::V2] {
        let commit = |it: &mut Coordinator, producer| it.end(producer, TransactionResult::Commit, version);
        let mut coordinator = Coordinator::new();
        let first = coordinator.begin();
        let survivor = commit(&mut coordinator, first).unwrap();
        coordinator.write_markers();

        coordinator.shard.retire_producer_ids(ProducerId(2));
        assert_eq!(commit(&mut coordinator, survivor), Err(TransactionError::Fenced), "it may be no repetition");
        coordinator.add(survivor, 1).unwrap();
        assert_eq!(commit(&mut coordinator, survivor), Err(TransactionError::Fenced));
        assert_eq!(coordinator.state(), "PrepareAbort");
    }
}

#[test]
fn a_transaction_that_was_open_before_lost_records_is_aborted() {
    for commits in [true, false] {
        let mut coordinator = Coordinator::new();
        let survivor = coordinator.begin();
        coordinator.shard.on_records_lost(coordinator.shard.end_offset() + 1, coordinator.now);
        if commits {
            coordinator.end(survivor, TransactionResult::Commit, TransactionVersion::V1).unwrap_err();
        } else {
            coordinator.advance(seconds(1));
        }
        assert_eq!(coordinator.state(), "PrepareAbort");
    }
}

#[test]
fn no_epoch_is_issued_twice_if_the_coordinator_moves_while_it_aborts_an_outdated_transaction() {
    let mut coordinator = Coordinator::new();
    let survivor = coordinator.begin();
    coordinator.shard.on_records_lost(coordinator.shard.end_offset() + 1, coordinator.now);
    coordinator.advance(seconds(1));

    coordinator.fail_over();
    coordinator.advance(seconds(1));
    coordinator.write_markers();
    assert_ne!(coordinator.init(None).unwrap().id, survivor.id);
}

#[test]
fn an_outdated_commit_is_repeated_only_if_its_markers_name_the_transaction() {
    for (version, markers) in [(TransactionVersion::V1, 0), (TransactionVersion::V2, 1)] {
        let mut coordinator = Coordinator::new();
        let survivor = coordinator.begin();
        coordinator.end(survivor, TransactionResult::Commit, version).unwrap();

        coordinator.fail_over();
        let abandoned = coordinator.shard.on_records_lost(coordinator.shard.end_offset() + 1, coordinator.now);
        coordinator.advance(seconds(1));
        assert_eq!((coordinator.shard.take_endings().len(), abandoned.len()), (markers, 1 - markers));
    }
}
