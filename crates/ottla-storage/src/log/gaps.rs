//! Corrects the files around a gap that a start has found, where consumers would otherwise get the wrong records.

use std::sync::Arc;

use ottla_base::Offset;

use super::{Log, Redundancy};
use crate::disk::remove_if_there;
use crate::error::Result;
use crate::formats::file_names::{self, LOG, TXN_INDEX};
use crate::formats::loss_marker::LossState;
use crate::segment::Segment;
use crate::segment::batch_walk::LOOKUP_CHUNK;
use crate::{RecoveryReport, SetAsideReason};

impl Log {
    /// Returns true if files have changed, so that the log must be opened again. The owner calls this before
    /// [`Log::find_losses`]. Errors: `Disk`, `Sync`.
    pub fn correct_gaps(&mut self, recovered: &RecoveryReport, redundancy: Redundancy, is_queue: bool) -> Result<bool> {
        if self.remove_overlapped_markers()?
            || self.set_late_segments_aside()?
            || self.set_covered_segments_aside(&recovered.covered)?
            || self.set_outdated_segments_aside()?
        {
            return Ok(true);
        }
        self.find_unverified_segments(redundancy)?;
        self.lost_markers = self.find_lost_markers(&recovered.missing)?;
        if redundancy == Redundancy::Replicas {
            return Ok(false);
        }

        // A queue has skipped the jobs that were in doubt, so they stay in the report.
        if !is_queue {
            self.withdraw_doubts()?;
        }
        self.end_transactions_in_gaps()?;
        self.correct_snapshots(&recovered.missing)
    }

    /// Removes the transaction indexes without a segment, which recovery has left for [`Log::correct_gaps`].
    pub(super) fn remove_orphaned_txn_indexes(&self) -> Result<()> {
        for base_offset in self.file_offsets(TXN_INDEX)? {
            let path = |suffix| file_names::path(&self.directory, base_offset, suffix);
            if self.disk().entry(&path(LOG))?.is_none() {
                remove_if_there(self.disk(), &path(TXN_INDEX))?;
                self.disk().sync_dir(&self.directory)?;
            }
        }
        Ok(())
    }

    /// Takes out the segments that an operator has copied in, and that hide the rest of an earlier one.
    fn set_covered_segments_aside(&mut self, base_offsets: &[Offset]) -> Result<bool> {
        let (covered, kept): (Vec<_>, Vec<_>) =
            self.segments().iter().cloned().partition(|segment| base_offsets.contains(&segment.base_offset()));
        let Some(aside) = self.set_segments_aside(&covered, SetAsideReason::Overlapping)? else { return Ok(false) };
        let path = aside.path().display();
        tracing::error!(code = "records-set-aside", %path, "set aside segments that overlap another one");

        if let Some(last) = kept.last().filter(|last| last.base_offset() < self.active.base_offset()) {
            // The other log's files are no evidence of a lost end. Recovery finds a real one again.
            self.remove_snapshots_above(last.base_offset())?;
            self.update_losses(|_, loss| match loss.state {
                LossState::Pending if loss.offsets.start >= last.base_offset() => None,
                state => Some(state),
            })?;
        }

        // With the newest first, a crash leaves the overlap, so that the next start continues.
        for segment in covered.iter().rev() {
            self.disk().remove_file(&segment.path(LOG))?;
            self.disk().sync_dir(&self.directory)?;
        }
        Ok(true)
    }

    /// The offset after the last batch in the file of `segment`; `None` if it is empty or cannot be read.
    pub(super) fn end_of_batches(&self, segment: &Arc<Segment>) -> Option<Offset> {
        let file = segment.file(self.disk(), &self.environment.segment_cache).ok()?;
        let mut walk = segment.walk_before(self.disk(), &file, Offset::MAX, LOOKUP_CHUNK).ok()?;
        let mut end = None;
        while let Some(found) = walk.next().ok()? {
            end = Some(found.ok()?.header.next_offset());
        }
        end
    }

    /// The offsets in the names of the files with `suffix`, ascending.
    pub(super) fn file_offsets(&self, suffix: &str) -> Result<Vec<Offset>> {
        let entries = self.disk().list(&self.directory)?;
        Ok(entries.iter().filter_map(|entry| file_names::offset_of(&entry.name, suffix)).collect())
    }
}
