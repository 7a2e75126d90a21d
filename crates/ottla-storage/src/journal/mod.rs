//! [`Journal`]: makes small appends to any number of logs durable with one write and one sync.
//!
//! Segments stay the truth. An append goes to its segment's page cache as always; a flush then copies the new bytes of all logs into one
//! *group* of the journal, and syncs only that. The segments are synced later, and a start after a crash writes the groups back into them
//! before any log is opened. So to the rest of the crate, journaled records are as durable as synced ones.
//!
//! ```text
//!   journal-0   |=========================|   full: its segments are being synced, at the pace at which the other file fills
//!   journal-1   |==========>              |   being written; then `journal-0` is recycled
//! ```
//!
//! - `group.rs`: the format. `writer.rs`: the two files. `write_back.rs`: the syncs of segments. `replay.rs`: the start after a crash.
//! - `marker.rs`: ties entries to a log's folder, so that a replay never brings back what was truncated, compacted or deleted.
//!
//! The files are created at the first small flush and removed at a clean stop. They count only while the directory's start counter names
//! their id (`directory/start_counter.rs`), which also keeps versions that know no journal from starting. If the journal cannot take a
//! group, for lack of disk space or because the segments' syncs lag, the flusher syncs the segments instead.

mod group;
pub(crate) mod marker;
mod replay;
mod write_back;
mod writer;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_base::{Entropy, Instant, Job};
use parking_lot::Mutex;

use self::marker::LogId;
use self::writer::Writer;
use crate::disk::{self, Disk, File, Open, remove_if_there};
use crate::segment::Segment;
use crate::{LogDirectory, ReplaceError};

pub use replay::Replayed;

/// The journal takes at most this fraction of its file system.
const SHARE_MAX: u64 = 32;

/// The size below which a journal is not worth its files, in bytes.
const BYTES_MIN: u64 = 32 << 10;

/// The time after which a journal that could not be created is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Identifies the journal of one run. It is random, so that no record can pass for a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JournalId(pub(crate) u64);

/// The bytes at the end of a log's active segment that are not durable yet.
#[derive(Debug)]
pub struct Tail {
    pub(crate) log_id: LogId,
    pub(crate) folder: Arc<Path>,
    pub(crate) segment: Arc<Segment>,
    pub(crate) file: Arc<dyn File>,
    pub(crate) bytes: Range<u64>,
}

impl Tail {
    pub(crate) fn len(&self) -> u64 {
        self.bytes.end - self.bytes.start
    }

    /// Copies the bytes into `buffer`, which has their length.
    fn read(&self, buffer: &mut [u8]) -> disk::Result<()> {
        let position = self.bytes.start;
        let is_copied = self.segment.recent.lock().as_ref().is_some_and(|it| it.read_exact_at(buffer, position));
        if is_copied { Ok(()) } else { self.file.read_exact_at(buffer, position) }
    }
}

/// The journal of one log directory.
#[derive(Debug)]
pub struct Journal {
    directory: Weak<LogDirectory>,
    bytes_max: u64,
    id: JournalId,
    /// Taken by the directory's one flush, and by the shutdown, which has to wait for that flush anyway.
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
        let state = Mutex::new(State::Absent { retry_at: Instant::default() });
        Journal { directory: Arc::downgrade(directory), bytes_max, id: JournalId(entropy.next_u64()), state }
    }

    /// False if the setting turns the journal off.
    pub fn is_enabled(&self) -> bool {
        self.bytes_max >= BYTES_MIN
    }

    /// Removes the journal for good. The segments of all logs must be synced. Errors: the directory is offline or full, and keeps it.
    pub fn close(&self) -> Result<(), ReplaceError> {
        *self.state.lock() = State::Closed;
        self.directory.upgrade().map_or(Ok(()), |directory| Journal::discard(&directory))
    }

    /// Makes the journal in `directory` count no longer, durably, and removes its files. Errors: the directory is offline or full.
    pub fn discard(directory: &LogDirectory) -> Result<(), ReplaceError> {
        directory.set_journal_id(None)?;
        let remove = |path: &PathBuf| remove_if_there(&**directory.disk(), path);
        paths(directory.path()).iter().try_for_each(remove).map_err(ReplaceError::NotNow)
    }

    /// Makes `tails` durable. Returns false if the journal cannot take them now. Errors: a write or sync has failed, and the caller takes
    /// the directory offline.
    pub(crate) fn append(&self, tails: &[&Tail], now: Instant) -> disk::Result<bool> {
        let mut state = self.state.lock();
        if matches!(*state, State::Absent { retry_at } if now >= retry_at) {
            let created = self.create()?.map(Box::new);
            *state = created.map_or(State::Absent { retry_at: now + RETRY_INTERVAL }, State::Open);
        }
        match &mut *state {
            State::Open(writer) => writer.append(tails),
            State::Absent { .. } | State::Closed => Ok(false),
        }
    }

    /// Returns a job that syncs the next few segments, if it is time for that. Called after each flush.
    pub(crate) fn write_back(&self) -> Option<Job> {
        match &*self.state.lock() {
            State::Open(writer) => writer.write_back(),
            State::Absent { .. } | State::Closed => None,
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
        match Writer::create(&directory, self.id, bytes) {
            Ok(writer) if directory.set_journal_id(Some(self.id)).is_ok() => Ok(Some(writer)),
            Err(error) if !error.is_no_space() && !error.is_out_of_descriptors() => Err(error),
            // The start counter may name the files in spite of an error, so they stay.
            Ok(_) => Ok(None),
            Err(_) => {
                _ = Journal::discard(&directory);
                Ok(None)
            }
        }
    }
}

/// The id of the journal whose files are in `directory`, whether it counts or not; `None` if there is none, or it cannot be read.
pub(crate) fn id_in_files(disk: &dyn Disk, directory: &Path) -> Option<JournalId> {
    let mut id = [0; 8];
    disk.open(&paths(directory)[0], Open::Read).ok()?.read_exact_at(&mut id, 0).ok()?;
    Some(JournalId(u64::from_be_bytes(id)))
}

fn paths(directory: &Path) -> [PathBuf; 2] {
    ["journal-0", "journal-1"].map(|name| directory.join(name))
}
