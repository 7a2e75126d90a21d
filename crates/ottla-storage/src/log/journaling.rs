//! The log's part in the journal: it keeps its [`Marker`], and syncs its segments before it lets the marker void their entries.

use std::sync::Arc;

use ottla_base::Offset;

use super::Log;
use crate::disk::{self, Open, remove_if_there};
use crate::error::{Error, Result};
use crate::journal::marker::{LogId, Marker};
use crate::segment::Segment;

/// The marker in a log's folder.
#[derive(Debug, Default)]
pub(super) struct Journaling {
    /// The marker under which the log is journaled. Its name may not be durable yet.
    marker: Option<Marker>,
    /// Markers that are out of use, and whose removal is not known to be durable.
    void: Vec<Marker>,
}

impl Journaling {
    pub(super) fn found(mut markers: Vec<Marker>) -> Journaling {
        Journaling { marker: markers.pop(), void: markers }
    }

    /// False if the marker would keep entries out of the segment at `base_offset`, as after the removal of later segments.
    pub(super) fn admits(&self, base_offset: Offset) -> bool {
        self.marker.is_none_or(|marker| marker.from <= base_offset)
    }

    pub(super) fn log_id(&self) -> Option<LogId> {
        self.marker.map(|marker| marker.log_id)
    }
}

impl Log {
    /// Lets a flusher with a journal use it for this log, after the next flush. Does nothing if that is so already. If the marker cannot be
    /// created, flushes sync the segments.
    pub fn join_journal(&mut self) {
        if self.journaling.marker.is_some() {
            return;
        }
        let marker = Marker { log_id: LogId(self.environment.entropy.next_u64()), from: self.active.base_offset() };
        match self.disk().open(&marker.path(&self.directory), Open::CreateNew) {
            Ok(_) => {
                self.journaling.marker = Some(marker);
                self.dirty_files.mark_folder();
            }
            Err(error) => tracing::debug!(%error, "failed to create journal marker; syncing segments instead"),
        }
    }

    /// True if `segment` has bytes that may be durable only in the journal, or not at all.
    pub(super) fn is_unsynced(&self, segment: &Arc<Segment>) -> bool {
        segment.is_dirty()
            && (Arc::ptr_eq(segment, &self.active) || self.dirty_files.has_segment(segment.base_offset()))
    }

    /// Syncs the segments and voids the log's entries in the journal, durably. Errors: `Sync`, `Disk`.
    pub(super) fn leave_journal(&mut self) -> Result<()> {
        let has_marker = self.journaling.marker.is_some() || !self.journaling.void.is_empty();
        let segments = self.segments();
        for segment in segments.iter().filter(|it| self.is_unsynced(it) && (has_marker || it.needs_read_back())) {
            segment.sync(&self.environment).map_err(Error::Sync)?;
        }
        if !has_marker {
            return Ok(());
        }
        self.renew_marker()?;
        self.journaling
            .void
            .iter()
            .try_for_each(|marker| remove_if_there(self.disk(), &marker.path(&self.directory)))?;
        self.disk().sync_dir(&self.directory).map_err(Error::Sync).inspect_err(|_| self.dirty_files.mark_folder())?;
        self.journaling.void.clear();
        Ok(())
    }

    /// Gives the marker a new log id. It is not removed, so that a replay can take a missing marker for a fault.
    fn renew_marker(&mut self) -> disk::Result<()> {
        let Some(old) = self.journaling.marker else { return Ok(()) };
        let new = Marker { log_id: LogId(self.environment.entropy.next_u64()), from: Offset::ZERO };
        match self.disk().rename(&old.path(&self.directory), &new.path(&self.directory)) {
            Ok(()) => self.journaling.marker = Some(new),
            Err(error) if error.is_no_space() || error.is_not_found() => {
                self.journaling.void.extend(self.journaling.marker.take());
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Voids the entries of the segments below `offset`, which must be synced. That is durable after the next sync of the folder.
    pub(super) fn leave_journal_below(&mut self, offset: Offset) -> disk::Result<()> {
        self.journaling
            .void
            .iter()
            .try_for_each(|marker| remove_if_there(self.disk(), &marker.path(&self.directory)))?;
        let Some(old) = self.journaling.marker.filter(|marker| marker.from < offset) else { return Ok(()) };
        let new = Marker { from: offset, ..old };
        self.disk().rename(&old.path(&self.directory), &new.path(&self.directory))?;
        self.journaling.marker = Some(new);
        Ok(())
    }
}
