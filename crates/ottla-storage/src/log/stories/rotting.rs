//! Rot: damage below the recovery point. It is never cut off, however often the log is opened.

use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, SeededEntropy};
use ottla_records::TransactionResult;

use super::fixture::*;
use crate::disk::{Disk, Open};
use crate::{Error, Log, LogEnvironment};

const LOG: &str = "00000000000000000000.log";
const TXN_INDEX: &str = "00000000000000000000.txnindex";

/// Returns a log with eight durable records, the sixth of them damaged, opened after a kill.
fn log_with_rot() -> (Fixture, Log) {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 8);
    fixture.flush(&mut log);
    let size = |from| read(&log.reader(), from, i64::MAX).unwrap().len() as u64;
    // Damages the magic byte, so that the header cannot be parsed.
    fixture.disk.rot(&fixture.path(LOG), size(0) - size(5) + 16, 4).unwrap();
    let fixture = fixture.after_kill();
    let (log, recovered) = fixture.recover(8);
    assert_eq!(recovered.rot, Some(Offset(5)));
    (fixture, log)
}

#[test]
fn rot_is_still_rot_after_a_checkpoint() {
    let (fixture, log) = log_with_rot();
    let checkpointed = log.recovery_point().offset;
    let before = fixture.read_file(LOG);
    let fixture = fixture.after_kill();
    let (_, recovered) = fixture.recover(checkpointed.0);
    assert_eq!((recovered.cut, recovered.rot), (None, Some(Offset(5))));
    assert_eq!(fixture.read_file(LOG), before);
}

#[test]
fn truncating_at_rot_voids_the_old_recovery_point() {
    let (fixture, mut log) = log_with_rot();
    log.truncate_to(Offset(5), NOW).unwrap();
    append_numbers(&mut log, 1);
    // The checkpoint still has the recovery point 8.
    let (log, recovered) = fixture.after_power_cut(2).recover(8);
    assert_eq!(recovered.rot, None);
    assert!(log.log_end_offset() >= Offset(5));
}

#[test]
fn segments_with_impossible_base_offsets_are_refused() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 8);
    drop(log);
    let mut fixture = fixture;
    for name in ["09223372036854775807.log", "00000000004294967296.log"] {
        fixture = fixture.after_kill();
        fixture.disk.open(&fixture.path(name), Open::CreateNew).unwrap();
        for was_clean in [false, true] {
            let options = crate::LogOpenOptions { was_clean, ..fixture.open_options(0) };
            let environment = LogEnvironment::new(fixture.disk.clone(), Arc::new(SeededEntropy::new(1)), 8);
            let opened = Log::open(&environment, Path::new(DIRECTORY), options);
            assert!(matches!(opened, Err(Error::InvalidFile { .. })), "{name}, was clean: {was_clean}");
        }
    }
}

/// Returns a log with three aborted transactions.
fn log_with_aborts() -> (Fixture, Log) {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for producer in 0..3 {
        log.append(&transactional(producer, 0, &["aborted"]), LeaderEpoch(0), NOW).unwrap();
        log.append(&marker(producer, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
    }
    (fixture, log)
}

#[test]
fn a_start_rebuilds_a_damaged_index_of_aborted_transactions() {
    for (is_closed, is_cut, was_clean) in (0..8).map(|bits| (bits & 1 > 0, bits & 2 > 0, bits & 4 > 0)) {
        let (fixture, mut log) = log_with_aborts();
        if is_closed {
            log.roll(NOW).unwrap();
        }
        log.close().unwrap();
        let (path, sound) = (fixture.path(TXN_INDEX), fixture.read_file(TXN_INDEX));
        match is_cut {
            true => fixture.disk.open(&path, Open::Write).unwrap().set_len(40).unwrap(),
            false => fixture.disk.rot(&path, 34, 1).unwrap(),
        }
        let fixture = fixture.after_kill();
        let log = if was_clean { fixture.reopen() } else { fixture.recover(6).0 };
        assert_eq!(log.reader().aborted_transactions(Offset(0)..Offset(6)).unwrap().len(), 3);
        assert_eq!(fixture.read_file(TXN_INDEX), sound);
    }
}

#[test]
fn aborted_records_do_not_pass_for_committed_if_their_index_is_lost_or_damaged() {
    for is_lost in [true, false] {
        let (fixture, mut log) = log_with_aborts();
        log.close().unwrap();
        let reader = fixture.reopen().reader();
        reader.set_checked(true);
        match is_lost {
            true => fixture.disk.remove_file(&fixture.path(TXN_INDEX)).unwrap(),
            false => fixture.disk.rot(&fixture.path(TXN_INDEX), 34, 1).unwrap(),
        }
        assert!(reader.aborted_transactions(Offset(0)..Offset(6)).unwrap_err().is_damage());
        assert_eq!(reader.damaged_from(), Some(Offset(0)));
    }
}
