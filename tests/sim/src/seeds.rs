//! Runs of many seeds: each on a thread of its own with a limit of CPU time, and several in parallel.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use testkit::CpuTime;

use crate::run::{Outcome, Workload, run};

/// Limit of the process's CPU time while it waits for one seed, with room for an unoptimised build. Real time tells nothing: a simulation
/// at a low priority may wait minutes for a core.
const CPU_TIME_MAX: Duration = Duration::from_secs(600);

/// How often the CPU time is checked. A process that has used next to none in this time is deadlocked.
const CHECK_INTERVAL: Duration = Duration::from_secs(300);
const CPU_TIME_MIN: Duration = Duration::from_millis(50);

/// The summed results of many seeds.
#[derive(Debug, Default)]
pub struct Summary {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// The seeds with violations.
    pub failed: Vec<(u64, Vec<String>)>,
    /// Total simulated time.
    pub simulated: Duration,
    /// The number of acknowledged records.
    pub acknowledged: usize,
    /// The number of records read.
    pub polled: usize,
    /// The number of acknowledged commits of offsets or of transactions.
    pub committed: usize,
    /// The number of anomalies that the flaw of the older transaction protocol explains.
    pub excused: usize,
    /// The number of injected faults.
    pub faults: usize,
    /// The uses of each feature that only some seeds have.
    pub exercised: BTreeMap<&'static str, usize>,
}

impl Summary {
    fn add(&mut self, outcome: &Outcome) {
        self.seeds += 1;
        self.simulated += outcome.simulated;
        self.acknowledged += outcome.acknowledged;
        self.polled += outcome.polled;
        self.committed += outcome.committed;
        self.excused += outcome.excused;
        self.faults += outcome.faults;
        for (feature, count) in &outcome.exercised {
            *self.exercised.entry(*feature).or_default() += count;
        }
        if !outcome.violations.is_empty() {
            self.failed.push((outcome.seed, outcome.violations.clone()));
        }
    }
}

/// Runs `seed` on a thread of its own.
///
/// # Panics
/// If the run hangs. Its thread cannot be ended, so the process must be.
pub fn run_guarded(workload: Workload, seed: u64, prints: bool) -> Outcome {
    wait_for(seed, &start(workload, seed, prints))
}

/// Runs `seeds`, up to `threads` in parallel, and calls `on_outcome` for each in the order of the seeds. The run ends early if `on_outcome`
/// returns false.
///
/// # Panics
/// Like [`run_guarded`].
pub fn run_seeds(
    workload: Workload,
    seeds: impl IntoIterator<Item = u64>,
    threads: usize,
    mut on_outcome: impl FnMut(&Outcome) -> bool,
) -> Summary {
    let mut summary = Summary::default();
    let mut running = std::collections::VecDeque::new();
    let mut waiting = seeds.into_iter();
    loop {
        while running.len() < threads.max(1)
            && let Some(seed) = waiting.next()
        {
            running.push_back((seed, start(workload, seed, false)));
        }
        let Some((seed, outcome)) = running.pop_front() else { return summary };
        let outcome = wait_for(seed, &outcome);
        summary.add(&outcome);
        if !on_outcome(&outcome) {
            return summary;
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "worlds know nothing of each other, and each has one thread")]
fn start(workload: Workload, seed: u64, prints: bool) -> mpsc::Receiver<Outcome> {
    let (sender, outcome) = mpsc::sync_channel(1);
    let thread = std::thread::Builder::new().name(format!("seed-{seed}")).stack_size(16 << 20);
    let body = move || {
        // An error means that `run_seeds` has ended early, and nobody waits for this result.
        let _ = sender.send(run(workload, seed, prints));
    };
    thread.spawn(body).expect("the system grants a thread");
    outcome
}

fn wait_for(seed: u64, outcome: &mpsc::Receiver<Outcome>) -> Outcome {
    let cpu_time = || CpuTime::of(std::process::id()).expect("this process is in /proc");
    let mut total = Duration::ZERO;
    loop {
        let before = cpu_time();
        match outcome.recv_timeout(CHECK_INTERVAL) {
            Ok(outcome) => return outcome,
            Err(RecvTimeoutError::Disconnected) => panic!("seed {seed} has panicked"),
            Err(RecvTimeoutError::Timeout) => {}
        }
        let used = cpu_time().since(&before);
        total += used;
        assert!(used >= CPU_TIME_MIN, "seed {seed} is deadlocked");
        assert!(total <= CPU_TIME_MAX, "seed {seed} has not ended after {total:?} of CPU time");
    }
}

/// The first line in which two traces differ: its index, and its text in both traces.
pub fn first_difference(one: &[String], other: &[String]) -> Option<(usize, String, String)> {
    let line = |trace: &[String], index: usize| trace.get(index).cloned().unwrap_or_else(|| "(the end)".to_owned());
    let index = (0..one.len().max(other.len())).find(|index| one.get(*index) != other.get(*index))?;
    Some((index, line(one, index), line(other, index)))
}
