//! Missing segments that an operator has put back. Only a start loads them, and gives transactions their true outcome.
//!
//! Meanwhile the log has continued with restored markers (`lost_markers.rs`), and has written producer snapshots that
//! know nothing of those segments. Reads verify the transaction indexes against the snapshots, so they follow.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::Offset;

use super::Log;
use crate::disk::{self, Cause, Open, file_len};
use crate::error::Result;
use crate::formats::batch_walk::LOOKUP_CHUNK;
use crate::formats::file_names::{self, LOG, REBUILDING, SNAPSHOT};
use crate::formats::loss_marker::LossState;
use crate::producers::snapshot_file;
use crate::segment::{Segment, segments_from};

impl Log {
    /// Checks that the log may be replaced by what it has loaded. It reads the directory only if it has lost records.
    /// Errors: [`Cause::NotLoaded`] if a file has come back since the start, and those of the disk.
    pub fn check_all_loaded(&self) -> disk::Result<()> {
        if self.final_gaps().is_empty() {
            return Ok(());
        }

        let segments = self.segments();
        let closed = segments[0].base_offset()..self.active.base_offset();
        for offset in self.file_offsets(LOG)?.into_iter().filter(|offset| closed.contains(offset)) {
            let (segment, path) =
                (&segments_from(&segments, offset)[0], file_names::path(&self.directory, offset, LOG));
            let loaded_len = if segment.base_offset() == offset { segment.published().size } else { 0 };
            if file_len(self.disk(), &path)? > Some(loaded_len) {
                return Err(disk::Error::new("load", &path, Cause::NotLoaded));
            }
        }
        Ok(())
    }

    /// The base offset of a segment of restored markers whose offsets a neighbour has again.
    pub(super) fn find_overlapped_markers(&self) -> Option<Offset> {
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
                return Some(base_offset);
            }
        }
        None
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

    /// The offsets in the names of the files with `suffix` as they are now, ascending.
    pub(super) fn file_offsets(&self, suffix: &str) -> disk::Result<Vec<Offset>> {
        let entries = self.disk().list(&self.directory)?;
        Ok(entries.iter().filter_map(|entry| file_names::offset_of(&entry.name, suffix)).collect())
    }
}
