//! Truncation: removing records at the log's end, as a follower does with records that its leader does not have.
//!
//! The order of the steps gives two guarantees:
//!
//! - Readers never see changed bytes. The log's offsets are lowered and a new generation begins before any file changes. If readers may
//!   hold mapped bytes above the cut, their file stays as it is and the log continues in a copy.
//! - A crash never brings truncated records back, nor makes later records look durable. If the checkpointed recovery point is above the
//!   cut, the file `truncation-checkpoint` voids it durably first, and the log's entries in the journal are voided too. When the call
//!   returns, the truncation is durable.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{Offset, Timestamp};

use super::{Log, TruncationReason};
use crate::disk::file_copy::copy_to_new_file;
use crate::disk::remove_if_there;
use crate::error::{Error, Result};
use crate::formats::batch_walk::{BatchWalk, LOOKUP_CHUNK};
use crate::formats::file_names::{CLEANED, LOG, OF_SEGMENT, SNAPSHOT};
use crate::formats::fingerprint::Fingerprints;
use crate::formats::marker::Marker;
use crate::formats::{file_names, log_start_marker};
use crate::segment::{Published, Segment};
use crate::{FileToken, recovery};

/// The point at which the log is truncated.
pub(super) struct CutPoint {
    /// The log end offset afterwards.
    pub(super) end_offset: Offset,
    /// The size of the last remaining segment afterwards, in bytes.
    pub(super) position: u64,
}

/// The state that readers saw before a truncation.
struct ReaderState {
    segments: Arc<Vec<Arc<Segment>>>,
    log_start_offset: Offset,
    log_end_offset: Offset,
    durable_offset: Offset,
    published: Published,
}

impl Log {
    /// Removes the record at `offset` and all later ones, durably. If `offset` lies inside a batch, the whole batch is removed. Returns
    /// true if there was anything to remove. If `offset` is below the first segment, removes everything and continues at `offset`.
    ///
    /// Producer state, leader epochs, indexes and last stable offset are afterwards as if the removed records had never been appended. A
    /// log with corruption at or above `offset` accepts appends again.
    ///
    /// Errors: `Disk`, which leaves the records as they were, `Sync` and `HalfRemoved`.
    pub fn truncate_to(&mut self, offset: Offset, reason: TruncationReason, now: Timestamp) -> Result<bool> {
        if offset >= self.log_end_offset() && self.corrupt_at().is_none() {
            return Ok(false);
        }
        let segments = self.segments();
        if offset < segments[0].base_offset() {
            self.truncate_fully_and_start_at(offset, reason, now)?;
            return Ok(true);
        }
        let kept = segments.partition_point(|segment| segment.base_offset() <= offset);
        let last = &segments[kept - 1];
        let cut = self.find_cut_point(last, offset)?;
        self.leave_journal()?;
        self.persist_condition()?;
        self.void_recovery_point(cut.end_offset)?;
        self.forget_compaction_above(last.base_offset())?;
        self.remove_compaction_markers_above(last.base_offset())?;
        if reason != TruncationReason::NoRecords {
            self.void_fingerprints_from(cut.end_offset, |_| false)?;
        }
        self.log_truncation(cut.end_offset, reason);
        let _token = FileToken::seize(self);
        let before = self.hide_from_readers(&segments[..kept], &cut);
        if self.shared.mapped_end.get() <= cut.end_offset && !self.disk().is_shared(&last.path(LOG)) {
            self.truncate_in_place(last, cut.position).map_err(half_removed)?;
        } else {
            self.replace_with_copy(last, &cut).inspect_err(|_| self.show_to_readers(before))?;
        }
        self.finish_cut(&segments, kept, &cut).map(|()| true).map_err(half_removed)
    }

    /// Removes the segments behind the first `kept`, the last of which is cut already, and all that was derived from the removed records.
    fn finish_cut(&mut self, segments: &[Arc<Segment>], kept: usize, cut: &CutPoint) -> Result<()> {
        let last = &segments[kept - 1];
        self.dirty_files.forget_from(last.base_offset());
        for segment in segments[kept..].iter().rev() {
            self.remove_files(segment)?;
        }
        self.remove_orphaned_files(last.base_offset())?;
        self.remove_snapshots_above(cut.end_offset)?;
        last.truncate_indexes(self.disk(), cut.end_offset)?;
        last.sync_indexes(self.disk())?;
        self.disk().sync_dir(&self.directory)?;
        self.epochs.truncate_from_end(cut.end_offset);
        self.persist_epochs()?;
        self.reopen_after_cut(&segments[..kept], cut)?;
        self.integrity.forget_gap(cut.end_offset..);
        self.forget_damage(cut.end_offset..);
        if !self.dirty_files.has_segments() {
            self.shared.durable_offset.set(cut.end_offset);
        }
        self.check_invariants();
        Ok(())
    }

    /// Removes all segments and continues at `offset` with an empty log, durably. A follower does this if its leader's log starts above the
    /// follower's log end offset.
    ///
    /// Errors: `Disk`, which leaves the records as they were, `Sync` and `HalfRemoved`.
    pub fn truncate_fully_and_start_at(
        &mut self,
        offset: Offset,
        reason: TruncationReason,
        now: Timestamp,
    ) -> Result<()> {
        let segments = self.segments();
        self.leave_journal()?;
        self.persist_condition()?;
        // A crash can bring back any of the removed files, so there may be gaps between the remaining segments. The void recovery point
        // makes recovery treat none of them as durable.
        self.void_recovery_point(offset.min(segments[0].base_offset()))?;
        self.forget_compaction_above(Offset::ZERO)?;
        self.remove_compaction_markers_above(Offset::ZERO)?;
        Fingerprints::void(self.disk(), &self.directory, |_| true)?;
        // Any of the segments may be the first one after a crash.
        if log_start_marker::begin_deletion(self.disk(), &self.directory, offset.max(self.active.base_offset()))? {
            self.disk().sync_dir(&self.directory)?;
        }
        self.log_truncation(self.log_start_offset(), reason);
        let _token = FileToken::seize(self);
        self.start_anew(&segments, offset, now).map_err(half_removed)
    }

    fn log_truncation(&self, from: Offset, reason: TruncationReason) {
        let (directory, to) = (self.directory.display(), self.log_end_offset());
        if from < to {
            let reason = reason.to_string();
            tracing::info!(%directory, from = from.0, to = to.0, reason, "removing records from the log");
        }
    }

    fn start_anew(&mut self, segments: &[Arc<Segment>], offset: Offset, now: Timestamp) -> Result<()> {
        self.shared.log_start_offset.set(offset);
        self.shared.log_end_offset.set(offset);
        self.shared.durable_offset.set(offset);
        self.shared.generation.fetch_add(1, Ordering::SeqCst);
        self.dirty_files.forget_from(Offset::ZERO);
        for segment in segments.iter().rev() {
            self.remove_files(segment)?;
        }
        self.remove_orphaned_files(segments[0].base_offset())?;
        self.remove_snapshots_above(Offset(-1))?;
        let segment = Arc::new(Segment::create(self.disk(), self.directory.clone(), offset)?);
        self.disk().sync_dir(&self.directory)?;
        if log_start_marker::move_to(self.disk(), &self.directory, offset)? {
            self.disk().sync_dir(&self.directory)?;
        }
        self.publish_segments(vec![segment]);
        self.shared.mapped_end.set(offset);
        self.producers.clear();
        self.snapshot_offset = offset;
        self.bytes_since_snapshot = 0;
        self.epochs.truncate_from_end(Offset(i64::MIN));
        self.persist_epochs()?;
        self.active_age.restart(now);
        self.integrity.forget_gap(..);
        self.forget_damage(..);
        self.check_invariants();
        Ok(())
    }

    /// Voids the checkpointed recovery point, durably, if it may be above `offset`.
    fn void_recovery_point(&mut self, offset: Offset) -> Result<()> {
        if self.flush_markers.highest() > offset {
            self.flush_markers.remove_up_to(&*self.environment.disk, &self.directory, Offset::MAX)?;
            self.disk().sync_dir(&self.directory)?;
        }
        let current = self.recovery_point().offset;
        Ok(self.checkpoints.void_above(&*self.environment.disk, &self.directory, offset, current)?)
    }

    pub(super) fn find_cut_point(&self, last: &Arc<Segment>, offset: Offset) -> Result<CutPoint> {
        if offset == last.base_offset() {
            // The first batch may be unreadable.
            return Ok(CutPoint { end_offset: offset, position: 0 });
        }
        let file = last.file(self.disk(), &self.environment.segment_cache)?;
        if self.integrity.first_gap() == Some(offset) {
            // The file may end within a batch.
            let mut walk = BatchWalk::new(file, 0, last.published().size, LOOKUP_CHUNK);
            let mut position = 0;
            while let Some(Ok(found)) = walk.next()? {
                position = found.end_position();
                if found.header.next_offset() == offset {
                    break;
                }
            }
            return Ok(CutPoint { end_offset: offset, position });
        }
        Ok(match last.find(self.disk(), &file, offset)? {
            Some(found) => {
                // Compaction may have left a gap before the batch. Recovery knows only logs that end with their last batch.
                let before = last.end_offset_at(self.disk(), &file, found.position)?.unwrap_or(offset);
                CutPoint { end_offset: before.min(offset).min(found.header.base_offset), position: found.position }
            }
            None => CutPoint { end_offset: offset.min(self.log_end_offset()), position: last.published().size },
        })
    }

    /// Hides the records above the cut from readers, before any file changes.
    fn hide_from_readers(&mut self, kept: &[Arc<Segment>], cut: &CutPoint) -> ReaderState {
        let last = kept.last().expect("a log keeps a segment");
        let before = ReaderState {
            segments: self.segments(),
            log_start_offset: self.log_start_offset(),
            log_end_offset: self.log_end_offset(),
            durable_offset: self.durable_offset(),
            published: last.published(),
        };
        self.shared.log_end_offset.set(cut.end_offset);
        self.shared.durable_offset.set(before.durable_offset.min(cut.end_offset));
        self.shared.log_start_offset.set(before.log_start_offset.min(cut.end_offset));
        last.publish(Published { end_offset: cut.end_offset, size: cut.position });
        self.publish_segments(kept.to_vec());
        self.shared.generation.fetch_add(1, Ordering::SeqCst);
        before
    }

    /// Undoes [`Log::hide_from_readers`] after a copy has failed: no file has changed then.
    fn show_to_readers(&mut self, before: ReaderState) {
        self.active.publish(before.published);
        self.publish_segments(before.segments.to_vec());
        self.shared.log_end_offset.set(before.log_end_offset);
        self.shared.durable_offset.set(before.durable_offset);
        self.shared.log_start_offset.set(before.log_start_offset);
    }

    /// Truncates the file in place, durably. No reader holds a map of the removed bytes.
    fn truncate_in_place(&self, last: &Arc<Segment>, position: u64) -> Result<()> {
        let file = last.file(self.disk(), &self.environment.segment_cache)?;
        file.set_len(position)?;
        file.sync_data()?;
        last.set_dirty(false);
        Ok(())
    }

    /// Replaces the file by a copy of its remaining bytes. Readers that hold a map of the removed bytes keep the old file.
    fn replace_with_copy(&self, last: &Arc<Segment>, cut: &CutPoint) -> Result<()> {
        let file = last.file(self.disk(), &self.environment.segment_cache)?;
        let path = last.path(CLEANED);
        if let Err(error) = copy_to_new_file(self.disk(), &*file, 0..cut.position, &path) {
            remove_if_there(self.disk(), &path)?;
            return Err(error.into());
        }
        self.disk().rename(&path, &last.path(LOG))?;
        last.set_dirty(false);
        // No reader has mapped the new file yet.
        self.shared.mapped_end.set(cut.end_offset);
        Ok(())
    }

    fn remove_files(&self, segment: &Segment) -> Result<()> {
        for suffix in OF_SEGMENT {
            remove_if_there(self.disk(), &segment.path(suffix))?;
        }
        Ok(())
    }

    /// Removes files behind the segment `last` that do not belong to the log: those behind corruption, and that of a
    /// segment whose creation failed during a roll.
    fn remove_orphaned_files(&mut self, last: Offset) -> Result<()> {
        if self.integrity.take_corruption().is_some() | self.failed_roll_offset.take().is_some() {
            for entry in self.disk().list(&self.directory)? {
                let is_behind = |suffix| file_names::offset_of(&entry.name, suffix).is_some_and(|offset| offset > last);
                if OF_SEGMENT.into_iter().any(is_behind) {
                    self.disk().remove_file(&self.directory.join(&entry.name))?;
                }
            }
        }
        Ok(())
    }

    /// Lets the offsets from `offset` on be fetched from a replica that has compacted less.
    pub(super) fn remove_compaction_markers_above(&self, offset: Offset) -> Result<()> {
        let is_above = |marker: &Marker| matches!(marker, Marker::Compacted(it) if it.offsets.end > offset);
        Ok(Marker::void(self.disk(), &self.directory, is_above)?)
    }

    pub(super) fn remove_snapshots_above(&self, offset: Offset) -> Result<()> {
        for entry in self.disk().list(&self.directory)? {
            if file_names::offset_of(&entry.name, SNAPSHOT).is_some_and(|snapshot| snapshot > offset) {
                self.disk().remove_file(&self.directory.join(&entry.name))?;
            }
        }
        Ok(())
    }

    /// Opens the last segment again, because its file may have been replaced, and rebuilds the producers' state from the newest snapshot
    /// and the batches behind it.
    fn reopen_after_cut(&mut self, kept: &[Arc<Segment>], cut: &CutPoint) -> Result<()> {
        let (last, older) = kept.split_last().expect("a log keeps a segment");
        let environment = self.environment.clone();
        last.close_handles();
        let published = Published { end_offset: cut.end_offset, size: cut.position };
        let reopened = Segment::open(&*environment.disk, self.directory.clone(), last.base_offset(), published)?;
        reopened.trust_aborted_from(cut.end_offset);
        reopened.set_unverified(last.is_unverified() && cut.position > 0);
        let segments = [older, &[Arc::new(reopened)]].concat();
        let replayed = recovery::replay_published(&environment, &self.directory, &self.config, &segments)?;
        self.producers = replayed.producers;
        self.snapshot_offset = replayed.snapshot_offset;
        self.bytes_since_snapshot = replayed.bytes_since_snapshot;
        self.publish_segments(segments);
        self.active_age.forget_first_batch();
        Ok(())
    }
}

/// Marks the error of a step after files have changed. The log's state no longer fits them, even if the cause passes, as a full disk does.
fn half_removed(error: Error) -> Error {
    match error {
        Error::Disk(error) => Error::HalfRemoved(error),
        other => other,
    }
}
