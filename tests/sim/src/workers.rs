//! [`SimWorkers`]: workers whose jobs start, and whose completions arrive, at times that the seed chooses.
//!
//! A job takes effect at one instant, and its completion is delivered at a later one. In between, the rest of the world continues: a
//! truncation, another append, a failing disk, a crash. A lane can be held, so that its jobs do not start until it is released.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Entropy, Job, Lane, Saturated, SeededEntropy, ThreadWorkers, Workers};
use parking_lot::Mutex;
use tokio::task::AbortHandle;

/// The workers of one run of a node. They end with it ([`SimWorkers::crash`]).
#[derive(Clone)]
pub struct SimWorkers {
    shared: Arc<Shared>,
}

struct Shared {
    entropy: SeededEntropy,
    /// The maximum delay before a job, and again before its completion.
    delay_max: Duration,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    lanes: BTreeMap<Lane, LaneState>,
    tasks: Vec<AbortHandle>,
    crashed: bool,
    sync_time: Duration,
}

#[derive(Default)]
struct LaneState {
    waiting: VecDeque<Job>,
    running: bool,
    held: bool,
}

impl SimWorkers {
    /// Creates workers whose delays are whole milliseconds from 0 to `delay_max`, drawn from `entropy`.
    pub fn new(entropy: SeededEntropy, delay_max: Duration) -> SimWorkers {
        SimWorkers { shared: Arc::new(Shared { entropy, delay_max, state: Mutex::default() }) }
    }

    /// Has each job of the lanes that sync logs take `sync_time` longer.
    pub fn set_sync_time(&self, sync_time: Duration) {
        self.shared.state.lock().sync_time = sync_time;
    }

    /// Holds `lane`: its jobs that have not started wait until [`SimWorkers::release`].
    pub fn hold(&self, lane: Lane) {
        self.shared.state.lock().lanes.entry(lane).or_default().held = true;
    }

    /// Lets the jobs of `lane` start again.
    pub fn release(&self, lane: Lane) {
        self.shared.state.lock().lanes.entry(lane).or_default().held = false;
        self.shared.start_lane(lane);
    }

    /// Ends the workers as a crash does: waiting jobs never run, and no more completions are delivered.
    pub fn crash(&self) {
        let mut state = self.shared.state.lock();
        state.crashed = true;
        state.lanes.clear();
        let tasks = std::mem::take(&mut state.tasks);
        drop(state);
        tasks.iter().for_each(AbortHandle::abort);
    }
}

impl Workers for SimWorkers {
    fn submit(&self, lane: Lane, job: Job) -> Result<(), Saturated> {
        let mut state = self.shared.state.lock();
        if state.crashed {
            return Ok(());
        }
        let waiting = &mut state.lanes.entry(lane).or_default().waiting;
        if waiting.len() >= ThreadWorkers::QUEUE_MAX {
            return Err(Saturated(job));
        }
        waiting.push_back(job);
        drop(state);
        self.shared.start_lane(lane);
        Ok(())
    }
}

impl Shared {
    /// Starts the task that runs the lane's jobs, if there are any and no such task is running.
    #[expect(clippy::disallowed_methods, reason = "the workers stand for threads outside the node's own tasks")]
    fn start_lane(self: &Arc<Shared>, lane: Lane) {
        let mut state = self.state.lock();
        if state.crashed {
            return;
        }
        let lane_state = state.lanes.entry(lane).or_default();
        if lane_state.running || lane_state.held || lane_state.waiting.is_empty() {
            return;
        }
        lane_state.running = true;
        let task = tokio::spawn(self.clone().run(lane)).abort_handle();
        state.tasks.retain(|task| !task.is_finished());
        state.tasks.push(task);
    }

    async fn run(self: Arc<Shared>, lane: Lane) {
        loop {
            self.delay().await;
            let Some(job) = self.next(lane) else { return };
            self.sync(lane).await;
            let completion = job();
            self.delay().await;
            completion();
        }
    }

    /// Waits for the syncs of a job. Those of the quorum have one for entries and two for a vote, and cannot be told apart here.
    async fn sync(&self, lane: Lane) {
        let sync_time = self.state.lock().sync_time;
        if !sync_time.is_zero() && matches!(lane, Lane::Flush | Lane::WriteBack | Lane::QuorumFlush) {
            let is_twice = lane == Lane::QuorumFlush && self.entropy.one_in(2);
            ottla_net::timer::sleep(sync_time * if is_twice { 2 } else { 1 }).await;
        }
    }

    fn next(&self, lane: Lane) -> Option<Job> {
        let mut state = self.state.lock();
        let lane_state = state.lanes.entry(lane).or_default();
        let job = if lane_state.held { None } else { lane_state.waiting.pop_front() };
        lane_state.running = job.is_some();
        job
    }

    #[expect(clippy::disallowed_methods, reason = "this is the seam's simulated half")]
    async fn delay(&self) {
        let delay_ms_max = u64::try_from(self.delay_max.as_millis()).unwrap_or(u64::MAX - 1);
        let delay_ms = self.entropy.below(delay_ms_max + 1);
        // Even a delay of zero lets every other task run first.
        match delay_ms {
            0 => tokio::task::yield_now().await,
            _ => tokio::time::sleep(Duration::from_millis(delay_ms)).await,
        }
    }
}

impl fmt::Debug for SimWorkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimWorkers")
    }
}
