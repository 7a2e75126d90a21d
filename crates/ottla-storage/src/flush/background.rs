//! [`Background`]: the syncs of a log directory for which no acknowledgement waits.
//!
//! They run on the write-back lane, for a few logs at a time and file by file. A sync of the file system would be quicker, but the
//! journal's next write would wait behind all of it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Clock, Completion, Instant, Job, Lane, Workers};
use parking_lot::Mutex;

use super::{FlushPlan, Flushable};
use crate::directory::health::DirectoryHealth;
use crate::disk::{self, Disk};
use crate::error::DirectoryFailure;

/// The most logs of one job.
const BATCH: usize = 8;

/// The pause before a job. It leaves the disk to acknowledgements, and lets the requests of a busy log gather.
const PAUSE: Duration = Duration::from_millis(2);

/// The queue of one log directory. One job is under way at most.
pub(super) struct Background {
    disk: Arc<dyn Disk>,
    workers: Arc<dyn Workers>,
    clock: Arc<dyn Clock>,
    health: DirectoryHealth,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    queue: VecDeque<Arc<dyn Flushable>>,
    has_job: bool,
    /// The start of the call to the disk that is under way. A job has many, so its own age would not tell a slow disk from a hung one.
    syncing_since: Option<Instant>,
}

type Flushes = Vec<(Arc<dyn Flushable>, FlushPlan)>;

impl Background {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        workers: Arc<dyn Workers>,
        clock: Arc<dyn Clock>,
        health: DirectoryHealth,
    ) -> Arc<Background> {
        Arc::new(Background { disk, workers, clock, health, state: Mutex::default() })
    }

    pub(super) fn request(self: &Arc<Self>, flushable: Arc<dyn Flushable>) {
        self.state.lock().queue.push_back(flushable);
        self.start();
    }

    pub(super) fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.queue.is_empty() && !state.has_job
    }

    pub(super) fn syncing_since(&self) -> Option<Instant> {
        self.state.lock().syncing_since
    }

    /// Submits a job if a request waits and none is under way.
    pub(super) fn start(self: &Arc<Self>) {
        let is_offline = self.health.failure().is_some();
        let mut state = self.state.lock();
        if is_offline {
            // The queue must not keep the logs' owners alive.
            let _requests = std::mem::take(&mut state.queue);
            return drop(state);
        }
        if state.queue.is_empty() || std::mem::replace(&mut state.has_job, true) {
            return;
        }
        drop(state);

        let this = self.clone();
        let job: Job = Box::new(move || this.run());
        self.workers.submit(Lane::WriteBack, job).expect("a log directory has one background flush under way at most");
    }

    fn run(self: Arc<Self>) -> Completion {
        self.workers.pause(PAUSE);
        let begin = |flushable: Arc<dyn Flushable>| flushable.begin_background_flush().map(|plan| (flushable, plan));
        let flushes: Flushes = self.next_batch().into_iter().filter_map(begin).collect();

        let synced = flushes.iter().try_for_each(|(_, plan)| self.sync(plan));
        if let Some(error) = synced.as_ref().err().filter(|error| !error.is_out_of_descriptors()) {
            // At once, because another sync of the same file would not see the error.
            self.health.mark_failed(DirectoryFailure::SyncFailed(error.clone()));
        }
        Box::new(move || self.finish(flushes, synced.is_ok()))
    }

    fn next_batch(&self) -> Vec<Arc<dyn Flushable>> {
        if self.health.failure().is_some() {
            return Vec::new();
        }
        let mut state = self.state.lock();
        let count = state.queue.len().min(BATCH);
        state.queue.drain(..count).collect()
    }

    fn sync(&self, plan: &FlushPlan) -> disk::Result<()> {
        if let Some((file, bytes)) = &plan.write_behind {
            // An error shows again in the file's sync.
            _ = self.timed(|| file.start_write_back(bytes.clone()));
        }

        self.timed(|| disk::start_write_back(&plan.files));
        plan.files.iter().try_for_each(|file| self.timed(|| file.sync_data()))?;
        self.timed(|| disk::sync_each(&*self.disk, &[], &plan.directories))
    }

    fn timed<T>(&self, call: impl FnOnce() -> T) -> T {
        self.state.lock().syncing_since = Some(self.clock.now());
        let result = call();
        self.state.lock().syncing_since = None;
        result
    }

    fn finish(self: Arc<Self>, flushes: Flushes, is_synced: bool) {
        self.health.notify_listeners();
        if self.health.failure().is_none() && !is_synced {
            // Descriptors were lacking. The next request or check for overdue syncs tries again.
            let mut state = self.state.lock();
            state.queue.extend(flushes.into_iter().map(|(flushable, _)| flushable));
            state.has_job = false;
            return;
        }

        if self.health.failure().is_none() {
            flushes.into_iter().for_each(|(flushable, plan)| flushable.finish_flush(plan.ticket));
        }
        self.state.lock().has_job = false;
        self.start();
    }
}
