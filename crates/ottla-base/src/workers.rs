//! The workers seam: all blocking work runs through it, off the threads that serve connections.
//!
//! A flush, a cold read, a recovery or a deletion is a [`Job`]. It does its blocking work and returns a [`Completion`], which reports the
//! result to the job's owner. In production both run one after the other on a thread pool. In simulation the seed chooses when the job
//! runs *and*, separately, when its completion is delivered: perhaps after a truncation, a fencing or a crash. A completion must
//! therefore check the current state and never assume that it is still as the job left it.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

use crate::memory;

/// Reports a job's result to its owner. It is short and never blocks.
pub type Completion = Box<dyn FnOnce() + Send>;

/// Blocking work that ends with a [`Completion`].
pub type Job = Box<dyn FnOnce() -> Completion + Send>;

/// The purpose of a job. Each lane has its own queue and threads, so jobs of one lane never wait for those of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Makes data durable. Each log directory has at most one such job under way.
    Flush,
    /// Writes and syncs for which no acknowledgement waits, in up to [`Lane::WRITE_BACK_JOBS_MAX`] jobs for each log directory.
    WriteBack,
    /// Makes the metadata quorum's log durable, without waiting behind jobs of [`Lane::Flush`].
    QuorumFlush,
    /// Reads data that is not in memory, for a waiting client.
    ColdRead,
    /// Checks and appends batches that would block a connection's thread, and the other connections on it, for too long.
    Append,
    /// Copies records between replicas: producers that wait for all replicas must not wait behind consumers of old records, nor behind
    /// recompression.
    Replication,
    /// Writes the changes that expired deadlines make to consumer groups, and ends the groups' coordinators when the node stops. On a disk
    /// that hangs these jobs pile up, so they have a lane of their own, where no other kind of job waits behind them.
    Groups,
    /// Applies the metadata to partitions: clients wait for a new leader, which must not wait behind upkeep.
    Roles,
    /// The cryptography of handshakes and logins. Anybody can cause it, so it gets only a part of the cores.
    Authentication,
    /// Recovery, checkpoints, retention and deletion.
    Background,
    /// Gathers reports for operators, such as the lag of groups.
    Reports,
    /// Decodes and searches records for HTTP clients. It has one thread, which bounds the CPU and the memory of all searches together.
    Search,
    /// Checks and encodes records by their schemas. It never gets more threads, because each job may take much memory.
    Validation,
    /// Parses schemas for the registry and for HTTP clients, one at a time.
    Parsing,
}

impl Lane {
    /// The most jobs that one log directory has under way in [`Lane::WriteBack`].
    pub const WRITE_BACK_JOBS_MAX: usize = 20;
}

/// The error of a lane whose queue is full. It hands the job back.
#[derive(derive_more::Debug)]
#[debug("Saturated")]
pub struct Saturated(pub Job);

/// Runs jobs off the caller's thread.
pub trait Workers: Send + Sync + fmt::Debug {
    /// Queues `job`; it starts when its lane has a free worker. Jobs of one lane start in the order in which they were submitted.
    ///
    /// Errors: [`Saturated`] with the job when [`ThreadWorkers::QUEUE_MAX`] jobs of its lane are waiting. A caller that keeps fewer jobs
    /// than that under way may rely on success.
    fn submit(&self, lane: Lane, job: Job) -> Result<(), Saturated>;

    /// Delays the job that calls it by `span`. Simulated workers choose the times of their jobs themselves, and do nothing.
    fn pause(&self, _span: Duration) {}

    /// Applies `num.io.threads` to the lanes for appends, replication and cold reads; `None` if it is not set.
    fn set_io_threads(&self, _threads: Option<usize>) {}
}

/// A pool of threads for each lane, started with the lane's first job and parked when there is none.
///
/// All log directories share a lane. If one of their disks hangs, its jobs may come to hold every thread; the lane then gets one more
/// thread each time that no job has started for [`PATIENCE`]. Once the directory is offline, its remaining jobs fail without touching the
/// disk. The lanes for syncs never get more threads: each job that a directory may have has one, and the quorum's syncs follow one another.
#[derive(Debug)]
pub struct ThreadWorkers {
    default_io_threads: usize,
    flush: Pool,
    write_back: Pool,
    quorum_flush: Pool,
    cold_read: Pool,
    append: Pool,
    replication: Pool,
    groups: Pool,
    roles: Pool,
    authentication: Pool,
    background: Pool,
    reports: Pool,
    search: Pool,
    validation: Pool,
    parsing: Pool,
}

impl ThreadWorkers {
    /// The largest number of jobs that may wait in one lane.
    pub const QUEUE_MAX: usize = 65_536;

    /// Creates the pools of a process with one log directory: see [`ThreadWorkers::for_directories`].
    pub fn new(threads: usize) -> ThreadWorkers {
        ThreadWorkers::for_directories(1, threads)
    }

    /// Creates the pools of a process with `directories` log directories. Counts below 1 are taken as 1.
    ///
    /// Flushes and groups have one thread per directory, and write-back one for each job of a directory, so that a disk that hangs
    /// holds up no other. Authentication has one thread for every two cores. The quorum's flush, roles, reports, searches and parsing
    /// have one each, validation one for each core that the memory allows, and the other lanes `threads` per directory. Appends,
    /// replication and cold reads have one for each core if that is more.
    pub fn for_directories(directories: usize, threads: usize) -> ThreadWorkers {
        let (directories, threads) = (directories.max(1), threads.max(1));
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let affordable =
            |bytes_each: u64| memory::limit().map_or(cores, |limit| cores.min((limit / bytes_each) as usize));
        let io_threads = threads.saturating_mul(directories).max(affordable(MEMORY_PER_IO_THREAD));
        ThreadWorkers {
            default_io_threads: io_threads,
            flush: Pool::of_fixed_size("flush", directories),
            write_back: Pool::of_fixed_size("write-back", directories * Lane::WRITE_BACK_JOBS_MAX),
            quorum_flush: Pool::of_fixed_size("quorum-flush", 1),
            cold_read: Pool::new("cold-read", io_threads),
            append: Pool::new("append", io_threads),
            replication: Pool::new("replication", io_threads),
            groups: Pool::new("groups", directories),
            roles: Pool::of_fixed_size("roles", 1),
            authentication: Pool::of_fixed_size("auth", cores.div_ceil(2)),
            background: Pool::new("background", threads.saturating_mul(directories)),
            reports: Pool::new("reports", 1),
            search: Pool::of_fixed_size("search", 1),
            validation: Pool::of_fixed_size("validation", affordable(MEMORY_PER_VALIDATION_THREAD).max(1)),
            parsing: Pool::of_fixed_size("parsing", 1),
        }
    }
}

impl Workers for ThreadWorkers {
    fn submit(&self, lane: Lane, job: Job) -> Result<(), Saturated> {
        match lane {
            Lane::Flush => self.flush.submit(job),
            Lane::WriteBack => self.write_back.submit(job),
            Lane::QuorumFlush => self.quorum_flush.submit(job),
            Lane::ColdRead => self.cold_read.submit(job),
            Lane::Append => self.append.submit(job),
            Lane::Replication => self.replication.submit(job),
            Lane::Groups => self.groups.submit(job),
            Lane::Roles => self.roles.submit(job),
            Lane::Authentication => self.authentication.submit(job),
            Lane::Background => self.background.submit(job),
            Lane::Reports => self.reports.submit(job),
            Lane::Search => self.search.submit(job),
            Lane::Validation => self.validation.submit(job),
            Lane::Parsing => self.parsing.submit(job),
        }
    }

    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    fn pause(&self, span: Duration) {
        std::thread::sleep(span);
    }

    fn set_io_threads(&self, threads: Option<usize>) {
        let threads = threads.unwrap_or(self.default_io_threads).max(1);
        [&self.cold_read, &self.append, &self.replication].iter().for_each(|pool| pool.resize(threads));
    }
}

/// The part of a memory limit that allows one more thread in each lane for I/O. A job may hold a whole decompressed batch.
const MEMORY_PER_IO_THREAD: u64 = 128 << 20;

/// The same for [`Lane::Validation`], whose jobs also hold the values of a record.
const MEMORY_PER_VALIDATION_THREAD: u64 = 512 << 20;

/// The time without the start of a job after which a lane with waiting jobs gets another thread.
const PATIENCE: Duration = Duration::from_secs(1);

/// The time without a job after which such a thread ends.
const REST_MAX: Duration = Duration::from_secs(60);

#[derive(derive_more::Debug)]
#[debug("Pool({})", queue.name)]
struct Pool {
    queue: Arc<Queue>,
}

struct Queue {
    name: &'static str,
    /// True if the lane gets more threads when all of them seem to hang.
    may_grow: bool,
    state: Mutex<QueueState>,
    ready: Condvar,
    closed: Condvar,
}

#[derive(Default)]
struct QueueState {
    jobs: VecDeque<Job>,
    /// The largest number of threads while none of them hangs.
    threads_max: usize,
    threads: usize,
    /// The number of threads that are to end because `threads_max` was lowered.
    surplus: usize,
    idle: usize,
    /// The number of jobs that have started.
    started: u64,
    /// True while a thread watches over the waiting jobs.
    is_watched: bool,
    /// True if the system refused the last thread.
    was_refused: bool,
    is_closed: bool,
}

impl Pool {
    fn new(name: &'static str, threads_max: usize) -> Pool {
        Pool::with(name, threads_max, true)
    }

    fn of_fixed_size(name: &'static str, threads_max: usize) -> Pool {
        Pool::with(name, threads_max, false)
    }

    fn with(name: &'static str, threads_max: usize, may_grow: bool) -> Pool {
        let (ready, closed) = Default::default();
        let state = Mutex::new(QueueState { threads_max, ..QueueState::default() });
        Pool { queue: Arc::new(Queue { name, may_grow, state, ready, closed }) }
    }

    fn resize(&self, threads_max: usize) {
        let mut state = self.queue.state.lock();
        if state.threads_max != threads_max {
            (state.threads_max, state.surplus) = (threads_max, state.threads.saturating_sub(threads_max));
            self.queue.ready.notify_all();
        }
    }

    fn submit(&self, job: Job) -> Result<(), Saturated> {
        let mut state = self.queue.state.lock();
        if state.jobs.len() >= ThreadWorkers::QUEUE_MAX {
            return Err(Saturated(job));
        }
        state.jobs.push_back(job);
        if state.idle >= state.jobs.len() {
            drop(state);
            self.queue.ready.notify_one();
        } else if state.threads < state.threads_max {
            if self.queue.start_thread(&mut state, Queue::run) {
                state.threads += 1;
            }
            assert!(state.threads > 0, "the system grants each lane one thread");
        } else {
            self.queue.watch(&mut state);
        }
        Ok(())
    }
}

impl Queue {
    /// Starts a thread that calls `run`. Returns false if the system grants none; the lane's other threads then do the work.
    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    fn start_thread(self: &Arc<Queue>, state: &mut QueueState, run: fn(&Arc<Queue>)) -> bool {
        let queue = self.clone();
        let thread = std::thread::Builder::new().name(format!("ottla-{}", self.name));
        let started = thread.spawn(move || run(&queue));
        if let Err(error) = &started
            && !state.was_refused
        {
            tracing::warn!(
                code = "thread-limit",
                lane = self.name,
                %error,
                "failed to start a worker thread; jobs may queue for longer"
            );
        }
        state.was_refused = started.is_err();
        started.is_ok()
    }

    fn run(self: &Arc<Queue>) {
        let mut state = self.state.lock();
        loop {
            if let Some(job) = state.jobs.pop_front() {
                state.started += 1;
                self.watch(&mut state);
                MutexGuard::unlocked(&mut state, || job()());
            } else if state.is_closed || state.surplus > 0 || !self.wait_for_job(&mut state) {
                state.surplus = state.surplus.saturating_sub(1);
                state.threads -= 1;
                return;
            }
        }
    }

    /// Waits until there may be a job. Returns false if there was none for [`REST_MAX`] and the lane has more threads than it should.
    fn wait_for_job(&self, state: &mut MutexGuard<'_, QueueState>) -> bool {
        state.idle += 1;
        let mut is_needed = true;
        if state.threads > state.threads_max {
            is_needed = !self.ready.wait_for(state, REST_MAX).timed_out() || !state.jobs.is_empty();
        } else {
            self.ready.wait(state);
        }
        state.idle -= 1;
        is_needed
    }

    /// Starts a thread that watches over the waiting jobs, if there are any and it does not run yet.
    fn watch(self: &Arc<Queue>, state: &mut QueueState) {
        let must_wait = state.jobs.len() > state.idle && state.threads >= state.threads_max;
        if self.may_grow && must_wait && !state.is_watched {
            state.is_watched = self.start_thread(state, Queue::watch_over_jobs);
        }
    }

    /// Watches until no job waits, or until none has started for [`PATIENCE`]; then this thread runs jobs too.
    fn watch_over_jobs(self: &Arc<Queue>) {
        let mut state = self.state.lock();
        let mut started = None;
        while !state.jobs.is_empty() && started != Some(state.started) {
            started = Some(state.started);
            self.closed.wait_for(&mut state, PATIENCE);
        }
        state.is_watched = false;
        if !state.jobs.is_empty() {
            state.threads += 1;
            drop(state);
            self.run();
        }
    }
}

/// Lets queued jobs run; the threads end after the last of them.
impl Drop for Pool {
    fn drop(&mut self) {
        self.queue.state.lock().is_closed = true;
        self.queue.ready.notify_all();
        self.queue.closed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn completions_run_in_the_order_of_their_jobs() {
        let (sender, results) = mpsc::sync_channel(100);
        let workers = ThreadWorkers::new(1);
        for n in 0..100 {
            let sender = sender.clone();
            let job: Job = Box::new(move || Box::new(move || sender.send(n).expect("the test waits")));
            workers.submit(Lane::Flush, job).expect("far from full");
        }
        assert_eq!(results.iter().take(100).collect::<Vec<_>>(), (0..100).collect::<Vec<_>>());
    }

    #[test]
    fn a_blocked_lane_does_not_hold_up_another() {
        let workers = ThreadWorkers::new(1);
        let (release, blocked) = mpsc::sync_channel::<()>(1);
        let (sender, results) = mpsc::sync_channel(1);
        let job: Job = Box::new(move || {
            blocked.recv().expect("the test releases it");
            Box::new(|| ())
        });
        workers.submit(Lane::Background, job).expect("far from full");
        let job: Job = Box::new(move || Box::new(move || sender.send(()).expect("the test waits")));
        workers.submit(Lane::ColdRead, job).expect("far from full");
        results.recv().expect("the other lane runs");
        release.send(()).expect("the job waits for it");
    }

    /// Jobs of a log directory whose disk hangs hold all threads of the lane, and more of them wait in front of the job.
    #[test]
    fn a_job_runs_although_those_before_it_hang() {
        let workers = ThreadWorkers::new(2);
        let (release, blocked) = mpsc::sync_channel::<()>(0);
        let blocked = Arc::new(Mutex::new(blocked));
        for _ in 0..3 {
            let blocked = blocked.clone();
            let job: Job = Box::new(move || {
                blocked.lock().recv().expect_err("nothing is sent");
                Box::new(|| ())
            });
            workers.submit(Lane::ColdRead, job).expect("far from full");
        }
        let (sender, results) = mpsc::sync_channel(1);
        let job: Job = Box::new(move || Box::new(move || sender.send(()).expect("the test waits")));
        workers.submit(Lane::ColdRead, job).expect("far from full");
        results.recv().expect("it runs");
        drop(release);
    }

    #[test]
    fn a_lane_for_io_has_as_many_threads_as_are_set() {
        let workers = ThreadWorkers::new(1);
        let threads = workers.default_io_threads + 3;
        workers.set_io_threads(Some(threads));

        let barrier = Arc::new(std::sync::Barrier::new(threads + 1));
        for barrier in std::iter::repeat_n(barrier.clone(), threads) {
            workers
                .submit(Lane::Append, Box::new(move || Box::new(move || _ = barrier.wait())))
                .expect("far from full");
        }
        assert_eq!(workers.append.queue.state.lock().threads, threads);

        workers.set_io_threads(None);
        assert_eq!(workers.append.queue.state.lock().surplus, 3);
        barrier.wait();
    }

    #[test]
    fn submit_returns_the_job_when_the_queue_is_full() {
        let pool = Pool::new("test", 1);
        let (release, blocked) = mpsc::sync_channel::<()>(1);
        let (started, has_started) = mpsc::sync_channel(1);
        let job: Job = Box::new(move || {
            started.send(()).expect("the test waits");
            blocked.recv().expect("the test releases it");
            Box::new(|| ())
        });
        pool.submit(job).expect("empty");
        has_started.recv().expect("the thread starts");
        let idle = || -> Job { Box::new(|| Box::new(|| ())) };
        assert!((0..ThreadWorkers::QUEUE_MAX).all(|_| pool.submit(idle()).is_ok()));
        assert!(pool.submit(idle()).is_err());
        release.send(()).expect("the job waits for it");
    }
}
