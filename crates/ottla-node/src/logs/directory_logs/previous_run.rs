//! Compares what a start finds with what the previous run has left, to notice directories that were replaced or removed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{CollectMap as _, Offset, TopicId, TopicPartition};
use ottla_replica::Partition;
use ottla_storage::directory::epoch_jumps::EpochJumps;
use ottla_storage::directory::held_partitions::HeldPartitions;
use ottla_storage::directory::spare_losses::SpareLoss;
use ottla_storage::{
    Checkpoint, EpochJump, Log, LogDirectory, ReplaceError, StrayReason, disk, has_foreign_segment, read_topic_id,
};
use parking_lot::Mutex;

use super::DirectoryLogs;
use crate::logs::checkpoints::{Checkpoints, Offsets};

/// The traces of the previous run in a log directory.
#[derive(Debug)]
pub(super) struct PreviousRun {
    found: Traces,
    /// The traces that this run has left for the next one.
    saved: Mutex<Traces>,
    /// The recovery points of the partitions that had records, and have no directory under any name.
    vanished: Offsets,
}

/// The spares of what the partitions' own directories say.
#[derive(Clone, Debug, Default)]
struct Traces {
    held: HeldPartitions,
    losses: Vec<SpareLoss>,
    jumps: EpochJumps,
}

impl PreviousRun {
    /// Must come before the directories of deleted partitions are removed.
    pub(super) fn read(directory: &LogDirectory, checkpoints: &Checkpoints) -> PreviousRun {
        let found = Traces {
            held: directory.read_held_partitions(),
            losses: directory.read_spare_losses(),
            jumps: directory.read_epoch_jumps(),
        };
        let vanished = find_vanished(directory, checkpoints.recovery_points()).unwrap_or_default();
        PreviousRun { saved: Mutex::new(found.clone()), found, vanished }
    }
}

impl DirectoryLogs {
    /// True if the previous run had this partition here, so that the checkpoints under its name are its own.
    pub(crate) fn has_held(&self, name: &TopicPartition, topic_id: TopicId) -> bool {
        self.deleted_end(name, topic_id).is_some()
    }

    /// The offset below which the previous run had deleted the segments of this partition, if it had it here.
    pub(crate) fn deleted_end(&self, name: &TopicPartition, topic_id: TopicId) -> Option<Offset> {
        self.previous_run.found.held.get(&(topic_id, name.partition)).copied()
    }

    /// True if the previous run had only an empty log in the place of this partition's, whose disk was missing.
    pub(crate) fn had_placeholder(&self, name: &TopicPartition, topic_id: TopicId) -> bool {
        let mut losses = self.previous_run.found.losses.iter();
        losses.any(|loss| (loss.topic_id, loss.partition) == (topic_id, name.partition) && loss.offsets.is_empty())
    }

    /// The last jump of this partition's leader epochs that the previous run has seen.
    pub(crate) fn epoch_jump(&self, name: &TopicPartition, topic_id: TopicId) -> Option<EpochJump> {
        self.previous_run.found.jumps.get(&(topic_id, name.partition)).copied()
    }

    /// Tells the next start which `partitions` are here, what they have deleted, and what they have lost, durably.
    pub(crate) fn save_traces(&self, partitions: &[Arc<Partition>]) -> Result<(), ReplaceError> {
        // The lock only keeps two writers from sharing a temporary file.
        let mut saved = self.previous_run.saved.lock();
        let traces = self.gather_traces(partitions, &saved);

        if traces.held != saved.held {
            self.directory.write_held_partitions(&traces.held)?;
        }
        if traces.losses != saved.losses {
            self.directory.write_spare_losses(&traces.losses)?;
        }
        if traces.jumps != saved.jumps {
            self.directory.write_epoch_jumps(&traces.jumps)?;
        }
        *saved = traces;
        Ok(())
    }

    fn gather_traces(&self, partitions: &[Arc<Partition>], saved: &Traces) -> Traces {
        let is_complete = self.has_started.load(Ordering::Relaxed) && self.checkpoints.unopened_count() == 0;
        let mut traces = if is_complete { Traces::default() } else { self.previous_run.found.clone() };
        for (name, topic_id) in &*self.claimed.lock() {
            let key = (*topic_id, name.partition);
            traces.held.insert(key, saved.held.get(&key).copied().unwrap_or_default());
        }

        for replica in partitions {
            let (name, topic_id) = (replica.topic_partition(), replica.topic_id());
            let partition = name.partition;
            let deleted_end = traces.held.entry((topic_id, partition)).or_default();
            if *deleted_end != replica.log().first_segment_offset() {
                *deleted_end = self.directory.read_deleted_end(name).unwrap_or(*deleted_end);
            }

            let key = (topic_id, partition);
            match last_epoch_jump(replica, saved.jumps.get(&key).copied()) {
                Some(jump) => traces.jumps.insert(key, jump),
                None => traces.jumps.remove(&key),
            };

            traces.losses.retain(|loss| (loss.topic_id, loss.partition) != (topic_id, partition));
            let mut losses = replica.losses();
            if replica.log().log_end_offset() == Offset::ZERO && replica.with_log(|log| log.is_placeholder()) {
                losses.push(Offset::ZERO..Offset::ZERO);
            }
            traces.losses.extend(losses.into_iter().map(|offsets| SpareLoss { topic_id, partition, offsets }));
        }
        traces
    }

    /// Tells the unopened log called `name` what the previous run had deleted of it. Its directory may be a backup by now.
    pub(super) fn recall_deletions(&self, name: &TopicPartition) -> ottla_storage::Result<()> {
        let log_start = self.checkpoints.get(Checkpoint::LogStartOffset, name);
        if log_start == Offset::ZERO {
            return Ok(());
        }

        let topic_id = read_topic_id(&**self.directory.disk(), &self.directory.partition_path(name))?;
        match topic_id.and_then(|id| self.deleted_end(name, id)) {
            Some(end) if end > Offset::ZERO => Ok(self.directory.restore_deleted_end(name, log_start.min(end))?),
            _ => Ok(()),
        }
    }

    /// Gives `log`, which has lost all its files, the losses that the previous run has reported for it.
    pub(crate) fn recall_losses(&self, name: &TopicPartition, log: &mut Log) -> ottla_storage::Result<()> {
        for loss in &self.previous_run.found.losses {
            if Some(loss.topic_id) == log.topic_id() && loss.partition == name.partition {
                log.inherit_loss(loss.offsets.clone())?;
            }
        }
        Ok(())
    }

    /// Sets the unopened log called `name` aside if it has a segment of another log, and returns true then. Nothing tells which
    /// of the others are its own, so it counts as lost.
    pub(super) fn set_overwritten_log_aside(&self, name: &TopicPartition) -> disk::Result<bool> {
        let (disk, folder) = (&**self.directory.disk(), self.directory.partition_path(name));
        if self.finish_replay(name).is_err()
            || !has_foreign_segment(disk, &folder, self.directory.clean_shutdown().is_some())
        {
            return Ok(false);
        }
        self.move_to_stray(name, Some(StrayReason::Overwritten)).map(|()| true)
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

fn find_vanished(directory: &LogDirectory, mut points: Offsets) -> disk::Result<Offsets> {
    let folders = directory.folders()?;
    points.retain(|name, end| *end > Offset::ZERO && folders.live.binary_search(name).is_err());

    let mut by_name = points.into_iter().map(|entry| (entry.0.to_string(), entry)).collect_map();
    for folder in folders.to_delete.iter().chain(&folders.stray) {
        by_name.remove(&*folder.file_stem().unwrap_or_default().to_string_lossy());
    }
    Ok(by_name.into_values().collect_map())
}

/// Keeps `saved` once retention has passed it, or each deletion would rewrite the file.
fn last_epoch_jump(replica: &Partition, saved: Option<EpochJump>) -> Option<EpochJump> {
    let jump = replica.log().last_epoch_jump(replica.high_watermark())?;
    let is_passed = jump.offset <= replica.log().local_start().offset();
    saved
        .filter(|saved| is_passed && saved.offset < jump.offset && saved.leader_epoch <= jump.leader_epoch)
        .or(Some(jump))
}
