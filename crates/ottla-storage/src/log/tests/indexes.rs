//! Indexes that are short, missing or wrong, and look valid. Nothing is deleted, hidden or shown on their word.

use ottla_base::{LeaderEpoch, Offset, ProducerId, Timestamp};
use ottla_records::Header;
use ottla_records::TransactionResult::{Abort, Commit};

use super::fixture::*;
use crate::disk::{Disk, Open};
use crate::index::txn;
use crate::{AbortedTxn, Access, Error, Log, LogConfig, LogOpenOptions, ReadRequest, RecoveryReport};

const TIME_INDEX: &str = "00000000000000000000.timeindex";

fn set_len(fixture: &Fixture, name: &str, len: u64) {
    fixture.disk.open(&fixture.path(name), Open::Write).unwrap().set_len(len).unwrap();
}

fn open(fixture: &Fixture, was_clean: bool, end: i64) -> Log {
    let (log, recovered) = fixture.open_with(LogOpenOptions { was_clean, ..fixture.open_options(end) });
    assert_eq!(recovered, RecoveryReport { marked: recovered.marked, ..RecoveryReport::default() });
    log
}

/// A closed log whose records have old timestamps, but for that at offset 10. `count` records of `bytes` bytes follow it.
fn with_one_new_record(count: i64, bytes: usize, is_rolled: bool) -> Fixture {
    let fixture = Fixture::with(LogConfig { retention_ms: Some(1000), ..small_segments(1 << 30) });
    let mut log = fixture.create();
    for timestamp in (100..110).chain([5000]).chain((0..count).map(|_| 110)) {
        log.append(&batch_at(timestamp, &"x".repeat(bytes)), LeaderEpoch(0), NOW).unwrap();
    }
    if is_rolled {
        log.roll(NOW).unwrap();
    }
    log.close().unwrap();
    fixture
}

fn assert_keeps_the_new_record(log: &mut Log, case: &str) {
    assert!(log.delete_old_segments(Offset::MAX, Timestamp(5500)).unwrap().is_empty(), "{case}");
    let found = [
        log.reader().offset_for_timestamp(Timestamp(4000), Offset::MAX),
        log.reader().offset_of_max_timestamp(Offset::MAX),
    ];
    assert_eq!(found.map(|found| found.unwrap().map(|found| found.offset)), [Some(Offset(10)); 2], "{case}");
    assert!(!log.delete_old_segments(Offset::MAX, Timestamp(6001)).unwrap().is_empty(), "{case}");
}

#[test]
fn a_short_time_index_neither_expires_nor_hides_new_records() {
    for (is_rolled, was_clean) in [(true, true), (true, false), (false, true), (false, false)] {
        for entries in 0..3 {
            let fixture = with_one_new_record(5, 1, is_rolled);
            set_len(&fixture, TIME_INDEX, 12 * entries);
            let case = format!("{entries} entries, rolled: {is_rolled}, clean: {was_clean}");
            assert_keeps_the_new_record(&mut open(&fixture, was_clean, 16), &case);
        }
    }
}

#[test]
fn appends_do_not_make_a_short_time_index_look_whole() {
    // The check is done with the first append, or postponed.
    for (count, bytes) in [(5, 1), (100, 5000)] {
        let fixture = with_one_new_record(count, bytes, false);
        set_len(&fixture, TIME_INDEX, 12);
        let mut log = fixture.reopen();
        for timestamp in 200..205 {
            log.append(&batch_at(timestamp, "x"), LeaderEpoch(0), NOW).unwrap();
        }
        log.close().unwrap();
        log.check_indexes().unwrap();
        assert_keeps_the_new_record(&mut fixture.reopen(), &format!("{count} records"));
    }
}

#[test]
fn a_wrong_offset_index_entry_does_not_end_the_log_after_a_crash() {
    let fixture = with_one_new_record(5, 1, false);
    let name = "00000000000000000000.index";
    fixture.disk.rot(&fixture.path(name), fixture.read_file(name).len() as u64 - 1, 1).unwrap();
    assert_eq!(read_all(&open(&fixture, false, 16).reader()).len(), 16);
}

/// A closed log of 13 batches in three segments, whose transactions overlap with each other and with the ends of the segments.
fn with_transactions() -> (Fixture, Log) {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    let records = |producer, sequence| transactional(producer, sequence, &["x"]);
    let segments = [
        vec![records(1, 0), marker(1, Commit), records(1, 1), records(2, 0), marker(1, Abort)],
        vec![records(3, 0), marker(2, Abort), batch(&["x"]), marker(3, Abort)],
        vec![records(1, 2), records(2, 1), marker(2, Commit), marker(1, Abort)],
    ];
    for batches in segments {
        log.roll(NOW).unwrap();
        for batch in batches {
            log.append(&batch, LeaderEpoch(0), NOW).unwrap();
        }
    }
    log.close().unwrap();
    (fixture, log)
}

fn request(from: i64, access: Access) -> ReadRequest {
    ReadRequest { from: Offset(from), up_to: Offset::MAX, bytes_max: 1, at_least_one_batch: true, access }
}

/// The aborted transactions that come with each transactional batch, if the last one is read first.
fn aborted_by_batch(log: &Log) -> Vec<Vec<AbortedTxn>> {
    let offsets = (0..log.log_end_offset().0).rev().filter(|offset| *offset != 7);
    offsets.map(|from| log.reader().read_with_aborted(request(from, Access::Copy)).unwrap().1).collect()
}

#[test]
fn no_flipped_bit_in_a_transaction_index_reaches_a_reader() {
    let (sound, log) = with_transactions();
    let expected = aborted_by_batch(&log);
    assert_eq!(expected.iter().filter(|aborted| aborted.is_empty()).count(), 2);
    for name in sound.names().into_iter().filter(|name| name.ends_with(".txnindex")) {
        for position in 0..sound.read_file(&name).len() as u64 {
            for (mask, was_clean) in [1, 2, 128].into_iter().flat_map(|mask| [(mask, true), (mask, false)]) {
                let fixture = with_transactions().0;
                fixture.disk.rot(&fixture.path(&name), position, mask).unwrap();
                let case = format!("{name}, byte {position}, mask {mask}, clean: {was_clean}");
                assert_eq!(aborted_by_batch(&open(&fixture, was_clean, 13)), expected, "{case}");
            }
        }
    }
}

#[test]
fn a_missing_transaction_index_shows_no_aborted_record_and_is_rebuilt() {
    let (sound, mut log) = with_transactions();
    let abort_another = |log: &mut Log| {
        for batch in [transactional(4, 0, &["x"]), marker(4, Abort)] {
            log.append(&batch, LeaderEpoch(0), NOW).unwrap();
        }
    };
    let before = aborted_by_batch(&log);
    abort_another(&mut log);
    for name in sound.names().into_iter().filter(|name| name.ends_with(".txnindex")) {
        for keeps_snapshots in [true, false] {
            let fixture = with_transactions().0;
            let is_lost =
                |it: &String| *it == name || (!keeps_snapshots && it.ends_with(".snapshot") && !it.contains("13"));
            for lost in fixture.names().into_iter().filter(is_lost) {
                fixture.disk.remove_file(&fixture.path(&lost)).unwrap();
            }
            let mut harmed = fixture.reopen();
            assert_eq!(aborted_by_batch(&harmed), before, "{name}");
            abort_another(&mut harmed);
            assert_eq!(aborted_by_batch(&harmed), aborted_by_batch(&log), "{name}");
            harmed.close().unwrap();
            fixture.reopen();
            assert_eq!(fixture.read_file(&name), sound.read_file(&name));
        }
    }
}

/// The aborted transactions that come with the batch at `from`; `None` if the read meets corruption.
fn aborted_at(log: &Log, from: i64) -> Option<Vec<ProducerId>> {
    match log.reader().verifying().read_with_aborted(request(from, Access::Copy)) {
        Ok((_, aborted)) => Some(aborted.iter().map(|aborted| aborted.producer_id).collect()),
        Err(error) if error.is_damage() => None,
        Err(error) => panic!("{error}"),
    }
}

/// Flips a bit in the batch at `offset`, at `position` or, if that is negative, that far before its end.
fn flip(fixture: &Fixture, log: &Log, offset: i64, position: i64, mask: u8) {
    let base_offset = [9, 5, 0].into_iter().find(|base_offset| *base_offset <= offset).unwrap();
    let len = |from| log.reader().read(request(from, Access::Copy)).unwrap().bytes.len() as i64;
    let position = (base_offset..offset).map(len).sum::<i64>() + position.rem_euclid(len(offset));
    fixture.disk.rot(&fixture.path(&format!("{base_offset:020}.log")), position as u64, mask).unwrap();
}

/// The place of a marker's outcome, from its end.
const OUTCOME: i64 = -9;

#[test]
fn a_corrupt_batch_and_a_lost_index_together_show_no_aborted_record() {
    let sound = with_transactions().1;
    // The base offset, the magic byte and the last offset delta. Then the two flags, the producer, its epoch, and the outcome.
    let of_place = [(7, 1), (7, 2), (7, 3), (7, 4), (7, 6), (16, 4), (26, 1), (26, 2), (26, 3)];
    let flips = [&of_place[..], &[(22, 16), (22, 32), (50, 1), (50, 2), (52, 1), (OUTCOME, 1)]].concat();
    let losses: [&[&str]; 4] = [&[], &[".txnindex"], &["index"], &["index", "5.snapshot", "9.snapshot"]];
    for (offset, (position, mask)) in (0..13).flat_map(|offset| flips.iter().map(move |flip| (offset, *flip))) {
        for lost in losses {
            let fixture = with_transactions().0;
            flip(&fixture, &sound, offset, position, mask);
            for name in fixture.names().into_iter().filter(|name| lost.iter().any(|suffix| name.ends_with(suffix))) {
                fixture.disk.remove_file(&fixture.path(&name)).unwrap();
            }

            let (mut log, report) = fixture.open_with(LogOpenOptions { was_clean: true, ..fixture.open_options(13) });
            assert_eq!(report.cut, None, "offset {offset}, byte {position}, mask {mask}");
            let stable = log.last_stable_offset(log.log_end_offset());
            for from in [0, 2, 3, 5, 9, 10].into_iter().filter(|from| *from < stable.0 && *from != offset) {
                let found = aborted_at(&log, from);
                let case = format!("offset {offset}, byte {position}, mask {mask}, without {lost:?}, read at {from}");
                let is_aborted = |aborted: Vec<ProducerId>| aborted.contains(&producer_at(&sound, from));
                assert!(found.is_none() || found.map(is_aborted) == aborted_at(&sound, from).map(is_aborted), "{case}");
            }
        }
    }
}

fn producer_at(log: &Log, from: i64) -> ProducerId {
    Header::read(&log.reader().read(request(from, Access::Copy)).unwrap().bytes).unwrap().producer_id
}

#[test]
fn transactions_that_end_before_a_corrupt_marker_stay_readable() {
    let (fixture, sound) = with_transactions();
    flip(&fixture, &sound, 8, OUTCOME, 1);
    let log = fixture.reopen();
    let [first, second] = [1, 2].map(ProducerId);
    let expected = [Some(vec![]), Some(vec![first]), Some(vec![first, second]), None, Some(vec![first])];
    assert_eq!([0, 2, 3, 5, 9].map(|from| aborted_at(&log, from)), expected);
}

#[test]
fn an_index_whose_rebuild_meets_corruption_gets_no_later_entry_until_the_repair() {
    let (fixture, sound) = (with_transactions().0, with_transactions().1);
    let flip_marker = || flip(&fixture, &sound, 11, OUTCOME, 1);
    flip_marker();
    fixture.disk.remove_file(&fixture.path("00000000000000000009.index")).unwrap();
    let mut log = fixture.reopen();
    for batch in [transactional(4, 0, &["x"]), marker(4, Abort)] {
        log.append(&batch, LeaderEpoch(0), NOW).unwrap();
    }
    assert_eq!([9, 13].map(|from| aborted_at(&log, from)), [None, Some(vec![ProducerId(4)])]);
    assert!(fixture.read_file("00000000000000000009.txnindex").is_empty());

    flip_marker();
    assert_eq!(aborted_at(&log, 9), Some(vec![ProducerId(1)]));
    log.close().unwrap();
    fixture.reopen();
    assert_eq!(fixture.read_file("00000000000000000009.txnindex").len(), 2 * txn::ENTRY_LEN);
}

#[test]
fn recovery_does_not_believe_the_outcome_in_a_corrupt_marker() {
    let (fixture, sound) = with_transactions();
    flip(&fixture, &sound, 12, OUTCOME, 1);
    fixture.disk.remove_file(&fixture.path("00000000000000000013.snapshot")).unwrap();
    assert_eq!(fixture.recover(13).1.corrupt_at, Some(Offset(12)));
}

#[test]
fn only_transactional_records_from_an_earlier_run_wait_for_the_check_of_an_index() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for _ in 0..10 {
        append(&mut log, &["x".repeat(100_000).as_str()]);
    }
    log.close().unwrap();
    let mut log = fixture.reopen();
    append(&mut log, &["x"]);
    let at_once = Access::Map { loaded_bytes: usize::MAX, may_block: false };
    assert!(matches!(log.reader().read_with_aborted(request(0, at_once)), Err(Error::NotInMemory)));
    assert!(log.reader().read_with_aborted(request(10, at_once)).is_ok());

    let reads = |read: &dyn Fn()| {
        let before = fixture.disk.io_count();
        read();
        fixture.disk.io_count() - before
    };
    let plain = reads(&|| drop(log.reader().read(request(0, Access::Copy)).unwrap()));
    assert!(reads(&|| drop(log.reader().read_with_aborted(request(0, Access::Copy)).unwrap())) <= plain + 1);
}
