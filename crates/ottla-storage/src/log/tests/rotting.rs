//! Corruption: damage below the recovery point. It is never cut off, however often the log is opened.

use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, SeededEntropy, Timestamp};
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
    assert_eq!(recovered.corrupt_at, Some(Offset(5)));
    (fixture, log)
}

#[test]
fn rot_is_still_rot_after_a_checkpoint() {
    let (fixture, log) = log_with_rot();
    let checkpointed = log.recovery_point().offset;
    let before = fixture.read_file(LOG);
    let fixture = fixture.after_kill();
    let (_, recovered) = fixture.recover(checkpointed.0);
    assert_eq!((recovered.cut, recovered.corrupt_at), (None, Some(Offset(5))));
    assert_eq!(fixture.read_file(LOG), before);
}

#[test]
fn truncating_at_rot_voids_the_old_recovery_point() {
    let (fixture, mut log) = log_with_rot();
    log.truncate_to(Offset(5), DIVERGED, NOW).unwrap();
    append_numbers(&mut log, 1);
    // The checkpoint still has the recovery point 8.
    let (log, recovered) = fixture.after_power_cut(2).recover(8);
    assert_eq!(recovered.corrupt_at, None);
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

/// Ways in which a segment's indexes come to harm.
const HARMS: [fn(&Fixture); 4] = [
    |fixture| fixture.disk.rot(&fixture.path(TXN_INDEX), 34, 1).unwrap(),
    |fixture| fixture.disk.open(&fixture.path(TXN_INDEX), Open::Write).unwrap().set_len(40).unwrap(),
    |fixture| fixture.disk.fail_reads(&fixture.path(TXN_INDEX), 0..1).unwrap(),
    |fixture| {
        let indexes = fixture.names().into_iter().filter(|name| name.ends_with("index"));
        indexes.for_each(|name| fixture.disk.remove_file(&fixture.path(&name)).unwrap());
    },
];

#[test]
fn a_start_rebuilds_the_index_of_aborted_transactions_wherever_it_is_interrupted() {
    for (harm, is_closed) in HARMS.into_iter().flat_map(|harm| [(harm, true), (harm, false)]) {
        for interrupted_at in 0.. {
            let (fixture, mut log) = log_with_aborts();
            if is_closed {
                log.roll(NOW).unwrap();
            }
            log.close().unwrap();
            let (sound, fixture) = (fixture.read_file(TXN_INDEX), fixture.after_kill());
            harm(&fixture);
            fixture.disk.fail_io_at(fixture.disk.io_count() + interrupted_at);
            let options = crate::LogOpenOptions { was_clean: true, ..fixture.open_options(6) };
            let is_done = Log::open(&environment(fixture.disk.clone()), Path::new(DIRECTORY), options).is_ok();
            fixture.disk.fail_io_at(u64::MAX);

            let (log, _) = fixture.recover(6);
            assert_eq!(log.reader().aborted_transactions(Offset(0)..Offset(6)).unwrap().len(), 3);
            assert_eq!(fixture.read_file(TXN_INDEX), sound);
            if is_done {
                assert!(interrupted_at > 5, "the rebuild was interrupted");
                break;
            }
        }
    }
}

#[test]
fn a_truncation_does_not_hide_damage_in_the_index_of_aborted_transactions() {
    let (fixture, mut log) = log_with_aborts();
    log.close().unwrap();
    let mut log = fixture.reopen();
    append_numbers(&mut log, 1);
    HARMS[0](&fixture);
    assert!(log.truncate_to(Offset(6), DIVERGED, NOW).unwrap_err().directory_failure().is_some());
    let (log, _) = fixture.after_kill().recover(6);
    assert_eq!(log.reader().aborted_transactions(Offset(0)..Offset(6)).unwrap().len(), 3);
}

#[test]
fn leader_epochs_whose_file_is_gone_are_rebuilt() {
    let (fixture, mut log) = log_with_aborts();
    log.close().unwrap();
    fixture.disk.remove_file(&fixture.path("leader-epoch-checkpoint")).unwrap();
    assert_eq!(fixture.reopen().epoch_at(Offset(0)), Some(LeaderEpoch(0)));
}

#[test]
fn aborted_records_do_not_pass_for_committed_if_their_index_is_lost_or_damaged() {
    for harm in HARMS {
        let (fixture, mut log) = log_with_aborts();
        log.close().unwrap();
        let reader = fixture.reopen().reader();
        reader.set_checked(true);
        harm(&fixture);
        assert!(reader.aborted_transactions(Offset(0)..Offset(6)).unwrap_err().is_damage());
        assert_eq!(reader.damaged_from(), Some(Offset(0)));
    }
}

#[test]
fn a_segment_whose_newest_timestamp_is_corrupt_expires_with_the_next_one() {
    let fixture = Fixture::with(crate::LogConfig { retention_ms: Some(1000), ..Default::default() });
    let mut log = fixture.create();
    append_numbers(&mut log, 1);
    log.roll(NOW).unwrap();
    append_numbers(&mut log, 1);
    log.close().unwrap();
    // Clears the highest bit of the batch's largest timestamp, which makes it decades old.
    fixture.disk.rot(&fixture.path(LOG), 37, 1).unwrap();
    let mut log = fixture.reopen();
    let deleted = |ms| log.delete_old_segments(Offset(2), Timestamp(NOW.0 + ms)).unwrap().segment_count();
    assert_eq!([1000, 1001].map(deleted), [0, 2]);
}
