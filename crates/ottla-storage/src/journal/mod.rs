//! [`Journal`]: makes small appends to any number of logs durable with one write and one sync.
//!
//! Segments stay the truth. An append goes to its segment's page cache or write buffer; a flush then copies the new bytes of all logs into
//! one *group* of the journal, and syncs only that. The segments are synced later, and a start after a crash writes the groups back into
//! them before any log is opened. It also creates a segment whose name the crash has lost. So to the rest of the crate, journaled records
//! are as durable as synced ones.
//!
//! ```text
//!   journal-0   |=========================|   full: its segments are being synced, at the pace at which the other file fills
//!   journal-1   |==========>              |   being written; then `journal-0` is recycled
//! ```
//!
//! - `group.rs`: the format. `writer.rs`: the two files. `write_back.rs`: the syncs of segments. `replay.rs`: the start after a crash.
//! - `piece_writer.rs`: writes buffered records to their segments. `write_behind.rs`: keeps the segments' dirty pages few.
//! - `extent.rs`: grows and empties a file. `names.rs`: renames the files.
//! - `scan.rs`, `targets.rs`, `runs.rs`: the groups, the partitions and the bytes of a replay.
//! - `formats/journal_marker.rs`: ties entries to a log's folder, so that a replay never brings back what was truncated, compacted or
//!   deleted.
//!
//! The files are created at the first small flush and removed at a clean stop. They count only while the directory's manifest names
//! their id. If the journal cannot take a
//! group, for lack of disk space or because the segments' syncs lag, the flusher syncs the segments instead.

mod extent;
mod group;
mod names;
mod piece_writer;
mod replay;
mod runs;
mod scan;
mod targets;
mod write_back;
mod write_behind;
mod writer;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_base::{Entropy, Instant, Job};
use ottla_records::{CRC_COVERED_FROM, Header};
use parking_lot::Mutex;

use self::extent::Extent;
use self::writer::Writer;
use crate::directory::journal_files::JournalId;
use crate::disk::{self, Cause, File, remove_if_there};
use crate::formats::journal_marker::LogId;
use crate::segment::Segment;
use crate::{DirectoryFailure, LogDirectory, LogEnvironment, ReplaceError};

pub use replay::Replayed;

/// The journal takes at most this fraction of its file system.
const SHARE_MAX: u64 = 32;

/// The size below which a journal is not worth its files, in bytes.
const BYTES_MIN: u64 = 32 << 10;

/// The time after which a journal that could not be created is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The bytes at the end of a segment that are not durable yet.
#[derive(Debug)]
pub struct Tail {
    pub(crate) log_id: LogId,
    pub(crate) folder: Arc<Path>,
    pub(crate) environment: Arc<LogEnvironment>,
    pub(crate) segment: Arc<Segment>,
    pub(crate) file: Arc<dyn File>,
    pub(crate) bytes: Range<u64>,
    /// True if the name of the segment or of its fingerprint may not be durable.
    pub(crate) has_new_names: bool,
}

impl Tail {
    pub(crate) fn len(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }

    /// Copies the bytes into `buffer`, which has their length.
    fn read(&self, buffer: &mut [u8]) -> disk::Result<()> {
        let position = self.bytes.start;
        let is_copied = self.segment.buffer.copy(buffer, position)
            || self.segment.recent.lock().as_ref().is_some_and(|it| it.read_exact_at(buffer, position));
        if is_copied {
            return Ok(());
        }
        self.file.read_exact_at(buffer, position)?;
        // After a lost write the file shows other bytes, for which the group's CRC would then vouch.
        if are_intact(buffer) { Ok(()) } else { Err(disk::Error::new("read back", &self.folder, Cause::Corrupt)) }
    }
}

fn are_intact(mut batches: &[u8]) -> bool {
    while let Ok(header) = Header::read(batches)
        && let Some((batch, rest)) = batches.split_at_checked(header.size_in_bytes())
        && batch.get(CRC_COVERED_FROM..).is_some_and(|covered| crc32c::crc32c(covered) == header.crc)
    {
        batches = rest;
    }
    batches.is_empty()
}

/// The state of an erasure, which removes all earlier entries from the journal's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Erasure {
    /// Call [`Journal::erase`] again.
    Incomplete,
    /// Call it again after a pause: segments are being synced, or disk space or file descriptors are lacking.
    Blocked,
    /// The entries are gone, or the directory is offline.
    Done,
}

/// The journal of one log directory.
#[derive(Debug)]
pub struct Journal {
    directory: Weak<LogDirectory>,
    bytes_max: u64,
    id: JournalId,
    /// Taken by the directory's one flush, and by an erasure and the shutdown, which write to the same files.
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    Absent { retry_at: Instant },
    Open(Box<Writer>),
    Closed,
}

impl Journal {
    /// Returns a journal of at most `bytes_max` (`log.journal.bytes`) for `directory`, and removes the journal of the previous run. That
    /// one must have been [replayed](Journal::replay) into all partitions.
    pub fn start(directory: &Arc<LogDirectory>, bytes_max: u64, entropy: &dyn Entropy) -> Journal {
        if let Err(error) = Journal::discard(directory) {
            // It does no harm: a second replay would write the same bytes again.
            tracing::debug!(%error, "failed to remove the replayed journal");
        }
        let bytes_max = if directory.file_system().is_in_memory() { 0 } else { bytes_max };
        let state = Mutex::new(State::Absent { retry_at: Instant::default() });
        Journal { directory: Arc::downgrade(directory), bytes_max, id: JournalId::random(entropy), state }
    }

    /// False if the setting turns the journal off, or if the directory is in memory, where syncs are free.
    pub fn is_enabled(&self) -> bool {
        self.bytes_max >= BYTES_MIN
    }

    /// Ends all writes to the journal, and leaves its files as they are.
    pub(crate) fn freeze(&self) {
        *self.state.lock() = State::Closed;
    }

    /// Removes the journal for good. The segments of all logs must be synced. Errors: the directory is offline or full, and keeps it.
    pub fn close(&self) -> Result<(), ReplaceError> {
        self.freeze();
        self.directory.upgrade().map_or(Ok(()), |directory| Journal::discard(&directory))
    }

    /// Makes the journal in `directory` count no longer, durably, and removes its files. Errors: the directory is offline or full.
    pub fn discard(directory: &LogDirectory) -> Result<(), ReplaceError> {
        directory.set_journal_id(None)?;
        let remove = |path: &PathBuf| remove_if_there(&**directory.disk(), path);
        paths(directory).iter().try_for_each(remove).map_err(ReplaceError::NotNow)
    }

    /// A count that rises by one while new entries overwrite all that the journal has. May wait for a flush.
    pub fn turnover(&self) -> f64 {
        match &*self.state.lock() {
            // The current file is overwritten to its end only after the other one.
            State::Open(writer) => writer.files_written() / 3.0,
            State::Absent { .. } | State::Closed => 0.0,
        }
    }

    /// Begins to erase the entries that the journal has now, and takes the first step. Blocks.
    pub fn begin_erasure(&self) -> Erasure {
        if let State::Open(writer) = &mut *self.state.lock() {
            writer.begin_erasure();
        }
        self.erase()
    }

    /// Takes the next step of an erasure: syncs a few segments, or empties a file. Flushes go on meanwhile. Blocks. An
    /// error takes the directory offline.
    pub fn erase(&self) -> Erasure {
        let online = self.directory.upgrade().filter(|directory| directory.health().failure().is_none());
        let mut state = self.state.lock();
        let (Some(directory), State::Open(writer)) = (online, &mut *state) else { return Erasure::Done };
        if let Some(write_back) = writer.write_back_before_erasure() {
            drop(state);
            return if write_back.hurry() { Erasure::Incomplete } else { Erasure::Blocked };
        }
        if let Some(extent) = writer.begin_emptying() {
            drop(state);
            return self.empty(&directory, &extent);
        }
        let erasure = writer.erase().unwrap_or_else(|error| {
            // Under the lock, so that no flush is acknowledged behind a group that has failed.
            directory.health().mark_failed(DirectoryFailure::SyncFailed(error));
            Erasure::Done
        });
        drop(state);
        directory.health().notify_listeners();
        erasure
    }

    /// Empties the previous file. That can take a tenth of a second, so flushes go on meanwhile.
    fn empty(&self, directory: &LogDirectory, extent: &Extent) -> Erasure {
        let emptied = extent.empty();
        if let State::Open(writer) = &mut *self.state.lock() {
            writer.end_emptying(emptied.is_ok());
        }

        match emptied {
            Ok(()) => Erasure::Incomplete,
            Err(error) if error.is_no_space() => Erasure::Blocked,
            Err(error) => {
                directory.health().fail(DirectoryFailure::SyncFailed(error));
                Erasure::Done
            }
        }
    }

    /// Makes `tails` durable. Returns false if the journal cannot take them now. Errors: a write or sync has failed, and the caller takes
    /// the directory offline.
    pub(crate) fn append(&self, tails: &[&Tail], now: Instant) -> disk::Result<bool> {
        for tail in tails.iter().filter(|tail| tail.segment.take_due_check(now)) {
            tail.segment.check_presence(&tail.environment, None)?;
        }

        let mut state = self.state.lock();
        if matches!(*state, State::Absent { retry_at } if now >= retry_at) {
            let created = self.create()?.map(Box::new);
            *state = created.map_or(State::Absent { retry_at: now + RETRY_INTERVAL }, State::Open);
        }
        let (Some(directory), State::Open(writer)) = (self.directory.upgrade(), &mut *state) else { return Ok(false) };
        writer.grow_for(tails, &directory, now);
        let is_appended = writer.append(tails)?;
        if writer.is_in_place(&**directory.disk())? {
            return Ok(is_appended);
        }

        // The segments still have every byte, in memory at least.
        writer.sync_segments()?;
        *state = State::Closed;
        drop(state);
        tracing::error!(
            code = "journal-removed",
            directory = %directory.path().display(),
            "journal was removed or replaced while in use; syncing segments directly until the next restart"
        );
        // If this fails, a start after a crash takes the journal for corrupt, which loses nothing.
        _ = Journal::discard(&directory);
        Ok(false)
    }

    /// Returns jobs that sync the next few segments, write to them, or grow the journal's file, if it is time for that. Called after
    /// each flush, with the `tails` that it has journaled.
    pub(crate) fn write_back<'a>(&self, tails: impl Iterator<Item = &'a Tail> + Clone, now: Instant) -> Vec<Job> {
        match &mut *self.state.lock() {
            State::Open(writer) => writer.write_back(tails, now),
            State::Absent { .. } | State::Closed => Vec::new(),
        }
    }

    /// Frees the memory that no flush has needed since the last call. Does not wait for a flush.
    pub fn shrink_buffer(&self) {
        if let Some(State::Open(writer)) = self.state.try_lock().as_deref_mut() {
            writer.shrink_buffer();
        }
    }

    /// Creates the files and makes them count. Returns `None` if there is no disk space or no descriptor for them.
    fn create(&self) -> disk::Result<Option<Writer>> {
        let Some(directory) = self.directory.upgrade() else { return Ok(None) };
        let Ok(space) = directory.file_system().space() else { return Ok(None) };
        let bytes = self.bytes_max.min(space.total / SHARE_MAX);
        if bytes < BYTES_MIN || space.free < directory.health().room().kept_free().saturating_add(2 * bytes) {
            return Ok(None);
        }

        // The labels must not overwrite a journal that still counts.
        if directory.set_journal_id(None).is_err() {
            return Ok(None);
        }
        match Writer::create(&directory, self.id, bytes) {
            Ok(writer) if directory.set_journal_id(Some(self.id)).is_ok() => Ok(Some(writer)),
            Err(error) if !error.is_no_space() && !error.is_out_of_descriptors() => Err(error),
            // The manifest may name the files in spite of an error, so they stay.
            Ok(_) => Ok(None),
            Err(_) => {
                _ = Journal::discard(&directory);
                Ok(None)
            }
        }
    }
}

fn paths(directory: &LogDirectory) -> [PathBuf; 2] {
    directory.journal_names().paths(directory.path())
}
