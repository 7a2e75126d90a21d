//! Sets replicas aside, and installs the logs that an adoption has staged.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{Offset, TopicId, TopicPartition};
use ottla_replica::Partition;
use ottla_storage::directory::stray_listing;
use ottla_storage::{Checkpoint, DirectoryFailure, StagedLog, StrayReason, disk, read_topic_id};

use super::DirectoryLogs;
use crate::logs::{DeletionReason, Removal};

impl DirectoryLogs {
    /// Notes that the metadata may have gone back, so that a directory that it does not know may be the only copy.
    pub(crate) fn distrust_metadata(&self) {
        self.is_metadata_in_doubt.store(true, Ordering::Relaxed);
    }

    /// Moves aside the logs that the start found and no partition has claimed: data is never deleted because metadata is missing.
    pub(crate) fn set_strays_aside(&self) {
        self.has_started.store(true, Ordering::Relaxed);
        // A log that is not open has yet to record its loss.
        if self.checkpoints.unopened_count() == 0
            && self.directory.health().failure().is_none()
            && let Err(error) = self.directory.unmark_old_copy()
        {
            self.directory.health().fail(DirectoryFailure::Disk(error));
        }
        let unclaimed = std::mem::take(&mut *self.unclaimed.lock());
        for (topic_partition, found) in unclaimed {
            drop(found);
            if let Err(error) = self.move_to_stray(&topic_partition, self.reason_of_unknown()) {
                tracing::error!(
                    code = "stray-partition",
                    partition = %topic_partition,
                    %error,
                    "failed to rename stray partition directory"
                );
            }
        }
    }

    /// Sets the unclaimed log called `name` aside if it is of another topic and has taken the place of the checkpointed
    /// one. The log of a topic that was deleted after the clean shutdown is not such a log: it ends at its checkpoint.
    pub(crate) fn set_misplaced_log_aside(&self, name: &TopicPartition, topic_id: TopicId) -> disk::Result<()> {
        let known_end = self.checkpoints.get(Checkpoint::RecoveryPoint, name);
        if self.directory.clean_shutdown().is_none() || known_end == Offset::ZERO {
            return Ok(());
        }
        let is_misplaced = self.unclaimed.lock().get(name).is_some_and(|found| {
            found.log.topic_id().is_some_and(|id| id != topic_id) && found.log.log_end_offset() != known_end
        });
        if !is_misplaced {
            return Ok(());
        }
        self.leave_unopened(name);
        self.move_to_stray(name, self.reason_of_unknown())
    }

    /// Sets the directory of a stopped replica aside, if it is here. After an error it stays for the next start.
    pub(crate) fn set_aside(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        reason: StrayReason,
    ) -> anyhow::Result<()> {
        let folder = self.directory.partition_path(name);
        if self.directory.health().failure().is_some() {
            return Ok(());
        }
        if self.holds(name, topic_id) || read_topic_id(&**self.directory.disk(), &folder)? == Some(topic_id) {
            let moved = self.move_to_stray(name, Some(reason));
            self.claimed.lock().remove(name);
            moved?;
        }
        Ok(())
    }

    /// Syncs the segments of a stopped replica that is about to be set aside, because the journal is not replayed into
    /// strays. A failure takes the directory offline, so that the replica keeps its name until the next start.
    pub(crate) fn sync_stopped(&self, replica: &Arc<Partition>) {
        let name = replica.topic_partition();
        if !self.holds(name, replica.topic_id()) || self.directory.health().failure().is_some() {
            return;
        }
        let (disk, folder) = (&**self.directory.disk(), self.directory.partition_path(name));
        let synced = match self.closing_flush(replica) {
            Ok(Some(plan)) => self.flush(vec![(replica.clone(), plan)], false).map(drop),
            Ok(None) => Ok(()),
            Err(_) => stray_listing::files(disk, &folder)
                .and_then(|files| files.iter().try_for_each(|file| disk.open(file, disk::Open::Write)?.sync_data())),
        };
        if let Err(error) = synced {
            self.directory.health().fail(DirectoryFailure::SyncFailed(error));
        }
    }

    /// True if the directory called `name` has records, or cannot be read.
    pub(crate) fn may_have_records(&self, name: &TopicPartition) -> bool {
        stray_listing::log_has_records(&**self.directory.disk(), &self.directory.partition_path(name)).unwrap_or(true)
    }

    /// Frees the name of a partition that is not open, for an adopted log.
    pub(crate) fn vacate(&self, name: &TopicPartition) -> anyhow::Result<()> {
        let folder = self.directory.partition_path(name);
        if self.directory.health().failure().is_some() || self.directory.disk().entry(&folder)?.is_none() {
            return Ok(());
        }
        self.leave_unopened(name);
        self.claimed.lock().remove(name);
        if self.may_have_records(name) {
            return Ok(self.move_to_stray(name, Some(StrayReason::Replaced))?);
        }
        self.keep_cut_files(name);
        let folder = self.mark_deleted(name, DeletionReason::Empty)?;
        self.checkpoints.set_unopened(name, false);
        self.directory.sync_names()?;
        self.remove(Removal::Folder(folder, DeletionReason::Empty), self.clock.now());
        Ok(())
    }

    /// Gives `staged` the vacated `name`, durably, so that the next claim opens it. The caller then ends its arrival in
    /// the checkpoints.
    pub(crate) fn install(&self, staged: &StagedLog, name: &TopicPartition) -> anyhow::Result<()> {
        self.checkpoints.begin_adoption(name, &staged.offsets)?;
        self.directory.install(staged, name)?;
        self.checkpoints.set_unopened(name, true);
        let synced = self.directory.sync_names();
        synced.inspect_err(|error| self.directory.health().fail(DirectoryFailure::SyncFailed(error.clone())))?;
        tracing::info!(partition = %name, source = %staged.source.display(), "installed adopted log");
        Ok(())
    }

    /// The reason for a directory that the metadata does not know. An ordinary leftover has none.
    pub(super) fn reason_of_unknown(&self) -> Option<StrayReason> {
        self.is_metadata_in_doubt.load(Ordering::Relaxed).then_some(StrayReason::Forgotten)
    }

    pub(super) fn move_to_stray(&self, name: &TopicPartition, reason: Option<StrayReason>) -> disk::Result<()> {
        let log_start_offset = self.checkpoints.get(Checkpoint::LogStartOffset, name);
        let moved = self.directory.set_replica_aside(name, log_start_offset, reason, &*self.entropy);
        self.checkpoints.set_unopened(name, moved.is_err());
        let aside = moved?;
        tracing::warn!(
            code = "stray-partition",
            partition = %name,
            path = %aside.display(),
            reason = reason.map(StrayReason::text),
            "renamed partition directory to stray: the metadata has no such replica on this broker"
        );
        Ok(())
    }
}
