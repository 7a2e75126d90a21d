//! Sets replicas aside, and installs the logs that an adoption has staged.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{LeaderEpoch, Offset, TopicId, TopicPartition};
use ottla_replica::Partition;
use ottla_storage::directory::stray_listing;
use ottla_storage::{
    Checkpoint, DirectoryFailure, Log, RetiredReplica, Retirement, SetAside, StagedLog, StrayReason, disk,
    read_topic_id,
};

use super::DirectoryLogs;
use crate::logs::{DeletionReason, Removal};

impl DirectoryLogs {
    /// Notes that the metadata may have gone back, so that a directory that it does not know may be the only copy.
    pub(crate) fn distrust_metadata(&self) {
        self.is_metadata_in_doubt.store(true, Ordering::Relaxed);
    }

    /// The logs that the start found and no partition has claimed, each with the leader epoch of its last record.
    pub(crate) fn unclaimed_epochs(&self) -> Vec<(TopicPartition, TopicId, LeaderEpoch)> {
        let unclaimed = self.unclaimed.lock();
        let logs = unclaimed.iter().map(|(name, found)| (name.clone(), &found.log));
        logs.filter_map(|(name, log)| Some((name, log.topic_id()?, log.epoch_at(log.log_end_offset() + -1)?))).collect()
    }

    /// True if the unclaimed log called `name` may have records that its namesake in `other` lacks.
    pub(crate) fn has_more_than(&self, other: &DirectoryLogs, name: &TopicPartition) -> bool {
        let end_of = |log: &Log| (log.log_end_offset(), log.epoch_at(log.log_end_offset() + -1));
        let own = self.unclaimed.lock().get(name).map(|found| end_of(&found.log));
        let Some((end, last_epoch)) = own else { return true };
        let Some(LeaderEpoch(epoch)) = last_epoch else { return false };

        other.unclaimed.lock().get(name).is_none_or(|found| found.log.end_offset_before(LeaderEpoch(epoch + 1)) < end)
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
        for name in unclaimed.into_keys() {
            let reason = self.reason_of_unknown().or(self.was_brought_in(&name).then_some(StrayReason::BroughtIn));
            if let Err(error) = self.move_to_stray(&name, reason) {
                tracing::error!(
                    code = "stray-partition",
                    partition = %name,
                    %error,
                    "failed to rename stray partition directory"
                );
            }
        }
    }

    /// True if an operator has put these records here, as from a cluster that has lost its metadata. The leftover of a
    /// deleted or reassigned replica is in the checkpoints.
    fn was_brought_in(&self, name: &TopicPartition) -> bool {
        !self.checkpoints.were_lost()
            && !self.checkpoints.contains(Checkpoint::RecoveryPoint, name)
            && self.may_have_records(name)
    }

    /// The state of a replica that is not open.
    pub(crate) fn checkpointed_retirement(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        last_epoch: Option<LeaderEpoch>,
    ) -> Retirement {
        let [start, end] =
            [Checkpoint::LogStartOffset, Checkpoint::HighWatermark].map(|it| self.checkpoints.get(it, name));
        let leader_epoch = last_epoch.unwrap_or(LeaderEpoch::NONE);
        Retirement { name: name.clone(), topic_id, acknowledged: start..end, leader_epoch, was_in_sync: false }
    }

    /// Holds the directory of a stopped replica, if it is here, until a remaining replica is verified. After an error it
    /// stays for the next start.
    pub(crate) fn retire_replica(&self, retirement: Retirement) -> anyhow::Result<()> {
        let name = retirement.name.clone();
        if self.has_directory(&name, retirement.topic_id)? {
            let moved = self.move_retired(retirement);
            self.claimed.lock().remove(&name);
            let path = moved?;
            tracing::info!(partition = %name, path = %path.display(), "holding reassigned replica until another one is verified");
        }
        Ok(())
    }

    /// Has the records of a retired replica that await the bucket verified like that replica.
    pub(crate) fn retire_set_aside(&self, aside: &SetAside, retirement: Retirement) -> ottla_storage::Result<()> {
        let retired = RetiredReplica::take_over(self.directory.clone(), aside, retirement)?;
        self.removals.retired.lock().push(retired);
        Ok(())
    }

    /// The replicas that were retired since the last call.
    pub(crate) fn take_retired(&self) -> Vec<RetiredReplica> {
        std::mem::take(&mut *self.removals.retired.lock())
    }

    fn move_retired(&self, retirement: Retirement) -> disk::Result<PathBuf> {
        let path = self.rename_to_stray(&retirement.name, retirement.acknowledged.start, None)?;
        let retired = RetiredReplica::create(self.directory.clone(), path.clone(), retirement);
        self.removals.retired.lock().push(retired);
        Ok(path)
    }

    /// True if this log directory is online and has the partition, open or not.
    fn has_directory(&self, name: &TopicPartition, topic_id: TopicId) -> anyhow::Result<bool> {
        if self.directory.health().failure().is_some() {
            return Ok(false);
        }
        let folder = self.directory.partition_path(name);
        Ok(self.holds(name, topic_id) || read_topic_id(&**self.directory.disk(), &folder)? == Some(topic_id))
    }

    /// Sets the directory of a stopped replica aside, if it is here. After an error it stays for the next start.
    pub(crate) fn set_aside(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        reason: StrayReason,
    ) -> anyhow::Result<()> {
        if self.has_directory(name, topic_id)? {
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
        let synced = self.close_or_sync(replica);
        // Closing has made the log rely on its files again, and an earlier sync may still look for them after the rename.
        replica.with_log(|log| log.release_files());
        if let Err(error) = synced {
            self.directory.health().fail(DirectoryFailure::SyncFailed(error));
        }
    }

    /// Closes the log of `replica`. If that cannot be done, syncs its files as they are.
    fn close_or_sync(&self, replica: &Arc<Partition>) -> disk::Result<()> {
        while let Ok(plan) = self.closing_flush(replica) {
            let Some(plan) = plan else { return Ok(()) };
            self.flush(vec![(replica.clone(), plan)], false)?;
        }

        replica.with_log(|log| log.drain_write_buffer())?;
        let disk = &**self.directory.disk();
        let files = stray_listing::files(disk, &self.directory.partition_path(replica.topic_partition()))?;
        files.iter().try_for_each(|file| disk.open(file, disk::Open::Write)?.sync_data())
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
        self.checkpoints.begin_adoption(&[(name, &staged.offsets)])?;
        self.directory.install(staged, name)?;
        self.checkpoints.set_unopened(name, true);
        let synced = self.directory.sync_names();
        synced.inspect_err(|error| self.directory.health().fail(DirectoryFailure::SyncFailed(error.clone())))?;
        tracing::info!(partition = %name, source = %staged.source.display(), "installed adopted log");
        Ok(())
    }

    /// Like [`DirectoryLogs::install`], for the folders of a restore with their offsets.
    pub(crate) fn install_restored(&self, logs: &[(&TopicPartition, PathBuf, Range<Offset>)]) -> anyhow::Result<()> {
        self.checkpoints.begin_adoption(&Vec::from_iter(logs.iter().map(|(name, _, offsets)| (*name, offsets))))?;
        let renamed = logs.iter().try_for_each(|(name, folder, _)| {
            let renamed = self.directory.disk().rename(folder, &self.directory.partition_path(name));
            renamed.map(|()| self.checkpoints.set_unopened(name, true))
        });

        self.directory.sync_restored()?;
        renamed?;
        tracing::info!(directory = %self.directory.path().display(), partitions = logs.len(), "installed restored logs");
        Ok(())
    }

    /// Keeps the unfinished copy in `folder` as a stray directory. After an error it stays as it is.
    pub(crate) fn set_copy_aside(&self, folder: &Path, has_original: bool) {
        let aside = self.directory.set_copy_aside(folder, has_original, &*self.entropy);
        tracing::warn!(
            code = "replica-move-failed",
            copy = %aside.as_deref().unwrap_or(folder).display(),
            "kept the copy of an unfinished move, because its original may have lost records"
        );
    }

    /// Keeps the deleted original in `folder` as a stray directory. After an error it stays for the next start.
    pub(crate) fn set_original_aside(&self, folder: &Path) {
        let aside = self.directory.set_original_aside(folder, &*self.entropy);
        tracing::warn!(
            code = "replica-move-failed",
            original = %aside.as_deref().unwrap_or(folder).display(),
            "kept the original of a move, because its replica may have lost records since"
        );
    }

    /// Holds the unfinished copy in `folder` until `original` is verified. After an error it stays for the next start.
    pub(crate) fn hold_copy(&self, folder: &Path, original: &Partition) {
        match self.directory.hold_copy(folder, original.log().log_end_offset(), &*self.entropy) {
            Ok(held) => original.add_set_aside(held),
            Err(error) => tracing::debug!(%error, "failed to hold the copy of an unfinished move"),
        }
    }

    /// The reason for a directory that the metadata does not know. An ordinary leftover has none.
    pub(super) fn reason_of_unknown(&self) -> Option<StrayReason> {
        self.is_metadata_in_doubt.load(Ordering::Relaxed).then_some(StrayReason::Forgotten)
    }

    pub(super) fn move_to_stray(&self, name: &TopicPartition, reason: Option<StrayReason>) -> disk::Result<()> {
        let log_start_offset = self.checkpoints.get(Checkpoint::LogStartOffset, name);
        let path = self.rename_to_stray(name, log_start_offset, reason)?;
        warn_of_stray(name, &path, reason);
        Ok(())
    }

    fn rename_to_stray(
        &self,
        name: &TopicPartition,
        log_start_offset: Offset,
        reason: Option<StrayReason>,
    ) -> disk::Result<PathBuf> {
        let moved = self.directory.set_replica_aside(name, log_start_offset, reason, &*self.entropy);
        self.checkpoints.set_unopened(name, moved.is_err());
        moved
    }
}

fn warn_of_stray(name: &TopicPartition, path: &Path, reason: Option<StrayReason>) {
    let cause = match reason {
        Some(StrayReason::Overwritten) => "it has files of another log",
        _ => "the metadata has no such replica on this broker",
    };
    tracing::warn!(
        code = "stray-partition",
        partition = %name,
        path = %path.display(),
        reason = reason.map(StrayReason::text),
        "renamed partition directory to stray: {cause}"
    );
}
