//! [`LeaderQueues`]: the queues of one partition, from the start of their load until the leadership or the lease ends.
//!
//! Changes are made in memory, under one lock. The partition has one write in flight, and the changes made meanwhile
//! gather for the next. Nothing is rolled back: a leader whose write is rejected forgets the queues.
//!
//! - `waiter.rs`: the fetches that wait for records. `progress.rs`: the waits for the load and for writes.

mod progress;
mod waiter;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::{Clock, Instant, LeaderEpoch, Now, Offset};
use ottla_coordinator::PartitionId;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::queue::QueueStatus;
use ottla_queue::{Change, PartitionQueues, Policy, Queue, Ticket};
use ottla_replica::{Isolation, Partition};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, watch};

pub(super) use waiter::{Turn, Waiter};

use self::progress::{Phase, Progress};
use self::waiter::WaitList;
use super::Queues;
use super::read_ahead::ReadAhead;
use super::roster::Roster;
use crate::error::Failure;

/// The most groups that have a queue in one partition.
const QUEUES_MAX: usize = 1000;

/// The queues of a partition that this broker leads.
pub(crate) struct LeaderQueues {
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    clock: Arc<dyn Clock>,
    pub(super) read_ahead_permits: Arc<Semaphore>,
    /// True until an operator acknowledges that stored state was lost. Any job may be unfinished meanwhile.
    pub(super) may_lack_queues: AtomicBool,
    pub(super) roster: Roster,
    state: Mutex<State>,
    progress: watch::Sender<Progress>,
    /// The thread on which the partition's task should run.
    pub(super) thread: watch::Sender<Handle>,
    /// Wakes the task when somebody waits for the next write.
    pub(super) write_notify: Notify,
    /// Wakes it when the [`Alarm`] has changed.
    pub(super) alarm_notify: Notify,
    /// Wakes it when a queue has DLQ-pending records.
    pub(super) dlq_notify: Notify,
    /// Wakes it when a schedule has changed.
    pub(super) schedule_notify: Notify,
}

#[derive(Default)]
struct State {
    /// `None` before the load and after the end.
    queues: Option<PartitionQueues>,
    /// The fetches that wait for each group's queue. No list is empty.
    wait_lists: BTreeMap<Arc<str>, WaitList>,
    read_aheads: BTreeMap<Arc<str>, Arc<ReadAhead>>,
    alarm: Alarm,
    last_ticket: u64,
    writes_begun: u64,
    /// The number of the write that has the last revocation.
    revoked_in: u64,
    rewinds: Rewinds,
    /// The offset from which retention keeps the log; `None` until it is known, while retention keeps everything.
    retained_from: Option<Offset>,
    statuses: Vec<(Arc<str>, QueueStatus)>,
}

/// The events at which the partition's task has to look at the queues.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Alarm {
    pub(super) deadline: Option<Instant>,
    /// True if a fetch waits for new records.
    pub(super) watches_log: bool,
}

/// Counts the rewinds: creating, resetting or deleting a queue, and reopening records. Work that began before one of
/// them must not take effect after it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Rewinds {
    all: u64,
    /// Those that have affected DLQ-pending records.
    pub(super) of_dlq_pending: u64,
}

/// A handle to one write of the state, which may be pending, in flight or confirmed.
pub(super) struct Write {
    leader: Arc<LeaderQueues>,
    number: u64,
}

/// The records that a queue with `policy` may see.
pub(super) fn isolation_of(policy: &Policy) -> Isolation {
    if policy.is_read_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}

impl LeaderQueues {
    pub(super) fn new(partition: Arc<Partition>, leader_epoch: LeaderEpoch, host: &Queues) -> LeaderQueues {
        LeaderQueues {
            partition,
            leader_epoch,
            clock: host.clock.clone(),
            read_ahead_permits: host.read_ahead_permits.clone(),
            may_lack_queues: AtomicBool::new(false),
            roster: Roster::default(),
            state: Mutex::default(),
            progress: watch::Sender::default(),
            thread: watch::Sender::new(Handle::current()),
            write_notify: Notify::new(),
            alarm_notify: Notify::new(),
            dlq_notify: Notify::new(),
            schedule_notify: Notify::new(),
        }
    }

    pub(super) fn id(&self) -> PartitionId {
        (self.partition.topic_id(), self.partition.topic_partition().partition)
    }

    pub(super) fn now(&self) -> Now {
        Now::of(&*self.clock)
    }

    /// Moves the partition's task to the caller's thread. A write for a worker on another one costs two more changes of
    /// threads.
    pub(super) fn move_task_here(&self) {
        self.thread.send_if_modified(|thread| {
            let previous = std::mem::replace(thread, Handle::current());
            previous.id() != thread.id()
        });
    }

    /// Waits for the load. Errors: NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT.
    pub(super) async fn loaded(&self, deadline: timer::Instant) -> Result<(), ErrorCode> {
        progress::wait_for(&self.progress, deadline, |progress| progress.phase == Phase::Serving).await
    }

    /// Runs `work` on all queues; `None` unless they are loaded.
    pub(super) fn with_queues<R>(&self, work: impl FnOnce(&mut PartitionQueues, Now) -> R) -> Option<R> {
        let mut state = self.state.lock();
        let now = self.now();
        let result = work(state.queues.as_mut()?, now);
        self.on_all_changed(&mut state, now);
        Some(result)
    }

    /// Runs `work` on the queue of a group; `None` if it has none, or unless the queues are loaded.
    pub(super) fn with_queue<R>(&self, group_id: &str, work: impl FnOnce(&mut Queue, Now) -> R) -> Option<R> {
        let State { queues, wait_lists, alarm, .. } = &mut *self.state.lock();
        let queue = queues.as_mut()?.get_mut(group_id)?;
        let now = self.now();
        let result = work(queue, now);
        self.on_changed(queue, wait_lists.get(group_id), alarm, now);
        Some(result)
    }

    /// Makes the `claimed` records of the fetch with `ticket` ready again, and has that written.
    pub(super) fn revoke(&self, group_id: &str, ticket: Ticket, claimed: Vec<Range<Offset>>) {
        let State { queues, wait_lists, alarm, writes_begun, revoked_in, .. } = &mut *self.state.lock();
        let Some(queue) = queues.as_mut().and_then(|queues| queues.get_mut(group_id)) else { return };
        let now = self.now();
        claimed.into_iter().for_each(|offsets| queue.revoke(ticket, offsets, now));
        self.on_changed(queue, wait_lists.get(group_id), alarm, now);

        *revoked_in = *writes_begun + 1;
        self.write_notify.notify_one();
    }

    /// Runs `work`, which may move a group's queue back as far as `offset`, or create it there. With [`Offset::MAX`] it
    /// does neither.
    pub(super) fn rewind<R>(
        &self,
        group_id: &str,
        offset: Offset,
        work: impl FnOnce(&mut PartitionQueues, Now) -> Result<R, Failure>,
    ) -> Result<R, Failure> {
        let state = &mut *self.state.lock();
        let queues = state.queues.as_mut().ok_or(ErrorCode::NotLeaderOrFollower)?;
        let now = self.now();
        let dlq_pending =
            |queues: &mut PartitionQueues| queues.get_mut(group_id).map(|queue| queue.counts().dlq_pending);
        let dlq_pending_before = dlq_pending(queues);
        let creates_queue = dlq_pending_before.is_none() && offset != Offset::MAX;
        if creates_queue && queues.iter_mut().len() >= QUEUES_MAX {
            let message =
                format!("A partition has the state of at most {QUEUES_MAX} share groups. Delete unused ones.");
            // Java's consumer fails at the codes that would fit better.
            return Err(Failure::new(ErrorCode::UnknownServerError, message));
        }
        if state.retained_from.is_some_and(|retained_from| offset < retained_from) {
            state.retained_from = Some(offset);
            self.partition.keep_from(self.leader_epoch, offset);
        }
        let result = work(queues, now);
        state.rewinds.all += 1;
        state.rewinds.of_dlq_pending += u64::from(dlq_pending(queues).unwrap_or(0) < dlq_pending_before.unwrap_or(0));
        self.on_all_changed(state, now);
        result
    }

    /// The group's read-ahead, if that has its next `count` records.
    pub(super) fn read_ahead(&self, group_id: &str, count: u64) -> Option<Arc<ReadAhead>> {
        let State { queues, read_aheads, .. } = &mut *self.state.lock();
        let queue = queues.as_mut()?.get_mut(group_id)?;
        let read_ahead = read_aheads.get(group_id)?;
        read_ahead.covers(queue, count, self.now()).then(|| read_ahead.clone())
    }

    pub(super) fn set_read_ahead(&self, group_id: &Arc<str>, read_ahead: Option<ReadAhead>) {
        let read_aheads = &mut self.state.lock().read_aheads;
        match read_ahead {
            Some(read_ahead) => read_aheads.insert(group_id.clone(), Arc::new(read_ahead)),
            None => read_aheads.remove(group_id),
        };
    }

    pub(super) fn rewinds(&self) -> Rewinds {
        self.state.lock().rewinds
    }

    /// Like [`LeaderQueues::with_queue`], unless DLQ-pending records were removed since `rewinds`.
    pub(super) fn with_dlq_pending(&self, group_id: &str, rewinds: Rewinds, work: impl FnOnce(&mut Queue)) {
        let mut state = self.state.lock();
        if state.rewinds.of_dlq_pending == rewinds.of_dlq_pending
            && let Some(queue) = state.queues.as_mut().and_then(|queues| queues.get_mut(group_id))
        {
            work(queue);
            self.on_all_changed(&mut state, self.now());
        }
    }

    /// Publishes durable `statuses`, and lets retention delete what all of them have finished, unless there was a
    /// rewind since `rewinds`.
    pub(super) fn publish(&self, statuses: Vec<(Arc<str>, QueueStatus)>, rewinds: Rewinds) {
        let mut state = self.state.lock();
        if state.rewinds == rewinds && !self.may_lack_queues.load(Ordering::Relaxed) {
            // Without a queue, the jobs wait for the first one.
            let offset = statuses.iter().map(|(_, status)| status.start_offset).min().unwrap_or_default();
            state.retained_from = Some(offset);
            self.partition.keep_from(self.leader_epoch, offset);
        }
        // An idle queue must not keep its permit.
        state.read_aheads.clear();
        state.statuses = statuses;
    }

    pub(super) fn statuses(&self) -> Vec<(Arc<str>, QueueStatus)> {
        self.state.lock().statuses.clone()
    }

    /// The write of all changes so far. It begins only when somebody asks for it, so that a request's later changes can
    /// join it.
    pub(super) fn write(self: &Arc<Self>) -> Write {
        let state = self.state.lock();
        let has_changes = state.queues.as_ref().is_none_or(PartitionQueues::has_changes);
        Write { leader: self.clone(), number: state.writes_begun + u64::from(has_changes) }
    }

    /// The write of all revocations so far. Until it is durable, the next leader may find their records held.
    pub(super) fn write_of_revocations(self: &Arc<Self>) -> Write {
        Write { leader: self.clone(), number: self.state.lock().revoked_in }
    }

    /// The number of writes that have begun.
    pub(super) fn writes_begun(&self) -> u64 {
        self.state.lock().writes_begun
    }

    /// Begins the next write, and returns its changes.
    pub(super) fn begin_write(&self) -> Vec<Change> {
        let mut state = self.state.lock();
        state.writes_begun += 1;
        let now = self.now();
        // Nobody waits for this change.
        self.progress.send_if_modified(|progress| {
            progress.writing_since = Some(now.monotonic);
            false
        });
        state.queues.as_mut().map_or_else(Vec::new, |queues| queues.take_changes(now))
    }

    pub(super) fn on_written(&self) {
        let state = &mut *self.state.lock();
        let now = self.now();
        let was_stalled = self.progress.borrow().is_stalled(now);
        self.progress.send_modify(|progress| {
            progress.writes_confirmed += 1;
            progress.writing_since = None;
        });
        if was_stalled {
            self.on_all_changed(state, now);
        }
    }

    pub(super) fn on_loaded(&self, queues: PartitionQueues) {
        self.set_queues(Some(queues), Phase::Serving);
    }

    pub(super) fn on_ended(&self) {
        self.set_queues(None, Phase::Ended);
    }

    /// Wakes all waiting fetches, because the partition is no longer mirrored.
    pub(super) fn on_promoted(&self) {
        self.state.lock().wait_lists.values().flat_map(WaitList::values).for_each(|notify| notify.notify_one());
    }

    /// Handles the deadlines that have passed, wakes the fetches whose turn it is, and returns the next alarm.
    pub(super) fn on_alarm(&self) -> Alarm {
        let State { queues, wait_lists, alarm, .. } = &mut *self.state.lock();
        let now = self.now();
        *alarm = Alarm::default();
        for (group_id, queue) in queues.iter_mut().flat_map(PartitionQueues::iter_mut) {
            if queue.next_deadline().is_some_and(|deadline| deadline <= now.monotonic) {
                queue.on_time(now);
                self.write_notify.notify_one();
            }
            let waiters = wait_lists.get(group_id);
            self.wake_waiters(queue, waiters, now);
            alarm.include(queue, waiters, now);
        }
        *alarm
    }

    fn set_queues(&self, queues: Option<PartitionQueues>, phase: Phase) {
        let mut state = self.state.lock();
        state.queues = queues;
        self.progress.send_modify(|progress| progress.phase = phase);
        state.wait_lists.values().flat_map(WaitList::values).for_each(|notify| notify.notify_one());
    }

    fn on_all_changed(&self, State { queues, wait_lists, alarm, .. }: &mut State, now: Now) {
        for (group_id, queue) in queues.iter_mut().flat_map(PartitionQueues::iter_mut) {
            self.on_changed(queue, wait_lists.get(group_id), alarm, now);
        }
    }

    /// Must follow every change of a queue or of its wait list.
    fn on_changed(&self, queue: &Queue, waiters: Option<&WaitList>, alarm: &mut Alarm, now: Now) {
        queue.check_invariants();
        self.wake_waiters(queue, waiters, now);
        let before = *alarm;
        alarm.include(queue, waiters, now);
        if *alarm != before {
            self.alarm_notify.notify_one();
        }
    }

    /// Wakes the first waiting fetch and the writer of dead letters, if `queue` has records for them.
    fn wake_waiters(&self, queue: &Queue, waiters: Option<&WaitList>, now: Now) {
        if let Some(first) = waiters.and_then(|waiters| waiters.values().next())
            && self.may_deliver(queue, now)
        {
            first.notify_one();
        }
        if queue.counts().dlq_pending > 0 {
            self.dlq_notify.notify_one();
        }
    }

    /// A fetch that took records while the state cannot be written would get none from its other partitions either.
    fn may_deliver(&self, queue: &Queue, now: Now) -> bool {
        queue.may_deliver(self.visible_end(queue), now) && !self.progress.borrow().is_stalled(now)
    }

    fn visible_end(&self, queue: &Queue) -> Offset {
        self.partition.visible_end(isolation_of(queue.policy()))
    }
}

impl Alarm {
    /// Adds the events that `queue` and its `waiters` wait for.
    fn include(&mut self, queue: &Queue, waiters: Option<&WaitList>, now: Now) {
        let next_delivery = waiters.and_then(|_| queue.next_delivery_at(now));
        self.deadline = [self.deadline, queue.next_deadline(), next_delivery].into_iter().flatten().min();
        self.watches_log |= waiters.is_some();
    }
}

impl Write {
    /// Schedules the write after the one in flight.
    pub(super) fn request(&self) {
        if self.leader.writes_begun() < self.number {
            self.leader.write_notify.notify_one();
        }
    }

    /// Waits until the write is durable. Errors: NOT_LEADER_OR_FOLLOWER and REQUEST_TIMED_OUT, after which it may still
    /// take effect.
    pub(super) async fn confirmed(&self, deadline: timer::Instant) -> Result<(), ErrorCode> {
        self.request();
        progress::wait_for(&self.leader.progress, deadline, |progress| progress.writes_confirmed >= self.number).await
    }
}
