//! Tests of the rules of compaction. `compaction_crashes.rs` compares random logs with a model.

use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Batch, BatchBuilder, EndTxnMarker, TransactionResult, batches};
use parking_lot::Mutex;

use super::fixture::*;
use super::losses;
use crate::disk::{Disk, atomic_write, remove_if_there};
use crate::producers::interrupted::RESTORED_EPOCH;
use crate::{
    Access, Compaction, CompactionConfig, CompactionOptions, CompactionReason, CompactionStep, Error, FileToken, Log,
    LogConfig, ReadRequest, Redundancy,
};

pub(super) const EAGER: CompactionConfig =
    CompactionConfig { dirty_ppm_min: 0, lag_ms_min: 0, lag_ms_max: u64::MAX, delete_retention_ms: 1000 };

pub(super) fn options(now: Timestamp) -> CompactionOptions {
    let (reason, clock_lead) = (CompactionReason::CleanupPolicy, Duration::ZERO);
    CompactionOptions { reason, key_map_bytes: 1 << 20, step_bytes: 400, removes_tombstones: true, now, clock_lead }
}

/// Takes the next step. Returns false if there is none.
pub(super) fn advance(compaction: &mut Compaction, log: &Mutex<Log>) -> Result<bool, Error> {
    match compaction.next_step() {
        CompactionStep::Work => compaction.work()?,
        CompactionStep::Swap => compaction.swap(|| log.lock()).unwrap(),
        CompactionStep::Done => return Ok(false),
    }
    Ok(true)
}

/// Runs the compaction that is due. Returns false if none is.
pub(super) fn compact(log: &Mutex<Log>, options: CompactionOptions) -> Result<bool, Error> {
    let end = log.lock().log_end_offset();
    let Some(mut compaction) = log.lock().plan_compaction(end, options)? else { return Ok(false) };
    while advance(&mut compaction, log)? {}
    Ok(true)
}

pub(super) fn all_batches(log: &Log) -> Vec<Batch> {
    let (mut found, mut from) = (Vec::<Batch>::new(), log.log_start_offset());
    while from < log.log_end_offset() {
        let bytes = read(&log.reader(), from.0, i64::MAX).unwrap();
        assert!(!bytes.is_empty(), "there is something at {from}");
        found.extend(batches(bytes).map(Result::unwrap));
        from = found.last().unwrap().header().next_offset();
    }
    found
}

fn at(ms: i64) -> Timestamp {
    Timestamp(NOW.0 + ms)
}

/// A compacted log whose records are written as `key=value`, and tombstones as `key`.
pub(super) struct Table {
    pub(super) fixture: Fixture,
    pub(super) log: Mutex<Log>,
}

impl Table {
    pub(super) fn with(compaction: CompactionConfig) -> Table {
        let config = LogConfig { compaction: Some(compaction), delete_old_segments: false, ..small_segments(1 << 20) };
        let fixture = Fixture::with(config);
        Table { log: Mutex::new(fixture.create()), fixture }
    }

    pub(super) fn append(&self, ms: i64, records: &str) {
        for record in records.split(' ') {
            let (key, value) = record.split_once('=').map_or((record, None), |(key, value)| (key, Some(value)));
            let mut builder = BatchBuilder::default();
            builder.append(at(ms), Some(key.as_bytes()), value.map(str::as_bytes));
            self.log.lock().append(&validated(builder.build()), LeaderEpoch(0), at(ms)).unwrap();
        }
    }

    pub(super) fn checkpoint(&self) {
        let mut log = self.log.lock();
        self.fixture.flush(&mut log);
        let point = log.recovery_point();
        log.on_checkpointed(point).unwrap();
    }

    pub(super) fn segment(&self, ms: i64, records: &str) {
        self.append(ms, records);
        self.log.lock().roll(at(ms)).unwrap();
        self.checkpoint();
    }

    pub(super) fn records(&self) -> String {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let records =
            all_batches(&self.log.lock()).into_iter().flat_map(|batch| batch.records(1 << 20)).map(Result::unwrap);
        let texts =
            records.map(|r| text(&r.key.unwrap()) + &r.value.map_or(String::new(), |v| format!("={}", text(&v))));
        texts.collect::<Vec<_>>().join(" ")
    }

    /// Plans a compaction, and runs it after `meanwhile`.
    fn compact_after(&self, meanwhile: impl FnOnce(&mut Log)) {
        let mut compaction = self.log.lock().plan_compaction(Offset::MAX, options(NOW)).unwrap().unwrap();
        meanwhile(&mut self.log.lock());
        while advance(&mut compaction, &self.log).unwrap() {}
    }

    pub(super) fn compacted(&self, ms: i64) -> String {
        compact(&self.log, options(at(ms))).unwrap();
        self.records()
    }
}

#[test]
fn closed_segments_keep_the_newest_record_of_each_key_and_are_joined() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 b=1 c=1");
    table.segment(0, "a=2 b=2");
    table.append(0, "a=3 a=4");
    assert_eq!(table.compacted(0), "c=1 a=2 b=2 a=3 a=4");
    assert_eq!(table.log.lock().segment_count(), 2);
    assert!(!compact(&table.log, options(NOW)).unwrap());
}

#[test]
fn records_above_the_high_watermark_or_the_checkpoint_replace_nothing() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 a=2");
    assert!(table.log.lock().plan_compaction(Offset(1), options(NOW)).unwrap().is_none());
    table.append(0, "a=3");
    table.log.lock().roll(NOW).unwrap();
    assert_eq!(table.compacted(0), "a=2 a=3");
}

#[test]
fn compaction_waits_for_the_dirty_ratio_or_the_longest_lag() {
    let table = Table::with(CompactionConfig { dirty_ppm_min: 500_000, lag_ms_max: 100, ..EAGER });
    table.segment(0, "a=1 b=1 c=1");
    table.compacted(0);
    table.segment(0, "a=2");
    assert_eq!(table.compacted(100), "a=1 b=1 c=1 a=2");
    assert_eq!(table.compacted(101), "b=1 c=1 a=2");
    table.segment(200, "b=2 b=3 b=4 b=5");
    assert_eq!(table.compacted(200), "c=1 a=2 b=5");
    table.append(200, "c=2");
    assert_eq!([300, 301].map(|ms| table.log.lock().roll_if_overdue(at(ms)).unwrap()), [false, true]);
}

#[test]
fn young_records_are_left_alone() {
    let table = Table::with(CompactionConfig { lag_ms_min: 100, ..EAGER });
    table.segment(0, "a=1 a=2");
    table.segment(50, "a=3 a=4");
    assert_eq!([100, 150, 151].map(|ms| table.compacted(ms)), ["a=1 a=2 a=3 a=4", "a=2 a=3 a=4", "a=4"]);
}

#[test]
fn a_tombstone_goes_at_its_horizon_without_further_records_and_across_a_restart() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 b=1 a");
    assert_eq!(table.compacted(5000), "b=1 a");
    *table.log.lock() = table.fixture.recover(3).0;
    assert!(!compact(&table.log, options(at(5999))).unwrap());
    assert_eq!(table.compacted(6000), "b=1");
    assert!(!compact(&table.log, options(at(9000))).unwrap());
}

#[test]
fn the_reason_for_trimmed_records_permits_no_compaction_by_key() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 a=2");

    let trimming = CompactionOptions { reason: CompactionReason::BelowLogStart, ..options(NOW) };
    assert!(!compact(&table.log, trimming).unwrap());

    assert_eq!(table.compacted(0), "a=2");
}

#[test]
fn a_new_horizon_lasts_its_whole_time_even_if_a_jump_of_the_clock_was_right() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 b=1 a");

    compact(&table.log, CompactionOptions { clock_lead: Duration::from_secs(5), ..options(at(0)) }).unwrap();

    assert_eq!([5999, 6000].map(|ms| table.compacted(ms)), ["b=1 a", "b=1"]);
}

#[test]
fn tombstones_stay_while_a_replica_may_lack_them() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 a");
    table.compacted(0);
    table.segment(0, "b=1 b=2");
    assert!(compact(&table.log, CompactionOptions { removes_tombstones: false, ..options(at(5000)) }).unwrap());
    assert_eq!(table.records(), "a b=2");
}

#[test]
fn retention_still_reaches_old_records_of_a_log_that_is_compacted_often() {
    let table = Table::with(EAGER);
    let config = LogConfig { delete_old_segments: true, retention_ms: Some(800), ..table.fixture.config.clone() };
    table.log.lock().set_config(config);
    table.segment(0, "old=1");
    for ms in (50..=950).step_by(50) {
        table.segment(ms, &format!("new={ms}"));
        table.compacted(ms);
    }
    table.log.lock().delete_old_segments(Offset::MAX, at(950)).unwrap().rename().unwrap();
    assert_eq!(table.records(), "new=950");
}

#[test]
fn lookups_by_time_find_only_records_that_are_left() {
    let table = Table::with(EAGER);
    table.segment(900, "a=1");
    table.segment(100, "a=2");
    table.compacted(1000);
    let reader = table.log.lock().reader();
    assert_eq!(reader.offset_of_max_timestamp(Offset::MAX).unwrap().map(|found| found.offset), Some(Offset(1)));
    assert_eq!(reader.offset_for_timestamp(at(101), Offset::MAX).unwrap(), None);
}

#[test]
fn a_log_that_has_outgrown_its_keys_is_rolled_early() {
    let table = Table::with(EAGER);
    let is_rolled = |ms| table.log.lock().roll_if_outgrown(at(ms)).unwrap();
    table.append(0, &format!("a={}", "1".repeat(5000)));
    assert_eq!([0, 60_000].map(is_rolled), [false, true], "a small one only at rest");
    table.append(0, &format!("a={}", "1".repeat(4500)));
    assert!(!is_rolled(60_000));
    table.append(0, &format!("a={}", "1".repeat(300_000)));
    assert!(is_rolled(0));
}

#[test]
fn damage_or_a_full_disk_ends_a_compaction_and_changes_nothing() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 b=1 c=1");
    let (disk, names) = (&table.fixture.disk, table.fixture.names());
    let segment = "00000000000000000000.log";
    let last_key = table.fixture.read_file(segment).len() as u64 - 4;
    let flip = || disk.rot(&table.fixture.path(segment), last_key, b'b' ^ b'c').unwrap();
    flip();
    assert!(matches!(compact(&table.log, options(NOW)), Err(Error::CorruptBatch { offset: Offset(2) })));
    flip();
    disk.set_capacity(Some(0));
    assert!(compact(&table.log, options(NOW)).unwrap_err().is_no_space());
    assert_eq!((table.fixture.names(), table.records()), (names, "a=1 b=1 c=1".to_owned()));
}

#[test]
fn a_compaction_goes_on_behind_deleted_records_and_ends_after_a_truncation() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 a=2");
    table.compact_after(|log| assert!(log.truncate_to(Offset::ZERO, DIVERGED, NOW).unwrap()));
    table.segment(0, "a=1");
    table.segment(0, "b=1 c=1 c=2");
    table.compact_after(|log| {
        log.advance_log_start_offset(Offset(2), Offset::MAX, REQUESTED).unwrap();
        log.delete(log.expired_below_log_start(Offset::MAX)).unwrap().rename().unwrap();
    });
    assert_eq!(table.records(), "c=2");
}

#[test]
fn aborted_records_replace_nothing_if_their_marker_is_cut_off_during_a_compaction() {
    let table = Table::with(EAGER);
    table.append(0, "a=committed");
    let mut aborted = BatchBuilder::default().producer(ProducerId(1), ProducerEpoch(0), 0).transactional();
    aborted.append(NOW, Some(b"a"), Some(b"aborted"));
    table.log.lock().append(&validated(aborted.build()), LeaderEpoch(0), NOW).unwrap();
    table.segment(0, "b=1");
    table.log.lock().append(&marker(1, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
    table.append(0, "b=2");
    // After a start, the log no longer knows that a marker lies above the high watermark.
    table.compact_after(|log| assert!(log.truncate_to(Offset(3), DIVERGED, NOW).unwrap()));
    assert_eq!(table.records(), "a=committed a=aborted b=1");
}

#[test]
fn a_follower_keeps_no_records_that_depend_on_a_part_that_it_loses() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 b=1 b=2");
    table.compacted(0);
    assert_eq!([2, 3].map(|offset| table.log.lock().independent_end(Offset(offset)).0), [0, 3]);
    table.segment(0, "a");
    table.segment(0, "c=1");
    table.fixture.disk.remove_file(&table.fixture.path("00000000000000000003.log")).unwrap();
    let (mut log, _) = table.fixture.recover(5);
    assert_eq!((log.whole_up_to(), log.fetch_offset()), (Offset(3), Offset::ZERO));
    log.truncate_to(log.fetch_offset(), DIVERGED, NOW).unwrap();
    assert_eq!(log.log_end_offset(), Offset::ZERO);
}

#[test]
fn a_read_tells_if_it_has_headers_alone() {
    let table = Table::with(EAGER);
    for producer in 0..100 {
        table.log.lock().append(&sequenced(producer, 0, 0, &["without a key"]), LeaderEpoch(0), NOW).unwrap();
    }
    table.segment(0, "a=1");
    assert_eq!(table.compacted(0), "a=1");
    let is_hollow = |end| {
        let (from, up_to, access) = (Offset::ZERO, Offset(end), Access::Copy);
        let request = ReadRequest { from, up_to, bytes_max: 1 << 20, at_least_one_batch: true, access };
        table.log.lock().reader().read(request).unwrap().is_hollow
    };
    assert_eq!([0, 100, 101].map(is_hollow), [false, true, false]);
}

#[test]
fn readers_see_every_key_while_segments_are_swapped_under_them() {
    let table = Table::with(EAGER);
    table.segment(0, "a=0 b=0 first=kept");
    let reader = table.log.lock().reader();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 0..300 {
                table.segment(0, &format!("a={round} b={round} {round}=kept"));
                assert!(compact(&table.log, options(NOW)).unwrap());
            }
        });
        while !writer.is_finished() {
            let kept: Vec<i64> =
                read_all(&reader).into_iter().filter(|record| record.1 == "kept").map(|record| record.0).collect();
            assert!(!kept.is_empty() && kept.iter().zip(0..).all(|(offset, n)| *offset == 3 * n + 2), "{kept:?}");
        }
    });
}

#[test]
fn a_second_cleaner_at_any_step_of_a_compaction_destroys_nothing() {
    for (first_steps, second_steps) in (0..8).flat_map(|first| (0..8).map(move |second| (first, second))) {
        let table = Table::with(EAGER);
        table.segment(0, "a=1 a=2 b=1 c=1 d=1 e=1 f=1 g=1 h=1 i=1 j=1 k=1");
        let plan = || table.log.lock().plan_compaction(Offset::MAX, options(NOW)).unwrap();
        let mut first = plan().unwrap();
        (0..first_steps).for_each(|_| _ = advance(&mut first, &table.log).unwrap());
        if let Some(mut second) = plan() {
            (0..second_steps).for_each(|_| _ = advance(&mut second, &table.log).unwrap());
        }
        while advance(&mut first, &table.log).unwrap() {}
        assert_eq!(table.records(), "a=2 b=1 c=1 d=1 e=1 f=1 g=1 h=1 i=1 j=1 k=1");
    }
}

#[test]
fn a_revoked_compaction_swaps_nothing_and_keeps_the_next_one_out_until_it_ends() {
    for steps in 0..3 {
        let table = Table::with(EAGER);
        table.segment(0, "a=1 a=2");
        let mut revoked = table.log.lock().plan_compaction(Offset::MAX, options(NOW)).unwrap().unwrap();
        (0..steps).for_each(|_| assert!(advance(&mut revoked, &table.log).unwrap()));
        drop(FileToken::seize(&mut table.log.lock()));
        while advance(&mut revoked, &table.log).unwrap() {}
        // The token belongs to the path, whichever log is in it.
        *table.log.lock() = table.fixture.recover(2).0;
        assert_eq!(table.compacted(0), "a=1 a=2");
        drop(revoked);
        assert_eq!(table.compacted(0), "a=2");
    }
}

#[test]
fn a_staged_segment_that_has_disappeared_replaces_nothing() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1");
    table.segment(0, "b=1");
    let mut compaction = table.log.lock().plan_compaction(Offset::MAX, options(NOW)).unwrap().unwrap();
    while compaction.next_step() == CompactionStep::Work {
        compaction.work().unwrap();
    }
    table.fixture.disk.remove_file(&table.fixture.path("00000000000000000000.log.staged")).unwrap();
    assert!(compaction.swap(|| table.log.lock()).is_err());
    assert_eq!(table.records(), "a=1 b=1");
}

#[test]
fn a_corrupt_offset_makes_no_compaction_skip_records() {
    let table = Table::with(EAGER);
    table.segment(0, "a=1 b=1 c=1 d=1");
    let flip = || table.fixture.disk.rot(&table.fixture.path("00000000000000000000.log"), 7, 2).unwrap();
    flip();
    assert!(compact(&table.log, CompactionOptions { step_bytes: 1, ..options(NOW) }).is_err());
    flip();
    assert_eq!(table.records(), "a=1 b=1 c=1 d=1");
}

#[test]
fn a_corrupt_transaction_index_makes_no_compaction_drop_committed_records() {
    let table = Table::with(EAGER);
    for (sequence, result) in [(0, TransactionResult::Commit), (1, TransactionResult::Abort)] {
        table.log.lock().append(&transactional(1, sequence, &["value"]), LeaderEpoch(0), NOW).unwrap();
        table.log.lock().append(&marker(1, result), LeaderEpoch(0), NOW).unwrap();
    }
    table.segment(0, "a=1");
    // The aborted transaction now seems to begin at offset 0.
    table.fixture.disk.rot(&table.fixture.path("00000000000000000000.txnindex"), 17, 2).unwrap();
    assert!(matches!(compact(&table.log, options(NOW)), Err(Error::CorruptBatch { offset: Offset(1) })));
}

#[test]
fn a_mostly_trimmed_segment_is_rewritten_with_all_its_other_records() {
    let fixture = Fixture::with(LogConfig { rewrites_trimmed: true, ..small_segments(10_000) });
    let table = Table { log: Mutex::new(fixture.create()), fixture };
    append_numbers(&mut table.log.lock(), 100);
    let size = table.log.lock().size_in_bytes();
    for (start, is_rewritten) in [(40, false), (90, true), (99, false)] {
        table.log.lock().advance_log_start_offset(Offset(start), Offset(100), REQUESTED).unwrap();
        assert_eq!(table.log.lock().roll_if_overdue(NOW).unwrap(), is_rewritten);
        table.checkpoint();
        let trimming = CompactionOptions { reason: CompactionReason::BelowLogStart, ..options(NOW) };
        assert_eq!(compact(&table.log, trimming).unwrap(), is_rewritten);
        assert_eq!(read_all(&table.log.lock().reader()), numbers(start..100));
    }
    assert!(table.log.lock().size_in_bytes() < size / 9);
    for recovery_point in [0, 100] {
        let (log, _) = table.fixture.after_power_cut(1).recover(recovery_point);
        assert_eq!(read_all(&log.reader()), numbers(90..100));
        assert_eq!(log.whole_up_to().min(Offset(100)), Offset(100));
    }
}

#[test]
fn a_file_that_is_put_back_revives_no_deleted_key() {
    const SEGMENT: &str = "00000000000000000001.log";
    let table = Table::with(EAGER);
    let open = |recovery_point| losses::open(&table.fixture, recovery_point, losses::history(Redundancy::None));
    *table.log.lock() = open(0);
    ["a=1", "b=1", "b c=1"].into_iter().for_each(|records| table.segment(0, records));
    table.log.lock().close().unwrap();

    let bytes = table.fixture.read_file(SEGMENT);
    remove_if_there(&*table.fixture.disk, &table.fixture.path(SEGMENT)).unwrap();
    *table.log.lock() = open(4);
    table.log.lock().on_in_sync().unwrap();
    assert_eq!([table.compacted(0), table.compacted(5000)], ["a=1 b c=1"; 2]);
    table.log.lock().close().unwrap();

    atomic_write(&*table.fixture.disk, &table.fixture.path(SEGMENT), &bytes).unwrap();
    *table.log.lock() = open(4);
    table.log.lock().on_in_sync().unwrap();
    assert_eq!(table.records(), "a=1 b=1 b c=1");
    assert_eq!([table.compacted(5000), table.compacted(9000)], ["a=1 b c=1", "a=1 c=1"]);
}

#[test]
fn a_replica_that_knows_no_loss_keeps_the_records_of_a_restored_abort() {
    for (coordinator_epoch, kept) in [(0, 1), (RESTORED_EPOCH, 2)] {
        let table = Table::with(EAGER);
        let mut builder = BatchBuilder::default().producer(ProducerId(1), ProducerEpoch(0), 0).transactional();
        builder.append(NOW, Some(b"a"), Some(b"1"));
        table.log.lock().append(&validated(builder.build()), LeaderEpoch(0), NOW).unwrap();
        let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch };
        let marker = marker.to_batch(ProducerId(1), ProducerEpoch(0), NOW).with_position(Offset(1), LeaderEpoch(0));
        table.log.lock().append_replicated(marker.bytes().clone(), NOW).unwrap();
        table.segment(0, "b=1");

        assert!(compact(&table.log, options(NOW)).unwrap());
        let data = all_batches(&table.log.lock()).into_iter().filter(|it| !it.header().attributes.is_control());
        assert_eq!(data.map(|batch| batch.header().record_count).sum::<i32>(), kept);
    }
}

#[test]
fn segments_from_before_a_compaction_hide_no_records_when_the_end_is_lost_too() {
    let table = Table::with(EAGER);
    ["a=1", "c=1", "d=1 c=2 e=1"].into_iter().for_each(|records| table.segment(0, records));
    table.append(0, "f=1");
    let backup = table.fixture.read_file("00000000000000000001.log");
    assert_eq!(table.compacted(0), "a=1 d=1 c=2 e=1 f=1");
    table.log.lock().close().unwrap();

    remove_if_there(&*table.fixture.disk, &table.fixture.path("00000000000000000005.log")).unwrap();
    atomic_write(&*table.fixture.disk, &table.fixture.path("00000000000000000001.log"), &backup).unwrap();
    let (_, recovered) = table.fixture.open_with(table.fixture.open_options(6));
    assert_eq!(recovered.covered, [Offset(1)]);
}

#[test]
fn a_segment_from_before_a_compaction_never_brings_a_deleted_key_back() {
    const FIRST: &str = "00000000000000000000.log";
    for (has_expired, was_missing) in [(false, true), (true, true), (true, false)] {
        let mut table = Table::with(EAGER);
        let reopen = |fixture: &Fixture| losses::open(fixture, 5, losses::history(Redundancy::None));
        table.segment(0, "a=1 gone=1 gone=2");
        let backup = table.fixture.read_file(FIRST);
        table.segment(0, "gone b=1");
        assert_eq!(table.compacted(0), "a=1 gone b=1");
        if has_expired {
            assert_eq!(table.compacted(2000), "a=1 b=1");
        }
        table.log.lock().close().unwrap();

        if was_missing {
            atomic_write(&*table.fixture.disk, &table.fixture.path(FIRST), b"").unwrap();
            reopen(&table.fixture).close().unwrap();
        }
        atomic_write(&*table.fixture.disk, &table.fixture.path(FIRST), &backup).unwrap();
        table.log = Mutex::new(reopen(&table.fixture));

        let is_back = table.fixture.names().iter().any(|it| it == FIRST) && table.fixture.read_file(FIRST) == backup;
        assert_eq!(is_back, !has_expired, "{was_missing}");
        assert!(!table.log.lock().losses().is_empty(), "{has_expired}, {was_missing}");

        // The manual's remedy for an operator who prefers the old keys to the loss.
        table.log.lock().close().unwrap();
        remove_if_there(&*table.fixture.disk, &table.fixture.path("tombstones-expired")).unwrap();
        atomic_write(&*table.fixture.disk, &table.fixture.path(FIRST), &backup).unwrap();
        table.log = Mutex::new(reopen(&table.fixture));
        assert_eq!(table.fixture.read_file(FIRST), backup, "{has_expired}, {was_missing}");
    }
}
