//! Records that a follower truncates stay on disk until the log has them again.

use std::path::Path;

use ottla_base::Offset;
use ottla_records::batches;

use super::fixture::*;
use crate::disk::{Disk, OsDisk, atomic_write};
use crate::{Condition, Log, LogConfig, Replacement, SetAside, SetAsideReason, Verification};

const FIRST: &str = "00000000000000000000.log";

fn filled(fixture: &Fixture) -> Log {
    let mut log = fixture.create();
    append_numbers(&mut log, 12);
    fixture.flush(&mut log);
    log
}

fn truncate(log: &mut Log, to: i64, high_watermark: i64) -> Option<SetAside> {
    let truncate = |log: &mut Log, reason| log.truncate_to(Offset(to), reason, NOW).map(drop);
    log.preserving(Offset(to), Offset(high_watermark), SetAsideReason::Refetched, truncate).unwrap()
}

fn verify(aside: &mut SetAside, log: &Log, is_complete: bool) -> Verification {
    let reader = log.reader();
    let replacement = Replacement {
        log: &reader,
        evicted: None,
        durable_offset: log.durable_offset(),
        is_complete,
        is_compacted: false,
    };
    std::iter::repeat_with(|| aside.verify(replacement).unwrap()).find(|it| *it != Verification::Unfinished).unwrap()
}

/// The offsets below 12 that `aside` has intact.
fn offsets(aside: &SetAside) -> Vec<i64> {
    let first = |offset| Some(batches(aside.read(Offset(offset), 1).unwrap()).next()?.unwrap().header().base_offset.0);
    (0..12).filter(|offset| first(*offset) == Some(*offset)).collect()
}

#[test]
fn acknowledged_records_stay_if_others_take_their_offsets() {
    let fixture = Fixture::with_small_segments(300);
    let mut log = filled(&fixture);
    let mut aside = truncate(&mut log, 3, 12).unwrap();
    (0..20).for_each(|_| _ = append(&mut log, &["other"]));
    fixture.flush(&mut log);
    assert_eq!(verify(&mut aside, &log, true), Verification::Kept);
    assert_eq!(offsets(&aside), Vec::from_iter(3..12));

    let files = fixture.disk.list(aside.path());
    let disk = fixture.after_power_cut(1).disk;
    assert_eq!(disk.list(aside.path()), files);
    assert!(SetAside::open(&(disk as _), aside.path()).unwrap().is_none(), "it is left to the operator");
}

#[test]
fn files_go_one_by_one_as_their_records_become_durable_again() {
    let fixture = Fixture::with_small_segments(300);
    let mut log = filled(&fixture);
    let mut aside = truncate(&mut log, 0, 12).unwrap();
    append_numbers(&mut log, 6);
    fixture.flush(&mut log);
    assert_eq!(verify(&mut aside, &log, false), Verification::Waiting);
    assert_eq!(offsets(&aside), Vec::from_iter(4..12));
    append_numbers(&mut log, 6);
    assert_eq!(verify(&mut aside, &log, true), Verification::Waiting);
    fixture.flush(&mut log);
    assert_eq!(verify(&mut aside, &log, true), Verification::Deleted);
    assert_eq!(fixture.disk.list(Path::new("/data")).unwrap().len(), 1);
}

#[test]
fn no_corrupt_byte_hides_the_other_batches_or_outlasts_the_new_copy() {
    for (position, is_refetched) in (69..138).flat_map(|position| [(position, false), (position, true)]) {
        let fixture = Fixture::new();
        let mut log = filled(&fixture);
        fixture.disk.rot(&fixture.path(FIRST), position, 1).unwrap();
        let mut aside = truncate(&mut log, 0, 12).unwrap();
        append_numbers(&mut log, if is_refetched { 12 } else { 1 });
        fixture.flush(&mut log);
        let expected = if is_refetched { Verification::Deleted } else { Verification::Kept };
        assert_eq!(verify(&mut aside, &log, true), expected, "byte {position}");
    }
}

#[test]
fn records_above_the_high_watermark_go_to_a_cut_file_that_loses_nothing() {
    let fixture = Fixture::new();
    let mut log = filled(&fixture);
    assert!(truncate(&mut log, 10, 10).is_none());
    append(&mut log, &["other"]);
    assert!(truncate(&mut log, 10, 10).is_none());
    let saved = fixture.after_power_cut(1).read_file("00000000000000000010.cut");
    assert_eq!(Vec::from_iter(batches(saved.into()).map(|batch| batch.unwrap().header().base_offset.0)), [10, 11, 10]);
}

#[test]
fn linked_segments_do_not_change_with_the_log() {
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().join("topic-0");
    OsDisk.create_dir(&directory).unwrap();
    let options = Fixture::with_small_segments(300).open_options(0);
    let (mut log, _) = Log::open(&environment(std::sync::Arc::new(OsDisk)), &directory, options).unwrap();
    append_numbers(&mut log, 12);
    let aside = truncate(&mut log, 4, 12).unwrap();
    append(&mut log, &["other", "records"]);
    assert_eq!(offsets(&aside), Vec::from_iter(4..12));
}

#[test]
fn a_missing_first_segment_is_a_gap_and_does_not_move_the_log_start() {
    let fixture = Fixture::with_small_segments(300);
    filled(&fixture).close().unwrap();
    fixture.disk.remove_file(&fixture.path(FIRST)).unwrap();
    let (_, recovered) =
        super::losses::open_with_report(&fixture, 12, super::losses::history(crate::Redundancy::Replicas));
    assert_eq!(recovered.missing, [Offset(0)..Offset(4)]);

    let (mut log, _) = fixture.after_power_cut(1).recover(12);
    assert_eq!(
        (log.condition(), log.log_start_offset(), log.fetch_offset()),
        (Condition::Lacking, Offset(0), Offset(0))
    );
    log.reader().set_checked(true);
    log.on_in_sync().unwrap();
    assert!(read_mapped(&log.reader(), 0, 12).is_err(), "consumers of such a leader wait for another replica");
    assert_eq!([0, 5].map(|offset| log.reader().skip_gap(Offset(offset)).0), [4, 5]);

    log.set_config(LogConfig { retention_bytes: Some(1), ..log.config().clone() });
    assert_eq!(
        log.expired_by_size(Offset(12)).and_then(|it| log.delete(it)).unwrap().kept_from(),
        Offset(8),
        "retention passes the gap"
    );
}

#[test]
fn a_swap_whose_staged_segment_is_lost_keeps_the_old_ones() {
    for is_shortened in [false, true] {
        let fixture = Fixture::with_small_segments(300);
        filled(&fixture).close().unwrap();
        let write = |name: String, bytes: &[u8]| atomic_write(&*fixture.disk, &fixture.path(&name), bytes).unwrap();
        write(format!("{:020}-{:020}.swap", 0, 8), b"");
        if is_shortened {
            write(format!("{FIRST}.staged"), &fixture.read_file(FIRST)[..100]);
        }
        assert_eq!(read_all(&fixture.recover(12).0.reader()), numbers(0..12));
    }
}
