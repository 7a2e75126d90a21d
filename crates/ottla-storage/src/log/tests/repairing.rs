//! Repairs in place: they restore the exact bytes, and write nothing if the other replica's batches might not belong there.

use ottla_base::{LeaderEpoch, Offset};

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
    for name in sound.names().iter().filter(|name| name.ends_with(".log")) {
        let expected = sound.read_file(name);
        for (position, mask) in (0..expected.len() as u64).flat_map(|at| [1, 128].map(|mask| (at, mask))) {
            let (fixture, mut log) = written("value", 0);
            fixture.disk.rot(&fixture.path(name), position, mask).unwrap();
            let case = format!("{name}, byte {position}, mask {mask}");
            assert!(finds_damage(&log), "{case}");

            let (repair, comparison) = compare(&log, &peer);
            assert_eq!((comparison, repair.size_in_bytes()), (Comparison::Complete, batch_len), "{case}");
            assert!(log.apply_repair(&repair).unwrap(), "{case}");
            repair.sync().unwrap();
            assert_eq!((log.reader().damaged_from(), log.log_end_offset()), (None, Offset(RECORDS)), "{case}");
            assert_eq!(fixture.after_power_cut(position).read_file(name), expected, "{case}");
        }
    }
}

#[test]
fn corruption_across_several_batches_is_repaired_at_once() {
    let ((sound, peer), (fixture, mut log)) = (written("value", 0), written("value", 0));
    (100..250).for_each(|position| fixture.disk.rot(&fixture.path(FIRST_SEGMENT), position, 0xff).unwrap());
    assert!(finds_damage(&log));
    let (repair, comparison) = compare(&log, &peer);
    assert_eq!(comparison, Comparison::Complete);
    assert!(log.apply_repair(&repair).unwrap());
    assert_eq!(fixture.read_file(FIRST_SEGMENT), sound.read_file(FIRST_SEGMENT));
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

    log.truncate_to(Offset(0), NOW).unwrap();
    append_numbers(&mut log, 4);
    assert!(!log.apply_repair(&repair).unwrap());
    assert_eq!(read_all(&log.reader()), numbers(0..4));
}
