//! The known losses of a log, from the start that finds them (`reconcile.rs`) to their end.
//!
//! ```text
//!   pending ──► re-replicated: forgotten
//!      ├──► gap ──► acknowledged       (either is forgotten if the records come back, but see `end_filled_gaps`)
//!      └──► truncated ──► acknowledged: forgotten
//!   salvaged ──► re-replicated: forgotten, or else truncated
//! ```
//!
//! A gap or a truncation that is forgotten leaves its offsets for [`Log::unreported_losses`].

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset};

use super::Log;
use crate::disk::File;
use crate::error::Result;
use crate::formats::batch_walk::LocatedBatch;
use crate::formats::condition::Condition;
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::survey::Survey;
use crate::segment::segments_from;

impl Log {
    /// Notes that this empty log stands in for one whose log directory is missing, and may only be unmounted. The next
    /// flush makes that durable. It holds until the replica has records or is in sync. Errors: `Disk`.
    pub fn mark_as_placeholder(&mut self) -> Result<()> {
        if !self.losses.contains(&Loss::UNKNOWN) {
            Loss::UNKNOWN.create(self.disk(), &self.directory)?;
            self.dirty_files.mark_folder();
            self.losses.push(Loss::UNKNOWN);
        }
        Ok(())
    }

    /// See [`Log::mark_as_placeholder`].
    pub fn is_placeholder(&self) -> bool {
        self.log_end_offset() == Offset::ZERO && self.losses.contains(&Loss::UNKNOWN)
    }

    /// The offsets that the partition has continued without, until an operator acknowledges that.
    pub fn losses(&self) -> Vec<Range<Offset>> {
        let reported = self.losses.iter().filter(|loss| matches!(loss.state, LossState::Gap | LossState::Truncated));
        reported.map(|loss| loss.offsets.clone()).collect()
    }

    /// The losses beside [`Log::losses`]: those that are acknowledged, whose files are back, or that replication may yet
    /// repair. A mirror may lack their records all the same. Blocks. Errors: `Disk`.
    pub fn unreported_losses(&self) -> Result<Vec<Range<Offset>>> {
        let mut unreported = Survey::read(self.disk(), &self.directory)?.former_losses;
        let known = self.losses.iter().filter(|loss| !matches!(loss.state, LossState::Gap | LossState::Truncated));
        unreported.extend(known.map(|loss| loss.offsets.clone()));
        unreported.retain(|offsets| offsets.end > self.log_start_offset());
        Ok(unreported)
    }

    /// True if the log has lost records that it expects to replicate again.
    pub fn has_pending_loss(&self) -> bool {
        self.losses.iter().any(|loss| loss.state == LossState::Pending && !loss.offsets.is_empty())
    }

    /// True if the log has a loss whose files an operator may still put back.
    pub fn has_reported_gap(&self) -> bool {
        self.losses.iter().any(|loss| loss.state == LossState::Gap)
    }

    /// True if `offset` lies in a loss whose files an operator may still put back.
    pub(crate) fn is_in_reported_gap(&self, offset: Offset) -> bool {
        self.losses.iter().any(|loss| loss.is_reported_gap_at(offset))
    }

    /// Reports a loss that another replica has found, unless this one knows of it. Returns true if it is new; the next flush
    /// makes that durable. Blocks. Errors: `Disk`.
    pub fn inherit_loss(&mut self, offsets: Range<Offset>) -> Result<bool> {
        let mut known = Survey::read(self.disk(), &self.directory)?.former_losses;
        known.extend(self.losses.iter().map(|loss| loss.offsets.clone()));
        if offsets.start < Offset::ZERO
            || offsets.is_empty()
            || known.iter().any(|it| it.start <= offsets.start && offsets.end <= it.end)
        {
            return Ok(false);
        }

        let loss = Loss { offsets, state: LossState::Truncated };
        loss.create(self.disk(), &self.directory)?;
        self.dirty_files.mark_folder();
        self.losses.push(loss);
        Ok(true)
    }

    /// Acknowledges [`Log::losses`]. The returned function makes that durable, and needs no lock. Errors: `Disk`.
    pub fn acknowledge_losses(&mut self) -> Result<impl FnOnce() -> Result<()> + use<>> {
        // Replication may yet replace them.
        if self.losses.iter().all(|loss| loss.state != LossState::Salvaged) {
            self.accept_unverified_segments()?;
        }
        self.update_losses(|_, loss| match loss.state {
            LossState::Pending | LossState::Salvaged => Some(loss.state),
            LossState::Gap | LossState::Acknowledged => Some(LossState::Acknowledged),
            LossState::Truncated => None,
        })?;
        let (disk, directory) = (self.environment.disk.clone(), self.directory.clone());
        Ok(move || Ok(disk.sync_dir(&directory)?))
    }

    /// Decides which losses replication has repaired, because the replica is in sync. `unclean_epoch` is that of an
    /// election without a sound replica since the log was opened. Returns true if there is a change, which the next
    /// flush makes durable. Errors: `Disk`.
    pub fn settle_losses(&mut self, unclean_epoch: Option<LeaderEpoch>) -> Result<bool> {
        if self.condition() == Condition::Sound && self.losses.iter().all(|it| it.state != LossState::Pending) {
            return Ok(false);
        }
        let before = self.losses.clone();
        self.end_transactions_in_gaps()?;
        let elected_end = unclean_epoch.map(|epoch| self.end_offset_before(epoch));
        self.update_losses(|log, loss| match (loss.state, elected_end) {
            (LossState::Pending, Some(end)) if end < loss.offsets.end => Some(LossState::Truncated),
            // The log has what a sound leader has, and that one reports its own losses.
            (LossState::Pending | LossState::Salvaged, None) if log.is_whole() => None,
            (LossState::Salvaged, _) => Some(LossState::Truncated),
            (LossState::Pending, _) if loss.offsets.end <= log.log_start_offset() => None,
            (LossState::Pending, _) => Some(LossState::Gap),
            (state, _) => Some(state),
        })?;
        if self.is_whole() {
            self.forget_filled_gaps()?;
        }
        Ok(self.losses != before)
    }

    /// The end of the records of the leader epochs before `epoch`.
    pub fn end_offset_before(&self, epoch: LeaderEpoch) -> Offset {
        let later = self.epochs.newest_first(self.log_end_offset()).take_while(|(it, _)| *it >= epoch);
        later.last().map_or(self.log_end_offset(), |(_, offsets)| offsets.start)
    }

    /// Makes the pending losses that reach beyond `end` final, durably. They also stay pending until they are settled.
    pub(super) fn keep_losses_beyond(&mut self, end: Offset) -> Result<()> {
        for Loss { offsets, state } in self.losses.clone() {
            let kept = Loss { offsets, state: LossState::Truncated };
            if state == LossState::Pending && kept.offsets.end > end && !self.losses.contains(&kept) {
                kept.create(self.disk(), &self.directory)?;
                self.losses.push(kept);
            }
        }
        Ok(self.disk().sync_dir(&self.directory)?)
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

    /// Ends the gaps whose records are back. They `stay_reported`, durably, if queues have passed them as finished, or other
    /// replicas have copied past them.
    pub(super) fn end_filled_gaps(&mut self, stay_reported: bool) -> Result<()> {
        if stay_reported && !self.losses.is_empty() {
            self.update_losses(|log, it| Some(if log.is_filled_gap(it) { LossState::Truncated } else { it.state }))?;
            self.disk().sync_dir(&self.directory)?;
        }

        // A tombstone would otherwise expire without having removed the values in files that were put back.
        let gaps = self.losses.iter().filter(|loss| loss.state == LossState::Gap || self.is_filled_gap(loss));
        if let Some(first) = gaps.map(|loss| loss.offsets.start).min() {
            self.forget_compaction_above(first)?;
        }
        self.forget_filled_gaps()
    }

    /// Forgets the gaps whose records are back, and the acknowledged ones that retention has passed.
    fn forget_filled_gaps(&mut self) -> Result<()> {
        self.update_losses(|log, loss| {
            let has_expired = loss.state == LossState::Acknowledged && log.retained_part(loss).is_empty();
            (!has_expired && !log.is_filled_gap(loss)).then_some(loss.state)
        })
    }

    fn is_filled_gap(&self, loss: &Loss) -> bool {
        let rest = self.retained_part(loss);
        matches!(loss.state, LossState::Gap | LossState::Acknowledged)
            && !rest.is_empty()
            && (self.has_original_batch_at(rest.start) || self.has_compacted_segment_at(&rest))
            && self.has_original_batch_at(rest.end + -1)
            && !self.unverified_segments().iter().any(|segment| segment.overlaps(&rest))
    }

    /// True if a segment begins with `offsets` and has records among them, although its first ones may be compacted away.
    fn has_compacted_segment_at(&self, offsets: &Range<Offset>) -> bool {
        let segments = self.segments();
        let segment = &segments_from(&segments, offsets.start)[0];
        segment.base_offset() == offsets.start && segment.has_records_in(self.disk(), offsets.clone())
    }

    fn retained_part(&self, loss: &Loss) -> Range<Offset> {
        loss.offsets.start.max(self.log_start_offset())..loss.offsets.end
    }

    /// True if `offset` has a batch that is no restored marker. False after an error too.
    pub(super) fn has_original_batch_at(&self, offset: Offset) -> bool {
        self.batch_at(offset).is_some() && !self.has_restored_marker_at(offset)
    }

    /// The batch that contains `offset`, and its file. `None` after an error too.
    pub(super) fn batch_at(&self, offset: Offset) -> Option<(Arc<dyn File>, LocatedBatch)> {
        if offset >= self.log_end_offset() {
            return None;
        }
        let segments = self.segments();
        let segment = &segments_from(&segments, offset)[0];
        let file = segment.file(self.disk(), &self.environment.segment_cache).ok()?;
        let found = segment.find(self.disk(), &file, offset).ok()??;
        (found.header.base_offset <= offset).then_some((file, found))
    }

    /// Gives each loss the state that `decide` returns, or forgets it. The next flush makes that durable.
    pub(super) fn update_losses(&mut self, decide: impl Fn(&Log, &Loss) -> Option<LossState>) -> Result<()> {
        for loss in self.losses.clone() {
            let successor = decide(self, &loss).map(|state| Loss { state, ..loss.clone() });
            if successor.as_ref() == Some(&loss) {
                continue;
            }
            if successor.is_none() && loss.is_final() && !self.retained_part(&loss).is_empty() {
                loss.mark_as_former(self.disk(), &self.directory)?;
            } else {
                loss.replace(self.disk(), &self.directory, successor.as_ref())?;
            }
            self.dirty_files.mark_folder();
            self.losses.retain(|known| *known != loss && Some(known) != successor.as_ref());
            self.losses.extend(successor);
        }
        Ok(())
    }
}
