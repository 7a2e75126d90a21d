use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, Timestamp};

use super::fixture::*;
use crate::disk::Disk as _;
use crate::{Error, Log, LogConfig};

fn delete(log: &mut Log, high_watermark: i64, now: i64) -> usize {
    let deletion = log.delete_old_segments(Offset(high_watermark), Timestamp(now)).unwrap();
    let count = deletion.segment_count();
    deletion.rename().unwrap();
    deletion.remove().unwrap();
    count
}

/// Creates a log with three segments of two records each, with ascending timestamps from 100 on.
fn three_segments(fixture: &Fixture) -> Log {
    let mut log = fixture.create();
    for n in 0..6 {
        if n % 2 == 0 {
            log.roll(NOW).unwrap();
        }
        log.append(&batch_at(100 + n, &n.to_string()), LeaderEpoch(0), NOW).unwrap();
    }
    assert_eq!(log.segment_count(), 3);
    log
}

#[test]
fn segments_older_than_retention_ms_are_deleted() {
    let fixture = Fixture::with(LogConfig { retention_ms: Some(1000), ..LogConfig::default() });
    let mut log = three_segments(&fixture);
    assert_eq!(delete(&mut log, 6, 1101), 0);
    assert_eq!(delete(&mut log, 6, 1102), 1);
    assert_eq!(log.log_start_offset(), Offset(2));
    assert_eq!(read_all(&log.reader()), numbers(2..6));
    assert!(matches!(read(&log.reader(), 1, 6), Err(Error::OffsetOutOfRange { .. })));
}

#[test]
fn an_expired_active_segment_is_rolled_and_deleted() {
    let fixture = Fixture::with(LogConfig { retention_ms: Some(1000), ..LogConfig::default() });
    let mut log = three_segments(&fixture);
    assert_eq!(delete(&mut log, 6, 5000), 3);
    assert_eq!((log.log_start_offset(), log.log_end_offset()), (Offset(6), Offset(6)));
    assert_eq!(append(&mut log, &["6"]), 6);
    let names = fixture.names();
    assert!(
        !names.iter().any(|name| name.starts_with("00000000000000000000") || name.ends_with(".deleted")),
        "{names:?}"
    );
}

#[test]
fn a_deletion_reports_its_reason_and_size() {
    let check = |retention_ms, retention_bytes, log_start, told: &str| {
        let fixture = Fixture::with(LogConfig { retention_ms, retention_bytes, ..LogConfig::default() });
        let mut log = three_segments(&fixture);
        log.advance_log_start_offset(Offset(log_start), Offset(6), REQUESTED).unwrap();
        let before = log.size_in_bytes();
        let deletion = log.delete_old_segments(Offset(6), Timestamp(1102)).unwrap();
        assert_eq!(deletion.bytes(), before - log.size_in_bytes());
        assert_eq!((deletion.kept_from(), deletion.reason().to_string()), (Offset(2), told.to_owned()));
    };
    check(Some(1000), None, 0, "older than retention.ms=1000");
    check(None, Some(270), 0, "beyond retention.bytes=270");
    check(None, None, 2, "below the log start offset");
    check(Some(1000), Some(270), 3, "below the log start offset");
}

#[test]
fn retention_keeps_segments_above_the_high_watermark() {
    let fixture = Fixture::with(LogConfig { retention_ms: Some(1000), ..LogConfig::default() });
    let mut log = three_segments(&fixture);
    assert_eq!(delete(&mut log, 3, 5000), 1);
    assert_eq!(log.log_start_offset(), Offset(2));
}

#[test]
fn retention_bytes_deletes_the_oldest_segments() {
    let fixture = Fixture::new();
    let mut log = three_segments(&fixture);
    let size = log.size_in_bytes();
    let check = |log: &mut Log, retention_bytes, expected| {
        log.set_config(LogConfig {
            retention_ms: None,
            retention_bytes: Some(retention_bytes),
            ..LogConfig::default()
        });
        assert_eq!(delete(log, 6, NOW.0), expected, "{retention_bytes}");
    };
    check(&mut log, size, 0);
    check(&mut log, size * 2 / 3 + 1, 0);
    check(&mut log, size * 2 / 3, 1);
    check(&mut log, 1, 1);
    assert_eq!(read_all(&log.reader()), numbers(4..6));
}

#[test]
fn a_log_without_delete_policy_loses_only_segments_below_the_log_start() {
    let config = LogConfig { delete_old_segments: false, retention_ms: Some(1), ..LogConfig::default() };
    let fixture = Fixture::with(config);
    let mut log = three_segments(&fixture);
    assert_eq!(delete(&mut log, 6, NOW.0), 0);
    assert!(log.advance_log_start_offset(Offset(3), Offset(6), REQUESTED).unwrap());
    assert_eq!(delete(&mut log, 6, NOW.0), 1);
    assert_eq!(read_all(&log.reader()), numbers(3..6));
}

#[test]
fn the_log_start_moves_forward_only_and_not_past_the_high_watermark() {
    let fixture = Fixture::new();
    let mut log = three_segments(&fixture);
    assert!(log.advance_log_start_offset(Offset(3), Offset(5), REQUESTED).unwrap());
    assert!(!log.advance_log_start_offset(Offset(2), Offset(5), REQUESTED).unwrap());
    let refused = log.advance_log_start_offset(Offset(6), Offset(5), REQUESTED);
    assert!(matches!(refused, Err(Error::OffsetOutOfRange { .. })));
    assert_eq!(log.log_start_offset(), Offset(3));
}

#[test]
fn segments_without_timestamps_expire_with_the_next_segment() {
    let fixture = Fixture::with(LogConfig { retention_ms: Some(1000), ..LogConfig::default() });
    let mut log = fixture.create();
    for timestamp in [-1, 100, -1] {
        log.roll(NOW).unwrap();
        log.append(&batch_at(timestamp, "x"), LeaderEpoch(0), NOW).unwrap();
    }
    assert_eq!(delete(&mut log, 3, 1101), 2);
    assert_eq!(log.log_start_offset(), Offset(2));
}

#[test]
fn deleted_segments_are_renamed_first_and_stay_deleted_after_a_crash() {
    let config =
        LogConfig { retention_ms: Some(1000), file_delete_delay: Duration::from_secs(7), ..LogConfig::default() };
    let fixture = Fixture::with(config);
    let mut log = three_segments(&fixture);
    fixture.flush(&mut log);
    let deletion = log.delete_old_segments(Offset(6), Timestamp(1102)).unwrap();
    assert_eq!(deletion.delay, Duration::from_secs(7));
    deletion.rename().unwrap();
    assert!(fixture.names().contains(&"00000000000000000000.log.deleted".to_owned()));
    // A crash before the renamed files are removed does not bring the segment back.
    let after = fixture.after_power_cut(1);
    let (log, recovered) = after.recover(6);
    assert_eq!(recovered.corrupt_at, None);
    assert_eq!(log.log_start_offset(), Offset(2));
    assert!(!after.names().iter().any(|name| name.ends_with(".deleted")));
}

#[test]
fn an_index_that_was_rebuilt_up_to_a_corrupt_batch_does_not_tell_the_age_of_its_segment() {
    const SEGMENT: &str = "00000000000000000000.log";
    const MAGIC_AT: u64 = 16;
    let fixture = Fixture::with(LogConfig { retention_ms: Some(10), ..LogConfig::default() });
    three_segments(&fixture).close().unwrap();
    let second_batch_at = fixture.read_file(SEGMENT).len() as u64 / 2;
    fixture.disk.rot(&fixture.path(SEGMENT), second_batch_at + MAGIC_AT, 1).unwrap();
    fixture.disk.remove_file(&fixture.path("00000000000000000000.timeindex")).unwrap();

    let (mut log, _) = fixture.recover(6);
    assert_eq!([111, 114].map(|now| delete(&mut log, 6, now)), [0, 2]);
}
