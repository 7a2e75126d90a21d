//! [`Deferred`]: the syncs that rolls and producer snapshots need, and that no acknowledgement waits for.
//!
//! Recovery trusts the indexes and the leader epochs below a snapshot. So a snapshot waits in memory until those are durable:
//!
//! 1. The closed segments, the indexes and, if the epochs have changed, a temporary file with them are synced.
//! 2. That file is renamed, and the directory synced.
//! 3. The snapshot is written and synced.
//!
//! Each step is one flush. It changes files only while it begins, under the owner's lock. A crash before the end costs a longer recovery.
//! A truncation or a deletion first [settles](Log::settle) the log, which takes all steps. A compaction waits for them.

use std::collections::{BTreeMap, VecDeque};
use std::ops::{DerefMut, Range};
use std::sync::Arc;

use ottla_base::Offset;

use super::Log;
use super::durability::NamesSynced;
use super::epochs::LeaderEpochs;
use crate::disk::file_by_name::FileByName;
use crate::disk::{self, File, remove_if_there, rename_temporary, write_temporary};
use crate::error::{Error, Result};
use crate::flush::{FlushKind, FlushPlan, FlushTicket};
use crate::formats::file_names::{self, EPOCHS, SNAPSHOT};
use crate::producers::snapshot_file;
use crate::segment::{Segment, WrittenFile};

/// The most snapshots that wait in memory. A log that rolls faster than its disk syncs then settles in the append.
const SNAPSHOTS_MAX: usize = 32;

/// The unsynced bytes of a cached log from which on their write-back is started.
const WRITE_BEHIND_BYTES: u64 = 128 << 10;

const PAGE_BYTES: u64 = 4096;

/// The deferred work of one log.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    /// The snapshots that are not written yet, oldest first.
    snapshots: VecDeque<(Offset, Vec<u8>)>,
    /// The number of them whose indexes and epochs are durable.
    ready_count: usize,
    /// True until the file of the epochs is known to be current.
    needs_epochs: bool,
    /// The epochs that the temporary file has, durably.
    epochs_to_rename: Option<LeaderEpochs>,
    unsynced: DeferredFiles,
    step: Option<Step>,
    /// The written snapshots that begin no segment; `None` if only the directory can tell.
    pub(super) inner_snapshots: Option<Vec<Offset>>,
    /// True if the next background flush should make the records durable too.
    wants_records: bool,
}

#[derive(Debug, Default)]
struct DeferredFiles {
    /// The segments whose indexes are written. The closed ones are synced too.
    segments: BTreeMap<Offset, Arc<Segment>>,
    snapshots: Vec<Offset>,
    has_names: bool,
}

/// The flush under way.
#[derive(Debug)]
struct Step {
    ticket: FlushTicket,
    unsynced: DeferredFiles,
    closed: Vec<Arc<Segment>>,
    names: NamesSynced,
    /// The content of the temporary file that it syncs.
    epochs: Option<LeaderEpochs>,
    /// The number of snapshots that can be written after it.
    readied_count: usize,
}

impl Deferred {
    /// Has the indexes of `segment` synced, and its file too once it is closed.
    pub(super) fn add_segment(&mut self, segment: &Arc<Segment>) {
        self.unsynced.segments.insert(segment.base_offset(), segment.clone());
    }

    /// Has the directory synced.
    pub(super) fn add_names(&mut self) {
        self.unsynced.has_names = true;
    }

    /// Has the file of the epochs brought up to date.
    pub(super) fn add_epochs(&mut self) {
        self.needs_epochs = true;
    }

    /// The offset of the oldest snapshot that is not written yet.
    pub(super) fn first_snapshot(&self) -> Option<Offset> {
        self.snapshots.front().map(|(offset, _)| *offset)
    }

    pub(super) fn has_segment(&self, base_offset: Offset) -> bool {
        let in_flight = self.step.iter().map(|step| &step.unsynced);
        in_flight.chain([&self.unsynced]).any(|unsynced| unsynced.segments.contains_key(&base_offset))
    }

    fn has_work(&self) -> bool {
        let DeferredFiles { segments, snapshots, has_names } = &self.unsynced;
        !self.snapshots.is_empty() || self.needs_epochs || !segments.is_empty() || !snapshots.is_empty() || *has_names
    }

    /// Makes the files of the flush under way unsynced again.
    fn abandon_step(&mut self) {
        let Some(Step { unsynced, .. }) = self.step.take() else { return };
        self.unsynced.segments.extend(unsynced.segments);
        self.unsynced.snapshots.extend(unsynced.snapshots);
        self.unsynced.has_names = true;
    }
}

impl Log {
    /// True if [`Log::begin_background_flush`] has something to do. `is_cached` is true if no flush follows the log's appends.
    pub fn needs_background_flush(&self, is_cached: bool) -> bool {
        let unwritten = self.unwritten_back();
        let is_behind = is_cached && unwritten.end - unwritten.start >= WRITE_BEHIND_BYTES;
        is_behind || self.deferred.wants_records || (self.deferred.step.is_none() && self.deferred.has_work())
    }

    /// Has the next background flush make the records durable.
    pub fn defer_flush(&mut self) {
        self.deferred.wants_records = true;
    }

    /// Returns the next flush for which nobody waits. It can be under way beside one of [`Log::begin_flush`].
    pub fn begin_background_flush(&mut self, is_cached: bool) -> Option<FlushPlan> {
        // A step that is still under way has failed for lack of descriptors, or is replaced.
        self.deferred.abandon_step();
        if std::mem::take(&mut self.deferred.wants_records)
            && !self.dirty_files.is_flush_awaited()
            && let Some(plan) = self.begin_flush_of(FlushKind::Background)
        {
            return Some(plan);
        }

        let plan = self.begin_deferred_flush();
        if !is_cached {
            return plan;
        }

        let bytes = self.unwritten_back();
        self.active.on_written_back(bytes.end);
        let write_behind = self.active.open_file().filter(|_| !bytes.is_empty()).map(|file| (file, bytes));
        let plan = plan.unwrap_or_else(|| FlushPlan::new(self.new_ticket(FlushKind::Deferred), Vec::new(), Vec::new()));
        Some(FlushPlan { write_behind, ..plan })
    }

    /// The whole pages of the active segment that are not on their way to the disk. The next append dirties the last one again.
    fn unwritten_back(&self) -> Range<u64> {
        let start = self.active.written_back_len();
        start..start.max(self.active.written_len() / PAGE_BYTES * PAGE_BYTES)
    }

    /// Does all deferred work on the caller's thread. Errors: `Sync`.
    pub(crate) fn settle(&mut self) -> Result<()> {
        while let Some(plan) = self.begin_deferred_flush() {
            let synced = plan.sync(self.disk());
            self.end_step(plan.ticket, synced)?;
        }
        Ok(())
    }

    /// Does the deferred work of the segments below `offset` on the caller's thread. The log's `lock` is not held during the syncs.
    /// Errors: `Sync`.
    pub fn settle_below<Guard: DerefMut<Target = Log>>(lock: impl Fn() -> Guard, offset: Offset) -> Result<()> {
        let mut log = lock();
        let disk = log.environment.disk.clone();
        while log.is_unsettled_below(offset)
            && let Some(plan) = log.begin_deferred_flush()
        {
            drop(log);
            let synced = plan.sync(&*disk);
            log = lock();
            log.end_step(plan.ticket, synced)?;
        }
        Ok(())
    }

    fn end_step(&mut self, ticket: FlushTicket, synced: disk::Result<()>) -> Result<()> {
        match synced {
            Ok(()) => self.on_deferred_flushed(ticket),
            Err(_) => self.deferred.abandon_step(),
        }
        synced.map_err(Error::Sync)
    }

    /// True if a segment below `offset` has deferred work, or the snapshot at its end is not written yet.
    pub fn is_unsettled_below(&self, offset: Offset) -> bool {
        let segments = self.segments();
        let mut older = segments.iter().take_while(|segment| segment.base_offset() < offset);
        self.deferred.first_snapshot().is_some_and(|first| first <= offset)
            || older.any(|segment| self.deferred.has_segment(segment.base_offset()))
    }

    /// Settles if too many snapshots wait. Errors: `Sync`.
    pub(super) fn bound_deferred(&mut self) -> Result<()> {
        if self.deferred.snapshots.len() >= SNAPSHOTS_MAX { self.settle() } else { Ok(()) }
    }

    /// Takes a producer snapshot at the log end offset, and writes the indexes that it will vouch for.
    pub(super) fn take_snapshot(&mut self) -> Result<()> {
        let offset = self.log_end_offset();
        let newest = self.deferred.snapshots.back().map_or(self.snapshot_offset, |(offset, _)| *offset);
        if newest == offset {
            // This snapshot exists already. It may be the only source for producers whose batches are deleted, and a rewrite would put it
            // at risk.
            return Ok(());
        }

        self.write_indexes()?;
        self.deferred.snapshots.push_back((offset, self.producers.to_snapshot()));
        self.deferred.add_epochs();
        self.bytes_since_snapshot = 0;
        Ok(())
    }

    /// Writes the active segment's indexes, with its largest timestamp. Returns true if they have changed.
    pub(super) fn write_indexes(&mut self) -> Result<bool> {
        let have_changed = self.active.write_indexes(self.disk(), true)?;
        if have_changed {
            self.deferred.add_segment(&self.active);
        }
        Ok(have_changed)
    }

    /// Like [`Log::try_begin_deferred_flush`], but gives the snapshots up after an error. Without them a recovery only has to read more.
    fn begin_deferred_flush(&mut self) -> Option<FlushPlan> {
        self.try_begin_deferred_flush().unwrap_or_else(|error| {
            self.report_failed_snapshot(&error);
            self.deferred.snapshots.clear();
            self.deferred.ready_count = 0;
            self.deferred.needs_epochs = false;
            self.plan_step(None)
        })
    }

    pub(super) fn report_failed_snapshot(&self, error: &Error) {
        tracing::warn!(
            code = "producer-snapshot-failed",
            directory = %self.directory.display(),
            %error,
            "failed to write producer snapshot"
        );
    }

    /// Begins the next step, and replaces the one under way. Returns `None` if all is done. Errors: `Disk`.
    pub(super) fn try_begin_deferred_flush(&mut self) -> Result<Option<FlushPlan>> {
        self.deferred.abandon_step();
        self.write_ready_snapshots()?;

        if let Some(epochs) = self.deferred.epochs_to_rename.take() {
            rename_temporary(self.disk(), &self.directory.join(EPOCHS))?;
            self.epochs_on_file = epochs;
            self.deferred.add_names();
        }

        let epochs = if self.deferred.needs_epochs { self.epochs_to_persist() } else { None };
        self.deferred.needs_epochs = epochs.is_some();
        let temporary = match epochs {
            Some(epochs) => Some((self.write_temporary_epochs(&epochs)?, epochs)),
            None => None,
        };
        Ok(self.plan_step(temporary))
    }

    fn write_temporary_epochs(&self, epochs: &LeaderEpochs) -> disk::Result<Arc<dyn File>> {
        let path = write_temporary(self.disk(), &self.directory.join(EPOCHS), &epochs.encode())?;
        Ok(FileByName::written_whole(self.environment.disk.clone(), path))
    }

    fn plan_step(&mut self, temporary: Option<(Arc<dyn File>, LeaderEpochs)>) -> Option<FlushPlan> {
        if !self.deferred.has_work() {
            return None;
        }
        let (temporary, epochs) = temporary.unzip();
        let mut unsynced = std::mem::take(&mut self.deferred.unsynced);
        let readied_count = if epochs.is_none() { self.deferred.snapshots.len() } else { 0 };
        if readied_count > 0 {
            // A recovery may have rebuilt indexes that no flush has synced yet.
            unsynced.segments.extend(self.dirty_files.indexed_segments().map(|it| (it.base_offset(), it.clone())));
        }

        let is_closed_and_dirty = |segment: &&Arc<Segment>| segment.is_dirty() && !Arc::ptr_eq(segment, &self.active);
        let closed = Vec::from_iter(unsynced.segments.values().filter(is_closed_and_dirty).cloned());
        let snapshot_at = |offset: &Offset| {
            let path = file_names::path(&self.directory, *offset, SNAPSHOT);
            FileByName::written_whole(self.environment.disk.clone(), path)
        };

        let mut files = Vec::from_iter(closed.iter().map(|segment| WrittenFile::of(&self.environment, segment)));
        files.extend(unsynced.segments.values().flat_map(|segment| self.index_files(segment)));
        files.extend(unsynced.snapshots.iter().map(snapshot_at));
        files.extend(temporary);

        let ticket = self.new_ticket(FlushKind::Deferred);
        let names = self.names_to_sync();
        self.deferred.step = Some(Step { ticket, unsynced, closed, names, epochs, readied_count });
        Some(FlushPlan::new(ticket, files, vec![self.directory.to_path_buf()]))
    }

    /// Ends the step of `ticket`, unless another one has replaced it.
    pub(super) fn on_deferred_flushed(&mut self, ticket: FlushTicket) {
        let Some(step) = self.deferred.step.take_if(|step| step.ticket == ticket) else { return };
        for segment in step.closed {
            segment.on_synced(segment.published().size);
            segment.set_dirty(false);
        }
        self.dirty_files.on_names_synced(step.names);
        self.deferred.epochs_to_rename = step.epochs;
        self.deferred.ready_count = step.readied_count;
    }

    fn write_ready_snapshots(&mut self) -> Result<()> {
        while self.deferred.ready_count > 0 {
            let (offset, bytes) = &self.deferred.snapshots[0];
            let offset = *offset;
            snapshot_file::write_encoded(self.disk(), &self.directory, offset, bytes)?;

            self.deferred.snapshots.pop_front();
            self.deferred.ready_count -= 1;
            self.deferred.unsynced.snapshots.push(offset);
            let previous = std::mem::replace(&mut self.snapshot_offset, offset);
            self.forget_snapshots_except([previous, offset])?;
        }
        Ok(())
    }

    /// Removes the snapshots that no recovery can need. Those at the start of a segment stay, and the `newest` two, because the last may
    /// not be durable yet.
    fn forget_snapshots_except(&mut self, newest: [Offset; 2]) -> Result<()> {
        let mut inner = match self.deferred.inner_snapshots.take() {
            Some(known) => [known, vec![newest[1]]].concat(),
            None => self.file_offsets(SNAPSHOT)?,
        };
        let segments = self.segments();
        inner.retain(|offset| segments.binary_search_by_key(offset, |segment| segment.base_offset()).is_err());

        for offset in inner.extract_if(.., |offset| !newest.contains(offset)) {
            // Retention may have removed it meanwhile.
            remove_if_there(self.disk(), &file_names::path(&self.directory, offset, SNAPSHOT))?;
        }
        self.deferred.inner_snapshots = Some(inner);
        Ok(())
    }
}
