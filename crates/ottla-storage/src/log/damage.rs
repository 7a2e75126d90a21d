//! Lost and damaged records, which other replicas may have whole. Reads find damage in the records
//! (`reader/checked.rs`), a start in the leader epochs. If `repair.rs` cannot mend it, the owner has the replica taken
//! out of the ISR; then the log discards the records, and fetches them again.

use std::ops::{Range, RangeBounds};
use std::sync::atomic::Ordering;

use ottla_base::{LeaderEpoch, Offset};

use super::{Log, copy_epoch};
use crate::disk::remove_if_there;
use crate::error::{Error, Result};
use crate::formats::condition::Condition;
use crate::segment::segments_from;

/// The number of leader epochs that are compared with their batches, the newest first. These are the ones that
/// followers and consumers ask for, and each takes two reads of the disk.
const CHECKED_EPOCHS_MAX: usize = 4;

impl Log {
    /// The first unreadable offset, if recovery found damage below the recovery point. Such a log rejects appends.
    /// Truncating it to that offset or a lower one repairs it; the replica then fetches the missing records again.
    pub fn corrupt_at(&self) -> Option<Offset> {
        self.integrity.corruption().map(|corruption| corruption.at)
    }

    /// The durable offsets behind [`Log::corrupt_at`], if the files still have bytes there that a salvage may save.
    pub fn unreadable_end(&self) -> Option<Range<Offset>> {
        self.integrity.corruption().filter(|it| !it.ends_early).map(|it| it.at..it.recovery_point)
    }

    /// The condition of the log since it was opened.
    pub fn condition(&self) -> Condition {
        self.integrity.condition()
    }

    /// True if the log has no gap, and can be read to its end.
    pub fn is_whole(&self) -> bool {
        self.integrity.first_gap().is_none() && self.corrupt_at().is_none()
    }

    /// The end of the records that are all there: the log end offset, or the first gap. A corrupt segment does not
    /// count at all, because the damage may be in a header before the one at which it has shown.
    pub fn whole_up_to(&self) -> Offset {
        let end = if self.corrupt_at().is_some() { self.active.base_offset() } else { self.log_end_offset() };
        self.integrity.first_gap().map_or(end, |gap| gap.min(end))
    }

    /// The offset from which on a follower needs its leader's records. A compacted log that is not whole needs all: it
    /// may have values whose tombstones were in the lost part, and which the leader has removed since.
    pub fn fetch_offset(&self) -> Offset {
        let needs_all = self.config.compaction.is_some() && !self.is_whole();
        if needs_all { self.segments()[0].base_offset() } else { self.whole_up_to() }
    }

    /// Notes that the replica is in sync, so that it lacks nothing any more. The next flush makes that durable. Returns
    /// true if there is anything to flush. Errors: `Disk`.
    ///
    /// A log that is not whole was the best in an election. It counts as damaged, so that it is re-replicated once
    /// another replica has caught up, which may have the missing records.
    pub fn on_in_sync(&mut self) -> Result<bool> {
        if !self.is_whole() && self.reader().is_checked() {
            self.shared.checks.damaged_from.lower_to(self.whole_up_to());
        }
        self.integrity.on_in_sync();
        let was_copying = self.forget_copy_epoch()?;
        let Some(path) = self.integrity.remove_mark(&*self.environment.disk, &self.directory)? else {
            return Ok(was_copying);
        };
        self.dirty_files.add_file(path);
        Ok(true)
    }

    /// Puts the log in doubt, durably, for a reason that its own files do not show. Errors: `Disk`.
    pub fn mark(&mut self, condition: Condition) -> Result<()> {
        self.integrity.worsen_to(condition);
        self.persist_condition()
    }

    /// Makes the condition durable, before a step that removes its evidence.
    pub(super) fn persist_condition(&mut self) -> Result<()> {
        self.integrity.persist(&*self.environment.disk, &self.directory)
    }

    /// Compares the newest leader epochs with their first and last batches, and with the partition's `current` one. A
    /// contradiction counts as [damage](crate::LogReader::damaged_from): neither the file of the epochs nor that field
    /// of a batch has a checksum, and a leader with wrong epochs would have its followers cut off sound records.
    /// Blocks.
    pub fn check_epochs(&self, current: LeaderEpoch) {
        for (epoch, offsets) in self.epochs.newest_first(self.whole_up_to()).take(CHECKED_EPOCHS_MAX) {
            let is_sound = self.is_of_epoch(&offsets, epoch).unwrap_or_else(|error| matches!(error, Error::Disk(_)));
            if !is_sound || epoch > current {
                self.shared.checks.has_damaged_epochs.store(true, Ordering::SeqCst);
                self.shared.checks.damaged_from.lower_to(offsets.start.max(self.log_start_offset()));
            }
        }
    }

    /// False if the batch at either end of `offsets` has another epoch.
    fn is_of_epoch(&self, offsets: &Range<Offset>, epoch: LeaderEpoch) -> Result<bool> {
        let segments = self.segments();
        for offset in [offsets.start, offsets.end + -1] {
            let segment = &segments_from(&segments, offset)[0];
            let file = segment.file(self.disk(), &self.environment.segment_cache)?;
            let found = segment.find(self.disk(), &file, offset)?;
            if found.is_some_and(|found| found.header.base_offset <= offset && found.header.leader_epoch != epoch) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Discards the segment in which damage was found, with its indexes, and all later ones: the log is
    /// [`Condition::Lacking`], and the follower truncates them. Returns the offset at which they begin;
    /// `None` if no damage was found.
    pub fn discard_damaged(&mut self) -> Option<Offset> {
        let damaged_from = self.reader().damaged_from()?;
        let from = segments_from(&self.segments(), damaged_from)[0].base_offset().min(self.whole_up_to());
        self.integrity.on_gap(from);
        self.forget_damage(..);
        Some(from)
    }

    /// Reports a sole replica's damage below `end` as a loss, before retention removes it: consumers that were stuck there will
    /// skip to `end`. The deletion makes that durable.
    pub(crate) fn report_damage_below(&mut self, end: Offset) -> Result<()> {
        let reader = self.reader();
        if let Some(damaged_from) = reader.damaged_from().filter(|from| *from < end && !reader.is_checked()) {
            self.inherit_loss(damaged_from..end)?;
        }
        Ok(())
    }

    /// Forgets damage in the records at `offsets`, which are removed or repaired.
    pub(super) fn forget_damage(&self, offsets: impl RangeBounds<Offset>) {
        let damaged_from = &self.shared.checks.damaged_from;
        if offsets.contains(&damaged_from.get()) {
            damaged_from.set(Offset::MAX);
            self.shared.checks.has_damaged_epochs.store(false, Ordering::SeqCst);
        }
    }

    /// The copy epoch, if the replica has not been in sync since it began to copy.
    pub fn copy_epoch(&self) -> Option<LeaderEpoch> {
        self.copy_epoch
    }

    /// Sets the copy epoch, durably. Errors: `Disk`.
    pub fn set_copy_epoch(&mut self, epoch: LeaderEpoch) -> Result<()> {
        // After an error the file may be there, and has to be removed like any other.
        self.copy_epoch = Some(LeaderEpoch::NONE);
        copy_epoch::write(self.disk(), &self.directory, epoch)?;
        self.copy_epoch = Some(epoch);
        Ok(())
    }

    /// Removes the copy epoch. The next flush makes that durable. Returns true if there was one.
    fn forget_copy_epoch(&mut self) -> Result<bool> {
        if self.copy_epoch.is_some() {
            remove_if_there(self.disk(), &self.directory.join(copy_epoch::FILE_NAME))?;
            self.dirty_files.mark_folder();
        }
        Ok(self.copy_epoch.take().is_some())
    }
}
