//! [`WriteBack`]: syncs the segments that have entries in the journal's previous file, so that it can be recycled.
//!
//! The syncs keep pace with the file that is being written, a few at a time, so that no flush waits behind a burst of
//! them. If one job cannot keep up, several run side by side, and share the device's flushes. If they still fall
//! behind, one sync of the file system does the rest. They take no log's lock. The sync of a segment that was removed
//! from outside fails (`segment/written_file.rs`), so the journal keeps its entries.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use ottla_base::{Job, Lane, Offset};
use parking_lot::Mutex;

use super::Tail;
use crate::disk::file_by_name::FileByName;
use crate::disk::{self, Disk, File, FileSystem, sync_each, sync_together};
use crate::formats::file_names::{self, LOG};
use crate::formats::journal_marker::LogId;
use crate::segment::write_buffer::WriteBuffer;
use crate::segment::{Segment, WrittenFile};
use crate::{DirectoryFailure, DirectoryHealth, LogDirectory, LogEnvironment};

/// The most segments that one job syncs while the syncs keep pace.
const BATCH: usize = 16;

/// The jobs of the lane that are kept for `piece_writer.rs`, `write_behind.rs`, the two files of `extent.rs`, and background flushes.
const OTHER_JOBS: usize = 5;

/// The number of jobs over which few segments are spread. Each has megabytes to write, and a flush would wait behind a whole batch of them.
const JOBS_MIN: usize = 128;

/// The share of the current file that is filled when the last sync is due.
const DUE_AT: f64 = 0.85;

/// The share of the current file from which on the syncs are late.
const LATE_AT: f64 = 0.92;

/// Segments by log and base offset.
pub(super) type Segments = BTreeMap<(LogId, Offset), JournaledSegment>;

/// A segment that has entries in the journal.
#[derive(Clone, Debug)]
pub(super) struct JournaledSegment {
    environment: Arc<LogEnvironment>,
    path: PathBuf,
    /// Weak, so that the file of a deleted segment is closed.
    segment: Weak<Segment>,
    /// It may outlive the segment, and has journaled bytes that the file lacks.
    buffer: Arc<WriteBuffer>,
    /// The end of its last entry.
    len: u64,
    has_new_names: bool,
}

impl JournaledSegment {
    pub(super) fn of(tail: &Tail) -> JournaledSegment {
        JournaledSegment {
            environment: tail.environment.clone(),
            path: file_names::path(&tail.folder, tail.segment.base_offset(), LOG),
            segment: Arc::downgrade(&tail.segment),
            buffer: tail.segment.buffer.clone(),
            len: 0,
            has_new_names: false,
        }
    }

    /// Notes that `tail`, which is of this segment, has an entry.
    pub(super) fn add(&mut self, tail: &Tail) {
        self.len = self.len.max(tail.bytes.end);
        self.has_new_names |= tail.has_new_names;
    }

    /// The file, in a form whose sync fails if one of the writes so far was lost.
    fn file(&self) -> Arc<dyn File> {
        match self.segment.upgrade() {
            Some(segment) => WrittenFile::up_to(&self.environment, &segment, self.len.min(segment.published().size)),
            None => FileByName::open_when_used(self.environment.disk.clone(), self.path.clone()),
        }
    }

    fn on_synced(&self) {
        if let Some(segment) = self.segment.upgrade() {
            segment.on_synced(self.len.min(segment.published().size));
        }
    }
}

/// The syncs that must succeed before the journal's previous file is recycled.
#[derive(Debug)]
pub(super) struct WriteBack {
    disk: Arc<dyn Disk>,
    /// A handle of its own, because a failed write is reported once to each.
    file_system: Arc<dyn FileSystem>,
    directory: PathBuf,
    health: DirectoryHealth,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The segments that no job has taken yet.
    unsynced: Vec<JournaledSegment>,
    /// All segments of the previous file.
    all: Vec<JournaledSegment>,
    running_jobs: usize,
}

impl WriteBack {
    pub(super) fn new(directory: &LogDirectory) -> disk::Result<Arc<WriteBack>> {
        let (disk, health) = (directory.disk().clone(), directory.health().clone());
        let (file_system, directory) = (disk.file_system(directory.path())?, directory.path().to_owned());
        Ok(Arc::new(WriteBack { disk, file_system, directory, health, state: Mutex::default() }))
    }

    /// Takes on the `segments` of a file that is full. Those of the file before it must be [done](WriteBack::is_done).
    pub(super) fn begin(&self, segments: Segments) {
        let unsynced: Vec<_> = segments.into_values().collect();
        *self.state.lock() = State { all: unsynced.clone(), unsynced, running_jobs: 0 };
    }

    /// True if all segments are synced. A failed sync by anybody else may have been one of theirs, and is not reported again.
    pub(super) fn is_done(&self) -> bool {
        let state = self.state.lock();
        let is_synced = state.unsynced.is_empty() && state.running_jobs == 0;
        drop(state);
        is_synced && self.health.failure().is_none()
    }

    /// Returns the next job, if one is due now that the share `filled` of the current file is written.
    pub(super) fn next_job(self: &Arc<Self>, filled: f64) -> Option<Job> {
        self.job(|total, left| due_count(total, left, filled))
    }

    /// Syncs the next few segments on the caller's thread. Returns false if that has failed, or is up to other jobs.
    pub(super) fn hurry(self: &Arc<Self>) -> bool {
        let left = self.state.lock().unsynced.len();
        if let Some(job) = self.job(|total, left| (total / JOBS_MIN).clamp(1, BATCH).min(left)) {
            job()();
        }
        self.state.lock().unsynced.len() < left
    }

    /// Syncs the segments of the previous file and the `current` ones on the caller's thread, whatever the jobs do.
    pub(super) fn sync_all(&self, current: &Segments) -> disk::Result<()> {
        let mut segments = self.state.lock().all.clone();
        segments.extend(current.values().cloned());
        // A job may be about to take the error that the shared handle reports once, so each file is synced.
        segments.chunks(BATCH).try_for_each(|batch| self.sync(batch))
    }

    /// Returns a job for as many segments as `count` makes of the numbers of all and of the unsynced ones.
    fn job(self: &Arc<Self>, count: impl FnOnce(usize, usize) -> usize) -> Option<Job> {
        let mut state = self.state.lock();
        let left = state.unsynced.len();
        let count = count(state.all.len(), left);
        let jobs_max = if count == BATCH { Lane::WRITE_BACK_JOBS_MAX - OTHER_JOBS } else { 1 };
        if count == 0 || state.running_jobs >= jobs_max {
            return None;
        }
        state.running_jobs += 1;
        let segments = state.unsynced.split_off(left - count);
        let this = self.clone();
        Some(Box::new(move || {
            let synced = this.sync(&segments);
            if let Some(error) = synced.as_ref().err().filter(|error| !error.is_out_of_descriptors()) {
                // At once, because a flush of the same segment would not see the error.
                this.health.mark_failed(DirectoryFailure::SyncFailed(error.clone()));
            }
            Box::new(move || this.finish(if synced.is_ok() { Vec::new() } else { segments }))
        }))
    }

    fn sync(&self, segments: &[JournaledSegment]) -> disk::Result<()> {
        segments.iter().try_for_each(|segment| segment.buffer.drain_below(segment.len))?;
        let files: Vec<_> = segments.iter().map(JournaledSegment::file).collect();
        if files.len() > BATCH {
            sync_together(&*self.disk, &*self.file_system, &files, &[])?;
            if self.file_system.can_sync() {
                segments.iter().for_each(JournaledSegment::on_synced);
            }
        } else {
            disk::start_write_back(&files);
            sync_each(&*self.disk, &files, &[])?;
        }

        let mut folders = BTreeSet::new();
        for JournaledSegment { path, has_new_names, .. } in segments {
            // A segment that is gone must stay gone: a crash would bring it back without the journaled bytes.
            let is_gone = self.disk.entry(path)?.is_none();
            if is_gone {
                folders.insert(self.directory.clone());
            }
            if is_gone || *has_new_names {
                folders.extend(path.parent().map(Path::to_owned));
            }
        }
        sync_each(&*self.disk, &[], &Vec::from_iter(folders))
    }

    /// Ends a job, and takes back the segments that it has failed to sync.
    fn finish(&self, unsynced: Vec<JournaledSegment>) {
        let mut state = self.state.lock();
        state.running_jobs -= 1;
        state.unsynced.extend(unsynced);
        drop(state);
        self.health.notify_listeners();
    }
}

/// The number of segments to sync next, if `left` of `total` are unsynced and the share `filled` of the current file is written.
fn due_count(total: usize, left: usize, filled: f64) -> usize {
    let due = (total as f64 * filled / DUE_AT) as usize + 1;
    match due.saturating_sub(total - left) {
        0 => 0,
        _ if filled >= LATE_AT => left,
        behind => behind.max(total / JOBS_MIN).min(BATCH).min(left),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_segments_are_synced_one_by_one_unless_they_fall_behind() {
        assert_eq!([10, 100, 1_000, 10_000].map(|total| due_count(total, total, 0.0)), [1, 1, 7, BATCH]);
        assert_eq!([0.0, 0.01, 0.05, 0.5, LATE_AT].map(|filled| due_count(100, 99, filled)), [0, 1, 5, BATCH, 99]);
        assert_eq!(due_count(100, 0, 1.0), 0);
    }
}
