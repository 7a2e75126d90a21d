//! The condition of a replica's log after a start, from which the controller decides who may lead.
//!
//! A log in doubt says so in `partition.metadata`, until the replica is in sync again: otherwise a second start would find a
//! sound, shorter log. The mark of a new log is written with the topic's id, so that a crash leaves both or neither.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{Offset, Timestamp};

use super::Log;
use crate::error::Result;
use crate::formats::partition_metadata;
use crate::formats::partition_metadata::PartitionMetadata;
use crate::recovery::RecoveryReport;
use crate::segment::{Published, Segment};

/// The condition of a replica's log after a start, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// The log has everything that was durable, and no sign of a loss above that.
    #[default]
    Sound,
    /// The log shows what either a crash or a loss leaves behind, such as a corrupt batch above the recovery point with
    /// intact ones behind it.
    Suspect,
    /// Durable records are missing, or may be: the log was recreated, has gaps, cannot be read to its end, is an
    /// outdated copy, or had a corrupt journal.
    Lacking,
}

impl Condition {
    /// The condition after a start that found `recovered`. `is_new` is true for a log without records that should have some.
    pub(super) fn of(recovered: &RecoveryReport, is_new: bool) -> Condition {
        match &recovered.cut {
            _ if is_new || !recovered.missing.is_empty() || recovered.rot.is_some() => Condition::Lacking,
            Some(cut) if cut.suspect => Condition::Suspect,
            _ => Condition::Sound,
        }
    }
}

impl Log {
    /// The condition of the log since it was opened.
    pub fn condition(&self) -> Condition {
        self.condition
    }

    /// True if the log has no gap, and can be read to its end.
    pub fn is_whole(&self) -> bool {
        self.first_gap.is_none() && self.rot.is_none()
    }

    /// Makes a log that [starts late](RecoveryReport::starts_late) begin with a gap, durably. Otherwise the other
    /// replicas would follow its log start offset once it leads, and delete the last copies. Returns the missing
    /// offsets. Errors: `Disk`.
    pub fn restore_log_start(&mut self) -> Result<Option<Range<Offset>>> {
        let segments = self.segments();
        let missing = self.checkpointed_log_start_max..segments[0].base_offset();
        self.mark(Condition::Lacking)?;
        if missing.is_empty() || i32::try_from(missing.end - missing.start).is_err() {
            return Ok(None);
        }
        let empty = Segment::create(self.disk(), self.directory.clone(), missing.start)?;
        empty.publish(Published { end_offset: missing.end, size: 0 });
        self.disk().sync_dir(&self.directory)?;
        self.publish_segments([&[Arc::new(empty)], &segments[..]].concat());
        self.shared.log_start_offset.set(missing.start);
        self.first_gap = Some(missing.start);
        self.check_invariants();
        Ok(Some(missing))
    }

    /// The end of the records that are all there: the log end offset, or the first gap. A segment with rot does not count at all, because
    /// the damage may be in a header before the one at which it has shown.
    pub fn whole_up_to(&self) -> Offset {
        let end = if self.rot.is_some() { self.active.base_offset() } else { self.log_end_offset() };
        self.first_gap.map_or(end, |gap| gap.min(end))
    }

    /// The offset from which on a follower needs its leader's records. A compacted log that is not whole needs all: it may have values
    /// whose tombstones were in the lost part, and which the leader has removed since.
    pub fn fetch_offset(&self) -> Offset {
        let begins_anew = self.config.compaction.is_some() && !self.is_whole();
        if begins_anew { self.segments()[0].base_offset() } else { self.whole_up_to() }
    }

    /// Removes the records from [`Log::fetch_offset`] on and makes a log with rot writable again, durably, so that a follower can
    /// fetch them. Does nothing if the log is whole. Errors: those of [`Log::truncate_to`].
    pub fn truncate_to_whole(&mut self, now: Timestamp) -> Result<()> {
        if !self.is_whole() {
            self.truncate_to(self.fetch_offset(), now)?;
        }
        Ok(())
    }

    /// Notes that the replica is in sync, so that it lacks nothing any more. The next flush makes that durable. Returns true if there is
    /// anything to flush. Errors: `Disk`.
    ///
    /// A log that is not whole was the best in an election. It counts as damaged, so that it is re-replicated once
    /// another replica has caught up, which may have the missing records.
    pub fn on_in_sync(&mut self) -> Result<bool> {
        if !self.is_whole() && self.reader().is_checked() {
            self.shared.checks.damaged_from.lower_to(self.whole_up_to());
        }
        self.first_gap = None;
        self.condition = Condition::Sound;
        let was_copying = self.forget_copy_epoch()?;
        let Some(topic_id) = self.topic_id.filter(|_| self.marked != Condition::Sound) else { return Ok(was_copying) };
        let path = partition_metadata::remove_mark(self.disk(), &self.directory, topic_id)?;
        self.dirty_files.add_file(path);
        self.marked = Condition::Sound;
        Ok(true)
    }

    /// Puts the log in doubt, durably, for a reason that its own files do not show. Errors: `Disk`.
    pub fn mark(&mut self, condition: Condition) -> Result<()> {
        self.condition = self.condition.max(condition);
        self.persist_condition()
    }

    /// Makes the condition durable, before a step that removes its evidence.
    pub(super) fn persist_condition(&mut self) -> Result<()> {
        let condition = self.condition;
        if let Some(topic_id) = self.topic_id.filter(|_| self.marked < condition) {
            partition_metadata::write(self.disk(), &self.directory, PartitionMetadata { topic_id, condition })?;
            self.marked = condition;
        }
        Ok(())
    }
}
