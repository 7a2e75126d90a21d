//! The status, the health problems and the metrics of the backup. None of them waits for the store.

use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_admin::backup::{BackupState, BackupStatus, KeptPoint};
use ottla_admin::text::{first_few, time};

use crate::bucket::{Bucket, OPERATIONS};
use crate::context::Context;
use crate::format::{Archive, Kept};
use crate::state::Findings;
use crate::{first_start, restore, tier};

/// The newest point is overdue after this many intervals, but not before the least time.
const OVERDUE_INTERVALS: u32 = 5;
const OVERDUE_MIN: Duration = Duration::from_secs(10);

/// The metrics of the backup on one broker.
#[derive(Debug, Default)]
pub struct BackupMetrics {
    /// The age of the newest complete point or, without one, the time since the start. `None` while the cluster is detached.
    pub age: Option<Duration>,
    /// `backup.interval.ms`.
    pub interval: Duration,
    /// The number of health problems.
    pub problems: usize,
    /// The longest time for which a point has held the high watermarks here.
    pub hold_max: Duration,
    /// The requests to the store, by operation.
    pub requests: Vec<(&'static str, u64)>,
    /// The requests that have failed.
    pub failures: u64,
    /// The bytes that were uploaded.
    pub uploaded_bytes: u64,
    /// For each tiered topic, the bytes that are only in the bucket, of the partitions that this broker leads.
    pub evicted_bytes: Vec<(String, u64)>,
    /// The bytes in the cache of tiered storage.
    pub cache_bytes: u64,
    /// The bytes of records that were downloaded into it.
    pub downloaded_bytes: u64,
}

pub(crate) fn describe(context: &Context) -> BackupStatus {
    let (backup, Findings { catalog, delays, .. }) = (context.image().backup.clone(), context.rounds.findings());
    let bucket = context.bucket().ok().map(|bucket| bucket.url.clone());
    let state = match &delays {
        _ if bucket.is_none() => BackupState::Off,
        _ if backup.is_restoring_cluster() || context.image().awaits_restore() => BackupState::Restoring,
        _ if backup.is_detached => BackupState::Detached,
        None => BackupState::Starting,
        Some(delays) if delays.iter().any(|delay| delay.is_problem()) => BackupState::Failing,
        Some(_) => BackupState::Running,
    };

    let kept = catalog.iter().flat_map(|catalog| &catalog.kept);
    BackupStatus {
        state,
        coordinator: context.broker_id().0,
        bucket,
        interval_ms: context.settings().backup_interval.as_millis() as u64,
        retention_ms: catalog.as_ref().map(|catalog| catalog.retention_ms),
        newest_point: catalog.as_ref().and_then(|catalog| Some(catalog.describe(&catalog.newest_complete?))),
        age_ms: backup.newest_point_at.map(|_| age(context).as_millis() as u64),
        delays: delays.iter().flatten().filter(|delay| !delay.is_problem()).map(ToString::to_string).collect(),
        kept: kept.map(|(number, kept)| KeptPoint { number: *number, reason: reason(kept) }).collect(),
        problems: problems(context),
        restore: backup.restore.as_ref().map(|restore| restore::progress(context, restore)),
        tiered_bytes: context.tiers.archives().map(|it| it.archives.values().map(Archive::evicted_bytes).sum()),
        cancelled_restore: context.restore.lock().cancelled.clone(),
        finished_restores: backup.restored.iter().map(ToString::to_string).collect(),
    }
}

pub(crate) fn problems(context: &Context) -> Vec<String> {
    backup_problems(context).into_iter().chain(stuck_restore(context)).chain(tier::problems(context)).collect()
}

/// The restore of a cluster is a problem as long as it runs, and that of a topic only if it needs the operator.
fn stuck_restore(context: &Context) -> Option<String> {
    let progress = restore::progress(context, context.image().backup.restore.as_ref()?);
    let topic = progress.topic.filter(|_| progress.stuck)?;
    Some(format!("the restore of {topic} is stuck: {}", progress.delays.first()?))
}

fn backup_problems(context: &Context) -> Vec<String> {
    let backup = context.image().backup.clone();
    if let Some(delay) = first_start::delay(context) {
        return vec![format!("clients wait for the restore of the cluster, which has not begun: {delay}")];
    }
    if backup.is_restoring_cluster() {
        return vec!["the cluster is being restored: follow that with `ottla backup status`".to_owned()];
    }
    if !is_expected(context) {
        return Vec::new();
    }
    if context.parts.store.is_none() {
        let is_needed = context.image().topics.iter().any(|topic| topic.is_tiered());
        let other_remedy = if is_needed { "" } else { ", or end the backup with `ottla backup detach`" };
        return vec![format!("the backup lacks bucket.url: set it{other_remedy}")];
    }

    let Findings { catalog, delays, upkeep, .. } = context.rounds.findings();
    let retried = context.bucket().ok().and_then(Bucket::failure);
    let failures = delays.iter().flatten().chain(&retried).filter(|delay| delay.is_problem());
    let mut problems = Vec::from_iter(failures.map(|failure| format!("the backup fails: {failure}")));
    problems.extend(upkeep);
    for (number, kept) in
        catalog.iter().flat_map(|it| &it.kept).filter(|(_, kept)| matches!(kept, Kept::LostRecords(_)))
    {
        problems.push(format!(
            "restore point {number} is kept, because {}: save them with `ottla topic restore TOPIC --point {number} --as NAME \
             --allow-partial`, then run `ottla backup release {number}`",
            reason(kept)
        ));
    }
    if age(context) > (context.settings().backup_interval * OVERDUE_INTERVALS).max(OVERDUE_MIN) {
        let since = backup.newest_point_at.map_or_else(|| "yet".to_owned(), |at| format!("since {}", time::format(at)));
        problems.push(format!("the backup has no complete restore point {since}: see `ottla backup status`"));
    }
    problems
}

pub(crate) fn metrics(context: &Context) -> Option<BackupMetrics> {
    let hold_max = context.leader.lock().hold_max;
    let mut metrics = BackupMetrics {
        age: is_expected(context).then(|| age(context)),
        interval: context.settings().backup_interval,
        problems: problems(context).len(),
        hold_max,
        ..BackupMetrics::default()
    };
    let Ok(bucket) = context.bucket() else { return metrics.age.map(|_| metrics) };

    metrics.requests =
        OPERATIONS.into_iter().zip(bucket.requests.iter().map(|it| it.load(Ordering::Relaxed))).collect();
    metrics.failures = bucket.failures.load(Ordering::Relaxed);
    metrics.uploaded_bytes = bucket.uploaded_bytes.load(Ordering::Relaxed);
    metrics.evicted_bytes = tier::evicted_bytes(context);
    (metrics.cache_bytes, metrics.downloaded_bytes) = context.tiers.cache_usage();
    Some(metrics)
}

/// True if points should be made. A line that has vanished from the configuration does not end that.
fn is_expected(context: &Context) -> bool {
    let backup = &context.image().backup;
    !backup.is_detached && (context.parts.store.is_some() || backup.confirmed.is_some())
}

fn age(context: &Context) -> Duration {
    match context.image().backup.newest_point_at {
        Some(at) => Duration::from_millis(context.parts.clock.wall().0.saturating_sub(at.0).max(0).unsigned_abs()),
        None => context.started_at.elapsed(),
    }
}

fn reason(kept: &Kept) -> String {
    match kept {
        Kept::LostRecords(partitions) => {
            format!("it has records that the cluster has lost from {}", first_few(partitions))
        }
        Kept::Abandoned => "a restore or a takeover may have left some of its records behind".to_owned(),
    }
}
