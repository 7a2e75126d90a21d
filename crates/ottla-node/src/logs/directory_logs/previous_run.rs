//! Compares what a start finds with what the previous run has left, to notice directories that were replaced or removed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{CollectMap as _, Offset, TopicId, TopicPartition};
use ottla_storage::manifest::Row;
use ottla_storage::{Checkpoint, EpochJump, Log, LogDirectory, Manifest, StrayReason, Survey, disk, read_topic_id};

use super::DirectoryLogs;

/// The traces of the previous run in a log directory.
#[derive(Debug)]
pub(super) struct PreviousRun {
    manifest: Arc<Manifest>,
    /// The recovery points of the partitions that had records, and have no directory under any name.
    vanished: BTreeMap<TopicPartition, Offset>,
}

impl PreviousRun {
    /// Must come before the directories of deleted partitions are removed.
    pub(super) fn read(directory: &LogDirectory) -> PreviousRun {
        PreviousRun { manifest: directory.manifest(), vanished: find_vanished(directory).unwrap_or_default() }
    }
}

impl DirectoryLogs {
    /// The row that the previous run has left for this partition.
    pub(crate) fn previous_row(&self, name: &TopicPartition, topic_id: TopicId) -> Option<&Row> {
        self.previous_run.manifest.row(name, topic_id)
    }

    /// True if the previous run had this partition here, so that the checkpoints under its name are its own.
    pub(crate) fn has_held(&self, name: &TopicPartition, topic_id: TopicId) -> bool {
        self.deleted_end(name, topic_id).is_some()
    }

    /// The offset below which the previous run had deleted the segments of this partition, if it had it here.
    pub(crate) fn deleted_end(&self, name: &TopicPartition, topic_id: TopicId) -> Option<Offset> {
        self.previous_row(name, topic_id)?.deleted_end
    }

    /// True if the previous run had only an empty log in the place of this partition's, whose disk was missing.
    pub(crate) fn had_placeholder(&self, name: &TopicPartition, topic_id: TopicId) -> bool {
        self.previous_row(name, topic_id).is_some_and(|row| row.notes.is_placeholder)
    }

    /// The last jump of this partition's leader epochs that the previous run has seen.
    pub(crate) fn epoch_jump(&self, name: &TopicPartition, topic_id: TopicId) -> Option<EpochJump> {
        self.previous_row(name, topic_id)?.notes.epoch_jump
    }

    /// Tells the unopened log called `name` what the previous run had deleted of it. Its directory may be a backup by now.
    pub(super) fn recall_deletions(&self, name: &TopicPartition, survey: &mut Survey) -> ottla_storage::Result<()> {
        let log_start = self.checkpoints.get(Checkpoint::LogStartOffset, name);
        if log_start == Offset::ZERO {
            return Ok(());
        }

        let topic_id = read_topic_id(&**self.directory.disk(), &self.directory.partition_path(name))?;
        let owner = self.directory.manifest().rows.get(name).and_then(|row| row.topic_id);
        if topic_id.zip(owner).is_some_and(|(found, owner)| found != owner) {
            // The directory has taken the place of another topic's.
            self.checkpoints.forget_log_start(name);
            return Ok(());
        }

        match topic_id.and_then(|id| self.deleted_end(name, id)) {
            Some(end) if end > Offset::ZERO => Ok(self.directory.restore_deleted_end(survey, log_start.min(end))?),
            _ => Ok(()),
        }
    }

    /// Gives `log`, which has lost all its files, the losses that the previous run has reported for it.
    pub(crate) fn recall_losses(&self, name: &TopicPartition, log: &mut Log) -> ottla_storage::Result<()> {
        let row = log.topic_id().and_then(|topic_id| self.previous_row(name, topic_id));
        row.iter().flat_map(|row| &row.notes.losses).try_for_each(|offsets| log.inherit_loss(offsets.clone()).map(drop))
    }

    /// Sets the unclaimed log called `name` aside if it is of another topic and has taken the place of the checkpointed one.
    pub(crate) fn set_misplaced_log_aside(&self, name: &TopicPartition, topic_id: TopicId) -> disk::Result<()> {
        let found = self.unclaimed.lock().get(name).map(|found| (found.log.topic_id(), found.log.log_end_offset()));
        let Some((Some(found_id), found_end)) = found else { return Ok(()) };
        if found_id == topic_id {
            return Ok(());
        }

        // The log of a topic that was deleted after a clean shutdown ends at its checkpoint.
        let known_end = self.checkpoints.get(Checkpoint::RecoveryPoint, name);
        let ends_elsewhere =
            self.directory.clean_shutdown().is_some() && known_end > Offset::ZERO && found_end != known_end;
        if !ends_elsewhere && !self.has_held(name, topic_id) {
            return Ok(());
        }

        self.leave_unopened(name);
        self.move_to_stray(name, self.reason_of_unknown().or(Some(StrayReason::Overwritten)))
    }

    /// True if a log of this name is here, open or not.
    pub(crate) fn has_log(&self, name: &TopicPartition) -> bool {
        self.claimed.lock().contains_key(name)
            || self.unclaimed.lock().contains_key(name)
            || self.checkpoints.is_unopened(name)
    }

    /// Reports the partitions that have vanished both from the disk and from metadata that has gone back. They have no log that
    /// could, so an empty stray directory does.
    pub(crate) fn report_forgotten_losses(&self, has_log: impl Fn(&TopicPartition) -> bool) {
        if !self.is_metadata_in_doubt.load(Ordering::Relaxed) {
            return;
        }

        for (name, end) in self.previous_run.vanished.iter().filter(|(name, _)| !has_log(name)) {
            let stray = self.directory.create_empty_stray(name, *end, &*self.entropy);
            tracing::error!(
                code = "segments-missing",
                partition = %name,
                to = end.0,
                error = stray.err().map(tracing::field::display),
                "segments with flushed records are missing, and the metadata has forgotten their replica"
            );
        }
    }
}

fn find_vanished(directory: &LogDirectory) -> disk::Result<BTreeMap<TopicPartition, Offset>> {
    let folders = directory.folders()?;
    let manifest = directory.manifest();
    let points = manifest.offsets(Checkpoint::RecoveryPoint);
    let gone = points.filter(|(name, end)| *end > Offset::ZERO && folders.live.binary_search(name).is_err());

    let mut by_name = gone.map(|(name, end)| (name.to_string(), (name.clone(), end))).collect_map();
    for folder in folders.to_delete.iter().chain(&folders.stray) {
        by_name.remove(&*folder.file_stem().unwrap_or_default().to_string_lossy());
    }
    Ok(by_name.into_values().collect_map())
}
