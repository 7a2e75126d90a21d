//! [`NodeLogs`]: the logs of all log directories. It finds the directory of each partition's log.
//!
//! A log is in the directory where a start finds it, whatever the metadata says. If it is found in several, the metadata decides. A new log
//! is created in the directory that the metadata assigns to it, which is the one that had the fewest partitions, or in another one if that
//! disk is full.

use std::path::PathBuf;
use std::sync::{Arc, Weak};

use anyhow::bail;
use ottla_base::{DirectoryId, Offset, TopicId, TopicName, TopicPartition};
use ottla_replica::{Partition, Replicas};
use ottla_settings::BrokerSettings;
use ottla_storage::{BufferPool, Checkpoint, DirectoryFailure, Journal, LogDirectory, LogEnvironment};

use super::DeletionReason;
use super::directories::LogDirectories;
use super::directory_logs::DirectoryLogs;
use crate::descriptors::DescriptorShares;
use crate::environment::Environment;

/// The logs of a node's log directories.
#[derive(Debug)]
pub(crate) struct NodeLogs {
    directories: Vec<Arc<DirectoryLogs>>,
    buffer_pool: Arc<BufferPool>,
}

/// The reason why no log directory can take a partition's log until the next restart.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlacementError {
    /// The directory that holds the log, or would hold it, has failed.
    #[error("log directory {} is offline: {failure}", path.display())]
    Offline {
        /// The directory.
        path: PathBuf,
        /// Its failure.
        failure: DirectoryFailure,
    },
    /// No directory holds the log, and the one that it is assigned to is not in `log.dirs`. The log's data is there, so an empty log must
    /// not take its place.
    #[error("it is assigned to the log directory with id {}, which is not in log.dirs", .0.0)]
    NotInLogDirs(DirectoryId),
}

impl NodeLogs {
    /// The logs of `log_directories`, none of them open.
    pub(crate) fn new(
        log_directories: &LogDirectories,
        environment: &Environment,
        settings: &BrokerSettings,
    ) -> NodeLogs {
        let log_environment = LogEnvironment::with_buffers(
            environment.disk.clone(),
            environment.entropy.clone(),
            DescriptorShares::of(environment.open_files_max).segments,
            environment.buffer_sizes,
        );
        let directory_logs = |directory: &Arc<LogDirectory>| {
            Arc::new(DirectoryLogs::new(directory.clone(), log_environment.clone(), environment, settings))
        };
        let directories = log_directories.data().iter().map(directory_logs).collect();
        NodeLogs { directories, buffer_pool: log_environment.buffer_pool().clone() }
    }

    /// The memory of all logs' write buffers.
    pub(crate) fn buffer_pool(&self) -> &Arc<BufferPool> {
        &self.buffer_pool
    }

    /// The logs of each directory, in the order of `log.dirs`.
    pub(crate) fn all(&self) -> &[Arc<DirectoryLogs>] {
        &self.directories
    }

    /// Keeps the partition directory in `assigned` if startup has found the partition in several log directories, and moves the others
    /// aside. A duplicate stays behind when its replica is removed or replicated again while its disk is offline or missing.
    ///
    /// Errors: `assigned` has no directory or an incomplete one, so that only the operator can choose; a directory cannot be renamed.
    pub(crate) fn resolve_duplicates(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        assigned: DirectoryId,
    ) -> anyhow::Result<()> {
        let mut holders: Vec<_> =
            self.directories.iter().filter(|logs| logs.has_found(topic_partition, topic_id)).collect();
        if holders.len() < 2 {
            return Ok(());
        }
        // A link may lead to the other directory, which must then keep its name.
        let is_link = |logs: &DirectoryLogs| {
            logs.directory().disk().is_link(&logs.directory().partition_path(topic_partition)).unwrap_or(true)
        };
        let counts = |logs: &DirectoryLogs| logs.directory().id() == assigned && logs.has_found_whole(topic_partition);
        let Some(kept) = holders.iter().position(|logs| counts(logs) && !is_link(logs)) else {
            holders.iter().for_each(|logs| logs.leave_unopened(topic_partition));
            let paths: Vec<_> = holders
                .iter()
                .map(|logs| logs.directory().partition_path(topic_partition).display().to_string())
                .collect();
            bail!(
                "it exists in {}, and the current copy cannot be determined: stop the node, read each .log file with \
                 `ottla log dump`, and move all but the copy with the records that you need out of log.dirs",
                paths.join(" and ")
            );
        };
        let kept = holders.remove(kept);
        let has_more = holders.iter().any(|logs| logs.has_more_than(kept, topic_partition));

        // All are closed first, so that none passes for the partition if a rename fails.
        holders.iter().for_each(|logs| logs.leave_unopened(topic_partition));
        Ok(holders.iter().try_for_each(|logs| logs.set_duplicate_aside(topic_partition, has_more))?)
    }

    /// The logs of the directory that holds the partition's log. If none does, those of the directory where the log is to be created:
    /// `assigned`, or another one if only that has disk space.
    pub(crate) fn place(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        assigned: DirectoryId,
    ) -> Result<&Arc<DirectoryLogs>, PlacementError> {
        let find = |is_it: &dyn Fn(&DirectoryLogs) -> bool| self.directories.iter().find(|logs| is_it(logs));
        let logs = find(&|logs| logs.holds(topic_partition, topic_id))
            .or_else(|| find(&|logs| logs.checkpoints().is_unopened(topic_partition)))
            .or_else(|| {
                find(&|logs| logs.directory().id() == assigned).map(|logs| self.with_room(logs, topic_partition))
            })
            .ok_or(PlacementError::NotInLogDirs(assigned))?;
        match logs.directory().health().failure() {
            None => Ok(logs),
            Some(failure) => Err(PlacementError::Offline { path: logs.directory().path().to_owned(), failure }),
        }
    }

    /// The log directory in which a replica has last been: `assigned`, unless the controller has missed a move.
    pub(crate) fn last_directory(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        assigned: DirectoryId,
    ) -> DirectoryId {
        let source = self.directories.iter().find(|logs| logs.directory().id() == assigned);
        source.and_then(|logs| logs.departed_to(name, topic_id)).unwrap_or(assigned)
    }

    /// The logs of the directory with the most free space, for a replica whose directory is gone for good.
    pub(crate) fn emptiest_directory(&self) -> Option<&Arc<DirectoryLogs>> {
        let usable = self.directories.iter().filter_map(|logs| Some((free(logs)?, logs)));
        usable.max_by_key(|(free, _)| *free).map(|(_, logs)| logs)
    }

    /// `assigned`, or the directory with the most free space if the disk of `assigned` is full and another one is not. A log that
    /// `assigned` has lost is not created elsewhere, because the loss is noticed there.
    fn with_room<'a>(
        &'a self,
        assigned: &'a Arc<DirectoryLogs>,
        topic_partition: &TopicPartition,
    ) -> &'a Arc<DirectoryLogs> {
        let was_there = || assigned.checkpoints().get(Checkpoint::RecoveryPoint, topic_partition) > Offset::ZERO;
        if assigned.directory().health().room().full.is_none() || was_there() {
            return assigned;
        }
        self.emptiest_directory().unwrap_or(assigned)
    }

    /// Makes the logs of new partitions durable, all logs of a directory together.
    pub(crate) fn flush_new<'a>(&self, partitions: impl Iterator<Item = &'a Arc<Partition>>) {
        let partitions: Vec<_> = partitions.collect();
        for logs in &self.directories {
            let is_here = |partition: &&&Arc<Partition>| logs.holds(partition.topic_partition(), partition.topic_id());
            logs.flush_new(partitions.iter().filter(is_here).map(|partition| (*partition).clone()));
        }
    }

    /// Enters new logs in the manifest before they take records, so that a start can tell a directory that has vanished
    /// from one that was never created.
    pub(crate) fn checkpoint_new(&self, partitions: &[&Arc<Partition>]) {
        for logs in &self.directories {
            let here = partitions.iter().filter(|it| logs.holds(it.topic_partition(), it.topic_id()));
            let here = Vec::from_iter(here.copied());
            if here.is_empty() || logs.directory().health().failure().is_some() {
                continue;
            }
            if let Err(error) = logs.checkpoints().add_new(&here) {
                tracing::debug!(%error, "failed to checkpoint new partitions; the next checkpoint includes them");
            }
        }
    }

    /// The directory that holds the partition's log, if there is one.
    pub(crate) fn directory_of(&self, topic_partition: &TopicPartition, topic_id: TopicId) -> Option<DirectoryId> {
        let logs = self.directories.iter().find(|logs| logs.holds(topic_partition, topic_id))?;
        Some(logs.directory().id())
    }

    /// Renames the directory of a deleted partition, so that its files can be removed later. Returns the logs of the directory and the
    /// partition's new path, or `None` if there is no directory of this topic.
    pub(crate) fn move_to_delete(
        &self,
        topic_partition: &TopicPartition,
        topic_id: TopicId,
        reason: DeletionReason,
    ) -> ottla_storage::Result<Option<(&Arc<DirectoryLogs>, PathBuf)>> {
        for logs in &self.directories {
            if let Some(folder) = logs.move_to_delete(topic_partition, topic_id, reason)? {
                return Ok(Some((logs, folder)));
            }
        }
        Ok(None)
    }

    /// Frees the names of a new topic's partitions in every log directory, because replicas can move to any.
    pub(crate) fn make_way_for(&self, topic: &TopicName) {
        if topic.as_str() == Journal::NAMESAKE {
            self.directories.iter().for_each(|logs| Journal::make_way(logs.directory(), logs.flusher().journal()));
        }
    }

    /// Applies a new `log.dir.min.free.bytes`.
    pub(crate) fn keep_free(&self, bytes: Option<u64>) {
        self.directories.iter().for_each(|logs| logs.directory().space_guard().keep_free(bytes));
    }

    /// Takes each directory's partitions offline when it fails.
    pub(crate) fn watch_health(&self, replicas: &Arc<Replicas>) {
        for logs in &self.directories {
            let (of_directory, replicas): (Weak<DirectoryLogs>, _) = (Arc::downgrade(logs), replicas.clone());
            logs.directory().health().on_failure(Box::new(move |failure| {
                let partitions = of_directory.upgrade().map(|logs| logs.partitions(&replicas));
                partitions.iter().flatten().for_each(|partition| partition.go_offline(failure));
            }));
        }
    }

    /// Moves aside the logs that the start found and no partition has claimed, and reports those that are gone.
    pub(crate) fn set_strays_aside(&self) {
        for logs in &self.directories {
            logs.report_forgotten_losses(|name| self.directories.iter().any(|logs| logs.has_log(name)));
        }
        self.directories.iter().for_each(|logs| logs.set_strays_aside());
    }
}

/// The free space of a directory that takes new logs; `None` if it takes none.
fn free(logs: &Arc<DirectoryLogs>) -> Option<u64> {
    let health = logs.directory().health();
    let room = health.room();
    let is_usable = health.failure().is_none() && room.full.is_none();
    is_usable.then(|| room.space.map_or(0, |space| space.free))
}

#[cfg(test)]
mod tests;
