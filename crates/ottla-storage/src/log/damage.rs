//! Damage in a log that other replicas have whole. Reads find it in the records (`reader/checked.rs`), a start in the leader epochs. If
//! `repair.rs` cannot mend it, the owner has the replica taken out of the ISR; then the log gives the records up, and fetches them anew.

use std::ops::{Range, RangeBounds};
use std::sync::atomic::Ordering;

use ottla_base::{LeaderEpoch, Offset};

use super::{Condition, Log};
use crate::error::{Error, Result};
use crate::segment::segments_from;

/// The number of leader epochs that are compared with their batches, the newest first. These are the ones that followers and consumers ask
/// for, and each takes two reads of the disk.
const CHECKED_EPOCHS_MAX: usize = 4;

impl Log {
    /// Compares the newest leader epochs with their first and last batches, and with the partition's `current` one. A contradiction counts
    /// as [damage](crate::LogReader::damaged_from): neither the file of the epochs nor that field of a batch has a checksum, and a leader
    /// with wrong epochs would have its followers cut off sound records. Blocks.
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

    /// Gives up the segment in which damage was found, with its indexes, and all later ones: the log is [`Condition::Lacking`], and
    /// [`Log::truncate_to_whole`] removes them. Returns the offset at which they begin; `None` if no damage was found.
    pub fn give_up_damaged(&mut self) -> Option<Offset> {
        let damaged_from = self.reader().damaged_from()?;
        let from = segments_from(&self.segments(), damaged_from)[0].base_offset().min(self.whole_up_to());
        self.first_gap = Some(from);
        self.condition = Condition::Lacking;
        self.forget_damage(..);
        Some(from)
    }

    /// Forgets damage in the records at `offsets`, which are removed or repaired.
    pub(super) fn forget_damage(&self, offsets: impl RangeBounds<Offset>) {
        let damaged_from = &self.shared.checks.damaged_from;
        if offsets.contains(&damaged_from.get()) {
            damaged_from.set(Offset::MAX);
            self.shared.checks.has_damaged_epochs.store(false, Ordering::SeqCst);
        }
    }
}
