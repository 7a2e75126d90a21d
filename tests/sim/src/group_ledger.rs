//! [`GroupLedger`]: the history of groups and their offsets in a run, for the checker of groups.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use history::Outcome;
use history::groups::{CommitNumber, Group, GroupAction, GroupAnomaly, GroupHistory, GroupOperation, Member};
use parking_lot::Mutex;

use crate::journal::Journal;

/// Length of the suffix that coordinators append to a name to form a member id: a hyphen and a UUID.
const ID_SUFFIX_LEN: usize = 37;

/// Time within which a coordinator notices that another node has replaced it: a broker's session, and the interval of its checks.
pub(crate) const REPLACEMENT_MAX: Duration = Duration::from_secs(4);

/// The metadata and leader epoch that were committed with an offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CommitMetadata {
    pub(crate) metadata: String,
    pub(crate) leader_epoch: i32,
}

/// The only writer of a run's group history. Clones share it.
#[derive(Clone)]
pub(crate) struct GroupLedger {
    journal: Journal,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    history: GroupHistory,
    groups: BTreeMap<String, Group>,
    instances: BTreeMap<String, u32>,
    members: BTreeMap<String, Member>,
    metadata: BTreeMap<CommitNumber, CommitMetadata>,
    /// Commits without a recorded end, with their start time.
    open: BTreeMap<CommitNumber, (Duration, Group, GroupAction)>,
    next_number: u64,
}

impl GroupLedger {
    /// Creates an empty ledger for a world of `nodes` nodes.
    pub(crate) fn new(journal: Journal, nodes: usize) -> GroupLedger {
        let stale = if nodes > 1 { REPLACEMENT_MAX } else { Duration::ZERO };
        let history = GroupHistory::of_cluster(stale.as_nanos() as u64);
        GroupLedger { journal, state: Arc::new(Mutex::new(State { history, ..State::default() })) }
    }

    /// The number of a group.
    pub(crate) fn group(&self, name: &str) -> Group {
        let mut state = self.state.lock();
        let next = Group(state.groups.len() as u32);
        *state.groups.entry(name.to_owned()).or_insert(next)
    }

    /// Registers the instance id of a static member. Must be called before any member uses it.
    pub(crate) fn add_instance(&self, instance_id: &str) {
        let mut state = self.state.lock();
        let next = state.instances.len() as u32;
        state.instances.entry(instance_id.to_owned()).or_insert(next);
    }

    /// The number of a member id. Coordinators derive a static member's id from its instance id.
    pub(crate) fn member(&self, member_id: &str) -> Member {
        let mut state = self.state.lock();
        let name = member_id.get(..member_id.len().saturating_sub(ID_SUFFIX_LEN));
        let instance = name.and_then(|name| state.instances.get(name)).copied();
        let next = Member { id: state.members.len() as u32, instance };
        *state.members.entry(member_id.to_owned()).or_insert(next)
    }

    /// Returns a unique number.
    pub(crate) fn number(&self) -> u64 {
        let mut state = self.state.lock();
        state.next_number += 1;
        state.next_number
    }

    /// Reserves the number of a new commit, and stores the text that is committed with its offset.
    pub(crate) fn commit(&self, metadata: CommitMetadata) -> CommitNumber {
        let number = CommitNumber(self.number());
        self.state.lock().metadata.insert(number, metadata);
        number
    }

    /// The text that was committed with an offset; `None` for an unknown commit.
    pub(crate) fn metadata(&self, number: CommitNumber) -> Option<CommitMetadata> {
        self.state.lock().metadata.get(&number).cloned()
    }

    /// Records the start of a commit. Without a recorded end, the checker assumes that the commit may have happened.
    pub(crate) fn begin(&self, group: Group, number: CommitNumber, commit: GroupAction) {
        let begun = self.journal.elapsed();
        self.state.lock().open.insert(number, (begun, group, commit));
    }

    /// Records an operation of the client `who` that began at `begun`, with its outcome.
    pub(crate) fn record(&self, who: &str, group: Group, begun: Duration, outcome: Outcome, action: GroupAction) {
        let ended = self.journal.elapsed();
        self.journal.trace(format_args!("{who}, {group}: {action:?} {outcome:?} since {}", begun.as_micros()));
        let mut state = self.state.lock();
        if let GroupAction::Commit { number, .. } = &action {
            state.open.remove(number);
        }
        state.history.push(operation(group, begun, ended, outcome, action));
    }

    /// All anomalies that a coordinator must not show. To be called when all clients have ended.
    pub(crate) fn judge(&self) -> Vec<GroupAnomaly> {
        let mut state = self.state.lock();
        let ended = self.journal.elapsed();
        for (begun, group, commit) in std::mem::take(&mut state.open).into_values() {
            state.history.push(operation(group, begun, ended, Outcome::Info, commit));
        }
        history::groups::check(&state.history)
    }

    /// The number of acknowledged commits, of fetched offsets, and of assignments that members received.
    pub(crate) fn counts(&self) -> (usize, usize, usize) {
        let state = self.state.lock();
        let count = |is_it: fn(&GroupAction) -> bool| {
            let ok = state.history.operations().iter().filter(|operation| operation.outcome == Outcome::Ok);
            ok.filter(|operation| is_it(&operation.action)).count()
        };
        (
            count(|action| matches!(action, GroupAction::Commit { .. })),
            count(|action| matches!(action, GroupAction::Fetch { found: Some(_), .. })),
            count(|action| matches!(action, GroupAction::Sync(_))),
        )
    }
}

fn operation(group: Group, begun: Duration, ended: Duration, outcome: Outcome, action: GroupAction) -> GroupOperation {
    let ns = |at: Duration| u64::try_from(at.as_nanos()).expect("runs take minutes");
    GroupOperation { group, begun_ns: ns(begun), ended_ns: ns(ended), outcome, action }
}

impl fmt::Debug for GroupLedger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("GroupLedger")
    }
}
