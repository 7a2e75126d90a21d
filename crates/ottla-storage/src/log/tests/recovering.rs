use std::io::IoSlice;

use ottla_base::{LeaderEpoch, Offset};
use ottla_records::TransactionResult;

use super::fixture::*;
use crate::disk::sim::SimDisk;
use crate::disk::{Disk, Open};
use crate::{Cut, Error, Log, LogOpenOptions, RecoveryReport};

const LOG: &str = "00000000000000000000.log";

/// Returns the file position of the batch with `offset` in a log of one segment.
fn position_of(log: &Log, offset: i64) -> u64 {
    let all = read(&log.reader(), 0, i64::MAX).unwrap().len();
    (all - read(&log.reader(), offset, i64::MAX).unwrap().len()) as u64
}

fn append_to_file(fixture: &Fixture, name: &str, bytes: &[u8]) {
    let file = fixture.disk.open(&fixture.path(name), Open::Write).unwrap();
    file.write_all_at(&[IoSlice::new(bytes)], file.len().unwrap()).unwrap();
}

#[test]
fn a_killed_process_loses_nothing() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 30);
    fixture.flush(&mut log);
    append_numbers(&mut log, 30);
    let fixture = fixture.after_kill();
    let (mut log, recovered) = fixture.recover(30);
    assert_eq!((recovered.cut, recovered.corrupt_at), (None, None));
    assert_eq!(read_all(&log.reader()), numbers(0..60));
    assert_eq!(log.durable_offset(), Offset(30), "what lies past the recovery point is not known to be durable");
    fixture.flush(&mut log);
    assert_eq!(log.durable_offset(), Offset(60));
}

#[test]
fn recovery_rewrites_pages_that_a_failed_sync_dropped() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 3);
    let plan = log.begin_flush().unwrap();
    fixture.disk.fail_next_sync(crate::disk::sim::SyncFault::DropsPages);
    assert!(plan.files.iter().any(|file| file.sync_data().is_err()));
    // After the restart the dropped pages look clean, but are not on the disk.
    let fixture = fixture.after_kill();
    let (mut log, _) = fixture.recover(0);
    assert_eq!(read_all(&log.reader()), numbers(0..3));
    fixture.flush(&mut log);
    let (log, _) = fixture.after_power_cut(3).recover(3);
    assert_eq!(read_all(&log.reader()), numbers(0..3));
}

#[test]
fn a_torn_tail_is_cut_and_saved_in_a_file() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 5);
    fixture.flush(&mut log);
    append_numbers(&mut log, 1);
    let position = position_of(&log, 5);
    let fixture = fixture.after_kill();
    let bytes = fixture.read_file(LOG);
    let file = fixture.disk.open(&fixture.path(LOG), Open::Write).unwrap();
    file.set_len(bytes.len() as u64 - 1).unwrap();
    let (mut log, recovered) = fixture.recover(5);
    let kept_in = fixture.path("00000000000000000005.cut");
    let bytes_cut = bytes.len() as u64 - 1 - position;
    let cut = Cut { at: Offset(5), bytes: bytes_cut, suspect: false, kept_in: Some(kept_in) };
    assert_eq!(recovered.cut, Some(cut));
    assert_eq!(fixture.read_file("00000000000000000005.cut"), bytes[position as usize..bytes.len() - 1]);
    append_numbers(&mut log, 2);
    assert_eq!(read_all(&log.reader()), numbers(0..7));
}

#[test]
fn zeros_behind_the_end_are_dropped_without_a_copy() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 5);
    append_to_file(&fixture, LOG, &[0; 5000]);
    let fixture = fixture.after_kill();
    let (log, recovered) = fixture.recover(3);
    assert_eq!(recovered.cut, Some(Cut { at: Offset(5), bytes: 5000, suspect: false, kept_in: None }));
    assert_eq!(read_all(&log.reader()), numbers(0..5));
}

#[test]
fn a_whole_batch_behind_a_bad_one_makes_the_replica_suspect() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 8);
    let position = position_of(&log, 5);
    fixture.disk.rot(&fixture.path(LOG), position + 65, 1).unwrap();
    let (log, recovered) = fixture.after_kill().recover(4);
    let cut = recovered.cut.unwrap();
    assert_eq!((cut.at, cut.suspect), (Offset(5), true));
    assert_eq!(read_all(&log.reader()), numbers(0..5));
}

#[test]
fn segments_behind_a_bad_batch_are_cut_and_saved() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 3);
    fixture.flush(&mut log);
    append_numbers(&mut log, 30);
    fixture.disk.rot(&fixture.path(LOG), position_of_in_first_segment(&fixture, 4), 1).unwrap();
    let fixture = fixture.after_kill();
    let (mut log, recovered) = fixture.recover(3);
    assert!(recovered.cut.is_some_and(|cut| cut.suspect && cut.at == Offset(4)));
    assert_eq!(log.segment_count(), 1);
    let cuts = fixture.names().into_iter().filter(|name| name.ends_with(".cut")).count();
    assert!(cuts > 2, "the tail and the later segments");
    append_numbers(&mut log, 20);
    assert_eq!(read_all(&log.reader()), numbers(0..24));
    log.close().unwrap();
    assert_eq!(read_all(&fixture.reopen().reader()), numbers(0..24));
}

fn position_of_in_first_segment(fixture: &Fixture, batch: usize) -> u64 {
    let size = fixture.read_file(LOG).len() / 7;
    (batch * size + size - 1) as u64
}

#[test]
fn damage_below_the_recovery_point_is_rot_and_never_cut() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 8);
    fixture.flush(&mut log);
    let position = position_of(&log, 5);
    // Damages the magic byte, so that the header cannot be parsed.
    fixture.disk.rot(&fixture.path(LOG), position + 16, 4).unwrap();
    let fixture = fixture.after_kill();
    let before = fixture.read_file(LOG);
    let (mut log, recovered) = fixture.recover(8);
    assert_eq!((recovered.cut, recovered.corrupt_at), (None, Some(Offset(5))));
    assert_eq!(read_all(&log.reader()), numbers(0..5));
    let refused = log.append(&batch(&["x"]), LeaderEpoch(0), NOW);
    assert!(matches!(refused, Err(Error::Corruption { at: Offset(5) })));
    log.close().unwrap();
    assert_eq!(fixture.read_file(LOG), before);

    // The replica fetches the lost records again.
    log.truncate_to(Offset(5), DIVERGED, NOW).unwrap();
    append_numbers(&mut log, 3);
    assert_eq!(read_all(&log.reader()), numbers(0..8));
}

#[test]
fn a_log_shorter_than_its_recovery_point_is_rotten_at_its_end() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 8);
    fixture.flush(&mut log);
    let file = fixture.disk.open(&fixture.path(LOG), Open::Write).unwrap();
    file.set_len(position_of(&log, 6)).unwrap();
    let (_, recovered) = fixture.after_kill().recover(8);
    assert_eq!(recovered.corrupt_at, Some(Offset(6)));
}

#[test]
fn a_shortened_log_is_readable_up_to_its_last_whole_batch() {
    for lost in [39, 38, 20, 0] {
        let fixture = Fixture::with_small_segments(100_000);
        let mut log = fixture.create();
        append_numbers(&mut log, 40);
        let position = position_of(&log, lost);
        log.close().unwrap();
        fixture.disk.open(&fixture.path(LOG), Open::Write).unwrap().set_len(position + 9).unwrap();
        let (log, recovered) = fixture.after_kill().recover(40);
        assert_eq!(recovered.corrupt_at, Some(Offset(lost)));
        assert_eq!(read_all(&log.reader()), numbers(0..lost));
    }
}

#[test]
fn missing_and_shortened_segments_are_reported() {
    for was_clean in [true, false] {
        let fixture = Fixture::with_small_segments(200);
        let mut log = fixture.create();
        append_numbers(&mut log, 12);
        log.close().unwrap();
        let bases: Vec<i64> = log.segments().iter().map(|segment| segment.base_offset().0).collect();
        assert!(bases.len() > 4, "{bases:?}");
        let open = || fixture.open_with(LogOpenOptions { was_clean, ..fixture.open_options(12) }).1;
        assert_eq!(open().missing, []);

        let name = |base: i64| format!("{base:020}.log");
        fixture.disk.remove_file(&fixture.path(&name(bases[1]))).unwrap();
        fixture.disk.open(&fixture.path(&name(bases[3])), Open::Write).unwrap().set_len(9).unwrap();
        let missing =
            [bases[1]..bases[2], bases[3]..bases[4]].map(|missing| Offset(missing.start)..Offset(missing.end));
        assert_eq!(open().missing, missing);
    }
}

#[test]
fn an_unreadable_closed_segment_does_not_stop_opening() {
    for was_clean in [true, false] {
        let fixture = Fixture::with_small_segments(200);
        let mut log = fixture.create();
        append_numbers(&mut log, 12);
        log.close().unwrap();
        fixture.disk.fail_reads(&fixture.path(LOG), 0..200).unwrap();
        let (log, recovered) = fixture.open_with(LogOpenOptions { was_clean, ..fixture.open_options(12) });
        assert_eq!((log.log_end_offset(), recovered), (Offset(12), RecoveryReport::default()));
    }
}

#[test]
fn record_bytes_below_the_recovery_point_are_not_read() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 8);
    fixture.flush(&mut log);
    append_numbers(&mut log, 2);
    let position = position_of(&log, 5);
    fixture.disk.rot(&fixture.path(LOG), position + 65, 1).unwrap();
    let (log, recovered) = fixture.after_kill().recover(8);
    assert_eq!((recovered.cut, recovered.corrupt_at), (None, None), "a bad CRC there is found by whoever reads it");
    assert_eq!(log.log_end_offset(), Offset(10));
}

#[test]
fn headers_below_the_last_snapshot_are_not_read() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 600);
    log.roll(NOW).unwrap();
    append_numbers(&mut log, 5);
    fixture.flush(&mut log);
    let fixture = fixture.after_kill();
    fixture.disk.fail_reads(&fixture.path(LOG), 0..1).unwrap();
    let (log, recovered) = fixture.recover(605);
    assert_eq!((recovered.cut, recovered.corrupt_at), (None, None));
    assert_eq!(log.log_end_offset(), Offset(605));
}

#[test]
fn recovery_restores_producers_and_epochs() {
    let fixture = Fixture::with_small_segments(600);
    let mut log = fixture.create();
    for sequence in 0..30 {
        let epoch = LeaderEpoch(sequence / 10);
        log.append(&sequenced(1, 0, sequence, &["x"]), epoch, NOW).unwrap();
        log.append(&sequenced(2, 3, sequence * 2, &["y", "z"]), epoch, NOW).unwrap();
    }
    for recovery_point in [0, 11, 60] {
        fixture.flush(&mut log);
        let point = fixture.disk.crash_point();
        let image = point.image(&point.draw_fates(7));
        let fixture = Fixture::on(SimDisk::from_image(image, fixture.disk.options()), fixture.config.clone());
        let (mut log, _) = fixture.recover(recovery_point);
        assert_eq!(log.end_offset_for_epoch(LeaderEpoch(0)), Some((LeaderEpoch(0), Offset(30))));
        assert_eq!(log.end_offset_for_epoch(LeaderEpoch(1)), Some((LeaderEpoch(1), Offset(60))));
        for sequence in 25..30 {
            assert!(log.append(&sequenced(1, 0, sequence, &["x"]), LeaderEpoch(2), NOW).unwrap().duplicate);
        }
        assert!(!log.append(&sequenced(2, 3, 60, &["y"]), LeaderEpoch(2), NOW).unwrap().duplicate);
    }
}

#[test]
fn a_damaged_snapshot_is_replaced_by_a_longer_replay() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    log.append(&sequenced(1, 0, 0, &["x"]), LeaderEpoch(0), NOW).unwrap();
    log.close().unwrap();
    fixture.disk.rot(&fixture.path("00000000000000000001.snapshot"), 12, 1).unwrap();
    let mut log = fixture.reopen();
    assert!(log.append(&sequenced(1, 0, 0, &["x"]), LeaderEpoch(0), NOW).unwrap().duplicate);
}

#[test]
fn damaged_epochs_are_rebuilt_from_the_batches() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    for epoch in [2, 5] {
        log.append(&batch(&["x"]), LeaderEpoch(epoch), NOW).unwrap();
    }
    log.close().unwrap();
    fixture.disk.rot(&fixture.path("leader-epoch-checkpoint"), 0, 1).unwrap();
    let log = fixture.reopen();
    assert_eq!(log.end_offset_for_epoch(LeaderEpoch(3)), Some((LeaderEpoch(2), Offset(1))));
    assert_eq!(log.latest_epoch(), Some(LeaderEpoch(5)));
}

#[test]
fn damaged_epochs_do_not_outlast_the_records() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append(&mut log, &["x"]);
    log.close().unwrap();
    fixture.disk.rot(&fixture.path("leader-epoch-checkpoint"), 0, 1).unwrap();

    let mut log = fixture.reopen();
    log.truncate_to(Offset(0), DIVERGED, NOW).unwrap();
    log.close().unwrap();

    assert!(!fixture.names().contains(&"leader-epoch-checkpoint".to_owned()));
}

#[test]
fn missing_indexes_are_rebuilt() {
    let fixture = Fixture::with_small_segments(1000);
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    log.close().unwrap();
    let names = ["00000000000000000000.index", "00000000000000000000.timeindex"];
    let before = names.map(|name| fixture.read_file(name));
    for name in names {
        fixture.disk.remove_file(&fixture.path(name)).unwrap();
    }
    let log = fixture.reopen();
    assert_eq!(read_all(&log.reader()), numbers(0..40));
    assert_eq!(names.map(|name| fixture.read_file(name)), before);
}

#[test]
fn rebuilt_indexes_know_transactions_that_began_in_an_earlier_segment() {
    for keeps_snapshots in [true, false] {
        let fixture = Fixture::new();
        let mut log = fixture.create();
        log.append(&transactional(2, 0, &["lost"]), LeaderEpoch(0), NOW).unwrap();
        log.roll(NOW).unwrap();
        log.append(&marker(2, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
        log.roll(NOW).unwrap();
        append(&mut log, &["kept"]);
        let aborted = |log: &Log| log.reader().aborted_transactions(Offset(0)..Offset::MAX).unwrap();
        let before = aborted(&log);
        assert_eq!(before.len(), 1);
        log.close().unwrap();
        let is_removed = |name: &&String| {
            name.starts_with("00000000000000000001")
                && (name.ends_with("index") || !keeps_snapshots)
                && !name.ends_with(".log")
        };
        for name in fixture.names().iter().filter(is_removed) {
            fixture.disk.remove_file(&fixture.path(name)).unwrap();
        }
        assert_eq!(aborted(&fixture.reopen()), before, "{keeps_snapshots}");
    }
}

#[test]
fn index_entries_that_point_to_no_batch_are_ignored() {
    let fixture = Fixture::with_small_segments(2000);
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    log.close().unwrap();
    for byte in 0..8 {
        fixture.disk.rot(&fixture.path("00000000000000000000.index"), 8 + byte, 5).unwrap();
    }
    assert_eq!(read_all(&fixture.reopen().reader()), numbers(0..40));
}

#[test]
fn a_clean_stop_marker_does_not_hide_a_damaged_end() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 5);
    append_to_file(&fixture, LOG, b"not a batch");
    let (log, recovered) = fixture.open_with(LogOpenOptions { was_clean: true, ..fixture.open_options(2) });
    assert_eq!(recovered.cut.map(|cut| cut.at), Some(Offset(5)));
    assert_eq!(read_all(&log.reader()), numbers(0..5));
}

#[test]
fn segments_below_the_log_start_are_removed_on_open() {
    let fixture = Fixture::with_small_segments(500);
    let mut log = fixture.create();
    append_numbers(&mut log, 40);
    log.close().unwrap();
    let options = LogOpenOptions { was_clean: true, log_start_offset: Offset(20), ..fixture.open_options(0) };
    let (log, _) = fixture.open_with(options);
    assert_eq!(read_all(&log.reader()), numbers(20..40));
    assert!(!fixture.names().contains(&LOG.to_owned()));
}

#[test]
fn a_log_start_beyond_the_end_is_lowered_to_the_end() {
    let fixture = Fixture::new();
    let mut log = fixture.create();
    append_numbers(&mut log, 4);
    let options = LogOpenOptions { log_start_offset: Offset(9), ..fixture.open_options(0) };
    let (log, _) = fixture.open_with(options);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (Offset(4), Offset(4)));
}

#[test]
fn a_missing_log_is_reported_and_its_recovery_point_is_void() {
    let fixture = Fixture::new();
    let (mut log, recovered) = fixture.recover(8);
    assert_eq!((recovered.created, recovered.missing), (true, vec![Offset(0)..Offset(8)]));
    append_numbers(&mut log, 3);
    fixture.flush(&mut log);
    append_numbers(&mut log, 3);
    let bytes = fixture.read_file(LOG);
    fixture.disk.rot(&fixture.path(LOG), bytes.len() as u64 - 1, 1).unwrap();
    // The checkpoint still has the old log's recovery point.
    let (log, recovered) = fixture.after_kill().recover(8);
    assert_eq!((recovered.corrupt_at, recovered.cut.map(|cut| cut.at)), (None, Some(Offset(5))));
    assert_eq!(read_all(&log.reader()), numbers(0..5));
}
