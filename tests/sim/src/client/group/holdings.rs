//! [`Holdings`]: the tasks that the threads of a streams group run, and the check that none runs twice.
//!
//! A thread that is cut off still runs the tasks that the coordinator has long given to another. So a thread counts as the holder of a
//! task only during its lease: for as long after a heartbeat as no coordinator may remove it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::journal::Journal;

/// A subtopology's id and a partition number.
pub(crate) type Task = (String, i32);

/// The way in which a thread runs a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Active,
    Standby,
}

/// A stream thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ThreadId {
    pub(crate) process: usize,
    pub(crate) number: usize,
}

/// The holders of all tasks. Clones share them.
#[derive(Clone)]
pub(crate) struct Holdings {
    journal: Journal,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    leases: BTreeMap<Task, BTreeMap<ThreadId, Lease>>,
    has_settled: bool,
}

#[derive(Clone, Copy)]
struct Lease {
    role: Role,
    since: Duration,
    until: Duration,
}

impl Holdings {
    pub(crate) fn new(journal: Journal) -> Holdings {
        Holdings { journal, state: Arc::default() }
    }

    /// Begins or renews a lease. Reports a task that is active twice, or twice in one process.
    pub(crate) fn hold(&self, thread: ThreadId, task: &Task, role: Role, until: Duration) {
        let now = self.journal.elapsed();
        let mut state = self.state.lock();
        let leases = state.leases.entry(task.clone()).or_default();
        leases.retain(|_, lease| lease.until > now);
        if until <= now {
            return;
        }

        let since = leases.remove(&thread).filter(|own| own.role == role).map_or(now, |own| own.since);
        for (other, lease) in leases.iter() {
            if (role, lease.role) == (Role::Active, Role::Active) || other.process == thread.process {
                self.journal.violation(format_args!("task {task:?} runs twice: in {other:?} and in {thread:?}"));
            }
        }
        leases.insert(thread, Lease { role, since, until });
    }

    /// Lets a lease go on as that of a standby, because the thread has stopped processing the task.
    pub(crate) fn demote(&self, thread: ThreadId, task: &Task) {
        if let Some(lease) = self.state.lock().leases.get_mut(task).and_then(|leases| leases.get_mut(&thread)) {
            lease.role = Role::Standby;
        }
    }

    /// Ends a lease, because the thread has closed the task.
    pub(crate) fn release(&self, thread: ThreadId, task: &Task) {
        self.state.lock().leases.entry(task.clone()).or_default().remove(&thread);
    }

    /// Reports an accepted commit that began at `begun`, if the task has been active in another thread ever since.
    pub(crate) fn check_commit(&self, thread: ThreadId, task: &Task, begun: Duration) {
        let now = self.journal.elapsed();
        for (other, lease) in self.state.lock().leases.get(task).into_iter().flatten() {
            if *other != thread && lease.role == Role::Active && lease.since < begun && lease.until > now {
                self.journal.violation(format_args!("{thread:?} commits for task {task:?}, which {other:?} runs"));
            }
        }
    }

    /// True once a call has found these numbers of active and standby tasks running.
    pub(crate) fn has_settled(&self, active: usize, standby: usize) -> bool {
        let now = self.journal.elapsed();
        let mut state = self.state.lock();
        let running = || state.leases.values().flat_map(BTreeMap::values).filter(|lease| lease.until > now);
        let count = |role| running().filter(|lease| lease.role == role).count();

        let is_complete = (count(Role::Active), count(Role::Standby)) == (active, standby);
        state.has_settled |= is_complete;
        state.has_settled
    }
}
