//! Closing: makes everything durable that a clean start reads. It takes a few steps, between which the caller syncs, so that one sync can
//! serve thousands of logs.

use super::Log;
use crate::disk::{self, file_len};
use crate::error::Result;
use crate::flush::FlushPlan;
use crate::formats::file_names::LOG;
use crate::formats::marker::{ClosedMarker, Marker};
use crate::formats::survey::Survey;

impl Log {
    /// Makes the log durable, including what a clean start reads: complete indexes, a producer snapshot at the log end offset and the
    /// leader epochs.
    ///
    /// Blocks for the syncs. On return the durable offset is the log end offset; the owner then writes the checkpoints and the marker of a
    /// clean shutdown. To close many logs with one sync, use [`Log::closing_flush`] instead.
    pub fn close(&mut self) -> Result<()> {
        while let Some(plan) = self.closing_flush()? {
            self.sync(plan)?;
        }
        Ok(())
    }

    /// Returns the next flush that closing the log needs. After it the caller calls [`Log::on_flushed`] and then this again. Returns `None`
    /// once the log is closed and everything is durable.
    pub fn closing_flush(&mut self) -> Result<Option<FlushPlan>> {
        self.seal_active()?;
        if self.active.is_dirty() {
            self.dirty_files.add_segment(&self.active);
        }
        if let Some(plan) = self.begin_flush() {
            return Ok(Some(plan));
        }

        self.write_indexes()?;
        self.take_snapshot()?;
        self.deferred.add_epochs();
        let plan = self.try_begin_deferred_flush()?;
        if plan.is_none() {
            self.segments().iter().try_for_each(|segment| segment.schedule_rebuild(self.disk()))?;
            self.active.close_handles();
        }
        Ok(plan)
    }

    /// Notes in the directory of this closed log where it has ended. That needs no sync, because an outdated note only raises a
    /// doubt. Errors: `Disk`.
    pub fn mark_as_closed(&self) -> Result<()> {
        let Some(new) = self.closed_marker().map(Marker::Closed) else { return Ok(()) };
        match Survey::read(self.disk(), &self.directory)?.closed.map(Marker::Closed) {
            Some(old) if old == new => Ok(()),
            Some(old) => Ok(self.disk().rename(&old.path(&self.directory), &new.path(&self.directory))?),
            None => Ok(new.create(self.disk(), &self.directory)?),
        }
    }

    fn closed_marker(&self) -> Option<ClosedMarker> {
        Some(ClosedMarker { leader_epoch: self.latest_epoch()?, end_offset: self.log_end_offset() })
    }

    /// Gives the active segment's file exactly the published bytes. A failed append may have left more, which a start would take for a torn
    /// batch, or for one whose offsets the next segment has too.
    ///
    /// Errors: `Disk`, also if the file is no longer in its folder although its handle still works.
    pub(super) fn seal_active(&mut self) -> Result<()> {
        self.drain_write_buffer()?;
        self.active.expect_file(self.topic_id());
        self.active.check_presence(&self.environment, None)?;
        let size = self.active.published().size;
        let path = self.active.path(LOG);
        let len = file_len(self.disk(), &path)?.ok_or_else(|| disk::Error::not_found("finish", &path))?;
        if self.corrupt_at().is_none() && len != size {
            self.active.file(self.disk(), &self.environment.segment_cache)?.set_len(size)?;
            self.active.set_dirty(true);
            self.dirty_files.add_segment(&self.active);
        }
        Ok(())
    }
}
