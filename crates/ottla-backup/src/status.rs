//! The status, the health problems and the metrics of the backup. None of them waits for the store.

use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_admin::backup::{BackupState, BackupStatus, KeptPoint};
use ottla_admin::text::first_few;

use crate::bucket::{Bucket, OPERATIONS};
use crate::context::Context;
use crate::error::Error;
use crate::format::{Archive, Kept};
use crate::problem::Problem;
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
        _ if context.is_detached() && !awaits_takeover(context) => BackupState::Detached,
        Some(delays) if delays.iter().any(|delay| delay.is_problem()) => BackupState::Failing,
        _ if awaits_takeover(context) => BackupState::Waiting,
        None => BackupState::Starting,
        Some(_) => BackupState::Running,
    };

    let kept = catalog.iter().flat_map(|catalog| &catalog.kept);
    BackupStatus {
        state,
        coordinator: context.broker_id().0,
        bucket,
        interval_ms: context.interval_ms(),
        retention_ms: catalog.as_ref().map(|catalog| catalog.retention_ms),
        newest_point: catalog.as_ref().and_then(|catalog| Some(catalog.describe(&catalog.newest_complete?))),
        age_ms: backup.newest_point_at.map(|_| age(context).as_millis() as u64),
        delays: delays.iter().flatten().filter(|delay| !delay.is_problem()).map(ToString::to_string).collect(),
        kept: kept.map(|(number, kept)| KeptPoint { number: *number, reason: reason(*number, kept) }).collect(),
        problems: problems(context).into_iter().chain(interruption(context).map(|it| it.to_string())).collect(),
        restore: backup.restore.as_ref().map(|restore| restore::progress(context, restore)),
        tiered_bytes: context.tiers.archives().map(|it| it.archives.values().map(Archive::evicted_bytes).sum()),
        cancelled_restore: context.restore.lock().cancelled.clone(),
        finished_restores: backup.restored.iter().map(ToString::to_string).collect(),
    }
}

/// The texts of this broker's health problems.
pub(crate) fn problems(context: &Context) -> Vec<String> {
    let all = backup_problems(context).into_iter().chain(stuck_restore(context)).chain(tier::problems(context));
    all.map(|problem| problem.to_string()).collect()
}

/// The restore of a cluster is a problem as long as it runs, and that of a topic only if it needs the operator.
fn stuck_restore(context: &Context) -> Option<Problem> {
    let progress = restore::progress(context, context.image().backup.restore.as_ref()?);
    if !progress.stuck {
        return None;
    }
    Some(Problem::RestoreStuck { topic: progress.topic?, cause: progress.delays.first()?.clone() })
}

fn backup_problems(context: &Context) -> Vec<Problem> {
    let image = context.image();
    if let Some(delay) = first_start::delay(context) {
        return vec![Problem::RestoreDelayed(delay)];
    }
    if image.backup.is_restoring_cluster() {
        return vec![Problem::Restoring];
    }
    if awaits_takeover(context) {
        let delays = context.rounds.findings().delays.into_iter().flatten();
        return delays.filter(Error::is_problem).map(Problem::RoundFails).collect();
    }

    match context.parts.store {
        _ if !is_expected(context) => Vec::new(),
        Some(_) => round_problems(context),
        None => vec![Problem::NoBucket { has_tiered_topics: has_tiered_topics(context) }],
    }
}

/// An operator has detached the backup, so that is a problem of the backup but not of the cluster. A drill has never had one.
fn interruption(context: &Context) -> Option<Problem> {
    let backup = &context.image().backup;
    let could_write = context.parts.store.is_some() && !context.is_read_only() && !backup.is_restoring_cluster();
    let is_interrupted = could_write && backup.is_detached && backup.confirmed.is_some() && !awaits_takeover(context);
    is_interrupted.then(|| Problem::Detached { has_tiered_topics: has_tiered_topics(context) })
}

fn awaits_takeover(context: &Context) -> bool {
    !context.is_read_only() && context.image().pending_takeover().is_some()
}

fn has_tiered_topics(context: &Context) -> bool {
    context.image().topics.iter().any(|topic| topic.is_tiered())
}

fn round_problems(context: &Context) -> Vec<Problem> {
    let Findings { catalog, delays, upkeep, .. } = context.rounds.findings();
    let retried = context.bucket().ok().and_then(Bucket::failure);
    let failures = delays.into_iter().flatten().chain(retried).filter(Error::is_problem);
    let mut problems = Vec::from_iter(failures.map(Problem::RoundFails));

    // One outage is one problem.
    let is_outage = matches!(upkeep.problem, Some(Problem::DeletionFails(Error::Store(_)))) && !problems.is_empty();
    if !is_outage {
        problems.extend(upkeep.problem);
    }

    for (number, kept) in catalog.into_iter().flat_map(|catalog| catalog.kept) {
        if let Kept::LostRecords(partitions) = kept {
            problems.push(Problem::PointHasLostRecords { number, partitions });
        }
    }
    if age(context) > (context.settings().backup_interval * OVERDUE_INTERVALS).max(OVERDUE_MIN) {
        problems.push(Problem::Overdue { since: context.image().backup.newest_point_at });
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
    !context.is_detached() && (context.parts.store.is_some() || context.image().backup.confirmed.is_some())
}

fn age(context: &Context) -> Duration {
    match context.image().backup.newest_point_at {
        Some(at) => Duration::from_millis(context.parts.clock.wall().0.saturating_sub(at.0).max(0).unsigned_abs()),
        None => context.started_at.elapsed(),
    }
}

fn reason(number: u64, kept: &Kept) -> String {
    match kept {
        Kept::LostRecords(partitions) => {
            format!("it has records that the cluster has lost from {}", first_few(partitions))
        }
        Kept::Abandoned => format!(
            "the bucket's former owner may need it, or it has records that a restore has left behind; `ottla backup release {number}` \
             lets it expire"
        ),
    }
}
