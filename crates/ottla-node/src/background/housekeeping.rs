//! [`Housekeeping`]: the periodic work on a log directory: checkpoints, retention, the removal of deleted files, and the check for overdue
//! syncs.
//!
//! Each log directory has a loop of its own. The work of a tick is a job on the workers, so a slow disk delays only its own next tick. The
//! loop ends when the directory fails.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Instant, Lane, Offset, PartitionIndex, Timestamp, TopicId, Workers};
use ottla_broker::PublishedImage;
use ottla_net::{TaskScope, offload, timer};
use ottla_replica::{Partition, Replicas};
use ottla_settings::{BrokerSettings, LiveSettings};
use ottla_storage::{Deletion, DirectoryFailure, LogDirectory, ReplaceError};

use super::journal_eraser::erase_after_deletions;
use crate::clock::ClusterClock;
use crate::context::NodeContext;
use crate::deletion::{MetadataLease, is_deletion_paused};
use crate::logs::{DirectoryLogs, HighWatermarks, Removal, Storage};

/// The housekeeping of one log directory.
pub(crate) struct Housekeeping {
    logs: Arc<DirectoryLogs>,
    /// The node's replicas, those in other directories included.
    replicas: Arc<Replicas>,
    clock: Arc<dyn Clock>,
    cluster_clock: Arc<ClusterClock>,
    settings: LiveSettings,
    published: PublishedImage,
    lease: MetadataLease,
    intervals: Intervals,
}

/// Interval between syncs of records whose acks do not wait for a sync (`write.caching=true`). It bounds what a start after a crash has to
/// recover.
const FLUSH_INTERVAL: Duration = Duration::from_secs(60);

/// Interval between checks for an overdue sync while a sync is running.
const SYNC_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Largest interval between checks while no sync is running: a node at rest should not wake often.
const SYNC_CHECK_AT_REST_MAX: Duration = Duration::from_secs(5);

/// The time that a sync gets to finish after the whole process was paused.
const SYNC_GRACE: Duration = Duration::from_secs(5);

/// The longest interval of retention while the disk is full. Producers wait, and an operator may just have shortened `retention.ms`.
const RETENTION_ON_FULL_DISK: Duration = Duration::from_secs(5);

/// The least time between two checkpoints of log starts. One then serves all that have moved meanwhile.
const LOG_START_PAUSE: Duration = Duration::from_millis(50);

/// The time between two checks that open segments are still in their place.
const PRESENCE_INTERVAL: Duration = Duration::from_secs(10);

/// The most partitions of one such check. More take turns.
const PRESENCE_CHECKS_MAX: usize = 1000;

/// The intervals of the different kinds of work.
#[derive(Clone, Copy, Debug)]
struct Intervals {
    /// `log.flush.offset.checkpoint.interval.ms`: also the interval between the loop's ticks.
    recovery_point_checkpoint: Duration,
    /// `replica.high.watermark.checkpoint.interval.ms`.
    high_watermark_checkpoint: Duration,
    /// `log.retention.check.interval.ms`.
    retention_check: Duration,
    /// Interval between checks for a running sync while there is none. About `log.dir.failure.timeout.ms` if that is short, so that an
    /// overdue sync is soon noticed.
    sync_check_at_rest: Duration,
}

impl Intervals {
    /// Takes the intervals from the settings.
    fn of(settings: &BrokerSettings) -> Intervals {
        Intervals {
            recovery_point_checkpoint: settings.storage.log_flush_offset_checkpoint_interval,
            high_watermark_checkpoint: settings.replication.replica_high_watermark_checkpoint_interval,
            retention_check: settings.storage.log_retention_check_interval,
            sync_check_at_rest: settings
                .storage
                .log_dir_failure_timeout
                .clamp(SYNC_CHECK_INTERVAL, SYNC_CHECK_AT_REST_MAX),
        }
    }
}

/// State that the loop keeps from one tick to the next.
struct Schedule {
    housekeeping: Arc<Housekeeping>,
    high_watermarks_at: Instant,
    retained_at: Instant,
    flush_at: Instant,
    presence_at: Instant,
    /// The number of partitions that have had their turn in the present round of presence checks.
    presence_checked: usize,
    /// The revision of the clock's jumps that the directory has.
    jumps_revision: u64,
    /// Progress of the partitions at the last tick after which every checkpoint was up to date; `None` if a checkpoint has yet to be
    /// written.
    checkpointed: Option<Vec<Progress>>,
}

/// A partition's identity, log generation, log start offset, durable offset and high watermark: everything that checkpoints depend on.
type Progress = (TopicId, PartitionIndex, u64, [Offset; 3]);

impl Housekeeping {
    /// Starts a loop for each log directory.
    pub(crate) fn start(
        context: &NodeContext,
        storage: &Storage,
        published: &PublishedImage,
        lease: &MetadataLease,
    ) -> Vec<Arc<Housekeeping>> {
        let start = |logs: &Arc<DirectoryLogs>| {
            let housekeeping = Housekeeping {
                logs: logs.clone(),
                replicas: storage.replicas.clone(),
                clock: context.environment.clock.clone(),
                cluster_clock: context.cluster_clock.clone(),
                settings: context.live_settings.clone(),
                published: published.clone(),
                lease: lease.clone(),
                intervals: Intervals::of(&context.settings),
            };
            housekeeping.spawn(context.environment.workers.clone(), &context.scope)
        };
        storage.logs.all().iter().map(start).collect()
    }

    /// The log directory.
    pub(crate) fn directory(&self) -> &Arc<LogDirectory> {
        self.logs.directory()
    }

    fn spawn(self, workers: Arc<dyn Workers>, scope: &TaskScope) -> Arc<Housekeeping> {
        let this = Arc::new(self);
        let housekeeping = this.clone();
        scope.spawn(this.clone().monitor_syncs(workers.clone()));
        let stopping = scope.stopping();
        let erasures = erase_after_deletions(this.logs.clone(), workers.clone());
        let work = async move {
            let now = housekeeping.clock.now();
            let Intervals { recovery_point_checkpoint, high_watermark_checkpoint, .. } = housekeeping.intervals;
            let mut schedule = Schedule {
                high_watermarks_at: now + high_watermark_checkpoint,
                retained_at: now,
                flush_at: now + FLUSH_INTERVAL,
                presence_at: now + PRESENCE_INTERVAL,
                presence_checked: 0,
                jumps_revision: 0,
                checkpointed: None,
                housekeeping,
            };
            loop {
                schedule.housekeeping.save_log_starts_for(recovery_point_checkpoint, &*workers).await;
                if schedule.housekeeping.is_offline() {
                    return;
                }
                if schedule.has_nothing_to_do() {
                    continue;
                }
                schedule = offload(&*workers, Lane::Background, move || schedule.run()).await;
            }
        };
        scope.spawn(async move {
            tokio::select! {
                biased;
                () = stopping => (),
                () = work => (),
                () = erasures => (),
            }
        });
        this
    }

    /// Checkpoints log start offsets as they move, for the time `span`. DeleteRecords waits for that checkpoint, and its caller for the
    /// disk space.
    async fn save_log_starts_for(self: &Arc<Self>, span: Duration, workers: &dyn Workers) {
        let until = timer::now() + span;
        while timer::now() < until && timer::timeout(until - timer::now(), self.logs.log_start_moved()).await.is_ok() {
            let this = self.clone();
            // The next tick retries after an error, and reports it.
            let _ = offload(workers, Lane::Background, move || this.checkpoint(HighWatermarks::Unchanged)).await;
            timer::sleep(LOG_START_PAUSE).await;
        }
    }

    /// Writes the manifest, and deletes the segments below the log starts that have moved.
    fn checkpoint(&self, high_watermarks: HighWatermarks) -> Result<(), ReplaceError> {
        let mut moved = self.logs.checkpoint(&self.replicas, high_watermarks)?;
        // The backup may have pinned evicted segments when their start moved.
        moved.extend(self.partitions().into_iter().filter(|it| it.log().has_segment_below_start() && it.is_tiered()));
        self.delete_segments(moved, Partition::trim_to_log_start, self.clock.now());
        Ok(())
    }

    /// Takes the directory offline when a sync is overdue. The check is a job on the workers, because it waits for the locks of partitions,
    /// and an append that hangs in the disk holds one. If the disk blocks all threads of the lane, the lane gets another one.
    async fn monitor_syncs(self: Arc<Self>, workers: Arc<dyn Workers>) {
        loop {
            let is_at_rest = self.logs.flusher().is_idle();
            sleep_past_pauses(if is_at_rest { self.intervals.sync_check_at_rest } else { SYNC_CHECK_INTERVAL }).await;
            let now = self.clock.now();
            if self.is_offline() {
                return;
            }
            if let Some(journal) = self.logs.flusher().journal() {
                journal.shrink_buffer();
            }
            if self.logs.flusher().is_idle() {
                continue;
            }
            let this = self.clone();
            let check = move || this.logs.flusher().check_overdue(now);
            offload(&*workers, Lane::Background, check).await;
        }
    }

    fn is_offline(&self) -> bool {
        self.logs.directory().health().failure().is_some()
    }

    fn partitions(&self) -> Vec<Arc<Partition>> {
        self.logs.partitions(&self.replicas)
    }

    /// Stops the partitions, closes their logs and writes every checkpoint. After an error the next start has to recover.
    pub(crate) fn close(&self) -> anyhow::Result<()> {
        self.check_segments(self.partitions().iter());
        // A partition of a directory that is offline may be locked by an append that never ends.
        if let Some(failure) = self.logs.directory().health().failure() {
            return Err(failure.into());
        }
        self.partitions().iter().for_each(|partition| partition.stop());
        let closed = self.logs.close(&self.replicas);
        // Checkpoints are written even if a log could not be closed: the entries of the others are right.
        let written = self.write_all_checkpoints();
        closed?;
        written?;
        self.logs.close_journal()?;
        self.logs.mark_as_closed(&self.replicas);
        self.logs.check_all_are_whole(&self.replicas)
    }

    /// See [`Partition::check_segments`].
    fn check_segments<'a>(&self, partitions: impl Iterator<Item = &'a Arc<Partition>>) {
        if self.is_offline() {
            return;
        }

        // A failure may end the process, so it waits until all that can be saved is.
        let mut outcome = Ok(());
        for partition in partitions {
            outcome = outcome.and(partition.check_segments());
        }
        if let Err(error) = outcome {
            self.directory().health().fail(DirectoryFailure::Disk(error));
        }
    }

    fn write_all_checkpoints(&self) -> Result<(), ReplaceError> {
        self.logs.checkpoint(&self.replicas, HighWatermarks::Current)?;
        self.cluster_clock.store_jumps(self.directory(), 0).map(drop)
    }

    /// The partitions' progress now. Takes no log's lock, and so never waits for a disk.
    fn progress(&self) -> Vec<Progress> {
        let progress_of = |partition: &Arc<Partition>| {
            let log = partition.log();
            let offsets = [log.local_start().offset(), log.durable_offset(), partition.high_watermark()];
            (partition.topic_id(), partition.topic_partition().partition, log.generation(), offsets)
        };
        self.partitions().iter().map(progress_of).collect()
    }

    /// Applies retention to `partition` unless deletion is paused, and by age only if the clock can be trusted.
    fn retain(&self, partition: &Partition, now: Timestamp) -> Result<Deletion, ottla_replica::Error> {
        if is_deletion_paused(&self.settings, &self.published, &self.lease) {
            return partition.trim_to_log_start(now);
        }
        if !self.cluster_clock.is_own_trusted() {
            return partition.retain_by_size(now);
        }
        partition.retain(self.cluster_clock.expiry_time().now)
    }

    /// Applies `rule` to `partitions`. Its segments leave their log now; their files are removed after `file.delete.delay.ms`.
    fn delete_segments(
        &self,
        partitions: Vec<Arc<Partition>>,
        rule: impl Fn(&Partition, Timestamp) -> Result<Deletion, ottla_replica::Error>,
        now: Instant,
    ) {
        for partition in partitions {
            let mut retained = rule(&partition, self.clock.wall());
            if retained.as_ref().is_err_and(ottla_replica::Error::is_no_space) && self.logs.release_ballast() {
                // A segment may have to be closed before it can be deleted, which takes a little disk space.
                retained = rule(&partition, self.clock.wall());
            }
            match retained {
                Err(ottla_replica::Error::Deleted) => {}
                Ok(deletion) if deletion.is_empty() => {}
                Ok(deletion) if partition.log_start_offset() < deletion.kept_from() => {
                    tracing::info!(
                        partition = %partition.topic_partition(),
                        segments = deletion.segment_count(),
                        bytes = deletion.bytes(),
                        local_start_offset = partition.log().local_start().offset().0,
                        "evicted log segments that the bucket has"
                    );
                    self.logs.remove(Removal::Segments(deletion), now);
                }
                Ok(deletion) => {
                    tracing::info!(
                        partition = %partition.topic_partition(),
                        segments = deletion.segment_count(),
                        bytes = deletion.bytes(),
                        log_start_offset = partition.log_start_offset().0,
                        reason = %deletion.reason(),
                        "deleted log segments"
                    );
                    let due = now + deletion.delay;
                    self.logs.remove(Removal::Segments(deletion), due);
                }
                Err(error) => {
                    tracing::error!(
                        code = "retention-failed",
                        partition = %partition.topic_partition(),
                        %error,
                        "failed to delete log segments"
                    );
                }
            }
        }
    }
}

impl Schedule {
    /// The time at which retention is applied next.
    fn retention_at(&self) -> Instant {
        let Housekeeping { logs, intervals, .. } = &*self.housekeeping;
        let interval_max = if logs.is_full() { RETENTION_ON_FULL_DISK } else { Duration::MAX };
        self.retained_at + intervals.retention_check.min(interval_max)
    }

    /// Returns true if a tick would change nothing, so that a node at rest need not wake a worker.
    fn has_nothing_to_do(&self) -> bool {
        let now = self.housekeeping.clock.now();
        now < self.retention_at().min(self.flush_at).min(self.presence_at)
            && self.housekeeping.logs.removals().is_empty()
            && self.checkpointed.as_ref().is_some_and(|checkpointed| *checkpointed == self.housekeeping.progress())
    }

    fn remove_deleted(&self, now: Instant) {
        let Housekeeping { logs, replicas, published, .. } = &*self.housekeeping;
        logs.remove_due(replicas, &published.get(), now);
        logs.restore_ballast();
    }

    /// Saves open segments that another program has removed, before a crash closes their descriptors, and notes the new ones.
    fn check_presence(&mut self) {
        let partitions = self.housekeeping.partitions();
        if self.presence_checked >= partitions.len() {
            self.presence_checked = 0;
        }
        let due = partitions.iter().skip(self.presence_checked).take(PRESENCE_CHECKS_MAX);
        self.presence_checked += PRESENCE_CHECKS_MAX;
        self.housekeeping.check_segments(due);
    }

    fn store_clock_jumps(&mut self) {
        let stored = self.housekeeping.cluster_clock.store_jumps(self.housekeeping.directory(), self.jumps_revision);
        let stored = stored.map(|revision| self.jumps_revision = revision);
        self.is_written(stored);
    }

    /// Runs one tick. Blocks.
    fn run(mut self) -> Schedule {
        let now = self.housekeeping.clock.now();
        let progress = self.housekeeping.progress();
        if self.housekeeping.logs.is_full() {
            self.remove_deleted(now);
        }
        if now >= self.retention_at() && self.housekeeping.lease.is_valid() {
            self.retained_at = now;
            self.housekeeping.delete_segments(
                self.housekeeping.partitions(),
                |partition, wall| self.housekeeping.retain(partition, wall),
                now,
            );
        }
        if now >= self.flush_at {
            self.flush_at = now + FLUSH_INTERVAL;
            self.housekeeping.partitions().iter().for_each(|partition| partition.flush_in_background());
        }
        let is_all_written = if now >= self.high_watermarks_at {
            self.high_watermarks_at = now + self.housekeeping.intervals.high_watermark_checkpoint;
            self.is_written(self.housekeeping.checkpoint(HighWatermarks::Current))
        } else {
            self.is_written(self.housekeeping.checkpoint(HighWatermarks::Unchanged))
                && self.checkpointed.as_ref() == Some(&progress)
        };
        // After the checkpoints: to a start, files that they still name would look lost.
        self.remove_deleted(now);
        self.checkpointed = is_all_written.then_some(progress);
        if now >= self.presence_at {
            self.presence_at = now + PRESENCE_INTERVAL;
            self.is_written(self.housekeeping.logs.forget_departures(&self.housekeeping.published.get()));
            self.check_presence();
            self.store_clock_jumps();
        }
        self
    }

    /// Returns true if a checkpoint was written, and reports an error otherwise.
    fn is_written(&self, written: Result<(), ReplaceError>) -> bool {
        match &written {
            Ok(()) => {}
            // A full disk has a warning of its own, which does not come every second.
            Err(ReplaceError::NotNow(error)) if error.is_no_space() => {
                let Housekeeping { logs, clock, .. } = &*self.housekeeping;
                logs.directory().health().report_full_disk(error, clock.wall());
            }
            Err(error) => tracing::error!(
                code = "checkpoint-write-failed",
                %error,
                "failed to write checkpoint; the next startup may take longer"
            ),
        }
        written.is_ok()
    }
}

/// Sleeps for `span`, and for [`SYNC_GRACE`] more if the process was paused meanwhile, as by SIGSTOP or with its virtual machine. A sync
/// that was under way then looks overdue, though the disk is sound.
async fn sleep_past_pauses(span: Duration) {
    let due = timer::now() + span;
    timer::sleep_until(due).await;
    if timer::now() > due + SYNC_CHECK_INTERVAL {
        timer::sleep(SYNC_GRACE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn syncs_are_not_judged_right_after_a_pause_of_the_process() {
        let minute = Duration::from_secs(60);
        for (pause, expected) in [(Duration::ZERO, SYNC_CHECK_INTERVAL), (minute, minute + SYNC_GRACE)] {
            let began_at = timer::now();
            tokio::join!(sleep_past_pauses(SYNC_CHECK_INTERVAL), tokio::time::advance(pause));
            assert_eq!((timer::now() - began_at).as_secs(), expected.as_secs());
        }
    }
}
