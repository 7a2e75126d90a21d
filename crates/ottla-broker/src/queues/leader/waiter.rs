//! [`Waiter`]: a fetch that wants records of one queue. Fetches are served in the order in which they began to wait.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::Now;
use ottla_protocol::ErrorCode;
use ottla_queue::{Policy, Ticket};
use tokio::sync::Notify;

use super::progress::Phase;
use super::{LeaderQueues, State};

/// The fetches that wait for one queue, by position. The first is the next to get records.
pub(super) type WaitList = BTreeMap<u64, Arc<Notify>>;

/// One fetch at one queue. Dropping it leaves the wait list.
pub(crate) struct Waiter {
    pub(crate) leader: Arc<LeaderQueues>,
    group_id: Arc<str>,
    /// Wakes the fetch.
    notify: Arc<Notify>,
    /// `None` while the fetch is not on the wait list.
    position: Option<u64>,
}

/// A fetch's permission to claim records.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    pub(crate) ticket: Ticket,
    /// Its fair share, if other fetches wait too.
    pub(crate) share: Option<u64>,
    pub(crate) policy: Policy,
}

impl Waiter {
    pub(crate) fn new(leader: Arc<LeaderQueues>, group_id: Arc<str>, notify: Arc<Notify>) -> Waiter {
        Waiter { leader, group_id, notify, position: None }
    }

    /// Returns the fetch's turn if the queue may have records for it, and otherwise puts it on the wait list. A fetch
    /// that cannot wait goes ahead of the others. The queue gets `policy` first. Errors: NOT_LEADER_OR_FOLLOWER.
    pub(crate) fn try_turn(&mut self, policy: Policy, can_wait: bool) -> Result<Option<Turn>, ErrorCode> {
        let leader = &*self.leader;
        let state = &mut *leader.state.lock();
        if leader.progress.borrow().phase == Phase::Ended {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        state.last_ticket += 1;
        let ticket = Ticket(state.last_ticket);
        let now = leader.now();

        // A mirrored partition delivers nothing, and only the mirror knows where a group begins in it.
        if let Some(queues) = state.queues.as_mut().filter(|_| !leader.partition.is_mirrored()) {
            let Some(queue) = queues.get_mut(&self.group_id) else {
                // The claim creates the queue.
                return Ok(Some(Turn { ticket, share: None, policy }));
            };
            queue.set_policy(policy);
            let waiters = state.wait_lists.get(&self.group_id);
            let is_next = waiters.and_then(|it| it.keys().next()).is_none_or(|first| Some(*first) == self.position);
            if (is_next || !can_wait) && leader.may_deliver(queue, now) {
                let others = waiters.map_or(0, WaitList::len) - usize::from(self.position.is_some());
                let share = (others > 0).then(|| queue.fair_share(leader.visible_end(queue), others + 1, now));
                return Ok(Some(Turn { ticket, share, policy }));
            }
        }

        if self.position.is_none() {
            self.position = Some(ticket.0);
            state.wait_lists.entry(self.group_id.clone()).or_default().insert(ticket.0, self.notify.clone());
        }
        self.on_wait_list_changed(state, now);
        Ok(None)
    }

    /// Leaves the wait list, so that the next fetch gets its turn.
    pub(crate) fn leave(&mut self) {
        let Some(position) = self.position.take() else { return };
        let state = &mut *self.leader.state.lock();
        let waiters = state.wait_lists.get_mut(&self.group_id).expect("the fetch is on this wait list");
        waiters.remove(&position);
        if waiters.is_empty() {
            state.wait_lists.remove(&self.group_id);
        } else {
            self.on_wait_list_changed(state, self.leader.now());
        }
    }

    fn on_wait_list_changed(&self, state: &mut State, now: Now) {
        if let Some(queue) = state.queues.as_mut().and_then(|queues| queues.get_mut(&self.group_id)) {
            self.leader.on_changed(queue, state.wait_lists.get(&self.group_id), &mut state.alarm, now);
        }
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.leave();
    }
}
