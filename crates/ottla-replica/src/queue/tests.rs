//! Tests of a partition that is read as a queue, with the real sizes of the due index.

use std::path::Path;

use bytes::Bytes;
use ottla_base::queue_headers::{DELAY_MS, DELIVER_AT, UNIQUE};
use ottla_base::{Delayed, DueKey, LeaderEpoch, Mark, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{BatchBuilder, Compression, ValidationError};
use ottla_storage::LogConfig;
use ottla_storage::disk::Disk;

use crate::partition::tests::{Fixture, NOW, durable_acks, fixture, fixture_on, options};
use crate::{AckLevel, Error, PartitionConfig, QueueConfig, RequiredAcks};

const HEADERS: QueueConfig = QueueConfig {
    obeys_headers: true,
    delay_max_ms: 1_000_000,
    unique_window_ms: 100,
    retains_until_finished: false,
    takes_dead_letters: false,
    may_have_dead_letters: false,
};

const UNTIL_FINISHED: QueueConfig = QueueConfig { obeys_headers: false, retains_until_finished: true, ..HEADERS };

fn queue(queue: QueueConfig, log: LogConfig) -> Fixture {
    let fixture = fixture(AckLevel::Durable);
    fixture.partition.reconfigure(PartitionConfig { queue, log, ..durable_acks() });
    fixture
}

/// Settings with which every job has a segment of its own.
fn one_job_per_segment(retention_ms: Option<u64>, retention_bytes: Option<u64>) -> LogConfig {
    LogConfig { segment_bytes: 120, retention_ms, retention_bytes, ..LogConfig::default() }
}

fn job(mut builder: BatchBuilder, headers: &[(&str, &str)]) -> Bytes {
    let headers: Vec<_> = headers.iter().map(|(key, value)| (*key, Some(value.as_bytes()))).collect();
    builder.append_with_headers(NOW, None, Some(b"job"), &headers);
    builder.build().bytes()
}

fn produce(fixture: &Fixture, batch: Bytes) -> Result<i64, Error> {
    let appended = fixture.partition.append(batch, &options(RequiredAcks::InSyncReplicas))?;
    fixture.workers.run_all();
    Ok(appended.base_offset.0)
}

fn add(fixture: &Fixture, headers: &[(&str, &str)]) -> Result<i64, Error> {
    produce(fixture, job(BatchBuilder::new(Compression::None), headers))
}

/// Adds `thousands` batches of 1000 jobs, whose due times are scattered.
fn add_many(fixture: &Fixture, thousands: i64) {
    for batch in 0..thousands {
        let mut builder = BatchBuilder::new(Compression::None);
        for offset in batch * 1000..(batch + 1) * 1000 {
            let due = (offset * 7919 % (thousands * 1000)).to_string();
            builder.append_with_headers(NOW, None, Some(b"job"), &[(DELIVER_AT, Some(due.as_bytes()))]);
        }
        produce(fixture, builder.build().bytes()).unwrap();
    }
}

fn tend(fixture: &Fixture) {
    while fixture.partition.due_index_needs_tending() {
        fixture.partition.tend_due_index(NOW).unwrap();
    }
}

fn runs(fixture: &Fixture) -> Vec<String> {
    let names = fixture.disk.list(Path::new("/data/t-0")).unwrap().into_iter().map(|entry| entry.name);
    names.filter(|name| name.ends_with(".due")).collect()
}

/// The log start offset after retention has run at `now`.
fn retained_from(fixture: &Fixture, now: i64) -> i64 {
    fixture.partition.retain(Timestamp(now)).unwrap().remove().unwrap();
    fixture.partition.log().local_start().offset().0
}

#[test]
fn scheduled_jobs_are_appended_only_in_their_epoch_and_while_their_task_runs() {
    let fixture = queue(HEADERS, LogConfig::default());
    let LeaderEpoch(epoch) = fixture.partition.leader_epoch().unwrap();
    let append = |epoch, has_ended: bool| {
        let batch = job(BatchBuilder::new(Compression::None), &[]);
        fixture.partition.append_scheduled(batch, LeaderEpoch(epoch), &has_ended.into(), NOW)
    };
    assert!(matches!(append(epoch - 1, false), Err(Error::NotLeader)));
    assert!(matches!(append(epoch, true), Err(Error::NotLeader)));
    assert_eq!(append(epoch, false).unwrap().base_offset, Offset(0));
}

#[test]
fn only_a_topic_with_queue_headers_checks_them_or_is_indexed() {
    let fixture = queue(QueueConfig::default(), LogConfig::default());
    assert_eq!(add(&fixture, &[(DELAY_MS, "soon")]).unwrap(), 0);
    assert!(!fixture.partition.due_index_needs_tending());

    fixture.partition.reconfigure(PartitionConfig { queue: HEADERS, ..durable_acks() });
    for header in [(DELAY_MS, "soon"), (DELAY_MS, "1000001")] {
        assert!(matches!(add(&fixture, &[header]), Err(Error::Invalid(ValidationError::InvalidRecords(_)))));
    }
    assert_eq!(add(&fixture, &[(DELAY_MS, "5"), (UNIQUE, "a")]).unwrap(), 1);
    assert_eq!(add(&fixture, &[(DELAY_MS, "6"), (UNIQUE, "a")]).unwrap(), 2);
    let found = fixture.partition.look_ahead(Offset(0), 10, DueKey::MIN, 10).unwrap();
    assert_eq!(found.marks, [(Offset(1), Mark::Due(Timestamp(1005))), (Offset(2), Mark::Duplicate)]);
    assert_eq!(found.due, [DueKey { at: Timestamp(1005), offset: Offset(1) }]);
}

#[test]
fn a_look_ahead_ends_at_the_high_watermark_and_writes_nothing() {
    let fixture = queue(HEADERS, LogConfig::default());
    let batch = job(BatchBuilder::new(Compression::Zstd), &[(DELAY_MS, "5")]);
    fixture.partition.append(batch, &options(RequiredAcks::InSyncReplicas)).unwrap();
    let look = || fixture.partition.look_ahead(Offset(0), 10, DueKey::MIN, 10).unwrap();
    assert_eq!((look().index_end, look().due.len()), (Offset(0), 0));
    fixture.workers.run_all();
    let io_count = fixture.disk.io_count();
    assert_eq!((look().index_end, look().due.len()), (Offset(1), 1));
    assert_eq!(fixture.disk.io_count(), io_count);
}

#[test]
fn a_large_index_is_built_in_steps_and_is_complete_after_a_restart_or_damage() {
    let check_first_keys = |fixture: &Fixture| {
        let found = fixture.partition.look_ahead(Offset(0), 0, DueKey::last_due_at(Timestamp(499)), 1000).unwrap();
        assert_eq!(found.index_end, Offset(200_000));
        assert!(found.due.iter().map(|key| key.at.0).eq(500..1500));
    };
    let fixture = queue(HEADERS, LogConfig::default());
    add_many(&fixture, 200);
    assert_eq!(fixture.partition.delayed_after(DueKey::MIN, Offset(0)).unwrap(), None);
    tend(&fixture);
    assert!((1..=4).contains(&runs(&fixture).len()), "{:?}", runs(&fixture));
    let delayed = fixture.partition.delayed_after(DueKey::MIN, Offset(1234)).unwrap();
    assert_eq!(delayed, Some(Delayed { count: 198_766, first_offset: Some(Offset(1234)) }));

    let restarted = fixture_on(fixture.disk.kill(), AckLevel::Durable);
    restarted.partition.reconfigure(PartitionConfig { queue: HEADERS, ..durable_acks() });
    check_first_keys(&restarted);

    restarted.disk.rot(&Path::new("/data/t-0").join(&runs(&restarted)[0]), 9, 1).unwrap();
    let damaged = fixture_on(restarted.disk.kill(), AckLevel::Durable);
    damaged.partition.reconfigure(PartitionConfig { queue: HEADERS, ..durable_acks() });
    assert_eq!(damaged.partition.look_ahead(Offset(0), 1, DueKey::MIN, 1).unwrap().index_end, Offset(0));
    tend(&damaged);
    check_first_keys(&damaged);
}

#[test]
fn a_deleted_partition_gets_no_more_index_files() {
    let fixture = queue(HEADERS, LogConfig::default());
    add_many(&fixture, 10);
    assert!(fixture.partition.tend_due_index(NOW).unwrap());
    fixture.partition.delete();
    assert!(matches!(fixture.partition.tend_due_index(NOW), Err(Error::Deleted)));
    assert_eq!(runs(&fixture), [""; 0]);
}

#[test]
fn the_age_of_a_segment_counts_from_its_latest_due_time() {
    let fixture = queue(HEADERS, one_job_per_segment(Some(100), None));
    for headers in [&[][..], &[(DELAY_MS, "5000")], &[]] {
        add(&fixture, headers).unwrap();
    }
    assert_eq!([1100, 1101, 6100, 6101].map(|now| retained_from(&fixture, now)), [0, 1, 1, 3]);
}

#[test]
fn records_that_are_not_indexed_yet_are_not_deleted_by_age() {
    let fixture = queue(HEADERS, LogConfig { segment_bytes: 1 << 20, retention_ms: Some(0), ..LogConfig::default() });
    add_many(&fixture, 200);
    assert!((1..200_000).contains(&retained_from(&fixture, i64::MAX)));
    tend(&fixture);
    assert_eq!(retained_from(&fixture, i64::MAX), 200_000);
}

#[test]
fn retention_waits_for_unfinished_records_and_delete_records_does_not() {
    for log in [one_job_per_segment(Some(0), None), one_job_per_segment(None, Some(1))] {
        let fixture = queue(UNTIL_FINISHED, log);
        (0..6).for_each(|_| _ = add(&fixture, &[]).unwrap());
        assert_eq!(retained_from(&fixture, 9000), 0, "no queue has reported");
        fixture.partition.keep_from(LeaderEpoch(1), Offset(2));
        assert_eq!(retained_from(&fixture, 9000), 2);
        assert!(fixture.partition.retain_by_size(NOW).unwrap().is_empty());

        fixture.partition.keep_from(LeaderEpoch(1), Offset(5));
        fixture.lead(2, AckLevel::Durable);
        assert_eq!(retained_from(&fixture, 9000), 2, "the report is of another epoch");
        drop(fixture.partition.delete_records(Some(Offset(4))).unwrap());
        assert_eq!(fixture.partition.trim_to_log_start(NOW).unwrap().kept_from(), Offset(4));
    }
}

#[test]
fn retention_leaves_the_unique_ids_that_a_new_or_an_unfinished_record_may_repeat() {
    let config = QueueConfig { retains_until_finished: true, ..HEADERS };
    for log in [one_job_per_segment(Some(0), None), one_job_per_segment(None, Some(1))] {
        let fixture = queue(config, log);
        (0..3).for_each(|_| _ = add(&fixture, &[(UNIQUE, "a")]).unwrap());
        fixture.partition.keep_from(LeaderEpoch(1), Offset(2));
        assert_eq!(retained_from(&fixture, 9000), 0, "a queue has yet to pass a duplicate");
        fixture.partition.keep_from(LeaderEpoch(1), Offset(3));
        assert_eq!(retained_from(&fixture, 1100), 0, "the window is open");
        assert!(retained_from(&fixture, 1101) >= 2);
    }
    let without_ids = queue(config, one_job_per_segment(Some(0), None));
    add(&without_ids, &[]).unwrap();
    without_ids.partition.keep_from(LeaderEpoch(1), Offset(1));
    assert_eq!(retained_from(&without_ids, 1001), 1);
}

#[test]
fn a_full_queue_rejects_new_batches_until_workers_have_caught_up() {
    let sequenced =
        |sequence| job(BatchBuilder::new(Compression::None).producer(ProducerId(1), ProducerEpoch(0), sequence), &[]);
    let retention_bytes = 3 * sequenced(0).len() as u64;
    let log = LogConfig { retention_bytes: Some(retention_bytes), index_interval_bytes: 0, ..LogConfig::default() };
    let fixture = queue(UNTIL_FINISHED, log);
    fixture.partition.keep_from(LeaderEpoch(1), Offset(0));
    (0..3).for_each(|sequence| _ = produce(&fixture, sequenced(sequence)).unwrap());
    assert!(matches!(produce(&fixture, sequenced(3)), Err(Error::QueueFull { .. })));
    assert_eq!(produce(&fixture, sequenced(2)).unwrap(), 2, "a retry gets its offset");

    fixture.partition.keep_from(LeaderEpoch(1), Offset(1));
    assert_eq!(produce(&fixture, sequenced(3)).unwrap(), 3);
    assert!(matches!(produce(&fixture, sequenced(4)), Err(Error::QueueFull { .. })));

    fixture.lead(2, AckLevel::Durable);
    assert_eq!(produce(&fixture, sequenced(4)).unwrap(), 4, "a new leader does not know yet what is finished");
    fixture.partition.keep_from(LeaderEpoch(2), Offset(1));
    fixture.partition.keep_from(LeaderEpoch(1), Offset(5));
    assert!(matches!(produce(&fixture, sequenced(5)), Err(Error::QueueFull { .. })));
}
