//! Metrics of the backup, which exist only if the cluster has one.

use ottla_backup::BackupMetrics;
use ottla_http::monitoring::{Exposition, Kind};

pub(super) fn write(text: &mut Exposition, backup: &BackupMetrics) {
    if let Some(age) = backup.age {
        text.gauge("ottla_backup_age_seconds", "Age of the newest complete restore point.", age.as_secs_f64());
    }
    text.gauge("ottla_backup_interval_seconds", "Time between two restore points.", backup.interval.as_secs_f64());
    text.gauge("ottla_backup_problems", "Health problems of the backup on this broker.", backup.problems);
    text.gauge(
        "ottla_backup_stall_max_seconds",
        "Longest time for which a restore point has held back acknowledgements.",
        backup.hold_max.as_secs_f64(),
    );

    let mut family = text.family("ottla_bucket_requests_total", Kind::Counter, "Requests to the bucket, with retries.");
    for (operation, count) in &backup.requests {
        family.sample(&[("operation", operation)], count);
    }
    text.counter("ottla_bucket_failures_total", "Requests to the bucket that have failed.", backup.failures);
    text.counter("ottla_bucket_uploaded_bytes_total", "Bytes written to the bucket.", backup.uploaded_bytes);
    if backup.evicted_bytes.is_empty() {
        return;
    }

    let help = "Bytes that are only in the bucket, of the partitions that this node leads. By topic.";
    let mut family = text.family("ottla_topic_remote_size_bytes", Kind::Gauge, help);
    for (topic, bytes) in &backup.evicted_bytes {
        family.sample(&[("topic", topic)], bytes);
    }
    text.gauge("ottla_tiering_cache_bytes", "Memory of the records and indexes from the bucket.", backup.cache_bytes);
    text.counter(
        "ottla_tiering_downloaded_bytes_total",
        "Bytes read from the bucket for clients.",
        backup.downloaded_bytes,
    );
}
