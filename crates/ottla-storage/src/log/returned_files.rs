//! Missing segments that an operator has put back. Only a start loads them, and gives transactions their true outcome.
//!
//! Meanwhile the log has continued with restored markers (`lost_markers.rs`), and has written producer snapshots that
//! know nothing of those segments. Reads verify the transaction indexes against the snapshots, so they follow.

use std::ops::Range;

use ottla_base::Offset;

use super::{Head, Log};
use crate::SetAsideReason;
use crate::disk::{self, Cause, Open, file_len, remove_if_there};
use crate::error::Result;
use crate::formats::file_names::{self, LOG, REBUILDING, SNAPSHOT, TXN_INDEX};
use crate::formats::loss_marker::LossState;
use crate::producers::snapshot_file;
use crate::segment::{Published, segments_from};

impl Log {
    /// Checks that the log may be replaced by what it has loaded. It reads the directory only if it has lost records.
    /// Errors: [`Cause::NotLoaded`] if a file has come back since the start, and those of the disk.
    pub fn check_all_loaded(&self) -> disk::Result<()> {
        if self.final_gaps().is_empty() {
            return Ok(());
        }

        let segments = self.segments();
        let closed = segments[0].base_offset()..self.active.base_offset();
        let entries = self.disk().list(&self.directory)?;
        let offsets = entries.iter().filter_map(|entry| file_names::offset_of(&entry.name, LOG));
        for offset in offsets.filter(|offset| closed.contains(offset)) {
            let (segment, path) =
                (&segments_from(&segments, offset)[0], file_names::path(&self.directory, offset, LOG));
            let loaded_len = if segment.base_offset() == offset { segment.published().size } else { 0 };
            if file_len(self.disk(), &path)? > Some(loaded_len) {
                return Err(disk::Error::new("load", &path, Cause::NotLoaded));
            }
        }
        Ok(())
    }

    /// Removes a segment of restored markers whose offsets a neighbour has again. Returns true if there was one.
    pub(super) fn remove_overlapped_markers(&self) -> Result<bool> {
        let gaps = self.final_gaps();
        for window in self.segments().windows(3) {
            let (before, segment, base_offset) = (&window[0], &window[1], window[1].base_offset());
            if !gaps.iter().any(|gap| gap.contains(&base_offset)) || !self.has_restored_marker_at(base_offset) {
                continue;
            }
            let Some(end) = self.end_of_batches(segment) else { continue };
            let next = window[2].base_offset();
            let overlaps = self.end_of_batches(before) > Some(base_offset) || end > next;
            if overlaps && (base_offset.0..end.min(next).0).all(|offset| self.has_restored_marker_at(Offset(offset))) {
                [TXN_INDEX, LOG].into_iter().try_for_each(|it| remove_if_there(self.disk(), &segment.path(it)))?;
                self.disk().sync_dir(&self.directory)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Sets aside the segments that were put back below the log start: from a backup after a mistaken deletion, or into a
    /// gap whose age a deletion by time could not see. Returns true if there were any.
    pub(super) fn set_late_segments_aside(&self) -> Result<bool> {
        // A directory that was replaced by its backup may have nothing else.
        let Published { end_offset, .. } = self.active.published();
        if self.active.base_offset() < end_offset.min(self.deleted_end)
            && end_offset == self.log_start_offset()
            && self.file_offsets(LOG)?.last() == Some(&self.active.base_offset())
        {
            self.write_snapshot_at(end_offset, &self.producers)?;
            self.disk().open(&file_names::path(&self.directory, end_offset, LOG), Open::CreateNew)?;
            self.disk().sync_dir(&self.directory)?;
            return Ok(true);
        }

        let mut late = self.segments().to_vec();
        late.pop();
        late.retain(|segment| {
            let (base_offset, Published { end_offset, size }) = (segment.base_offset(), segment.published());
            let was_deleted = size > 0 && matches!(self.head, Head::Marked(first) if base_offset < first);
            let was_missing = || self.is_in_reported_gap(base_offset) && self.has_original_batch_at(base_offset);
            end_offset <= self.log_start_offset() && (was_deleted || was_missing())
        });
        let Some(aside) = self.set_segments_aside(&late, SetAsideReason::ReturnedLate)? else { return Ok(false) };
        let path = aside.path().display();
        tracing::error!(code = "records-set-aside", %path, "set aside segments that were put back below the log start");

        for segment in &late {
            self.disk().remove_file(&segment.path(LOG))?;
        }
        self.disk().sync_dir(&self.directory)?;
        Ok(true)
    }

    /// Withdraws the doubt about the transactions before a gap whose first batches are back.
    pub(super) fn withdraw_doubts(&mut self) -> Result<()> {
        let gaps = self.final_gaps();
        self.update_losses(|log, loss| {
            let Range { start, end } = loss.offsets;
            let is_over = loss.state == LossState::Truncated
                && gaps.iter().any(|gap| gap.contains(&end))
                && log.has_original_batch_at(end)
                && log.has_original_batch_at(start)
                && log.batch_at(start).is_some_and(|(_, found)| found.header.attributes.is_transactional());
            (!is_over).then_some(loss.state)
        })
    }

    /// Corrects the snapshots behind the segments that are back. Returns true if any has changed.
    pub(super) fn correct_snapshots(&self, missing: &[Range<Offset>]) -> Result<bool> {
        let mut has_changed = false;
        for gap in self.final_gaps().into_iter().filter(|gap| self.has_original_batch_at(gap.end + -1)) {
            // No replay can cross offsets that are still missing.
            let start = missing.iter().map(|it| it.end).rfind(|end| gap.contains(end)).unwrap_or(gap.start);
            let end = missing.iter().map(|it| it.start).find(|it| *it > start).unwrap_or(self.log_end_offset());
            match self.correct_snapshots_in(start.max(self.log_start_offset())..end, gap.end) {
                Err(error) if error.needs_new_copy() => {}
                corrected => has_changed |= corrected?,
            }
        }
        Ok(has_changed)
    }

    /// Replays `offsets`, but only up to the first snapshot from `gap_end` on that has the right open transactions.
    fn correct_snapshots_in(&self, offsets: Range<Offset>, gap_end: Offset) -> Result<bool> {
        let segments = self.segments();
        let mut replay = self.replay_to(offsets.start, None)?;
        let mut corrected = Vec::new();
        for offset in self.file_offsets(SNAPSHOT)?.into_iter().filter(|it| offsets.start < *it && *it <= offsets.end) {
            if self.batch_at(offset).is_some_and(|(_, found)| found.header.base_offset < offset) {
                // This one was taken behind restored markers, and now lies within a batch.
                self.disk().remove_file(&file_names::path(&self.directory, offset, SNAPSHOT))?;
                continue;
            }
            replay.advance(&self.environment, &segments, offset)?;
            let stored = snapshot_file::read_unless_lost(self.disk(), &self.directory, offset)?;
            if stored.is_none_or(|stored| stored.open_transactions() != replay.producers.open_transactions()) {
                corrected.push((offset, replay.producers.clone()));
            } else if offset >= gap_end {
                break;
            }
        }

        // With the newest first, the next start continues after a crash.
        for (offset, producers) in corrected.iter().rev() {
            self.disk().open(&segments_from(&segments, *offset)[0].path(REBUILDING), Open::CreateIfMissing)?;
            self.write_snapshot_at(*offset, producers)?;
        }
        Ok(!corrected.is_empty())
    }

    /// The losses that the log has continued behind, and whose files may return.
    pub(super) fn final_gaps(&self) -> Vec<Range<Offset>> {
        let gaps = self.losses.iter().filter(|loss| matches!(loss.state, LossState::Gap | LossState::Acknowledged));
        gaps.map(|loss| loss.offsets.clone()).collect()
    }
}
