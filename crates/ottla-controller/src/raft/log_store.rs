//! [`LogStore`]: the Raft log on top of a partition's log, and the vote beside it.
//!
//! The Raft index is the offset, and each entry is a batch with one record. openraft's core owns the only [`LogStore`] and makes one call
//! at a time, so there is a single writer. An append returns when its bytes are in the page cache, and the flusher calls its callback. A
//! vote, a truncation and a purge first wait until all earlier appends are durable, so nothing becomes durable out of order.
//! [`EntryReader`]s read concurrently.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use ottla_base::{Clock, Lane, Offset, Timestamp, Workers};
use ottla_records::{Batch, batches};
use ottla_storage::disk::{self, ensure_dir};
use ottla_storage::flush::{FlushKey, FlushPlan, FlushTicket, Flushable, Flusher, FlusherSeams};
use ottla_storage::{
    Access, Ballast, DirectoryFailure, DirectoryHealth, Log, LogConfig, LogEnvironment, LogOpenOptions, LogReader,
    LogStartReason, ReadRequest, RecoveryReport, TruncationReason,
};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::entry_batch::{damaged, decode_batch, encode_batch};
use super::job;
use super::quorum_state::{Progress, QuorumFiles, QuorumState};
use super::types::{Entry, LogId, TypeConfig, Vote};
use super::unconfirmed::UnconfirmedStarts;
use crate::recovery::rejoin::empty_if_marked;
use crate::{Options, Seams, StartError};

/// The folder of the log within the quorum's folder.
pub(crate) const LOG_FOLDER: &str = "log";
/// Size of a segment: larger than any entry, and small enough that a purge frees space.
const SEGMENT_BYTES: u32 = 32 << 20;
/// Number of the log's files that are kept open.
const OPEN_SEGMENTS_MAX: usize = 4;
/// Number of bytes of entries that are read at a time, and the limit for one message to another voter.
const READ_BYTES_MAX: usize = 1 << 20;

/// The delay of a timer that shows that the whole process stood still, and the time that a sync then gets to come back.
const STANDSTILL: Duration = Duration::from_secs(1);
const GRACE_AFTER_STANDSTILL: Duration = Duration::from_secs(5);

/// The writer of the log. openraft's core owns the only one.
#[derive(Debug)]
pub(crate) struct LogStore {
    shared: Arc<Shared>,
}

/// Reads entries and the vote, concurrently with the writer.
#[derive(Clone, Debug)]
pub(crate) struct EntryReader {
    shared: Arc<Shared>,
    reader: LogReader,
}

/// The quorum's files, to close them and to watch their syncs.
#[derive(Clone, Debug)]
pub(crate) struct LogFiles {
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    /// The callers that wait for the entries below an offset to become durable, ordered by that offset. The lock is taken while `state` is
    /// held or alone, never the other way round: a failed directory notifies the waiting callers even while somebody holds `state`.
    waiting: Mutex<VecDeque<(Offset, Waiter)>>,
    files: QuorumFiles,
    disk: Arc<dyn disk::Disk>,
    workers: Arc<dyn Workers>,
    clock: Arc<dyn Clock>,
    ballast: Option<Arc<Ballast>>,
    flusher: Flusher,
    key: FlushKey,
    /// Notified whenever a sync is requested.
    syncing: Notify,
}

struct State {
    log: Log,
    quorum: QuorumState,
    committed: Option<LogId>,
    /// The last entry in the log, or the last purged one if the log is empty.
    last: Option<LogId>,
    /// Those that the log had when it was opened.
    unconfirmed_starts: UnconfirmedStarts,
}

enum Waiter {
    Append(IOFlushed<TypeConfig>),
    Barrier(oneshot::Sender<io::Result<()>>),
}

impl Waiter {
    fn complete(self, result: io::Result<()>) {
        match self {
            Waiter::Append(callback) => callback.io_completed(result),
            // The receiver is gone only if the node was aborted.
            Waiter::Barrier(sender) => drop(sender.send(result)),
        }
    }
}

impl LogStore {
    /// Opens the quorum's files, or creates those of a new voter. Blocks. The whole log is durable on return.
    pub(crate) fn open(options: &Options, seams: &Seams) -> Result<LogStore, StartError> {
        let directory = &options.directory;
        let failed = |reason: String| StartError::Files { directory: directory.clone(), reason };
        let disk = &seams.disk;
        ensure_dir(&**disk, directory).map_err(|error| failed(error.to_string()))?;
        empty_if_marked(disk, directory).map_err(|error| failed(error.to_string()))?;
        let (files, quorum, hint) = QuorumFiles::open(disk, directory).map_err(|error| failed(error.to_string()))?;
        let health = DirectoryHealth::default();
        let start = start_of(quorum.purged);
        let log = open_log(seams, directory, start, hint.durable_offset);
        let (log, recovered) = log.map_err(|error| failed(error.to_string()))?;
        report(directory, start, &recovered)?;

        let file_system = disk.file_system(directory).map_err(|error| failed(error.to_string()))?;
        let (disk, workers, clock) = (seams.disk.clone(), seams.workers.clone(), seams.clock.clone());
        let flusher_seams =
            FlusherSeams { disk: disk.clone(), file_system, workers: workers.clone(), clock: clock.clone() };
        let flusher = Flusher::new(Lane::QuorumFlush, options.sync_age_max, health, flusher_seams);
        let key = flusher.new_key();
        let unconfirmed_starts = UnconfirmedStarts::default();
        let state = State { log, last: quorum.purged, quorum, committed: hint.committed, unconfirmed_starts };
        let (state, waiting) = (Mutex::new(state), Mutex::default());
        let (ballast, syncing) = (seams.ballast.clone(), Notify::new());
        let shared = Arc::new(Shared { state, waiting, files, disk, workers, clock, ballast, flusher, key, syncing });
        let store = LogStore { shared };
        store.settle().map_err(|error| failed(error.to_string()))?;
        store.read_through().map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => {
                StartError::Damaged { directory: directory.clone(), reason: error.to_string() }
            }
            _ => failed(error.to_string()),
        })?;
        Ok(store)
    }

    /// Completes the recovery: makes sure that the log begins no earlier than the last purge, and that all of it is durable.
    fn settle(&self) -> io::Result<()> {
        let mut state = self.shared.state.lock();
        let start = start_of(state.quorum.purged);
        if state.log.log_end_offset() < start {
            // A snapshot was installed, and the power failed before the log was restarted behind it.
            state
                .log
                .truncate_fully_and_start_at(start, TruncationReason::Raft, self.shared.clock.wall())
                .map_err(io::Error::other)?;
        }
        self.shared.sync_now(&mut state)
    }

    /// Reads every entry once, and notes the last one. The start reads them anyway to apply them; this finds damage before the voter sends
    /// any message.
    fn read_through(&self) -> io::Result<()> {
        let mut state = self.shared.state.lock();
        let reader = state.log.reader();
        let (mut next, end) = (reader.local_start().offset(), reader.log_end_offset());
        let committed = state.committed;
        while next < end {
            let entries = read_entries(&reader, next, end, READ_BYTES_MAX)?;
            let unconfirmed = entries.iter().filter(|entry| Some(entry.log_id) > committed);
            unconfirmed.for_each(|entry| state.unconfirmed_starts.add(entry));
            next += entries.len() as i64;
            state.last = entries.last().map(|entry| entry.log_id);
        }
        Ok(())
    }

    /// The entries after `last`, whether they are known to be committed or not. Blocks.
    pub(crate) fn entries_after(&self, last: Option<LogId>) -> io::Result<Vec<Entry>> {
        let reader = self.shared.state.lock().log.reader();
        read_entries(&reader, start_of(last), reader.log_end_offset(), usize::MAX)
    }

    /// The last entry in the log, or the last purged one if the log is empty.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.shared.state.lock().last
    }

    pub(crate) fn unconfirmed_starts(&self) -> UnconfirmedStarts {
        self.shared.state.lock().unconfirmed_starts.clone()
    }

    /// The newest term that this voter knows.
    pub(crate) fn term(&self) -> u64 {
        self.shared.state.lock().quorum.vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// Replaces the vote, durably. Blocks.
    pub(crate) fn set_vote(&self, vote: Vote) -> disk::Result<()> {
        let mut state = self.shared.state.lock();
        state.quorum.vote = Some(vote);
        self.shared.with_room(|| self.shared.files.write_state(&state.quorum))
    }

    pub(crate) fn files(&self) -> LogFiles {
        LogFiles { shared: self.shared.clone() }
    }

    /// Waits until all appended entries are durable.
    async fn barrier(&self) -> io::Result<()> {
        let durable = {
            let state = self.shared.state.lock();
            let end = state.log.log_end_offset();
            if state.log.durable_offset() >= end {
                return Ok(());
            }
            let (sender, durable) = oneshot::channel();
            self.shared.waiting.lock().push_back((end, Waiter::Barrier(sender)));
            durable
        };
        self.shared.request_flush()?;
        durable.await.map_err(|_| io::Error::other("the metadata log's flusher has stopped"))?
    }

    /// Replaces the quorum state. The new state is durable before readers see it.
    async fn replace_state(&self, change: impl FnOnce(&mut QuorumState)) -> io::Result<()> {
        self.barrier().await?;
        let mut quorum = self.shared.state.lock().quorum.clone();
        change(&mut quorum);
        let (shared, written) = (self.shared.clone(), quorum.clone());
        let write = move || shared.with_room(|| shared.files.write_state(&written));
        job::run(&self.shared.workers, Lane::QuorumFlush, write).await?.map_err(io::Error::other)?;
        self.shared.state.lock().quorum = quorum;
        Ok(())
    }
}

fn open_log(
    seams: &Seams,
    directory: &Path,
    log_start_offset: Offset,
    durable_offset: Offset,
) -> ottla_storage::Result<(Log, RecoveryReport)> {
    let environment = LogEnvironment::new(seams.disk.clone(), seams.scope.entropy().clone(), OPEN_SEGMENTS_MAX);
    let folder = directory.join(LOG_FOLDER);
    ensure_dir(&*seams.disk, &folder)?;
    let opening = LogOpenOptions {
        config: LogConfig { segment_bytes: SEGMENT_BYTES, delete_old_segments: false, ..LogConfig::default() },
        topic_id: None,
        log_start_offset,
        recovery_point: durable_offset.max(log_start_offset),
        was_clean: false,
        now: seams.clock.wall(),
    };
    Log::open(&environment, &folder, opening)
}

/// Logs the result of the recovery. Errors: `Damaged` if entries are missing that were durable and are in no snapshot.
fn report(directory: &Path, start: Offset, recovered: &RecoveryReport) -> Result<(), StartError> {
    let damaged = |reason| Err(StartError::Damaged { directory: directory.to_owned(), reason });
    if let Some(gone) = recovered.missing.first() {
        return damaged(format!("the segments for offsets {} to {} are missing", gone.start, gone.end));
    }
    if let Some(at) = recovered.corrupt_at.filter(|at| *at >= start) {
        return damaged(format!("the log is readable only up to offset {at}"));
    }
    if let Some(cut) = &recovered.cut {
        let (at, bytes, suspect) = (cut.at, cut.bytes, cut.suspect);
        tracing::warn!(
            code = "metadata-log-truncated",
            offset = at.0,
            bytes,
            suspect,
            "truncated the unflushed end of the metadata log"
        );
    }
    Ok(())
}

/// The offset of the first entry that is not purged.
fn start_of(purged: Option<LogId>) -> Offset {
    purged.map_or(Offset::ZERO, |purged| offset_of(&purged) + 1)
}

pub(super) fn offset_of(log_id: &LogId) -> Offset {
    Offset(i64::try_from(log_id.index()).expect("an index that was an offset"))
}

impl Shared {
    /// Requests a flush of all appended entries.
    fn request_flush(self: &Arc<Self>) -> io::Result<()> {
        self.flusher.request(self.clone()).map_err(io::Error::other)?;
        self.syncing.notify_one();
        Ok(())
    }

    /// Runs a write that the node cannot do without. On a full disk the ballast makes room.
    fn with_room<T>(&self, mut write: impl FnMut() -> disk::Result<T>) -> disk::Result<T> {
        match &self.ballast {
            Some(ballast) => ballast.with_room(write),
            None => write(),
        }
    }

    /// Lets an empty log begin at `first`, the offset of its first entry. Raft requires a log without gaps.
    fn begin_at(&self, log: &mut Log, first: Offset) -> io::Result<()> {
        let end = log.log_end_offset();
        if first > end && log.local_start().offset() == end {
            log.truncate_fully_and_start_at(first, TruncationReason::Raft, self.clock.wall())
                .map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn append(&self, log: &mut Log, batch: Batch) -> ottla_storage::Result<()> {
        let now = self.clock.wall();
        let appended = self.with_room(|| match log.append_replicated(batch.bytes(), now) {
            Err(ottla_storage::Error::Disk(error)) => Err(error),
            appended => Ok(appended),
        });
        appended?.map(drop)
    }

    /// Syncs the log in the calling thread. Used at start and stop, when nothing else syncs it.
    fn sync_now(&self, state: &mut State) -> io::Result<()> {
        while let Some(plan) = state.log.begin_flush() {
            plan.sync(&*self.disk).map_err(io::Error::other)?;
            state.log.on_flushed(plan.ticket);
        }
        Ok(())
    }

    fn close(&self) -> io::Result<()> {
        let mut state = self.state.lock();
        let closed = self.with_room(|| match state.log.close() {
            Err(ottla_storage::Error::Disk(error)) => Err(error),
            closed => Ok(closed),
        });
        closed.map_err(io::Error::other)?.map_err(io::Error::other)?;
        self.write_progress(&state)
    }

    /// Records the committed entry and the durable offset for the next start. The write itself is not durable.
    fn write_progress(&self, state: &State) -> io::Result<()> {
        let progress = Progress { committed: state.committed, durable_offset: state.log.durable_offset() };
        self.with_room(|| self.files.write_progress(&progress)).map_err(io::Error::other)
    }
}

impl Flushable for Shared {
    fn key(&self) -> FlushKey {
        self.key
    }

    fn begin_flush(&self) -> Option<FlushPlan> {
        self.state.lock().log.begin_flush()
    }

    fn finish_flush(&self, ticket: FlushTicket) {
        let durable = {
            let mut state = self.state.lock();
            state.log.on_flushed(ticket);
            state.log.durable_offset()
        };
        let reached_waiters: Vec<_> = {
            let mut waiting = self.waiting.lock();
            let reached = waiting.partition_point(|(end, _)| *end <= durable);
            waiting.drain(..reached).collect()
        };
        reached_waiters.into_iter().for_each(|(_, waiter)| waiter.complete(Ok(())));
    }

    fn directory_failed(&self, failure: &DirectoryFailure) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        for (_, waiter) in waiting {
            waiter.complete(Err(io::Error::other(failure.clone())));
        }
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = EntryReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.shared.state.lock();
        Ok(LogState { last_purged_log_id: state.quorum.purged, last_log_id: state.last })
    }

    async fn get_log_reader(&mut self) -> EntryReader {
        let reader = self.shared.state.lock().log.reader();
        EntryReader { shared: self.shared.clone(), reader }
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.replace_state(|quorum| quorum.vote = Some(*vote)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let mut state = self.shared.state.lock();
        state.committed = committed;
        self.shared.write_progress(&state)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        // A follower may have heard that an entry is committed before the entry was durable here, and then have lost its power.
        let state = self.shared.state.lock();
        Ok(state.committed.min(state.last))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        {
            let mut state = self.shared.state.lock();
            for entry in entries {
                self.shared.begin_at(&mut state.log, offset_of(&entry.log_id))?;
                let batch = encode_batch(&entry, self.shared.clock.wall());
                self.shared
                    .append(&mut state.log, batch)
                    .map_err(|error| io::Error::other(format!("append to the metadata log: {error}")))?;
                state.last = Some(entry.log_id);
            }
            let end = state.log.log_end_offset();
            self.shared.waiting.lock().push_back((end, Waiter::Append(callback)));
        }
        self.shared.request_flush()
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.barrier().await?;
        let recovery_point = {
            let mut state = self.shared.state.lock();
            let end = last.map_or(start_of(state.quorum.purged), |last| offset_of(&last) + 1);
            state.log.truncate_to(end, TruncationReason::Raft, self.shared.clock.wall()).map_err(io::Error::other)?;
            state.last = state.last.min(last.or(state.quorum.purged));
            self.shared.write_progress(&state)?;
            state.log.recovery_point()
        };
        let files = self.shared.files.clone();
        let sync = move || files.sync_progress();
        job::run(&self.shared.workers, Lane::QuorumFlush, sync).await?.map_err(io::Error::other)?;
        self.shared.state.lock().log.on_checkpointed(recovery_point).map_err(io::Error::other)
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        self.replace_state(|quorum| quorum.purged = quorum.purged.max(Some(upto))).await?;
        let deletion = {
            let mut state = self.shared.state.lock();
            let (start, end, now) =
                (start_of(state.quorum.purged), state.log.log_end_offset(), self.shared.clock.wall());
            state.last = state.last.max(state.quorum.purged);
            if end < start {
                return state
                    .log
                    .truncate_fully_and_start_at(start, TruncationReason::Raft, now)
                    .map_err(io::Error::other);
            }
            state.log.advance_log_start_offset(start, end, LogStartReason::Snapshot).map_err(io::Error::other)?;
            state.log.delete_old_segments(end, now).map_err(io::Error::other)?
        };
        let delete = move || deletion.rename().and_then(|()| deletion.remove());
        job::run(&self.shared.workers, Lane::Background, delete).await?.map_err(io::Error::other)
    }
}

impl EntryReader {
    /// Reads the available part of a range. Entries may be missing at its ends, but not in its middle.
    fn read(&self, (start, end): (Offset, Offset), bytes_max: usize) -> io::Result<Vec<Entry>> {
        let (first, log_end) = (self.reader.local_start().offset(), self.reader.log_end_offset());
        read_entries(&self.reader, start.max(first), end.min(log_end), bytes_max)
    }
}

impl RaftLogReader<TypeConfig> for EntryReader {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(offsets(&range), usize::MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.state.lock().quorum.vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(offsets(&(start..end)), READ_BYTES_MAX)
    }
}

fn offsets(range: &impl RangeBounds<u64>) -> (Offset, Offset) {
    let offset = |index: u64| Offset(i64::try_from(index).unwrap_or(i64::MAX));
    let start = match range.start_bound() {
        Bound::Included(start) => offset(*start),
        Bound::Excluded(start) => offset(start.saturating_add(1)),
        Bound::Unbounded => Offset::ZERO,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => offset(end.saturating_add(1)),
        Bound::Excluded(end) => offset(*end),
        Bound::Unbounded => Offset::MAX,
    };
    (start, end)
}

/// Reads the entries from `start` to before `end`, all of which the log has. Stops early once it has read `bytes_max` bytes, but always
/// returns the first entry.
fn read_entries(reader: &LogReader, start: Offset, end: Offset, bytes_max: usize) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    let (mut next, mut bytes) = (start, 0);
    while next < end && bytes < bytes_max {
        let request = ReadRequest {
            from: next,
            up_to: end,
            bytes_max: READ_BYTES_MAX,
            at_least_one_batch: true,
            access: Access::Copy,
        };
        let read = reader.read(request).map_err(|error| match error {
            ottla_storage::Error::CorruptBatch { .. } => damaged(error.to_string()),
            error => io::Error::other(error),
        })?;
        bytes += read.bytes.len();
        // The last batch may be incomplete, but not the first.
        for batch in batches(read.bytes).map_while(Result::ok) {
            let entry = decode_batch(&batch)?;
            let expected = next.0 as u64;
            if entry.log_id.index() != expected {
                return Err(damaged(format!("metadata log: found entry {}, expected {expected}", entry.log_id)));
            }
            entries.push(entry);
            next += 1;
        }
        if next == request.from {
            return Err(damaged(format!("metadata log: no entry at {next}")));
        }
    }
    Ok(entries)
}

impl LogFiles {
    /// The time at which this node has appended the entry at `offset`; `None` if the log does not have it any more.
    pub(crate) async fn appended_at(&self, offset: Offset) -> Option<Timestamp> {
        let reader = self.shared.state.lock().log.reader();
        let read = move || {
            let request = ReadRequest {
                from: offset,
                up_to: offset + 1,
                bytes_max: READ_BYTES_MAX,
                at_least_one_batch: true,
                access: Access::Copy,
            };
            let batch = batches(reader.read(request).ok()?.bytes).next()?.ok()?;
            Some(batch.header().max_timestamp)
        };
        job::run(&self.shared.workers, Lane::Background, read).await.ok().flatten()
    }

    pub(crate) fn environment(&self) -> Arc<LogEnvironment> {
        self.shared.state.lock().log.reader().environment().clone()
    }

    /// Closes the log and makes all of it durable, so that the next start is quick.
    pub(crate) async fn close(&self) -> io::Result<()> {
        let shared = self.shared.clone();
        job::run(&self.shared.workers, Lane::QuorumFlush, move || shared.close()).await?
    }

    /// Fails the directory if a sync takes too long. Sleeps while no sync is under way.
    pub(crate) async fn watch_for_overdue_syncs(&self) {
        let Shared { flusher, clock, syncing, .. } = &*self.shared;
        loop {
            syncing.notified().await;
            while let Some(overdue_at) = flusher.overdue_at() {
                ottla_net::timer::sleep(overdue_at - clock.now()).await;
                if clock.now() > overdue_at + STANDSTILL {
                    ottla_net::timer::sleep(GRACE_AFTER_STANDSTILL).await;
                }
                flusher.check_overdue(clock.now());
            }
        }
    }
}

impl Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").field("state_file", &self.files).finish_non_exhaustive()
    }
}
