//! [`LogCleaner`]: compacts the logs whose `cleanup.policy` asks for it, and rewrites the trimmed segments of streams.
//!
//! Each log directory has a loop of its own, so that a disk that hangs delays no other. The loops share the memory for keys and the rate. A
//! compaction is many short jobs on the workers, between which other background work can run and the node can stop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::{Clock, Lane, PartitionIndex, TopicId, Workers};
use ottla_broker::topics::internal::is_internal_in;
use ottla_broker::{PublishedImage, is_internal};
use ottla_net::{offload, timer};
use ottla_replica::{Error, Partition, Replicas};
use ottla_settings::LiveSettings;
use ottla_storage::{Compaction, CompactionOptions, CompactionReason, CompactionReport, CompactionStep};
use parking_lot::Mutex;

use crate::clock::{ClusterClock, ExpiryTime};
use crate::context::NodeContext;
use crate::deletion::{MetadataLease, is_deletion_paused};
use crate::logs::{DirectoryLogs, NodeLogs, Storage};

/// The shortest backoff between two checks for work.
const BACKOFF_MIN: Duration = Duration::from_millis(100);

/// The longest sleep, after which a changed pause or rate takes effect.
const SLEEP_MAX: Duration = Duration::from_secs(5);

/// The time for which a log is left alone after its compaction has failed.
const RETRY_AFTER: Duration = Duration::from_secs(300);

/// The least memory for the keys of one compaction.
const KEY_MAP_BYTES_MIN: usize = 64 << 10;

/// The least and the most bytes that one job reads.
const STEP_BYTES_MIN: usize = 16 << 10;
const STEP_BYTES_MAX: usize = 8 << 20;

/// The compaction of a node's logs.
pub(crate) struct LogCleaner {
    settings: LiveSettings,
    logs: Arc<NodeLogs>,
    replicas: Arc<Replicas>,
    published: PublishedImage,
    lease: MetadataLease,
    clock: Arc<dyn Clock>,
    cluster_clock: Arc<ClusterClock>,
    workers: Arc<dyn Workers>,
    metrics: Arc<CleanerMetrics>,
}

/// The metrics of the cleaner.
#[derive(Debug, Default)]
pub(crate) struct CleanerMetrics {
    /// The compactions that have ended.
    pub(crate) compactions: AtomicU64,
    /// The bytes by which they have made logs smaller.
    pub(crate) freed_bytes: AtomicU64,
    /// The partitions whose last compaction has failed, with the time of the next attempt.
    pub(crate) uncleanable: Mutex<BTreeMap<(TopicId, PartitionIndex), timer::Instant>>,
    /// The compactions under way.
    running: AtomicU64,
}

impl LogCleaner {
    /// Starts a loop for each log directory, and returns their metrics.
    pub(crate) fn start(
        context: &NodeContext,
        storage: &Storage,
        published: &PublishedImage,
        lease: &MetadataLease,
    ) -> Arc<CleanerMetrics> {
        let NodeContext { environment, scope, .. } = context;
        let this = Arc::new(LogCleaner {
            settings: context.live_settings.clone(),
            logs: storage.logs.clone(),
            replicas: storage.replicas.clone(),
            published: published.clone(),
            lease: lease.clone(),
            clock: environment.clock.clone(),
            cluster_clock: context.cluster_clock.clone(),
            workers: environment.workers.clone(),
            metrics: Arc::default(),
        });
        for logs in this.logs.all() {
            let (this, logs, stopping) = (this.clone(), logs.clone(), scope.stopping());
            scope.spawn(async move {
                tokio::select! {
                    biased;
                    () = stopping => (),
                    () = this.clean_directory(&logs) => (),
                }
            });
        }
        this.metrics.clone()
    }

    /// Returns true if the cleaner is enabled and the clock is trusted. With a wrong clock, tombstones and replaced records would be
    /// removed too early.
    fn is_on(&self) -> bool {
        let storage = &self.settings.get().storage;
        storage.log_cleaner_enable && storage.log_cleaner_threads > 0 && self.cluster_clock.is_own_trusted()
    }

    /// The reason for which the cleaner may work on `partition` now, if any. While deletion is paused, it still compacts
    /// the logs of coordinators, and frees what users have trimmed from streams.
    fn reason(&self, partition: &Partition) -> Option<CompactionReason> {
        if !self.is_on() {
            return None;
        }
        if partition.config().log.compaction.is_none() {
            return Some(CompactionReason::BelowLogStart);
        }
        if is_internal_in(&self.published.get(), partition.topic_partition().topic.as_str()) {
            return Some(CompactionReason::CoordinatorState);
        }
        (!is_deletion_paused(&self.settings, &self.published, &self.lease)).then_some(CompactionReason::CleanupPolicy)
    }

    async fn clean_directory(&self, logs: &DirectoryLogs) {
        loop {
            sleep_from(timer::now(), || self.settings.get().storage.log_cleaner_backoff.max(BACKOFF_MIN)).await;
            if logs.directory().health().failure().is_some() {
                return;
            }
            let mut partitions = logs.partitions(&self.replicas);
            partitions.retain(|partition| is_cleaned(partition) && self.reason(partition).is_some());
            self.skip_uncleanable(&mut partitions);
            if partitions.is_empty() {
                continue;
            }
            // A round may take hours, and must not keep the files of deleted partitions open meanwhile.
            let round: Vec<_> = partitions.iter().map(Arc::downgrade).collect();
            self.roll(partitions).await;
            for partition in round {
                if let Some(partition) = partition.upgrade().filter(|it| it.is_in(logs.directory()))
                    && let Some(reason) = self.reason(&partition)
                {
                    self.record_outcome(&partition, self.compact(logs, &partition, reason).await);
                }
            }
        }
    }

    fn skip_uncleanable(&self, partitions: &mut Vec<Arc<Partition>>) {
        let (mut uncleanable, now) = (self.metrics.uncleanable.lock(), timer::now());
        // A partition that was not retried is gone, or no longer compacted.
        uncleanable.retain(|_, retry_at| now < *retry_at + RETRY_AFTER);
        partitions.retain(|partition| uncleanable.get(&key_of(partition)).is_none_or(|retry_at| *retry_at <= now));
    }

    /// Closes the active segments that should be compacted in this round, and gives the next checkpoint time to cover them.
    async fn roll(&self, partitions: Vec<Arc<Partition>>) {
        let now = self.clock.wall();
        // An error that keeps a log from rolling also keeps it from appending, and is reported there.
        let roll = move |partition: &&Arc<Partition>| {
            partition.roll_for_compaction(stays_small(partition), now).unwrap_or(false)
        };
        if offload(&*self.workers, Lane::Background, move || partitions.iter().filter(roll).count()).await > 0 {
            let storage = &self.settings.get().storage;
            timer::sleep((2 * storage.log_flush_offset_checkpoint_interval).min(storage.log_cleaner_backoff)).await;
        }
    }

    /// Compacts `partition` if that is due.
    async fn compact(
        &self,
        logs: &DirectoryLogs,
        partition: &Arc<Partition>,
        reason: CompactionReason,
    ) -> Result<(), Error> {
        let (planner, options, began) = (partition.clone(), self.options(partition, reason), timer::now());
        let planned = offload(&*self.workers, Lane::Background, move || planner.plan_compaction(options)).await?;
        let Some(compaction) = planned else { return Ok(()) };
        self.metrics.running.fetch_add(1, Ordering::Relaxed);
        let report = self.run(partition, compaction).await;
        self.metrics.running.fetch_sub(1, Ordering::Relaxed);
        // Coordinators' logs are compacted all the time, and have no values of users.
        if !stays_small(partition) {
            logs.on_records_deleted();
        }
        let CompactionReport { bytes_before, bytes_after, is_partial, .. } = report?;
        if bytes_before == 0 {
            return Ok(());
        }
        self.metrics.compactions.fetch_add(1, Ordering::Relaxed);
        self.metrics.freed_bytes.fetch_add(bytes_before.saturating_sub(bytes_after), Ordering::Relaxed);
        let (name, took_ms) = (partition.topic_partition(), (timer::now() - began).as_millis());
        if is_partial {
            tracing::info!(
                partition = %name,
                bytes_before,
                bytes_after,
                took_ms,
                reason = reason.to_string(),
                "compacted part of log; its keys exceed log.cleaner.dedupe.buffer.size, so another pass follows"
            );
        } else if !stays_small(partition) {
            let reason = reason.to_string();
            tracing::info!(partition = %name, bytes_before, bytes_after, took_ms, reason, "compacted log");
        }
        Ok(())
    }

    fn options(&self, partition: &Partition, reason: CompactionReason) -> CompactionOptions {
        let (storage, image, (topic_id, index)) =
            (&self.settings.get().storage, self.published.get(), key_of(partition));
        let key_map_bytes =
            usize::try_from(storage.log_cleaner_dedupe_buffer_size).unwrap_or(0) / self.logs.all().len();
        let ExpiryTime { now, clock_lead } = self.cluster_clock.expiry_time();
        CompactionOptions {
            reason,
            key_map_bytes: key_map_bytes.max(KEY_MAP_BYTES_MIN),
            step_bytes: storage.log_cleaner_io_buffer_size.clamp(STEP_BYTES_MIN, STEP_BYTES_MAX),
            // A replica that has missed a tombstone would keep the deleted value for ever.
            removes_tombstones: image
                .partition(topic_id, index)
                .is_some_and(|known| known.isr.len() == known.replicas.len()),
            now,
            clock_lead,
        }
    }

    async fn run(&self, partition: &Arc<Partition>, compaction: Compaction) -> Result<CompactionReport, Error> {
        let (mut report, mut next) = (compaction.report(), Some(compaction));
        while let Some(mut compaction) = next {
            let may_clean = self.reason(partition) == Some(compaction.reason());
            let (partition, began, bytes_before) = (partition.clone(), timer::now(), report.io_bytes);
            // A compaction that has ended is dropped by its job, because closing the replaced files takes time.
            let step = move || {
                if may_clean {
                    partition.compact(&mut compaction)?
                } else {
                    compaction.abandon()
                }
                let goes_on = compaction.next_step() != CompactionStep::Done;
                Ok::<_, Error>((compaction.report(), goes_on.then_some(compaction)))
            };
            (report, next) = offload(&*self.workers, Lane::Background, step).await?;
            let bytes = report.io_bytes - bytes_before;
            sleep_from(began, || self.time_for(bytes)).await;
        }
        Ok(report)
    }

    /// The time that `bytes` take at one compaction's share of the rate. A rate that is not positive sets no limit.
    fn time_for(&self, bytes: u64) -> Duration {
        let bytes_of_all = bytes * self.metrics.running.load(Ordering::Relaxed);
        let seconds = bytes_of_all as f64 / self.settings.get().storage.log_cleaner_io_max_bytes_per_second;
        Duration::try_from_secs_f64(seconds).unwrap_or_default()
    }

    fn record_outcome(&self, partition: &Partition, outcome: Result<(), Error>) {
        let mut uncleanable = self.metrics.uncleanable.lock();
        let has_failed_before = uncleanable.remove(&key_of(partition)).is_some();
        // The other errors say that the replica has no role here, which is no fault of its log.
        let Err(Error::Log(error)) = outcome else { return };
        uncleanable.insert(key_of(partition), timer::now() + RETRY_AFTER);
        if !has_failed_before {
            let partition = partition.topic_partition();
            tracing::error!(
                code = "compaction-failed",
                %partition,
                %error,
                "failed to compact log; retrying every five minutes"
            );
        }
    }
}

fn is_cleaned(partition: &Partition) -> bool {
    let config = &partition.config().log;
    let is_trimmed = config.rewrites_trimmed && partition.log_start_offset().0 > 0;
    (config.compaction.is_some() || is_trimmed) && partition.log().size_in_bytes() > 0
}

fn key_of(partition: &Partition) -> (TopicId, PartitionIndex) {
    (partition.topic_id(), partition.topic_partition().partition)
}

/// True for the logs of coordinators, which are read whole at every failover.
fn stays_small(partition: &Partition) -> bool {
    is_internal(partition.topic_partition().topic.as_str())
}

/// Sleeps until `span`, which may change meanwhile, has passed since `start`.
async fn sleep_from(start: timer::Instant, span: impl Fn() -> Duration) {
    while let Some(left) = span().checked_sub(timer::now() - start).filter(|left| !left.is_zero()) {
        timer::sleep(left.min(SLEEP_MAX)).await;
    }
}
