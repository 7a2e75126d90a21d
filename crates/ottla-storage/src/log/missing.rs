//! Finds the records that a log lacks when a partition opens it. `losses.rs` follows them from there.
//!
//! Missing files never move the log start offset: other replicas would follow it, and files that an operator puts back
//! would lie below it. Empty segments stand in for a missing head. `lost_end.rs` handles a missing end.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{Offset, Timestamp};

use super::flush_marker::FlushMarkers;
use super::{Condition, Log, TruncationReason};
use crate::RecoveryReport;
use crate::due::DueIndex;
use crate::error::Result;
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::{log_start_marker, unfinished_marker};
use crate::segment::{Published, Segment};

/// The most offsets of one empty segment. Indexes hold offsets as 32-bit distances.
pub(super) const SPAN_MAX: i64 = 1 << 30;

/// The widest gap that is filled with empty segments.
pub(super) const GAP_MAX: i64 = 4096 * SPAN_MAX;

/// The owner's knowledge of a log, beyond the log's own files.
#[derive(Clone, Copy, Debug)]
pub struct LogHistory {
    /// The entry in `log-start-offset-checkpoint`.
    pub log_start_offset: Option<Offset>,
    /// The log had the records below this offset on disk.
    pub durable_offset: Offset,
    /// Consumers may have read up to this offset.
    pub high_watermark: Offset,
    /// True after a clean shutdown. Otherwise these offsets may be some seconds old.
    pub was_clean: bool,
    /// True if the checkpoint was lost, so that recovery has taken missing files for the effect of a crash.
    pub has_lost_recovery_point: bool,
    /// The place from which missing records can come back.
    pub redundancy: Redundancy,
}

/// The other copies of a log's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Redundancy {
    /// Other replicas.
    Replicas,
    /// The source of a mirror, which copies from the log end offset on.
    MirrorSource,
    /// There are none.
    None,
}

/// The signs in a log's directory of where the log began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Head {
    /// Its marker has this offset.
    Marked(Offset),
    /// It has no marker, so its last owner may have deleted segments before it wrote the checkpoint.
    Unmarked { was_deleting: bool, has_early_index: bool },
}

impl Log {
    /// Records the log's losses durably, and leaves those that no operator has acknowledged in `recovered`. The owner
    /// calls this once, before it uses the log. Errors: `Disk`, `Sync`, `HalfRemoved`; the log must be opened again.
    pub fn find_losses(&mut self, recovered: &mut RecoveryReport, history: LogHistory, now: Timestamp) -> Result<()> {
        self.flush_markers = FlushMarkers::read(self.disk(), &self.directory)?;
        self.check_added_segments(history, now)?;
        self.remove_orphaned_txn_indexes()?;
        self.forget_compaction_of_gaps()?;
        self.forget_filled_gaps()?;
        if self.is_compacted_by_kafka() && !recovered.created {
            recovered.missing.iter().try_for_each(|gap| self.add_loss(gap.clone(), LossState::Acknowledged))?;
        }
        let start = history.log_start_offset.unwrap_or_default();
        recovered.missing.iter_mut().for_each(|gap| gap.start = gap.start.max(start));
        recovered.missing.retain(|gap| !gap.is_empty());
        if let Some(head) = self.restore_head(history)? {
            recovered.missing.insert(0, head);
        }
        self.place_marker()?;
        self.follow_salvage(history.redundancy)?;

        let is_corrupt = self.corrupt_at().is_some() && !recovered.ends_early;
        let is_end_in_doubt = history.has_lost_recovery_point && !history.was_clean;
        let named_end = if is_end_in_doubt { self.named_end } else { Offset::ZERO };
        // An operator may have given the copy of an unfinished move the partition's name.
        let original_end = unfinished_marker::read(self.disk(), &self.directory)?;
        let marked_end = self.flush_markers.highest().max(original_end.unwrap_or_default());
        let known_end = history.durable_offset.max(named_end).max(marked_end);
        let tail = self.log_end_offset().max(start)..known_end;
        if !tail.is_empty() && !is_corrupt {
            recovered.missing.retain(|gap| gap.start != tail.start || gap.end > tail.end);
            recovered.missing.push(tail);
        }
        recovered.missing.iter().try_for_each(|gap| self.add_loss(gap.clone(), LossState::Pending))?;
        if history.redundancy == Redundancy::Replicas
            && let Some(unreadable) = self.unreadable_end()
        {
            // A follower truncates these offsets, although its leader may lack them too.
            self.add_loss(unreadable, LossState::Pending)?;
        }
        if original_end.is_some() {
            unfinished_marker::remove(self.disk(), &self.directory)?;
        }
        let is_acknowledged =
            |gap: &_| self.losses.iter().any(|it| it.state == LossState::Acknowledged && it.explains(gap));
        recovered.missing.retain(|gap| !is_acknowledged(gap));

        self.void_fingerprints_of_lost_end(history.redundancy)?;
        if self.losses.iter().any(|loss| loss.state != LossState::Acknowledged) {
            // It has the unique ids of lost jobs, or lacks the due times of those that were put back. Other replicas
            // may have lost the same jobs.
            DueIndex::remove_files(self.disk(), &self.directory)?;
        }
        if history.was_clean && self.losses.is_empty() && recovered.cut.as_ref().is_some_and(|cut| cut.suspect) {
            // Somebody has put these records behind the log's end, and may have moved them there.
            self.set_cut_end_aside()?;
        }
        if history.redundancy == Redundancy::Replicas || self.losses.is_empty() {
            return Ok(());
        }

        if !is_corrupt {
            self.truncate_to(self.log_end_offset(), TruncationReason::NoRecords, now)?;
            recovered.corrupt_at = None;
            if self.active.is_unverified() {
                // An operator may replace the file, so it must not get new records.
                self.roll(now)?;
            }
            self.continue_alone(history, now)?;
        }
        self.update_losses(|_, loss| match loss.state {
            LossState::Pending if loss.offsets.is_empty() => None,
            LossState::Pending => Some(LossState::Gap),
            state => Some(state),
        })?;
        self.sync_now()
    }

    /// Gives a log without a marker the log start `offset` that its owner knows. Otherwise it would begin with its first
    /// segment. The owner calls this before [`Log::correct_gaps`]. Errors: `Disk`.
    pub fn restore_start_marker(&mut self, offset: Offset) -> Result<()> {
        if matches!(self.head, Head::Marked(_)) {
            return Ok(());
        }

        let offset = offset.min(self.segments()[0].base_offset());
        self.head = Head::Marked(offset);
        self.dirty_files.mark_folder();
        match log_start_marker::create(self.disk(), &self.directory, offset) {
            Err(error) if error.is_no_space() => Ok(()),
            created => Ok(created?),
        }
    }

    /// True at the first start on a compacted log of Kafka. Unlike ours, its compaction leaves gaps between segments.
    pub(super) fn is_compacted_by_kafka(&self) -> bool {
        let is_from_kafka = matches!(self.head, Head::Unmarked { .. }) && !self.journaling.has_marker();
        is_from_kafka && self.config.compaction.is_some() && self.compacted.first_dirty <= Offset::ZERO
    }

    /// Makes the log begin with a gap, durably, if its first segment is above the log start offset that was decided.
    fn restore_head(&mut self, history: LogHistory) -> Result<Option<Range<Offset>>> {
        let checkpointed = history.log_start_offset;
        let decided = match self.head {
            Head::Marked(offset) => checkpointed.max(Some(offset)),
            Head::Unmarked { was_deleting: true, .. } if !history.was_clean => None,
            Head::Unmarked { has_early_index, .. } => checkpointed.or(has_early_index.then_some(Offset::ZERO)),
        };
        let segments = self.segments();
        let first = segments[0].base_offset();
        let Some(decided) = decided.filter(|decided| *decided < first) else { return Ok(None) };
        self.mark(Condition::Lacking)?;
        self.add_loss(decided..first, LossState::Pending)?;
        let start = decided.max(first + -GAP_MAX);
        let empty = self.create_empty_segments(start..first)?;
        self.publish_segments([&empty[..], &segments[..]].concat());
        self.shared.log_start_offset.set(start);
        self.integrity.on_gap(start);
        self.check_invariants();
        Ok(Some(decided..first))
    }

    /// Has a salvaged replica fetch its lost records again. Without other replicas, the loss is final.
    fn follow_salvage(&mut self, redundancy: Redundancy) -> Result<()> {
        let is_salvaged = |loss: &Loss| loss.state == LossState::Salvaged;
        if redundancy != Redundancy::Replicas {
            return self.update_losses(|_, it| Some(if is_salvaged(it) { LossState::Truncated } else { it.state }));
        }
        if let Some(first) = self.losses.iter().filter(|it| is_salvaged(it)).map(|it| it.offsets.start).min() {
            self.integrity.on_gap(first.max(self.log_start_offset()).min(self.whole_up_to()));
        }
        Ok(())
    }

    /// Puts the marker at the first segment. The next flush makes that durable.
    fn place_marker(&mut self) -> Result<()> {
        let first = self.segments()[0].base_offset();
        let placed = match self.head {
            Head::Marked(offset) if offset == first => return Ok(()),
            Head::Marked(_) => log_start_marker::move_to(self.disk(), &self.directory, first).map(drop),
            Head::Unmarked { .. } => log_start_marker::create(self.disk(), &self.directory, first),
        };
        self.dirty_files.mark_folder();
        match placed {
            // Retention frees nothing in a log that is not open. The next start tries again.
            Err(error) if error.is_no_space() => Ok(()),
            placed => Ok(placed?),
        }
    }

    pub(super) fn create_empty_segments(&self, offsets: Range<Offset>) -> Result<Vec<Arc<Segment>>> {
        let mut segments = Vec::new();
        for base_offset in (offsets.start.0..offsets.end.0).step_by(SPAN_MAX as usize).map(Offset) {
            let segment = Segment::create(self.disk(), self.directory.clone(), base_offset)?;
            segment.publish(Published { end_offset: offsets.end.min(base_offset + SPAN_MAX), size: 0 });
            segment.write_indexes(self.disk(), true)?;
            segments.push(Arc::new(segment));
        }
        self.disk().sync_dir(&self.directory)?;
        Ok(segments)
    }

    /// Records a loss durably, unless it is known. It takes the place of those that it includes.
    pub(super) fn add_loss(&mut self, offsets: Range<Offset>, state: LossState) -> Result<()> {
        if self.losses.iter().any(|known| known.explains(&offsets)) {
            return Ok(());
        }
        let loss = Loss { offsets, state };
        loss.create(self.disk(), &self.directory)?;
        self.disk().sync_dir(&self.directory)?;
        self.update_losses(|_, it| (it.state != state || !loss.explains(&it.offsets)).then_some(it.state))?;
        self.losses.push(loss);
        Ok(())
    }
}
