//! [`Recorder`]: a history that many threads write.

use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use history::groups::Group;
use history::{Action, History, Key, MicroOp, Outcome, Process, Record};
use testkit::wait;

use crate::{FetchedCommit, GroupCommit, GroupLedger};

/// Stamps events with one clock, in the order in which they arrive.
#[derive(Debug)]
pub struct Recorder {
    started: Instant,
    state: Mutex<State>,
    groups: Mutex<GroupLedger>,
}

#[derive(Debug, Default)]
struct State {
    history: History,
    processes: u32,
}

impl Default for Recorder {
    fn default() -> Self {
        Self { started: wait::now(), state: Mutex::default(), groups: Mutex::default() }
    }
}

impl Recorder {
    /// Creates a process without operations.
    pub fn process(&self) -> Process {
        let mut state = self.state();
        state.processes += 1;
        Process(state.processes)
    }

    /// Creates a process that reads the partitions of `keys` that its group assigns to it.
    pub fn subscribe(&self, keys: Vec<Key>) -> Process {
        let process = self.process();
        self.record_completed(process, Action::Subscribe { keys });
        process
    }

    /// Records that `process` begins `action`.
    pub fn invoke(&self, process: Process, action: Action) {
        let mut state = self.state();
        state.history.invoke(self.now_ns(), process, action).expect("the workload is well formed");
    }

    /// Records the end of the operation that `process` has begun.
    pub fn complete(&self, process: Process, outcome: Outcome, action: Action) {
        let mut state = self.state();
        state.history.complete(self.now_ns(), process, outcome, action).expect("the workload is well formed");
    }

    /// Records a fault.
    pub fn fault(&self, name: &str) {
        let mut state = self.state();
        state.history.fault(self.now_ns(), name).expect("the workload is well formed");
    }

    /// Records that all faults are over, and that no transaction may stay open for longer than `open_max`.
    pub fn heal(&self, open_max: Duration) {
        let mut state = self.state();
        state.history.heal(self.now_ns(), open_max).expect("the workload is well formed");
    }

    /// Records what a group member has read with one poll; an empty poll is not recorded.
    pub fn read_in_group(&self, process: Process, group: Group, records: Vec<Record>) {
        if !records.is_empty() {
            self.groups().read(group, &records);
            self.record_completed(process, Action::Poll(vec![MicroOp::Poll(records)]));
        }
    }

    /// Records a request that began at `begun_ns`, ended now, and committed `commits`.
    pub fn commit(&self, group: Group, begun_ns: u64, outcome: Outcome, commits: &[GroupCommit]) {
        let ended_ns = self.now_ns();
        commits.iter().for_each(|commit| self.groups().commit(group, (begun_ns, ended_ns), outcome, *commit));
    }

    /// Records the result of an OffsetFetch that began at `begun_ns` and ended now.
    pub fn fetched(&self, begun_ns: u64, fetched: &[FetchedCommit]) {
        let ended_ns = self.now_ns();
        fetched.iter().for_each(|fetched| self.groups().fetch((begun_ns, ended_ns), *fetched));
    }

    /// The ledger of groups so far.
    pub fn groups(&self) -> MutexGuard<'_, GroupLedger> {
        self.groups.lock().expect("nobody panics holding it")
    }

    /// The complete recording.
    pub fn into_recorded(self) -> (History, GroupLedger) {
        let state = self.state.into_inner().expect("nobody panics holding it");
        (state.history, self.groups.into_inner().expect("nobody panics holding it"))
    }

    /// Nanoseconds since the recorder was created.
    pub fn now_ns(&self) -> u64 {
        u64::try_from(wait::now().duration_since(self.started).as_nanos()).expect("no run lasts for centuries")
    }

    /// Records an operation that is known only after it has succeeded.
    fn record_completed(&self, process: Process, action: Action) {
        self.invoke(process, action.clone());
        self.complete(process, Outcome::Ok, action);
    }

    /// Locks the state. The clock is read under this lock, so that events are in the order of their times.
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics holding it")
    }
}

/// Writes `history` to a file for `cargo run -p history`, and returns its path.
#[expect(clippy::disallowed_methods, reason = "a test leaves what it saw for whoever looks into its failure")]
pub fn keep(history: &History, name: &str) -> io::Result<PathBuf> {
    let path = std::env::temp_dir().join(format!("{name}-{}.jsonl", std::process::id()));
    history.write(io::BufWriter::new(std::fs::File::create(&path)?))?;
    Ok(path)
}
