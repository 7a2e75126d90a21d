//! The condition of a replica's log after a start, from which the controller decides who may lead.
//!
//! A log in doubt says so in `partition.metadata`, until the replica is in sync again: otherwise a second start would
//! find a sound, shorter log. The mark of a new log is written with the topic's id, so that a crash leaves both or
//! neither.

use std::ops::RangeBounds;
use std::path::{Path, PathBuf};

use ottla_base::{Offset, TopicId};

use crate::disk::Disk;
use crate::error::Result;
use crate::formats::condition::Condition;
use crate::formats::partition_metadata;
use crate::formats::partition_metadata::PartitionMetadata;
use crate::recovery::report::RecoveryReport;

impl Condition {
    /// The condition after a start that found `recovered`. `is_new` is true for a log without records that should have
    /// some.
    pub(super) fn of(recovered: &RecoveryReport, is_new: bool) -> Condition {
        match &recovered.cut {
            _ if is_new || !recovered.missing.is_empty() || recovered.corrupt_at.is_some() => Condition::Lacking,
            Some(cut) if cut.suspect => Condition::Suspect,
            _ => Condition::Sound,
        }
    }
}

/// Damage below the recovery point, in records that had been durable.
#[derive(Clone, Copy, Debug)]
pub(super) struct Corruption {
    /// The first offset that cannot be read. The log ends there until it is truncated.
    pub(super) at: Offset,
    /// The recovery point from before the damage was found. It must stay in the checkpoint: if the checkpoint said
    /// `at`, the next recovery would take the damage for a torn tail and cut it off.
    pub(super) recovery_point: Offset,
    /// True if the files end at that offset, so that a truncation removes no bytes.
    pub(super) ends_early: bool,
}

/// The records that a log has lost, and its `partition.metadata`, which keeps the loss known.
#[derive(Debug)]
pub(super) struct Integrity {
    topic_id: Option<TopicId>,
    corruption: Option<Corruption>,
    /// The offset of the first missing record that has others behind it.
    first_gap: Option<Offset>,
    condition: Condition,
    /// The condition in `partition.metadata`.
    marked: Condition,
}

impl Integrity {
    /// `on_file` is the content of `partition.metadata`, if the log has one.
    pub(super) fn new(
        recovered: &RecoveryReport,
        recovery_point: Offset,
        condition: Condition,
        on_file: Option<PartitionMetadata>,
    ) -> Integrity {
        Integrity {
            topic_id: on_file.map(|file| file.topic_id),
            corruption: recovered.corrupt_at.map(|at| Corruption {
                at,
                recovery_point,
                ends_early: recovered.ends_early,
            }),
            // A new log has no records behind the missing ones.
            first_gap: recovered.missing.first().filter(|_| !recovered.created).map(|gap| gap.start),
            condition,
            marked: on_file.map_or(Condition::Sound, |file| file.condition),
        }
    }

    pub(super) fn topic_id(&self) -> Option<TopicId> {
        self.topic_id
    }

    pub(super) fn condition(&self) -> Condition {
        self.condition
    }

    pub(super) fn corruption(&self) -> Option<Corruption> {
        self.corruption
    }

    pub(super) fn take_corruption(&mut self) -> Option<Corruption> {
        self.corruption.take()
    }

    pub(super) fn first_gap(&self) -> Option<Offset> {
        self.first_gap
    }

    /// Notes that the first missing record is at `offset`.
    pub(super) fn on_gap(&mut self, offset: Offset) {
        self.first_gap = Some(offset);
        self.condition = Condition::Lacking;
    }

    /// Forgets a gap that begins within the `truncated` offsets.
    pub(super) fn forget_gap(&mut self, truncated: impl RangeBounds<Offset>) {
        self.first_gap = self.first_gap.filter(|gap| !truncated.contains(gap));
    }

    pub(super) fn on_in_sync(&mut self) {
        self.first_gap = None;
        self.condition = Condition::Sound;
    }

    pub(super) fn worsen_to(&mut self, condition: Condition) {
        self.condition = self.condition.max(condition);
    }

    /// Writes the condition, durably, if it is worse than that in the file.
    pub(super) fn persist(&mut self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        let outdated = self.topic_id.filter(|_| self.marked < self.condition);
        outdated.map_or(Ok(()), |topic_id| self.write(disk, directory, topic_id))
    }

    /// Writes `topic_id` and the condition, durably.
    pub(super) fn write(&mut self, disk: &dyn Disk, directory: &Path, topic_id: TopicId) -> Result<()> {
        partition_metadata::write(disk, directory, PartitionMetadata { topic_id, condition: self.condition })?;
        self.topic_id = Some(topic_id);
        self.marked = self.condition;
        Ok(())
    }

    /// Removes the mark, if there is one, and returns the file to sync.
    pub(super) fn remove_mark(&mut self, disk: &dyn Disk, directory: &Path) -> Result<Option<PathBuf>> {
        let Some(topic_id) = self.topic_id.filter(|_| self.marked != Condition::Sound) else { return Ok(None) };
        let path = partition_metadata::remove_mark(disk, directory, topic_id)?;
        self.marked = Condition::Sound;
        Ok(Some(path))
    }
}
