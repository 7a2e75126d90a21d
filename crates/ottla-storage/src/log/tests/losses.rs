//! Missing files: the log start stays, no offset is issued twice, and the loss stays known.

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::TransactionResult;

use super::fixture::*;
use crate::disk::{Disk, atomic_write};
use crate::formats::log_start_marker;
use crate::{Assignment, Log, LogConfig, LogHistory, LogOpenOptions, RecoveryReport, Redundancy, Standing, Survey};

/// The part of a log's history and assignment that these tests vary.
#[derive(Clone, Copy)]
pub(super) struct History {
    pub(super) log_start_offset: Option<Offset>,
    pub(super) high_watermark: Option<Offset>,
    pub(super) was_clean: bool,
    pub(super) has_lost_recovery_point: bool,
    pub(super) redundancy: Redundancy,
    pub(super) is_queue: bool,
}

/// The history of a log whose checkpoints are lost.
pub(super) fn history(redundancy: Redundancy) -> History {
    History {
        log_start_offset: None,
        high_watermark: None,
        was_clean: true,
        has_lost_recovery_point: false,
        redundancy,
        is_queue: false,
    }
}

pub(super) fn open(fixture: &Fixture, recovery_point: i64, history: History) -> Log {
    open_with_report(fixture, recovery_point, history).0
}

pub(super) fn open_with_report(fixture: &Fixture, recovery_point: i64, known: History) -> (Log, RecoveryReport) {
    let History { log_start_offset, high_watermark, was_clean, has_lost_recovery_point, redundancy, is_queue } = known;
    let history =
        LogHistory { log_start_offset, high_watermark, was_clean, has_lost_recovery_point, ..LogHistory::default() };
    let standing = Standing::InSync;
    let assignment =
        Assignment { redundancy, standing, leader_epoch: LeaderEpoch(0), has_durable_acks: true, is_queue };
    let log_start_offset = log_start_offset.unwrap_or_default();
    let options = LogOpenOptions { was_clean, log_start_offset, ..fixture.open_options(recovery_point) };

    loop {
        let mut survey = Survey::read(&*fixture.disk, DIRECTORY.as_ref()).unwrap();
        let (mut log, mut recovered) = Log::open_surveyed(&fixture.environment, &mut survey, options.clone()).unwrap();
        if !log.reconcile(&survey, &mut recovered, &history, &assignment, NOW).unwrap() {
            return (log, recovered);
        }
    }
}

fn open_after_crash(fixture: &Fixture, recovery_point: i64) -> Log {
    open(fixture, recovery_point, History { was_clean: false, ..history(Redundancy::None) })
}

/// A closed log with 12 records, in segments at 0, 4 and 8.
fn filled() -> (Fixture, Log) {
    let (fixture, mut log) = filled_since_checkpoint();
    log.on_checkpointed(log.recovery_point()).unwrap();
    log.reader().check_fingerprints().unwrap();
    (fixture, log)
}

fn filled_since_checkpoint() -> (Fixture, Log) {
    let fixture = Fixture::new();
    let mut log = open(&fixture, 0, history(Redundancy::None));
    for _ in 0..3 {
        log.roll(NOW).unwrap();
        log.append(&batch(&["a", "b", "c", "d"]), LeaderEpoch(0), NOW).unwrap();
    }
    log.close().unwrap();
    (fixture, log)
}

/// Removes all files of the segments at `base_offsets`, and returns them.
fn remove(fixture: &Fixture, base_offsets: &[i64]) -> Vec<(String, Vec<u8>)> {
    let mut removed = Vec::new();
    for name in fixture.names() {
        if base_offsets.iter().any(|offset| name.starts_with(&format!("{offset:020}"))) {
            removed.push((name.clone(), fixture.read_file(&name)));
            fixture.disk.remove_file(&fixture.path(&name)).unwrap();
        }
    }
    removed
}

#[test]
fn a_segment_that_is_younger_than_the_last_checkpoint_is_missed_after_a_crash() {
    for (segments, first_lost) in [(&[][..], None), (&[8], Some(8)), (&[0, 4, 8], Some(0))] {
        let fixture = filled_since_checkpoint().0.after_kill();
        remove(&fixture, segments);

        let mut log = open_after_crash(&fixture, 0);

        assert_eq!(log.losses().first().map(|lost| lost.start.0), first_lost);
        assert!(log.log_end_offset() >= Offset(12));
        log.close().unwrap();
        log.on_checkpointed(log.recovery_point()).unwrap();
        assert!(!fixture.names().iter().any(|name| name.starts_with("flushed-")));
    }
}

#[test]
fn a_loss_is_known_across_restarts_until_it_is_acknowledged() {
    for (segments, lost) in [(&[0][..], 0..4), (&[4], 4..8), (&[8], 8..12), (&[0, 4, 8], 0..12)] {
        for recovery_point in [12, 0] {
            let (fixture, _) = filled();
            remove(&fixture, segments);
            let lost = [Offset(lost.start)..Offset(lost.end)];
            assert_eq!(open(&fixture, recovery_point, history(Redundancy::None)).losses(), lost);

            let fixture = fixture.after_power_cut(1);
            let mut log = open_after_crash(&fixture, recovery_point);
            assert_eq!((log.log_start_offset(), log.losses()), (Offset(0), lost.to_vec()));
            log.acknowledge_losses().unwrap()().unwrap();

            let mut log = open_after_crash(&fixture.after_power_cut(2), recovery_point);
            assert_eq!(log.losses(), []);
            assert!(log.append(&batch(&["new"]), LeaderEpoch(1), NOW).unwrap().base_offset >= Offset(12));
            assert_eq!(read_all(&log.reader()).len(), 13 - 4 * segments.len());
        }
    }
}

#[test]
fn a_deletion_explains_only_its_own_segments() {
    for (segments, lost) in [(&[][..], None), (&[4], Some(Offset(4)..Offset(8)))] {
        let (fixture, mut log) = filled();
        log.advance_log_start_offset(Offset(4), Offset(12), REQUESTED).unwrap();
        log.delete(log.expired_below_log_start(Offset(12))).unwrap().rename().unwrap();
        let fixture = fixture.after_power_cut(1);
        remove(&fixture, segments);
        assert_eq!(open_after_crash(&fixture, 12).losses(), lost.as_slice());
    }
}

#[test]
fn a_restarted_log_has_lost_nothing() {
    for offset in [2, 100] {
        let (fixture, mut log) = filled();
        log.truncate_fully_and_start_at(Offset(offset), DIVERGED, NOW).unwrap();
        let log = open_after_crash(&fixture.after_power_cut(1), 12);
        assert_eq!((log.log_start_offset(), log.losses()), (Offset(offset), vec![]));
    }
}

#[test]
fn without_marker_and_checkpoint_no_deletion_explains_a_missing_head() {
    let (fixture, _) = filled();
    remove(&fixture, &[0]);
    fixture.disk.remove_file(&fixture.path("log-start-00000000000000000000")).unwrap();
    let log = open(&fixture, 12, history(Redundancy::None));
    assert_eq!((log.log_start_offset(), log.losses()), (Offset(0), vec![Offset(0)..Offset(4)]));
}

#[test]
fn after_a_crash_a_log_continues_far_behind_its_checkpoint() {
    let (fixture, _) = filled();
    remove(&fixture, &[4, 8, 12]);
    let log = open_after_crash(&fixture, 8);
    assert_eq!(log.losses(), [Offset(4)..Offset(100_000_008)]);
}

#[test]
fn the_names_of_files_show_a_loss_after_a_crash_without_a_checkpoint() {
    for (segments, lost_from) in [(&[][..], None), (&[4], Some(4)), (&[8], Some(8)), (&[0, 4, 8, 12], Some(0))] {
        let (fixture, _) = filled();
        remove(&fixture, segments);
        let history = History { was_clean: false, has_lost_recovery_point: true, ..history(Redundancy::None) };
        let log = open(&fixture, 0, history);
        assert_eq!(log.losses().first().map(|lost| lost.start.0), lost_from);
        assert!(log.log_end_offset() >= Offset(12));
        let has_stray = fixture.disk.list("/data".as_ref()).unwrap().iter().any(|it| it.name.ends_with("-stray"));
        assert_eq!(has_stray, segments == [4], "the segment behind the gap must not expire");
    }
}

#[test]
fn files_that_are_put_back_end_the_loss() {
    for segments in [&[0][..], &[8], &[0, 4, 8]] {
        let (fixture, _) = filled();
        let removed = remove(&fixture, segments);
        let history = History { log_start_offset: Some(Offset(2)), ..history(Redundancy::None) };
        let mut log = open(&fixture, 12, history);
        log.append(&batch(&["new"]), LeaderEpoch(1), NOW).unwrap();
        log.close().unwrap();

        for (name, bytes) in removed {
            atomic_write(&*fixture.disk, &fixture.path(&name), &bytes).unwrap();
        }
        let log = open(&fixture, log.log_end_offset().0, history);
        assert_eq!(log.losses(), []);
        assert_eq!(read_all(&log.reader()).iter().filter(|(offset, _)| *offset >= 2).count(), 11);
    }
}

#[test]
fn the_offsets_of_a_loss_that_has_ended_stay_known_until_they_are_deleted() {
    for (is_acknowledged, is_put_back) in [(true, false), (false, true), (true, true)] {
        let (fixture, _) = filled();
        let removed = remove(&fixture, &[4]);
        let mut log = open(&fixture, 12, history(Redundancy::None));
        assert_eq!(log.unreported_losses().unwrap(), []);
        if is_acknowledged {
            log.acknowledge_losses().unwrap()().unwrap();
        }
        log.close().unwrap();

        for (name, bytes) in removed.iter().filter(|_| is_put_back) {
            atomic_write(&*fixture.disk, &fixture.path(name), bytes).unwrap();
        }
        open(&fixture, 12, history(Redundancy::None)).close().unwrap();
        let mut log = open_after_crash(&fixture.after_power_cut(1), 12);
        assert_eq!(log.losses(), []);
        assert_eq!(log.unreported_losses().unwrap(), [Offset(4)..Offset(8)]);

        log.advance_log_start_offset(Offset(8), Offset(12), REQUESTED).unwrap();
        assert_eq!(log.unreported_losses().unwrap(), []);
    }
}

#[test]
fn a_replica_reports_only_what_replication_has_not_repaired() {
    for (unclean_epoch, lost) in [(None, vec![]), (Some(LeaderEpoch(1)), vec![Offset(8)..Offset(12)])] {
        let (fixture, _) = filled();
        remove(&fixture, &[8]);
        let mut log = open(&fixture, 12, history(Redundancy::Replicas));
        log.truncate_to(Offset(8), DIVERGED, NOW).unwrap();
        log.append(&batch(&["a", "b", "c", "d"]), unclean_epoch.unwrap_or(LeaderEpoch(0)), NOW).unwrap();
        assert!(log.settle_losses(unclean_epoch).unwrap());
        assert_eq!(log.losses(), lost);
    }
}

#[test]
fn an_elected_replica_skips_its_lost_end_and_reports_it_even_after_a_crash() {
    for (segments, lost) in [(&[8][..], 8..12), (&[4, 8], 4..12), (&[0, 4, 8], 0..12)] {
        let (fixture, _) = filled();
        remove(&fixture, segments);
        open(&fixture, 12, history(Redundancy::Replicas)).skip_lost_end(LeaderEpoch(1), NOW).unwrap();

        let crashed = History { was_clean: false, ..history(Redundancy::Replicas) };
        let mut log = open(&fixture.after_power_cut(1), 12, crashed);
        log.skip_lost_end(LeaderEpoch(2), NOW).unwrap();
        log.settle_losses(Some(LeaderEpoch(2))).unwrap();

        assert_eq!(log.losses(), [Offset(lost.start)..Offset(lost.end)]);
        assert_eq!(log.append(&batch(&["new"]), LeaderEpoch(2), NOW).unwrap().base_offset, Offset(100_000_012));
        assert_eq!(read_all(&log.reader()).len(), 13 - 4 * segments.len());
    }
}

#[test]
fn an_elected_replica_reports_all_that_it_skips_if_it_has_crashed() {
    let (fixture, _) = filled();
    remove(&fixture, &[8]);
    let mut log = open(&fixture, 12, History { was_clean: false, ..history(Redundancy::Replicas) });

    log.skip_lost_end(LeaderEpoch(1), NOW).unwrap();
    log.settle_losses(Some(LeaderEpoch(1))).unwrap();

    assert_eq!(log.losses(), [Offset(8)..log.log_end_offset()]);
}

#[test]
fn an_elected_replica_that_has_lost_all_files_keeps_its_log_start() {
    let known = History {
        log_start_offset: Some(Offset(8)),
        high_watermark: Some(Offset(12)),
        ..history(Redundancy::Replicas)
    };
    let mut log = open(&Fixture::new(), 0, known);

    log.skip_lost_end(LeaderEpoch(1), NOW).unwrap();
    log.settle_losses(Some(LeaderEpoch(1))).unwrap();

    assert_eq!((log.log_start_offset(), log.log_end_offset()), (Offset(8), Offset(100_000_012)));
    assert_eq!(log.losses(), [Offset(8)..Offset(12)]);
}

#[test]
fn a_placeholder_stays_one_across_restarts_until_it_is_in_sync() {
    let fixture = Fixture::new();
    let mut log = open(&fixture, 0, history(Redundancy::Replicas));
    log.mark_as_placeholder().unwrap();
    log.close().unwrap();

    let mut log = open(&fixture.after_power_cut(1), 0, history(Redundancy::Replicas));
    assert!(log.is_placeholder());
    log.settle_losses(Some(LeaderEpoch(1))).unwrap();
    assert_eq!((log.is_placeholder(), log.losses()), (false, vec![]));
}

#[test]
fn a_transaction_stays_aborted_without_the_segment_of_its_marker() {
    for (is_last, was_clean, others) in (0..8).map(|case| (case & 1 > 0, case & 2 > 0, case / 4)) {
        let fixture = Fixture::new();
        let mut log = open(&fixture, 0, history(Redundancy::None));
        log.append(&transactional(7, 0, &["aborted"]), LeaderEpoch(0), NOW).unwrap();
        log.roll(NOW).unwrap();
        log.append(&marker(7, TransactionResult::Abort), LeaderEpoch(0), NOW).unwrap();
        append_numbers(&mut log, others);
        if !is_last {
            log.roll(NOW).unwrap();
            append_numbers(&mut log, 1);
        }
        let aborted = |log: &Log| log.reader().aborted_transactions(Offset(0)..Offset(1)).unwrap();
        let before = aborted(&log);
        log.close().unwrap();
        fixture.disk.remove_file(&fixture.path("00000000000000000001.log")).unwrap();

        let log = open(&fixture, log.log_end_offset().0, History { was_clean, ..history(Redundancy::None) });
        assert_eq!(aborted(&log), before);
        assert!(!log.losses().is_empty() && log.active.base_offset() > Offset(1));
        assert_eq!(aborted(&open_after_crash(&fixture.after_power_cut(1), log.log_end_offset().0)), before);
    }
}

#[test]
fn a_segment_within_another_one_is_set_aside() {
    let fixture = Fixture::new();
    let mut log = open(&fixture, 0, history(Redundancy::None));
    append_numbers(&mut log, 4);
    log.roll(NOW).unwrap();
    append_numbers(&mut log, 1);
    let second = read(&log.reader(), 1, 2).unwrap();
    log.close().unwrap();
    atomic_write(&*fixture.disk, &fixture.path("00000000000000000001.log"), &second).unwrap();

    let log = open(&fixture, 5, history(Redundancy::None));
    assert_eq!((read_all(&log.reader()), log.losses()), (numbers(0..5), vec![]));
    assert!(fixture.disk.list("/data".as_ref()).unwrap().iter().any(|it| it.name.ends_with("-stray")));
}

#[test]
fn segments_of_a_deleted_namesake_are_set_aside() {
    for (count, start, was_clean) in [(6, 0, true), (6, 4, true), (10, 4, false), (14, 0, true)] {
        let fixture = Fixture::new();
        let mut log = open(&fixture, 0, history(Redundancy::None));
        append_numbers(&mut log, count);
        log.close().unwrap();
        for (name, bytes) in remove(&filled().0, &[4, 8, 12]) {
            atomic_write(&*fixture.disk, &fixture.path(&name), &bytes).unwrap();
        }

        let history = History { was_clean, log_start_offset: Some(Offset(start)), ..history(Redundancy::None) };
        let log = open(&fixture, count as i64, history);
        assert_eq!((read_all(&log.reader()), log.losses()), (numbers(start..count as i64), vec![]));
    }
}

#[test]
fn damage_that_a_consumer_meets_is_noted_without_other_replicas() {
    let (fixture, _) = filled();
    atomic_write(&*fixture.disk, &fixture.path("00000000000000000004.log"), &[0; 100]).unwrap();

    let log = open(&fixture, 12, history(Redundancy::None));
    assert!(read(&log.reader(), 4, 12).is_err());
    assert_eq!(log.reader().damaged_from(), Some(Offset(4)));
}

#[test]
fn a_head_that_is_set_aside_outlives_the_log() {
    let (fixture, _) = filled();
    let mut log = open(&fixture, 12, history(Redundancy::Replicas));
    assert!(log.set_head_aside(Offset(0), NOW).unwrap().is_none());
    let last = read(&log.reader(), 8, 12).unwrap();
    let aside = log.set_head_aside(Offset(20), NOW).unwrap().unwrap();
    log.truncate_fully_and_start_at(Offset(20), DIVERGED, NOW).unwrap();
    assert_eq!(aside.read(Offset(8), 1 << 20).unwrap(), last);
}

#[test]
fn a_gap_expires_with_the_records_behind_it_and_not_with_those_before() {
    let fixture = Fixture::with(LogConfig { retention_ms: Some(1000), ..LogConfig::default() });
    let mut log = open(&fixture, 0, history(Redundancy::None));
    for age_ms in [5000, 0, 0] {
        log.append(&batch_at(NOW.0 - age_ms, "a"), LeaderEpoch(0), NOW).unwrap();
        log.roll(NOW).unwrap();
    }
    log.close().unwrap();
    remove(&fixture, &[1]);

    let mut log = open(&fixture, 3, history(Redundancy::None));
    for (later_ms, start) in [(0, 0), (2000, 3)] {
        log.delete_old_segments(Offset(3), Timestamp(NOW.0 + later_ms)).unwrap().rename().unwrap();
        assert_eq!(log.log_start_offset(), Offset(start));
    }
}

#[test]
fn files_that_are_put_back_below_the_log_start_are_set_aside() {
    let (fixture, _) = filled();
    let removed = remove(&fixture, &[4]);
    let mut log = open(&fixture, 12, history(Redundancy::None));
    log.advance_log_start_offset(Offset(8), Offset(12), REQUESTED).unwrap();
    log.delete(log.expired_below_log_start(Offset(12))).unwrap().rename().unwrap();
    log.close().unwrap();
    for (name, bytes) in removed {
        atomic_write(&*fixture.disk, &fixture.path(&name), &bytes).unwrap();
    }

    let log = open(&fixture, 12, History { log_start_offset: Some(Offset(8)), ..history(Redundancy::None) });
    assert_eq!(read_all(&log.reader()).len(), 4);
    assert!(fixture.disk.list("/data".as_ref()).unwrap().iter().any(|it| it.name.ends_with("-stray")));
}

#[test]
fn deleted_segments_are_set_aside_if_they_are_back_after_their_deletion_has_finished() {
    for (was_clean, has_finished) in [(true, true), (false, true), (false, false)] {
        let (fixture, _) = filled();
        let backup = [0, 4].map(|offset| format!("{offset:020}.log")).map(|name| (fixture.read_file(&name), name));
        let mut log = open(&fixture, 12, history(Redundancy::None));
        log.advance_log_start_offset(Offset(8), Offset(12), REQUESTED).unwrap();
        log.delete(log.expired_below_log_start(Offset(12))).unwrap().rename().unwrap();
        log.close().unwrap();
        for (bytes, name) in &backup {
            atomic_write(&*fixture.disk, &fixture.path(name), bytes).unwrap();
        }

        if !has_finished {
            log_start_marker::begin_deletion(&*fixture.disk, &fixture.path(""), Offset(8)).unwrap();
        }

        let history = History { log_start_offset: Some(Offset(8)), was_clean, ..history(Redundancy::None) };
        assert_eq!(read_all(&open(&fixture, 12, history).reader()).len(), 4);
        let has_stray = fixture.disk.list("/data".as_ref()).unwrap().iter().any(|it| it.name.ends_with("-stray"));
        assert_eq!(has_stray, has_finished);
        assert!(!fixture.names().iter().any(|name| log_start_marker::is_deleting(name)));
    }
}

#[test]
fn the_due_index_is_rebuilt_after_a_loss_and_only_then() {
    for (redundancy, lost) in [(Redundancy::None, &[][..]), (Redundancy::None, &[4]), (Redundancy::Replicas, &[4])] {
        let (fixture, _) = filled();
        atomic_write(&*fixture.disk, &fixture.path("00000000000000000000-00000000000000000001.ff.due"), b"unique ids")
            .unwrap();
        remove(&fixture, lost);
        open(&fixture, 12, history(redundancy));
        assert_eq!(fixture.names().iter().any(|name| name.ends_with(".due")), lost.is_empty());
    }
}
