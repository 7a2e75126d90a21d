//! [`Flusher`]: makes written data durable, for all logs of one log directory.
//!
//! A log with unsynced data requests a flush. At most one sync runs at a time; requests that arrive meanwhile share the next one, so a
//! busy directory syncs back to back and an idle one not at all. Small appends go through the directory's [`Journal`], if it has one
//! (`route.rs`). Otherwise a single file is synced by fdatasync, and several by [`sync_together`](disk::sync_together) (`syncer.rs`).
//! If a flush does both, the journaled logs are acknowledged before the files of the others are synced.
//!
//! Syncs for which no acknowledgement waits have a queue of their own (`background.rs`).
//!
//! A sync that fails, or that takes longer than `log.dir.failure.timeout.ms`, takes the directory offline until the next start. The flusher
//! does not interpret offsets: it returns each log's ticket to that log.

mod background;
mod route;
mod syncer;
mod trial;

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::Duration;

use ottla_base::{Clock, Completion, DurationCounts, DurationHistogram, Instant, Job, Lane, Offset, Workers, wakeups};
use parking_lot::Mutex;

use self::background::Background;
pub(crate) use self::route::TAIL_LEN_MAX;
use self::syncer::Syncer;
use crate::directory::health::DirectoryHealth;
use crate::disk::{self, Disk, File, FileSystem};
use crate::error::DirectoryFailure;
use crate::journal::{Journal, Tail};
use crate::reader::ReadPacer;

/// The data of a log that one sync makes durable: the records below `up_to`, as of `generation` of the log.
///
/// A truncation, a change of role and a failure of the directory each begin a new generation. The log ignores the completion of a sync
/// from an older generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlushTicket {
    /// The log's generation when the sync was planned.
    pub generation: u64,
    /// The log end offset at that time. The sync makes all records below it durable.
    pub up_to: Offset,
    /// Tells this plan from the log's other ones.
    pub number: u64,
    /// The purpose of the plan.
    pub kind: FlushKind,
    /// True if the flusher has journaled the plan's [tails](FlushPlan::tails) instead of syncing its files.
    pub is_journaled: bool,
}

/// The purpose of a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FlushKind {
    /// Makes records durable for which somebody waits.
    Awaited,
    /// Makes records durable for which nobody waits, such as those of a cached topic.
    Background,
    /// Syncs what rolls and snapshots have left. It makes no record durable.
    Deferred,
}

/// The files and folders that must be synced before the records of a ticket are durable.
#[derive(Debug)]
pub struct FlushPlan {
    /// Returned to the log when the sync has succeeded.
    pub ticket: FlushTicket,
    /// The files whose content or length is not durable yet, including those of rolled segments.
    pub files: Vec<Arc<dyn File>>,
    /// The folders with file names that are not durable yet, such as the name of a new segment.
    pub directories: Vec<PathBuf>,
    /// The new bytes of each segment, if a copy of them in the journal would do as well as the syncs. Otherwise empty.
    pub tails: Vec<Tail>,
    /// Bytes of a file whose write-back should begin, so that their sync will be short.
    pub write_behind: Option<(Arc<dyn File>, Range<u64>)>,
}

impl FlushPlan {
    /// A plan that syncs `files` and `directories`, and does nothing else.
    pub fn new(ticket: FlushTicket, files: Vec<Arc<dyn File>>, directories: Vec<PathBuf>) -> FlushPlan {
        FlushPlan { ticket, files, directories, tails: Vec::new(), write_behind: None }
    }

    /// Syncs the files and folders one after the other on the caller's thread. A file or folder that no longer exists is an error; a
    /// caller whose partitions may be deleted during the sync uses a [`Flusher`] instead.
    pub fn sync(&self, disk: &dyn Disk) -> disk::Result<()> {
        self.files.iter().try_for_each(|file| file.sync_data())?;
        self.directories.iter().try_for_each(|directory| disk.sync_dir(directory))
    }
}

/// Identifies a [`Flushable`] within its flusher. [`Flusher::new_key`] never returns the same key twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FlushKey(u64);

/// A log, or another owner of files, whose data a [`Flusher`] makes durable. The flusher holds no lock while it calls these methods, so an
/// implementation may take its own.
pub trait Flushable: Send + Sync {
    /// The key of this flushable. Takes no lock.
    fn key(&self) -> FlushKey;

    /// Returns the files to sync now; `None` if everything is durable already. Called on a worker just before the sync. If it is called
    /// again before the previous plan was finished, the new plan replaces the previous one and covers its files too.
    fn begin_flush(&self) -> Option<FlushPlan>;

    /// Like [`Flushable::begin_flush`], after [`Flusher::request_background`]. Both kinds of flush can be under way at once.
    fn begin_background_flush(&self) -> Option<FlushPlan> {
        None
    }

    /// Called when the plan with `ticket` is durable.
    fn finish_flush(&self, ticket: FlushTicket);

    /// Called when the directory is offline, once for each open request: its data will never be durable.
    fn directory_failed(&self, failure: &DirectoryFailure);
}

/// The flusher of one log directory. Clones are handles to the same flusher.
#[derive(Clone)]
pub struct Flusher {
    shared: Arc<Shared>,
    background: Arc<Background>,
}

struct Shared {
    lane: Lane,
    sync_age_max: Duration,
    syncer: Syncer,
    health: DirectoryHealth,
    workers: Arc<dyn Workers>,
    clock: Arc<dyn Clock>,
    sync_times: DurationHistogram,
    read_pacer: Arc<ReadPacer>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    next_key: u64,
    /// The flushables that wait for the next sync.
    dirty: BTreeMap<FlushKey, Arc<dyn Flushable>>,
    /// The sync under way, if any.
    sync: Option<PendingSync>,
}

/// One sync, from the submission of its job until its completion.
struct PendingSync {
    since: Instant,
    /// The flushables that still wait for this sync, in the order of its plans. Empty until the job starts.
    participants: Participants,
}

type Participants = Vec<Arc<dyn Flushable>>;

/// The disk, workers and clock that a flusher uses.
#[derive(Debug)]
pub struct FlusherSeams {
    /// The disk that holds the files.
    pub disk: Arc<dyn Disk>,
    /// The file system that holds the files, opened before anything was written.
    pub file_system: Arc<dyn FileSystem>,
    /// Runs the syncs.
    pub workers: Arc<dyn Workers>,
    /// Measures the duration of syncs.
    pub clock: Arc<dyn Clock>,
}

impl Flusher {
    /// Creates a flusher that syncs on `lane`. It takes the directory offline, through `health`, when a sync fails or has run for
    /// `sync_age_max` (`log.dir.failure.timeout.ms`).
    pub fn new(lane: Lane, sync_age_max: Duration, health: DirectoryHealth, seams: FlusherSeams) -> Flusher {
        let FlusherSeams { disk, file_system, workers, clock } = seams;
        let background = Background::new(disk.clone(), workers.clone(), clock.clone(), health.clone());
        let (journal, history, sync_times, state) = Default::default();
        let syncer = Syncer { disk, file_system, clock: clock.clone(), journal, history };
        let read_pacer = ReadPacer::new(clock.clone());
        let shared =
            Arc::new(Shared { lane, sync_age_max, syncer, health, workers, clock, sync_times, read_pacer, state });
        let weak = Arc::downgrade(&shared);
        shared.health.on_failure(Box::new(move |_| {
            if let Some(shared) = weak.upgrade() {
                shared.notify_waiting();
            }
        }));
        Flusher { shared, background }
    }

    /// Uses `journal` from now on. Only the first call has an effect.
    pub fn use_journal(&self, journal: Journal) {
        _ = self.shared.syncer.journal.set(journal);
    }

    /// The journal, if the flusher has one.
    pub fn journal(&self) -> Option<&Journal> {
        self.shared.syncer.journal.get()
    }

    /// Returns a key for a new [`Flushable`].
    pub fn new_key(&self) -> FlushKey {
        let mut state = self.shared.state.lock();
        state.next_key += 1;
        FlushKey(state.next_key)
    }

    /// Requests that everything `flushable` has written so far be made durable, by a sync that starts after this call. Another request
    /// before that sync starts has no effect. May be called while holding the flushable's own lock. An idle flusher starts at the end of
    /// the caller's [batch of wake-ups](wakeups).
    ///
    /// Errors: the directory is offline, and stays so until the next start.
    pub fn request(&self, flushable: Arc<dyn Flushable>) -> Result<(), DirectoryFailure> {
        let key = flushable.key();
        let mut state = self.shared.state.lock();
        if let Some(failure) = self.shared.health.failure() {
            return Err(failure);
        }
        state.dirty.insert(key, flushable);
        if state.sync.is_none() {
            drop(state);
            wakeups::wake(Waker::from(self.shared.clone()));
        }
        Ok(())
    }

    /// Requests a flush for which no acknowledgement waits. The caller has at most one such request open. May be called while holding the
    /// flushable's own lock.
    pub fn request_background(&self, flushable: Arc<dyn Flushable>) {
        self.background.request(flushable);
    }

    /// True if a flush has ended within the last second, so that a sync of the file system would probably delay acknowledgements.
    pub fn is_in_use(&self) -> bool {
        self.shared.syncer.is_in_use()
    }

    /// The durations of all syncs so far, including failed ones. One sync covers all files that were dirty when it started.
    pub fn sync_times(&self) -> DurationCounts {
        self.shared.sync_times.counts()
    }

    /// The pacer of the reads that compete with these syncs for the disk.
    pub fn read_pacer(&self) -> Arc<ReadPacer> {
        self.shared.read_pacer.clone()
    }

    /// Returns true if no request waits and no sync is under way.
    pub fn is_idle(&self) -> bool {
        let state = self.shared.state.lock();
        state.dirty.is_empty() && state.sync.is_none() && self.background.is_idle()
    }

    /// The time at which the sync under way, if any, becomes overdue; the caller then calls [`Flusher::check_overdue`].
    pub fn overdue_at(&self) -> Option<Instant> {
        let awaited_since = self.shared.state.lock().sync.as_ref().map(|sync| sync.since);
        let since = awaited_since.into_iter().chain(self.background.syncing_since()).min()?;
        Some(since + self.shared.sync_age_max)
    }

    /// Takes the directory offline if the sync under way is overdue; a later completion of that sync is ignored. If the directory is
    /// offline, for whatever reason, notifies the listeners and flushables that do not know it yet. Also starts a sync that had to wait for
    /// a file descriptor. Call it about once a second, and never while holding a flushable's lock.
    pub fn check_overdue(&self, now: Instant) {
        let is_overdue = self.overdue_at().is_some_and(|deadline| now >= deadline);
        if is_overdue {
            self.shared.health.mark_failed(DirectoryFailure::SyncOverdue(self.shared.sync_age_max));
        }
        self.shared.notify_all();
        Shared::start_sync(&self.shared, self.shared.state.lock());
        self.background.start();
    }
}

impl Shared {
    /// Submits a sync job if a request waits and no sync is under way. The job itself takes the dirty set, so that it covers requests that
    /// arrive before a worker is free.
    fn start_sync(shared: &Arc<Shared>, mut state: parking_lot::MutexGuard<'_, State>) {
        if state.dirty.is_empty() || state.sync.is_some() {
            return;
        }
        state.sync = Some(PendingSync { since: shared.clock.now(), participants: Vec::new() });
        drop(state);
        shared.submit(Shared::run_sync);
    }

    fn submit(self: &Arc<Shared>, step: impl FnOnce(Arc<Shared>) -> Completion + Send + 'static) {
        let shared = self.clone();
        let job: Job = Box::new(move || step(shared));
        self.workers.submit(self.lane, job).expect("a log directory has one sync under way at most");
    }

    /// The sync job: collects the plans and syncs their files. The completion that it returns notifies the flushables.
    fn run_sync(self: Arc<Shared>) -> Completion {
        self.workers.pause(self.syncer.delay());
        let dirty = std::mem::take(&mut self.state.lock().dirty);
        let begin = |flushable: Arc<dyn Flushable>| flushable.begin_flush().map(|plan| (flushable, plan));
        let (participants, mut plans): (Participants, Vec<_>) = dirty.into_values().filter_map(begin).unzip();
        if let Err(participants) = self.register(participants) {
            return Box::new(move || self.notify_failed(participants));
        }

        let began_at = self.clock.now();
        if let Err(error) = self.syncer.journal_tails(&mut plans) {
            return self.end_sync(&plans, Err(error), began_at);
        }
        let journaled = plans.iter().filter(|plan| plan.ticket.is_journaled).count();
        if journaled == 0 || journaled == plans.len() {
            return self.sync_files(&plans, began_at);
        }
        Box::new(move || self.finish_journaled(plans, began_at))
    }

    /// Notifies the flushables whose `plans` are journaled, and goes on with the others, whose files may take much longer.
    fn finish_journaled(self: Arc<Shared>, mut plans: Vec<FlushPlan>, began_at: Instant) {
        if self.health.failure().is_some() {
            return self.notify_all();
        }
        let mut state = self.state.lock();
        let Some(sync) = &mut state.sync else { return };
        let tickets = std::mem::take(&mut sync.participants).into_iter().zip(plans.iter().map(|plan| plan.ticket));
        let (finished, waiting): (Vec<_>, Vec<_>) = tickets.partition(|(_, ticket)| ticket.is_journaled);
        sync.participants = waiting.into_iter().map(|(flushable, _)| flushable).collect();
        drop(state);

        wakeups::batch(|| finished.into_iter().for_each(|(flushable, ticket)| flushable.finish_flush(ticket)));
        // The others come first, in the order of the remaining participants.
        plans.sort_by_key(|plan| plan.ticket.is_journaled);
        self.submit(move |shared| shared.sync_files(&plans, began_at));
    }

    fn sync_files(self: Arc<Shared>, plans: &[FlushPlan], began_at: Instant) -> Completion {
        let synced = self.syncer.sync_files(plans);
        self.end_sync(plans, synced, began_at)
    }

    /// The last step of a sync job.
    fn end_sync(self: Arc<Shared>, plans: &[FlushPlan], synced: disk::Result<()>, began_at: Instant) -> Completion {
        let synced = synced.map(|()| plans.iter().map(|plan| plan.ticket).collect());
        if !plans.is_empty() {
            self.read_pacer.on_sync(began_at);
        }
        self.sync_times.record(self.clock.now().since(began_at));
        if synced.as_ref().is_err_and(|error| !error.is_out_of_descriptors()) {
            // At once, because an erasure of the journal would sync the same segment without seeing the error.
            self.syncer.journal.get().into_iter().for_each(Journal::freeze);
        }
        let journaled = plans.iter().filter(|plan| plan.ticket.is_journaled).flat_map(|plan| &plan.tails);
        let journal = self.syncer.journal.get().filter(|_| synced.is_ok());
        for job in journal.map(|journal| journal.write_back(journaled, began_at)).unwrap_or_default() {
            self.workers.submit(Lane::WriteBack, job).expect("a journal has few jobs under way");
        }
        Box::new(move || Shared::finish_sync(&self, synced))
    }

    /// Records the flushables that the sync under way covers. Returns them as the error if the directory has failed since the job was
    /// submitted.
    fn register(&self, participants: Participants) -> Result<(), Participants> {
        match &mut self.state.lock().sync {
            Some(sync) => sync.participants = participants,
            None => return Err(participants),
        }
        Ok(())
    }

    /// The completion of the sync job. A successful sync is ignored if the directory has failed in the meantime.
    fn finish_sync(shared: &Arc<Shared>, synced: disk::Result<Vec<FlushTicket>>) {
        let tickets = match synced {
            Ok(tickets) => tickets,
            Err(error) if error.is_out_of_descriptors() => return shared.put_back(&error),
            Err(error) => {
                shared.health.mark_failed(DirectoryFailure::SyncFailed(error));
                return shared.notify_all();
            }
        };
        if shared.health.failure().is_some() {
            return shared.notify_all();
        }
        let Some(sync) = shared.state.lock().sync.take() else {
            return; // The directory has failed since the check above, and the flushables were notified then.
        };
        let finished = sync.participants.into_iter().zip(tickets);
        wakeups::batch(|| finished.for_each(|(flushable, ticket)| flushable.finish_flush(ticket)));
        Shared::start_sync(shared, shared.state.lock());
    }

    /// Returns the flushables to the dirty set after a sync that could not open its files. They are synced after the next request or the
    /// next [`Flusher::check_overdue`].
    fn put_back(&self, error: &disk::Error) {
        tracing::warn!(code = "open-files-limit", %error, "postponed flush: too many open files");
        let mut state = self.state.lock();
        let participants = state.sync.take().map(|sync| sync.participants).unwrap_or_default();
        for flushable in participants {
            state.dirty.entry(flushable.key()).or_insert(flushable);
        }
    }

    /// If the directory is offline, notifies the listeners of its health and the flushables that wait here, each of them once.
    fn notify_all(&self) {
        self.health.notify_listeners();
        self.notify_waiting();
    }

    /// If the directory is offline, notifies the flushables that wait for a sync, each of them once. Later requests get an error.
    fn notify_waiting(&self) {
        let Some(failure) = self.health.failure() else {
            return;
        };
        let mut state = self.state.lock();
        let dirty = std::mem::take(&mut state.dirty);
        let participants = state.sync.take().map(|sync| sync.participants).unwrap_or_default();
        drop(state);
        for flushable in dirty.into_values().chain(participants) {
            flushable.directory_failed(&failure);
        }
    }

    fn notify_failed(&self, participants: Participants) {
        let failure = self.health.failure().expect("only a failure ends a sync before its completion");
        for flushable in participants {
            flushable.directory_failed(&failure);
        }
    }
}

impl Wake for Shared {
    fn wake(self: Arc<Shared>) {
        Shared::start_sync(&self, self.state.lock());
    }
}

impl fmt::Debug for Flusher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Flusher({:?})", self.shared.lane)
    }
}

#[cfg(test)]
mod tests;
