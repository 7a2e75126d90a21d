//! [`DirectoryLogs`]: the logs of one log directory, opened and deleted.
//!
//! `journal.rs`: the life of its journal. `closing.rs`: the shutdown. `strays.rs`: sets logs aside, and installs adopted ones.
//! `previous_run.rs`: notices logs that were replaced or removed since. `departures.rs`: remembers those that have moved away.
//! `leftovers.rs`: removes those that were deleted or reassigned while the node was down. `rows.rs`: the checkpoints.

mod closing;
mod departures;
mod journal;
mod leftovers;
mod previous_run;
mod rows;
mod strays;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_base::{Clock, Entropy, Instant, Lane, Offset, Timestamp, TopicId, TopicName, TopicPartition};
use ottla_broker::is_internal;
use ottla_replica::{Durability, Partition, Replicas};
use ottla_settings::BrokerSettings;
use ottla_storage::disk::{self, sync_each, sync_together};
use ottla_storage::{
    Checkpoint, Condition, DirectoryFailure, FlushPlan, Flusher, FlusherSeams, Journal, Log, LogConfig, LogDirectory,
    LogEnvironment, LogOpenOptions, LogReader, PartitionFolder, RecoveryReport, StrayReason, Survey,
    has_foreign_segment, partition_created_at, read_topic_id, remove_log_folder, separate_partition,
};
use parking_lot::Mutex;
use tokio::sync::Notify;

use self::journal::ReplayState;
use self::previous_run::PreviousRun;
use super::DeletionReason;
use super::checkpoints::{Checkpoints, LogStartSignal};
use super::removals::{Removal, Removals};
use crate::environment::Environment;

pub(crate) use rows::HighWatermarks;

/// Largest number of new logs that are synced file by file. One sync for all of them would also wait for the other dirty data on the file
/// system, such as that of another program's build, and delay the topic's first client.
const SYNCED_ONE_BY_ONE_MAX: usize = 64;

/// Time of one sync from which on the remaining files are synced together: each would take as long.
const SLOW_SYNC: Duration = Duration::from_millis(25);

/// The longest time for which new logs are synced file by file, in order to spare the acknowledgements of other logs. Their followers wait.
const SPARING_TIME_MAX: Duration = Duration::from_secs(2);

/// The logs of one log directory, with their checkpoints and the files that wait to be removed. Methods that use the disk block: they are
/// for workers.
#[derive(Debug)]
pub(crate) struct DirectoryLogs {
    directory: Arc<LogDirectory>,
    environment: Arc<LogEnvironment>,
    flusher: Flusher,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    checkpoints: Checkpoints,
    previous_run: PreviousRun,
    log_starts: Arc<LogStartSignal>,
    removals: Removals,
    /// The configuration of a log whose topic is not known yet.
    config_until_claimed: LogConfig,
    /// Logs that the start found and that no partition has claimed yet.
    unclaimed: Mutex<BTreeMap<TopicPartition, RecoveredLog>>,
    /// The partitions whose log is in this directory, with their topic's id.
    claimed: Mutex<BTreeMap<TopicPartition, TopicId>>,
    /// `log.journal.bytes`.
    journal_bytes: u64,
    replay: Mutex<ReplayState>,
    /// Notified when records were deleted that the journal may still have.
    deletions: Notify,
    /// True once every partition that existed before the restart has been claimed.
    has_started: AtomicBool,
    /// True if the node has started after a recovery or a restore.
    is_metadata_in_doubt: AtomicBool,
}

/// An open log, with the report of its recovery.
#[derive(Debug)]
pub(crate) struct RecoveredLog {
    pub(crate) log: Log,
    pub(crate) recovered: RecoveryReport,
    /// Its directory before it was opened.
    pub(crate) survey: Survey,
}

impl DirectoryLogs {
    /// The logs of `directory`, none of them open. `log_environment` is shared with the logs of other directories.
    pub(crate) fn new(
        directory: Arc<LogDirectory>,
        log_environment: Arc<LogEnvironment>,
        environment: &Environment,
        settings: &BrokerSettings,
    ) -> DirectoryLogs {
        let Environment { clock, entropy, workers, disk, .. } = environment.clone();
        let health = directory.health().clone();
        let file_system = directory.flusher_file_system().clone();
        let seams = FlusherSeams { disk, file_system, workers, clock: clock.clone() };
        let flusher = Flusher::new(Lane::Flush, settings.storage.log_dir_failure_timeout, health, seams);
        directory.space_guard().keep_free(settings.storage.log_dir_min_free_bytes);
        let checkpoints = Checkpoints::new(directory.clone());
        // The metadata may have a longer `producer.id.expiration.ms` than the start, so recovery forgets no producer.
        let producer_id_expiration_ms = i64::MAX.unsigned_abs();
        DirectoryLogs {
            previous_run: PreviousRun::read(&directory),
            directory,
            environment: log_environment,
            flusher,
            clock,
            entropy,
            checkpoints,
            log_starts: Arc::default(),
            removals: Removals::default(),
            config_until_claimed: LogConfig { producer_id_expiration_ms, ..LogConfig::default() },
            unclaimed: Mutex::default(),
            claimed: Mutex::default(),
            journal_bytes: settings.storage.log_journal_bytes,
            replay: Mutex::default(),
            deletions: Notify::new(),
            has_started: AtomicBool::new(false),
            is_metadata_in_doubt: AtomicBool::new(false),
        }
    }

    /// The log directory.
    pub(crate) fn directory(&self) -> &Arc<LogDirectory> {
        &self.directory
    }

    /// The logs that the start has found, and no partition has claimed yet.
    pub(crate) fn unclaimed_readers(&self) -> Vec<(TopicPartition, LogReader)> {
        self.unclaimed.lock().iter().map(|(name, it)| (name.clone(), it.log.reader())).collect()
    }

    /// The time of the newest record or partition that the start has found, or the first one that is `recent`.
    /// Partitions count because imported records can have old timestamps. Later times prove nothing about the clock.
    pub(crate) fn newest_timestamp(&self, recent: &Range<Timestamp>) -> Option<Timestamp> {
        let mut newest = None;
        for (name, reader) in self.unclaimed_readers() {
            // Whoever needs the records of an unreadable log reports that.
            let record = reader.newest_timestamp().ok().filter(|timestamp| *timestamp != Timestamp::NONE);
            let created = partition_created_at(&**self.directory.disk(), &self.directory.partition_path(&name));
            newest = [newest, record, created].into_iter().flatten().filter(|time| *time < recent.end).max();
            if newest >= Some(recent.start) {
                break;
            }
        }
        newest
    }

    /// The flusher that makes the logs durable.
    pub(crate) fn flusher(&self) -> &Flusher {
        &self.flusher
    }

    /// The parts of the log directory that a partition in it needs. Internal topics may use the space that is kept free.
    pub(crate) fn durability(&self, name: &TopicPartition) -> Durability {
        let (flusher, health) = (self.flusher.clone(), self.directory.health().clone());
        let space_guard = (!is_internal(name.topic.as_str())).then(|| self.directory.space_guard().clone());
        Durability { flusher, health, space_guard, log_starts: self.log_starts.clone().into() }
    }

    /// Waits until a partition has a log start that the checkpoint lacks.
    pub(crate) async fn log_start_moved(&self) {
        self.log_starts.0.notified().await;
    }

    /// The logs' checkpointed offsets.
    pub(crate) fn checkpoints(&self) -> &Checkpoints {
        &self.checkpoints
    }

    /// Files of this directory that wait to be removed.
    pub(crate) fn removals(&self) -> &Removals {
        &self.removals
    }

    /// Returns true if the log of this partition is in this directory.
    pub(crate) fn holds(&self, topic_partition: &TopicPartition, topic_id: TopicId) -> bool {
        let unclaimed_id = || self.unclaimed.lock().get(topic_partition).and_then(|unclaimed| unclaimed.log.topic_id());
        self.claimed.lock().get(topic_partition) == Some(&topic_id) || unclaimed_id() == Some(topic_id)
    }

    /// Returns true if the start has found a directory here that is unclaimed, and is or may be of this partition.
    pub(super) fn has_found(&self, topic_partition: &TopicPartition, topic_id: TopicId) -> bool {
        let may_be_it = |found: &RecoveredLog| found.log.topic_id().is_none_or(|id| id == topic_id);
        self.unclaimed.lock().get(topic_partition).is_some_and(may_be_it)
            || self.checkpoints.is_unopened(topic_partition)
    }

    /// Returns true if the unclaimed directory of this partition names its topic and is complete. A manual move can leave an incomplete one
    /// behind.
    pub(super) fn has_found_whole(&self, topic_partition: &TopicPartition) -> bool {
        self.unclaimed.lock().get(topic_partition).is_some_and(|RecoveredLog { log, recovered, .. }| {
            log.topic_id().is_some() && recovered.missing.is_empty() && recovered.corrupt_at.is_none()
        })
    }

    /// Closes a log that the start has found. It counts as one that could not be opened, so that its directory stays as it is.
    pub(crate) fn leave_unopened(&self, topic_partition: &TopicPartition) {
        self.checkpoints.set_unopened(topic_partition, true);
        self.unclaimed.lock().remove(topic_partition);
    }

    /// Moves aside the unopened duplicate of a partition that is served from another log directory. If this one is offline, the next start
    /// does.
    pub(super) fn set_duplicate_aside(&self, topic_partition: &TopicPartition, has_more: bool) -> disk::Result<()> {
        if self.directory.health().failure().is_none() {
            let start = self.checkpoints.get(Checkpoint::LogStartOffset, topic_partition);
            let reason = self.reason_of_unknown().or(has_more.then_some(StrayReason::Duplicate));
            let aside = self.directory.set_replica_aside(topic_partition, start, reason, &*self.entropy)?;
            tracing::warn!(
                code = "duplicate-partition",
                partition = %topic_partition,
                path = %aside.display(),
                "renamed duplicate partition directory to stray; the metadata assigns the replica to another log directory"
            );
        }
        self.checkpoints.set_unopened(topic_partition, false);
        Ok(())
    }

    /// The partitions of `replicas` whose log is in this directory.
    pub(crate) fn partitions(&self, replicas: &Replicas) -> Vec<Arc<Partition>> {
        let mut partitions = replicas.all();
        let claimed = self.claimed.lock();
        partitions.retain(|partition| claimed.get(partition.topic_partition()) == Some(&partition.topic_id()));
        partitions
    }

    /// The bytes of each topic in this directory, the largest first.
    pub(crate) fn topic_sizes(&self, replicas: &Replicas) -> Vec<(u64, TopicName)> {
        let mut sizes: BTreeMap<TopicName, u64> = BTreeMap::new();
        for partition in self.partitions(replicas) {
            *sizes.entry(partition.topic_partition().topic.clone()).or_default() += partition.log().size_in_bytes();
        }
        let mut sizes: Vec<_> = sizes.into_iter().map(|(topic, bytes)| (bytes, topic)).collect();
        sizes.sort_unstable_by(|a, b| b.cmp(a));
        sizes
    }

    /// Opens a log that the start found, and keeps it until it is claimed.
    pub(crate) fn recover(&self, topic_partition: &TopicPartition) -> ottla_storage::Result<()> {
        let opened = self.open_found(topic_partition);
        self.checkpoints.set_unopened(topic_partition, opened.is_err());
        if let Some(found) = opened? {
            self.unclaimed.lock().insert(topic_partition.clone(), found);
        }
        Ok(())
    }

    /// Opens a log, and keeps checkpoints that may be another log's from erasing it. `None` if it had to be set aside.
    fn open_found(&self, name: &TopicPartition) -> ottla_storage::Result<Option<RecoveredLog>> {
        let unconfirmed_start = self.checkpoints.unconfirmed_log_start(name);
        if let Some(offset) = unconfirmed_start {
            self.directory.mark_start_unconfirmed(name, offset)?;
        }
        self.finish_replay(name)?;

        let disk = &**self.directory.disk();
        let was_clean = self.directory.clean_shutdown().is_some();
        let mut survey = self.directory.survey(name)?;
        if has_foreign_segment(disk, &survey, was_clean) {
            // Nothing tells which of the other segments are its own, so it counts as lost.
            self.move_to_stray(name, Some(StrayReason::Overwritten))?;
            return Ok(None);
        }
        survey.check_partition_number(name.partition)?;
        separate_partition(disk, &survey)?;
        self.recall_deletions(name, &mut survey)?;

        let mut found = match self.open_at_checkpoints(name, survey) {
            // Recovery saves what it truncates, and retention frees nothing in a log that is not open.
            Err(error) if error.is_no_space() && self.release_ballast() => {
                self.open_at_checkpoints(name, self.directory.survey(name)?)?
            }
            opened => opened?,
        };

        // A log that ends where it was closed cannot have started beyond that.
        let end = found.log.log_end_offset();
        let is_as_closed = was_clean
            && found.recovered == RecoveryReport::default()
            && end == self.checkpoints.get(Checkpoint::RecoveryPoint, name);
        if is_as_closed && unconfirmed_start > Some(end) {
            drop(found);
            self.checkpoints.forget_log_start(name);
            found = self.open_at_checkpoints(name, self.directory.survey(name)?)?;
        }

        if found.log.topic_id().is_none()
            && let Some(topic_id) = found.survey.spare_topic_id()
        {
            found.log.assign_topic_id(topic_id)?;
        }
        Ok(Some(found))
    }

    fn open_at_checkpoints(&self, name: &TopicPartition, mut survey: Survey) -> ottla_storage::Result<RecoveredLog> {
        let options = LogOpenOptions {
            config: self.config_until_claimed.clone(),
            topic_id: None,
            log_start_offset: self.checkpoints.get(Checkpoint::LogStartOffset, name),
            recovery_point: self.checkpoints.get(Checkpoint::RecoveryPoint, name),
            was_clean: self.directory.clean_shutdown().is_some(),
            now: self.clock.wall(),
        };
        let (log, recovered) = Log::open_surveyed(&self.environment, &mut survey, options)?;
        Ok(RecoveredLog { log, recovered, survey })
    }

    /// Returns the log of an assigned partition: the one that the start found, or a new one. A log of another topic that had the same name
    /// is moved aside.
    pub(crate) fn claim(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        config: &LogConfig,
    ) -> anyhow::Result<RecoveredLog> {
        if self.checkpoints.is_unopened(topic_partition) || self.has_folder_without_log(topic_partition)? {
            // The cause that kept the start from opening it may have passed.
            self.recover(topic_partition)?;
        }
        let mut found = self.unclaimed.lock().remove(topic_partition);
        if let Some(RecoveredLog { log, .. }) = found.as_mut().filter(|found| found.log.topic_id().is_none()) {
            // An empty log needs no warning: a crash leaves it behind when a partition is being created.
            if log.log_end_offset() > log.local_start().offset() {
                tracing::warn!(
                    code = "topic-id-missing",
                    partition = %topic_partition,
                    "partition directory has no topic id; assigned it to the topic of the same name"
                );
            }
            // Until the topic's id is written, the partition counts as not opened, so that no new log takes its place.
            self.checkpoints.set_unopened(topic_partition, true);
            log.assign_topic_id(topic_id)?;
            self.checkpoints.set_unopened(topic_partition, false);
        }
        let claimed = match found {
            Some(mut found) if found.log.topic_id() == Some(topic_id) => {
                found.log.set_config(config.clone());
                found
            }
            None => self.create(topic_partition, topic_id, config)?,
            Some(other) => {
                drop(other);
                self.move_to_stray(topic_partition, self.reason_of_unknown())?;
                self.create(topic_partition, topic_id, config)?
            }
        };
        // A log that does not fit its checkpoints may be another partition's, from before directories had a number.
        let fits = claimed.recovered.created || claimed.log.condition() == Condition::Sound;
        if fits && !claimed.survey.has_partition_number() {
            self.directory.write_partition_number(topic_partition);
        }
        if claimed.survey.spare_topic_id() != Some(topic_id) {
            self.directory.write_spare_topic_id(topic_partition, topic_id);
        }
        self.claimed.lock().insert(topic_partition.clone(), topic_id);
        Ok(claimed)
    }

    /// False if the directory called `name` has another partition's number, or cannot be read.
    fn has_own_number(&self, name: &TopicPartition) -> bool {
        self.directory.survey(name).is_ok_and(|survey| survey.check_partition_number(name.partition).is_ok())
    }

    /// True if the partition's name is that of a folder which the start has left alone.
    fn has_folder_without_log(&self, name: &TopicPartition) -> disk::Result<bool> {
        if self.unclaimed.lock().contains_key(name) {
            return Ok(false);
        }
        let disk = &**self.directory.disk();
        let folder = self.directory.partition_path(name);
        Ok(disk.entry(&folder)?.is_some() && !PartitionFolder::may_hold_log(disk, &folder))
    }

    /// Marks the directory of a partition that has moved to another log directory as deleted, durably, and returns its new path.
    pub(super) fn retire(&self, topic_partition: &TopicPartition) -> disk::Result<PathBuf> {
        let folder =
            self.directory.ballast().with_room(|| self.mark_deleted(topic_partition, DeletionReason::Moved))?;
        self.directory.sync_names()?;
        self.claimed.lock().remove(topic_partition);
        // No checkpoint of this directory may vouch for offsets that the partition reaches from now on.
        self.checkpoints.wait_until_idle();
        Ok(folder)
    }

    /// Keeps the truncated batches of a replica that is reassigned. A failure does not keep it from freeing the disk.
    pub(crate) fn keep_cut_files(&self, partition: &TopicPartition) {
        if self.directory.health().failure().is_none()
            && let Err(error) = self.directory.keep_cut_files(partition, &*self.entropy)
        {
            tracing::warn!(code = "log-truncated", %partition, %error, "failed to keep the .cut files of a reassigned replica");
        }
    }

    /// Makes the copy of a retired directory the partition's own, durably.
    pub(super) fn adopt(&self, partition: &Partition) -> disk::Result<()> {
        self.claimed.lock().insert(partition.topic_partition().clone(), partition.topic_id());
        self.checkpoints.end_arrival(partition.topic_partition());
        self.directory.write_partition_number(partition.topic_partition());
        self.directory.write_spare_topic_id(partition.topic_partition(), partition.topic_id());
        self.directory.confirm_copy(partition.topic_partition())
    }

    /// Makes new logs durable, with one sync if there are many and no producer would wait behind it. If the process is out of file
    /// descriptors, each log syncs itself before its first record instead. Any other error takes the directory offline.
    pub(crate) fn flush_new(&self, partitions: impl Iterator<Item = Arc<Partition>>) {
        let plan = |partition: Arc<Partition>| Some((partition.clone(), partition.with_log(Log::begin_flush)?));
        let plans: Vec<_> = partitions.filter_map(plan).collect();
        let at_once = plans.len() > SYNCED_ONE_BY_ONE_MAX && !self.flusher.is_in_use();
        match self.flush(plans, at_once) {
            Ok(_) => {}
            Err(error) if error.is_out_of_descriptors() => {}
            Err(error) => self.directory.health().fail(DirectoryFailure::SyncFailed(error)),
        }
    }

    /// Removes files at `due`, so that readers can finish, or at once if disk space is low. Blocks.
    pub(crate) fn remove(&self, removal: Removal, due: Instant) {
        self.on_records_deleted();
        if self.is_low_on_space() {
            removal.run(&self.directory);
            self.restore_ballast();
        } else {
            self.removals.add(due, removal);
        }
    }

    /// Returns true if the disk takes no records.
    pub(crate) fn is_full(&self) -> bool {
        self.directory.health().room().full.is_some()
    }

    /// Returns true if the disk is full, the ballast has been released, or less than its size is free.
    fn is_low_on_space(&self) -> bool {
        let ballast = self.directory.ballast();
        let space = self.directory.file_system().space();
        self.is_full() || ballast.is_depleted() || space.is_ok_and(|space| space.free < ballast.bytes())
    }

    /// Releases the ballast, to make space for an operation that frees more. Returns false if there was none to release.
    pub(crate) fn release_ballast(&self) -> bool {
        self.directory.ballast().release().unwrap_or(false)
    }

    /// Restores the ballast if it was released and there is enough space.
    pub(crate) fn restore_ballast(&self) {
        if let Err(error) = self.directory.ballast().restore() {
            tracing::debug!(%error, "failed to restore the ballast file; retrying");
        }
    }

    /// Carries out the flush plans of partitions and returns the partitions. With `at_once`, one sync of the whole file system does that,
    /// if the system has such a call. So it does on a slow disk.
    fn flush(&self, plans: Vec<(Arc<Partition>, FlushPlan)>, at_once: bool) -> disk::Result<Vec<Arc<Partition>>> {
        if plans.is_empty() {
            return Ok(Vec::new());
        }
        let files: Vec<_> = plans.iter().flat_map(|(_, plan)| &plan.files).cloned().collect();
        let directories: BTreeSet<_> = plans.iter().flat_map(|(_, plan)| &plan.directories).cloned().collect();
        let (disk, directories) = (&**self.directory.disk(), Vec::from_iter(directories));
        let (first, rest) = files.split_at(usize::from(!at_once).min(files.len()));
        let began_at = self.clock.now();
        sync_each(disk, first, &[])?;

        let took = self.clock.now().since(began_at);
        let is_too_slow = match self.flusher.is_in_use() {
            true => took * (rest.len() + directories.len()) as u32 >= SPARING_TIME_MAX,
            false => rest.len() > 1 && took >= SLOW_SYNC,
        };
        if at_once || is_too_slow {
            sync_together(disk, &**self.directory.file_system(), rest, &directories)?;
        } else {
            sync_each(disk, rest, &directories)?;
        }
        let flushed = |(partition, plan): (Arc<Partition>, FlushPlan)| {
            partition.with_log(|log| log.on_flushed(plan.ticket));
            partition
        };
        Ok(plans.into_iter().map(flushed).collect())
    }

    /// Renames the directory of a deleted partition, so that its files can be removed later, and returns its new path. Returns `None` if
    /// there is no directory of this topic, or if the directory is offline: the directory then stays, and the next start moves it aside.
    pub(crate) fn move_to_delete(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        reason: DeletionReason,
    ) -> ottla_storage::Result<Option<PathBuf>> {
        let is_here = {
            let mut claimed = self.claimed.lock();
            let is_here = claimed.get(topic_partition) == Some(&topic_id);
            if is_here {
                claimed.remove(topic_partition);
            }
            is_here
        };
        if self.directory.health().failure().is_some() {
            if is_here {
                tracing::warn!(
                    code = "delete-failed",
                    partition = %topic_partition,
                    "did not remove deleted partition: its log directory is offline"
                );
            }
            return Ok(None);
        }
        let folder = self.directory.partition_path(topic_partition);
        if !is_here && read_topic_id(&**self.directory.disk(), &folder)? != Some(topic_id) {
            return Ok(None);
        }
        if !is_here && !self.has_own_number(topic_partition) {
            // The reason does not cover another partition's records.
            self.move_to_stray(topic_partition, None)?;
            return Ok(None);
        }
        Ok(Some(self.mark_deleted(topic_partition, reason)?))
    }

    fn create(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        config: &LogConfig,
    ) -> anyhow::Result<RecoveredLog> {
        let (disk, folder) = (self.directory.disk(), self.directory.partition_path(topic_partition));
        disk.create_dir(&folder)?;
        let forgotten = self.checkpoints.make_way(topic_partition, topic_id).map_err(Into::into);
        let created = forgotten.and_then(|()| self.create_in(&folder, topic_id, config));
        if created.is_err() {
            // A half-created directory would be in the way of the next attempt. An error here is dropped in favour of the first one.
            let _ = remove_log_folder(&**disk, &folder);
        }
        created
    }

    fn create_in(&self, folder: &Path, topic_id: TopicId, config: &LogConfig) -> anyhow::Result<RecoveredLog> {
        let options = LogOpenOptions {
            config: config.clone(),
            topic_id: Some(topic_id),
            log_start_offset: Offset::ZERO,
            recovery_point: Offset::ZERO,
            was_clean: false,
            now: self.clock.wall(),
        };
        // A partition that was assigned before the restart may have had records.
        let open = if self.has_started.load(Ordering::Relaxed) { Log::open } else { Log::recreate };
        let (mut log, recovered) = open(&self.environment, folder, options)?;
        if self.flusher.journal().is_some_and(Journal::is_enabled) {
            // The sync of the new log covers the marker, so that the first record can be journaled.
            log.join_journal();
        }
        Ok(RecoveredLog { log, recovered, survey: Survey::default() })
    }

    /// Renames a partition's directory to one that any start removes.
    fn mark_deleted(&self, partition: &TopicPartition, reason: DeletionReason) -> disk::Result<PathBuf> {
        let folder = self.directory.move_to_delete(partition, &*self.entropy)?;
        tracing::info!(%partition, reason = reason.to_string(), "marked partition directory as deleted");
        Ok(folder)
    }
}

#[cfg(test)]
mod tests;
