//! Repairs in place: they restore the exact bytes, and write nothing if the other replica's batches might not belong there.

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::{HEADER_LEN, TransactionResult};

use super::fixture::*;
use crate::{Comparison, Log, LogConfig, Repair};

const RECORDS: i64 = 15;
const FIRST_SEGMENT: &str = "00000000000000000000.log";

/// A log with index entries in several segments, whose records have `value` and `epoch`.
fn written(value: &str, epoch: i32) -> (Fixture, Log) {
    let fixture = Fixture::with(LogConfig { index_interval_bytes: 100, ..small_segments(450) });
    let mut log = fixture.create();
    for offset in 0..RECORDS {
        log.append(&batch_at(NOW.0 + offset, value), LeaderEpoch(epoch), NOW).unwrap();
    }
    fixture.flush(&mut log);
    log.reader().set_checked(true);
    (0..2).for_each(|_| log.reader().age_records());
    (fixture, log)
}

/// Reads like the scrub, and returns true if that has found corruption.
fn finds_damage(log: &Log) -> bool {
    (0..RECORDS).any(|offset| read(&log.reader(), offset, i64::MAX).is_err())
}

/// Compares with one batch of `peer` at a time.
fn compare(log: &Log, peer: &Log) -> (Repair, Comparison) {
    let mut repair = log.reader().begin_repair().unwrap().expect("there is damage");
    loop {
        let records = read(&peer.reader(), repair.next_offset().0, repair.next_offset().0 + 1).unwrap();
        match repair.compare(records).unwrap() {
            Comparison::Incomplete => {}
            comparison => return (repair, comparison),
        }
    }
}

#[test]
fn a_flipped_bit_in_any_byte_of_a_segment_is_repaired_durably_by_one_batch() {
    let (sound, peer) = written("value", 0);
    let batch_len = peer.size_in_bytes() as usize / RECORDS as usize;
    let names: Vec<_> = sound.names().into_iter().filter(|name| name.ends_with(".log")).collect();
    for name in &names {
        let expected = sound.read_file(name);
        for (position, mask) in (0..expected.len() as u64).flat_map(|at| [1, 128].map(|mask| (at, mask))) {
            let (fixture, mut log) = written("value", 0);
            fixture.disk.rot(&fixture.path(name), position, mask).unwrap();
            let case = format!("{name}, byte {position}, mask {mask}");
            assert!(finds_damage(&log), "{case}");

            let (repair, comparison) = compare(&log, &peer);
            if Some(name) == names.last() && position as usize % batch_len < HEADER_LEN {
                assert_eq!(comparison, Comparison::Mismatch, "{case}: a header in the active segment");
                continue;
            }
            assert_eq!((comparison, repair.size_in_bytes()), (Comparison::Complete, batch_len), "{case}");
            assert!(repair.apply(&mut log).unwrap(), "{case}");
            repair.sync().unwrap();
            assert_eq!((log.reader().damaged_from(), log.log_end_offset()), (None, Offset(RECORDS)), "{case}");
            assert_eq!(fixture.after_power_cut(position).read_file(name), expected, "{case}");
        }
    }
}

#[test]
fn corruption_across_several_batches_is_repaired_at_once() {
    let ((sound, peer), (fixture, mut log)) = (written("value", 0), written("value", 0));
    (140..290).for_each(|position| fixture.disk.rot(&fixture.path(FIRST_SEGMENT), position, 0xff).unwrap());
    assert!(finds_damage(&log));
    let (repair, comparison) = compare(&log, &peer);
    assert_eq!(comparison, Comparison::Complete);
    assert!(repair.apply(&mut log).unwrap());
    assert_eq!(fixture.read_file(FIRST_SEGMENT), sound.read_file(FIRST_SEGMENT));
}

#[test]
fn a_largest_timestamp_that_came_from_corrupt_headers_is_forgotten() {
    let ((_, peer), (fixture, mut log)) = (written("value", 0), written("value", 0));
    log.close().unwrap();
    let last = log.segments()[1].base_offset() + -1;
    let batch_len = peer.size_in_bytes() / RECORDS as u64;
    let fixture = fixture.after_kill();
    // A bit of the batch's largest timestamp, which then lies decades ahead.
    fixture.disk.rot(&fixture.path(FIRST_SEGMENT), last.0 as u64 * batch_len + 36, 1).unwrap();
    let mut log = fixture.reopen();
    log.reader().set_checked(true);
    let largest = |log: &Log| log.segments()[0].largest_timestamp(&log.environment).unwrap();
    let expected = Some((Timestamp(NOW.0 + last.0), last));
    assert_ne!(largest(&log), expected);

    assert!(finds_damage(&log));
    let (repair, _) = compare(&log, &peer);
    assert!(repair.apply(&mut log).unwrap());
    assert_eq!(largest(&log), expected);
}

/// The check of the transaction index may have dropped an entry that the header contradicts.
#[test]
fn of_a_transaction_only_the_records_are_repaired_in_place() {
    let aborted = || {
        let fixture = Fixture::with_small_segments(200);
        let mut log = fixture.create();
        log.append(&transactional(7, 0, &["aborted"]), LeaderEpoch(0), NOW).unwrap();
        log.append(&marker(7, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
        append_numbers(&mut log, RECORDS as usize - 2);
        log.reader().set_checked(true);
        (0..2).for_each(|_| log.reader().age_records());
        (fixture, log)
    };
    for (position, expected) in [(50, Comparison::Mismatch), (HEADER_LEN as u64 + 8, Comparison::Complete)] {
        let (fixture, log) = aborted();
        fixture.disk.rot(&fixture.path(FIRST_SEGMENT), position, 1).unwrap();
        assert!(finds_damage(&log));
        assert_eq!(compare(&log, &aborted().1).1, expected, "byte {position}");
    }
}

#[test]
fn leader_epochs_that_contradict_the_metadata_are_not_repaired_in_place() {
    let (_fixture, log) = written("value", 3);
    log.check_epochs(LeaderEpoch(2));
    assert!(log.reader().damaged_from().is_some() && log.reader().begin_repair().unwrap().is_none());
}

#[test]
fn batches_of_another_history_or_size_are_rejected() {
    for (value, epoch) in [("other", 1), ("a longer value", 0), ("v", 0)] {
        let (fixture, log) = written("value", 0);
        fixture.disk.rot(&fixture.path(FIRST_SEGMENT), 140, 1).unwrap();
        assert!(finds_damage(&log));
        assert_eq!(compare(&log, &written(value, epoch).1).1, Comparison::Mismatch, "{value}");
    }
}

#[test]
fn a_corrupt_batch_of_the_other_replica_is_rejected() {
    let ((fixture, log), (other, _)) = (written("value", 0), written("value", 0));
    fixture.disk.rot(&fixture.path(FIRST_SEGMENT), 70, 1).unwrap();
    other.disk.rot(&other.path(FIRST_SEGMENT), 70, 2).unwrap();
    assert!(finds_damage(&log));
    let mut repair = log.reader().begin_repair().unwrap().unwrap();
    assert_eq!(repair.compare(other.read_file(FIRST_SEGMENT).into()).unwrap(), Comparison::Mismatch);
}

#[test]
fn a_repair_is_not_written_over_records_that_came_after_a_truncation() {
    let ((_, peer), (fixture, mut log)) = (written("value", 0), written("value", 0));
    fixture.disk.rot(&fixture.path(FIRST_SEGMENT), 140, 1).unwrap();
    assert!(finds_damage(&log));
    let (repair, comparison) = compare(&log, &peer);
    assert_eq!(comparison, Comparison::Complete);

    log.truncate_to(Offset(0), DIVERGED, NOW).unwrap();
    append_numbers(&mut log, 4);
    assert!(!repair.apply(&mut log).unwrap());
    assert_eq!(read_all(&log.reader()), numbers(0..4));
}
