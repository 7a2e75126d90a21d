//! [`Journaling`]: a log's [`Marker`], which decides which of its entries in the journal count. The log syncs its
//! segments before it voids their entries.

use std::path::Path;

use ottla_base::Offset;

use super::DirtyFiles;
use crate::disk::{self, Disk, Open, remove_if_there};
use crate::environment::LogEnvironment;
use crate::error::{Error, Result};
use crate::formats::journal_marker::{LogId, Marker};

/// The marker in a log's directory.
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

    /// False if the marker would keep entries out of the segment at `base_offset`, as after the removal of later
    /// segments.
    pub(super) fn admits(&self, base_offset: Offset) -> bool {
        self.marker.is_none_or(|marker| marker.from <= base_offset)
    }

    pub(super) fn log_id(&self) -> Option<LogId> {
        self.marker.map(|marker| marker.log_id)
    }

    pub(super) fn has_marker(&self) -> bool {
        self.marker.is_some() || !self.void.is_empty()
    }

    /// Creates a marker for the segments that begin at `from` or later, unless one is in use.
    pub(super) fn join(
        &mut self,
        environment: &LogEnvironment,
        directory: &Path,
        from: Offset,
        dirty: &mut DirtyFiles,
    ) {
        if self.marker.is_some() {
            return;
        }
        let marker = Marker { log_id: LogId(environment.entropy.next_u64()), from };
        match environment.disk.open(&marker.path(directory), Open::CreateNew) {
            Ok(_) => {
                self.marker = Some(marker);
                dirty.mark_folder();
            }
            Err(error) => tracing::debug!(%error, "failed to create journal marker; syncing segments instead"),
        }
    }

    /// Voids all entries, durably. The segments must be synced. Errors: `Sync`, `Disk`.
    pub(super) fn void_all(
        &mut self,
        environment: &LogEnvironment,
        directory: &Path,
        dirty: &mut DirtyFiles,
    ) -> Result<()> {
        if !self.has_marker() {
            return Ok(());
        }
        let disk = &*environment.disk;
        self.renew_marker(environment, directory)?;
        self.void.iter().try_for_each(|marker| remove_if_there(disk, &marker.path(directory)))?;
        disk.sync_dir(directory).map_err(Error::Sync).inspect_err(|_| dirty.mark_folder())?;
        self.void.clear();
        Ok(())
    }

    /// Gives the marker a new log id. It is not removed, so that a replay can take a missing marker for a fault.
    fn renew_marker(&mut self, environment: &LogEnvironment, directory: &Path) -> disk::Result<()> {
        let Some(old) = self.marker else { return Ok(()) };
        let new = Marker { log_id: LogId(environment.entropy.next_u64()), from: Offset::ZERO };
        match environment.disk.rename(&old.path(directory), &new.path(directory)) {
            Ok(()) => self.marker = Some(new),
            Err(error) if error.is_no_space() || error.is_not_found() => self.void.extend(self.marker.take()),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Voids the entries of the segments below `offset`, which must be synced. That is durable after the next sync of
    /// the directory.
    pub(super) fn void_below(&mut self, disk: &dyn Disk, directory: &Path, offset: Offset) -> disk::Result<()> {
        self.void.iter().try_for_each(|marker| remove_if_there(disk, &marker.path(directory)))?;
        let Some(old) = self.marker.filter(|marker| marker.from < offset) else { return Ok(()) };
        let new = Marker { from: offset, ..old };
        disk.rename(&old.path(directory), &new.path(directory))?;
        self.marker = Some(new);
        Ok(())
    }
}
