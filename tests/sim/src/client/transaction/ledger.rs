//! [`Ledger`]: the history of a world of transactions. The trace has each event with its index, by which anomalies name it.

use std::sync::Arc;
use std::time::Duration;

use history::{Action, History, Malformed, Outcome, Process, Report};
use parking_lot::Mutex;

use crate::journal::{Event, Journal};

/// The only writer of the history. Clones share it.
#[derive(Clone)]
pub(crate) struct Ledger {
    journal: Journal,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    history: History,
    /// The number of the journal's entries that were searched for faults.
    entries_seen: usize,
    /// The number of groups that may have offsets.
    groups: u32,
}

impl Ledger {
    pub(crate) fn new(journal: Journal) -> Ledger {
        Ledger { journal, state: Arc::default() }
    }

    /// Records that `process` begins `action`, and returns the index of that event.
    pub(super) fn invoke(&self, process: Process, action: Action) -> u64 {
        self.record(|history, time_ns| history.invoke(time_ns, process, action))
    }

    /// Records the end of the operation that `process` has begun.
    pub(super) fn complete(&self, process: Process, outcome: Outcome, action: Action) {
        self.record(|history, time_ns| history.complete(time_ns, process, outcome, action));
    }

    /// Records that the cluster is whole, so that no transaction may stay open for longer than `open_max`.
    pub(crate) fn heal(&self, open_max: Duration) {
        self.record(|history, time_ns| history.heal(time_ns, open_max));
    }

    /// Notes that the group with this number is in use.
    pub(super) fn add_group(&self, number: u32) {
        let mut state = self.state.lock();
        state.groups = state.groups.max(number + 1);
    }

    /// The number of groups, which are numbered from 0.
    pub(super) fn group_count(&self) -> u32 {
        self.state.lock().groups
    }

    /// A copy for a cluster that has gone back to some time after `after`. Later commits may be undone, and later reads prove nothing.
    pub(crate) fn rewound(&self, after: Duration) -> Ledger {
        let (state, mut history) = (self.state.lock(), History::new());
        for mut event in state.history.events().iter().cloned() {
            let is_later = u128::from(event.time_ns) > after.as_nanos();
            match &mut event.action {
                Action::Heal { .. } => event.action = Action::Fault("disaster".to_owned()),
                Action::Poll(seen) if is_later => seen.clear(),
                Action::Txn(_) if is_later && event.outcome == Outcome::Ok => event.outcome = Outcome::Info,
                _ => {}
            }
            history.push(event).expect("the form is unchanged");
        }
        Ledger { journal: self.journal.clone(), state: Arc::new(Mutex::new(State { history, ..*state })) }
    }

    /// Runs the checker.
    pub(crate) fn judge(&self) -> Report {
        history::check(&self.state.lock().history)
    }

    fn record(&self, add: impl FnOnce(&mut History, u64) -> Result<(), Malformed>) -> u64 {
        let mut state = self.state.lock();
        let time_ns = u64::try_from(self.journal.elapsed().as_nanos()).expect("runs take minutes");
        self.journal.with_log(|log| {
            for entry in &log.entries[state.entries_seen..] {
                if let Event::Fault(name) = &entry.event {
                    state.history.fault(time_ns, name.as_str()).expect("time does not go back");
                }
            }
            state.entries_seen = log.entries.len();
        });
        add(&mut state.history, time_ns).expect("the workload is well formed");
        let history::Event { index, process, outcome, action, .. } =
            state.history.events().last().expect("it was added");
        self.journal.trace(format_args!("event {index}: {process}: {outcome:?} {action:?}"));
        *index
    }
}
