//! A corrupt log without other replicas: verifying reads stop at the corruption, and a salvage removes it.

use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::TransactionResult;

use super::fixture::*;
use super::losses::{self, History};
use crate::disk::sim::SimDisk;
use crate::disk::sim::judge::{Judge, Promises};
use crate::disk::{atomic_write, read_file};
use crate::{Log, Redundancy, Salvage, SalvageReport};

const RECORDS: i64 = 8;
const FIRST: &str = "00000000000000000000.log";
const STRAY: &str = "/data/stray";

/// The size of a batch with one digit.
const BATCH_LEN: usize = 69;

/// A closed log of two segments and three leader epochs.
fn written() -> Fixture {
    let fixture = Fixture::with_small_segments(300);
    let mut log = fixture.create();
    for offset in 0..RECORDS {
        log.append(&batch(&[&offset.to_string()]), LeaderEpoch(offset as i32 / 3 * 2), NOW).unwrap();
    }
    log.close().unwrap();
    assert_eq!(fixture.read_file(FIRST).len(), 4 * BATCH_LEN);
    fixture
}

pub(super) fn flip(fixture: &Fixture, name: &str, position: usize, mask: u8) {
    let mut bytes = fixture.read_file(name);
    bytes[position] ^= mask;
    atomic_write(&*fixture.disk, &fixture.path(name), &bytes).unwrap();
}

fn salvage(disk: &SimDisk) -> SalvageReport {
    let directory = Path::new(DIRECTORY);
    let salvage =
        Salvage { disk, directory, log_start_offset: Offset(0), recovery_point: Offset(RECORDS), was_clean: true };
    salvage.run(Path::new(STRAY)).unwrap()
}

fn open(fixture: &Fixture, was_clean: bool, redundancy: Redundancy) -> Log {
    let high_watermark = Some(Offset(RECORDS));
    losses::open(fixture, RECORDS, History { high_watermark, was_clean, ..losses::history(redundancy) })
}

#[test]
fn a_verifying_read_stops_at_a_corrupt_batch_and_notes_it() {
    let fixture = written();
    flip(&fixture, FIRST, 2 * BATCH_LEN - 2, 1);
    let log = fixture.reopen();
    let reader = log.reader().verifying();
    assert_eq!(read(&reader, 0, RECORDS).unwrap().len(), BATCH_LEN);
    assert!(read(&reader, 1, RECORDS).is_err());
    assert_eq!(reader.damaged_from(), Some(Offset(1)));
}

#[test]
fn a_flipped_bit_costs_at_most_its_batch() {
    assert_eq!(salvage(&written().disk), SalvageReport::default());
    for (position, mask) in (0..RECORDS as usize * BATCH_LEN).flat_map(|at| [1, 2, 128].map(|mask| (at, mask))) {
        let case = format!("byte {position}, mask {mask}");
        let offset = (position / BATCH_LEN) as i64;
        let fixture = written();
        flip(&fixture, &format!("{:020}.log", offset / 4 * 4), position % (4 * BATCH_LEN), mask);
        let report = salvage(&fixture.disk);
        assert!(report.lost.iter().all(|lost| *lost == (Offset(offset)..Offset(offset + 1))), "{case}: {report:?}");
        assert!(!salvage(&fixture.disk).is_corrupt, "{case}");

        let mut log = open(&fixture, mask != 2, Redundancy::None);
        let mut expected = numbers(0..RECORDS);
        expected.retain(|(at, _)| *at != offset || report.lost.is_empty());
        assert_eq!(read_all(&log.reader().verifying()), expected, "{case}");
        assert_eq!(log.losses(), report.lost, "{case}");
        assert_eq!(log.append(&batch(&["new"]), LeaderEpoch(5), NOW).unwrap().base_offset, Offset(RECORDS), "{case}");
    }
}

#[test]
fn a_batch_with_a_zeroed_offset_does_not_pass_for_the_first_one() {
    let fixture = written();
    let mut bytes = fixture.read_file(FIRST);
    bytes[..BATCH_LEN + 8].fill(0);
    atomic_write(&*fixture.disk, &fixture.path(FIRST), &bytes).unwrap();
    assert_eq!(salvage(&fixture.disk).lost.pop(), Some(Offset(0)..Offset(2)));
}

#[test]
fn an_interrupted_salvage_can_be_repeated() {
    let fixture = written();
    flip(&fixture, FIRST, BATCH_LEN + 16, 1);
    let original = fixture.read_file(FIRST);
    let scenario = |disk: &Arc<SimDisk>, _: &Promises<()>| drop(salvage(disk));
    let check = |disk: Arc<SimDisk>, (): &()| {
        salvage(&disk);
        assert_eq!(read_file(&*disk, &Path::new(STRAY).join(FIRST), 1 << 20).unwrap().as_ref(), Some(&original));
        let log = open(&Fixture::on(disk, fixture.config.clone()), false, Redundancy::None);
        assert_eq!(read_all(&log.reader().verifying()), [numbers(0..1), numbers(2..RECORDS)].concat());
        assert_eq!(log.losses().pop(), Some(Offset(1)..Offset(2)));
        Ok(())
    };
    Judge { seed: 1, tries_per_point: 8 }.run(&fixture.disk, (), scenario, check).assert_kept(10);
}

#[test]
fn a_salvaged_follower_fetches_the_lost_records_again() {
    let fixture = written();
    flip(&fixture, FIRST, 2 * BATCH_LEN - 2, 1);
    salvage(&fixture.disk);
    assert_eq!(open(&fixture, true, Redundancy::Replicas).fetch_offset(), Offset(1));
}

#[test]
fn a_transaction_stays_aborted_without_its_marker() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for (sequence, result) in [(0, TransactionResult::Abort), (1, TransactionResult::Commit)] {
        log.append(&transactional(7, sequence, &["x"]), LeaderEpoch(0), NOW).unwrap();
        log.append(&marker(7, result), LeaderEpoch(0), NOW).unwrap();
    }
    append_numbers(&mut log, 4);
    let aborted = |log: &Log| log.reader().aborted_transactions(Offset(0)..Offset(RECORDS)).unwrap();
    let before = aborted(&log);
    log.close().unwrap();
    flip(&fixture, FIRST, BATCH_LEN + 65, 1);
    assert_eq!(salvage(&fixture.disk).lost.pop(), Some(Offset(1)..Offset(2)));
    assert_eq!(aborted(&open(&fixture, true, Redundancy::None)), before);
}

#[test]
fn transactions_are_readable_behind_a_snapshot_whose_neighbours_were_lost() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 2);
    log.close().unwrap();
    append_numbers(&mut log, 1);
    log.append(&transactional(7, 0, &["x"]), LeaderEpoch(0), NOW).unwrap();
    log.append(&marker(7, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
    append_numbers(&mut log, 3);
    log.close().unwrap();

    [2, 3].into_iter().for_each(|batches| flip(&fixture, FIRST, batches * BATCH_LEN - 2, 1));
    assert_eq!(salvage(&fixture.disk).lost.pop(), Some(Offset(1)..Offset(3)));
    // The first start rebuilds the index, and the second has to check it.
    open(&fixture, true, Redundancy::None).close().unwrap();
    let reader = open(&fixture, true, Redundancy::None).reader();
    assert_eq!(reader.aborted_transactions(Offset(3)..Offset(RECORDS)).unwrap().len(), 1);
}
