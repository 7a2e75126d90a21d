//! [`LedQueues`]: the queues of one partition, from the start of their load until the leadership or the lease ends.
//!
//! Changes are made in memory, under one lock. The partition has one write in flight, and the changes made meanwhile gather for the next.
//! Nothing is rolled back: a leader whose write is rejected forgets the queues.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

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

use super::Queues;
use super::read_ahead::ReadAhead;
use crate::error::Failure;

/// The most groups that have a queue in one partition.
const QUEUES_MAX: usize = 1000;

/// The duration of a write after which no more records are claimed until it ends.
const STALLED_AFTER: Duration = Duration::from_secs(1);

/// The queues of a partition that this broker leads.
pub(super) struct LedQueues {
    pub(super) partition: Arc<Partition>,
    pub(super) leader_epoch: LeaderEpoch,
    clock: Arc<dyn Clock>,
    pub(super) read_ahead_permits: Arc<Semaphore>,
    state: Mutex<State>,
    progress: watch::Sender<Progress>,
    /// The thread on which the partition's task should run.
    pub(super) thread: watch::Sender<Handle>,
    /// Somebody waits for the next write.
    pub(super) write_is_due: Notify,
    /// The [`Alarm`] is out of date.
    pub(super) alarm_is_stale: Notify,
    /// A queue has dying records.
    pub(super) letters_are_due: Notify,
}

#[derive(Default)]
struct State {
    /// `None` before the load and after the end.
    queues: Option<PartitionQueues>,
    /// The fetches that wait for each group's queue. The first in a line is the next to get records.
    lines: BTreeMap<Arc<str>, Line>,
    read_aheads: BTreeMap<Arc<str>, Arc<ReadAhead>>,
    alarm: Alarm,
    last_ticket: u64,
    writes_begun: u64,
    rewinds: Rewinds,
    /// The offset from which retention keeps the log; `None` until it is known, and so long retention keeps everything.
    kept_from: Option<Offset>,
    statuses: Vec<(Arc<str>, QueueStatus)>,
}

type Line = BTreeMap<u64, Arc<Notify>>;

#[derive(Clone, Copy, Default)]
struct Progress {
    is_loaded: bool,
    writes_confirmed: u64,
    /// The start of the write in flight.
    writing_since: Option<Instant>,
    has_ended: bool,
}

impl Progress {
    fn is_stalled(&self, now: Now) -> bool {
        self.writing_since.is_some_and(|since| now.monotonic.since(since) >= STALLED_AFTER)
    }
}

/// The events at which the partition's task has to look at the queues.
#[derive(Clone, Copy, Default)]
pub(super) struct Alarm {
    pub(super) deadline: Option<Instant>,
    /// True if a fetch waits for new records.
    pub(super) watches_log: bool,
}

/// Counts the changes that take a queue back. Work that began before one of them must not take effect after it.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Rewinds {
    all: u64,
    /// Those that have affected dying records.
    pub(super) of_dying: u64,
}

/// A fetch's place in the line for one queue.
pub(super) struct Place {
    pub(super) led: Arc<LedQueues>,
    group_id: Arc<str>,
    /// Wakes the fetch.
    bell: Arc<Notify>,
    /// `None` while the fetch is not in the line.
    number: Option<u64>,
    /// The group's policy when the fetch arrived. Only the first [`Place::ask`] applies it, because a long poll may outlast it.
    policy: Policy,
    has_asked: bool,
}

/// A fetch's permission to claim records.
#[derive(Clone, Copy)]
pub(super) struct Turn {
    pub(super) ticket: Ticket,
    /// Its fair share, if other fetches wait too.
    pub(super) share: Option<u64>,
    pub(super) policy: Policy,
}

/// The write that has, or will have, all changes up to some moment.
pub(super) struct Write {
    led: Arc<LedQueues>,
    number: u64,
}

/// The records that a queue with `policy` may see.
pub(super) fn isolation_of(policy: &Policy) -> Isolation {
    if policy.is_read_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}

impl LedQueues {
    pub(super) fn new(partition: Arc<Partition>, leader_epoch: LeaderEpoch, of_broker: &Queues) -> LedQueues {
        LedQueues {
            partition,
            leader_epoch,
            clock: of_broker.clock.clone(),
            read_ahead_permits: of_broker.read_ahead_permits.clone(),
            state: Mutex::default(),
            progress: watch::Sender::default(),
            thread: watch::Sender::new(Handle::current()),
            write_is_due: Notify::new(),
            alarm_is_stale: Notify::new(),
            letters_are_due: Notify::new(),
        }
    }

    pub(super) fn id(&self) -> PartitionId {
        (self.partition.topic_id(), self.partition.topic_partition().partition)
    }

    pub(super) fn now(&self) -> Now {
        Now::of(&*self.clock)
    }

    /// Moves the partition's task to the caller's thread. A write for a worker on another one costs two more changes of threads.
    pub(super) fn move_task_here(&self) {
        self.thread.send_if_modified(|thread| std::mem::replace(thread, Handle::current()).id() != thread.id());
    }

    /// Waits for the load. Errors: NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT.
    pub(super) async fn loaded(&self, deadline: timer::Instant) -> Result<(), ErrorCode> {
        self.reaches(deadline, |progress| progress.is_loaded && !progress.has_ended).await
    }

    /// Runs `work` on all queues; `None` unless they are loaded.
    pub(super) fn with_queues<R>(&self, work: impl FnOnce(&mut PartitionQueues, Now) -> R) -> Option<R> {
        let mut state = self.state.lock();
        let now = self.now();
        let result = work(state.queues.as_mut()?, now);
        self.attend_all(&mut state, now);
        Some(result)
    }

    /// Runs `work` on the queue of a group; `None` if it has none, or unless the queues are loaded.
    pub(super) fn with_queue<R>(&self, group_id: &str, work: impl FnOnce(&mut Queue, Now) -> R) -> Option<R> {
        let State { queues, lines, alarm, .. } = &mut *self.state.lock();
        let (queue, now) = (queues.as_mut()?.get_mut(group_id)?, self.now());
        let result = work(queue, now);
        self.attend(queue, lines.get(group_id), alarm, now);
        Some(result)
    }

    /// Runs `work`, which may take a group's queue back as far as `offset`, or create it there.
    pub(super) fn rewind<R>(
        &self,
        group_id: &str,
        offset: Offset,
        work: impl FnOnce(&mut PartitionQueues, Now) -> Result<R, Failure>,
    ) -> Result<R, Failure> {
        let state = &mut *self.state.lock();
        let (queues, now) = (state.queues.as_mut().ok_or(ErrorCode::NotLeaderOrFollower)?, self.now());
        let dying = |queues: &mut PartitionQueues| queues.get_mut(group_id).map(|queue| queue.counts().dying);
        let dying_before = dying(queues);
        if dying_before.is_none() && offset != Offset::MAX && queues.iter_mut().len() >= QUEUES_MAX {
            let message =
                format!("A partition has the state of at most {QUEUES_MAX} share groups. Delete unused ones.");
            // Java's consumer gives up at the codes that would fit better.
            return Err(Failure::new(ErrorCode::UnknownServerError, message));
        }
        if state.kept_from.is_some_and(|kept_from| offset < kept_from) {
            state.kept_from = Some(offset);
            self.partition.keep_from(self.leader_epoch, offset);
        }
        let result = work(queues, now);
        state.rewinds.all += 1;
        state.rewinds.of_dying += u64::from(dying(queues).unwrap_or(0) < dying_before.unwrap_or(0));
        self.attend_all(state, now);
        result
    }

    /// The group's read-ahead, if that has its next `count` records.
    pub(super) fn read_ahead(&self, group_id: &str, count: u64) -> Option<Arc<ReadAhead>> {
        let State { queues, read_aheads, .. } = &mut *self.state.lock();
        let (queue, read_ahead) = (queues.as_mut()?.get_mut(group_id)?, read_aheads.get(group_id)?);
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

    /// Like [`LedQueues::with_queue`], unless dying records were taken back since `rewinds`.
    pub(super) fn with_dying(&self, group_id: &str, rewinds: Rewinds, work: impl FnOnce(&mut Queue)) {
        let mut state = self.state.lock();
        if state.rewinds.of_dying == rewinds.of_dying
            && let Some(queue) = state.queues.as_mut().and_then(|queues| queues.get_mut(group_id))
        {
            work(queue);
            self.attend_all(&mut state, self.now());
        }
    }

    /// Publishes durable `statuses`, and lets retention delete what all of them have finished, unless there was a rewind since `rewinds`.
    pub(super) fn publish(&self, statuses: Vec<(Arc<str>, QueueStatus)>, rewinds: Rewinds) {
        let mut state = self.state.lock();
        if state.rewinds == rewinds {
            // Without a queue, the jobs wait for the first one.
            let offset = statuses.iter().map(|(_, status)| status.start_offset).min().unwrap_or_default();
            state.kept_from = Some(offset);
            self.partition.keep_from(self.leader_epoch, offset);
        }
        // An idle queue must not keep its permit.
        state.read_aheads.clear();
        state.statuses = statuses;
    }

    pub(super) fn statuses(&self) -> Vec<(Arc<str>, QueueStatus)> {
        self.state.lock().statuses.clone()
    }

    /// The write of all changes so far. It begins only when somebody asks for it, so that a request's later changes can join it.
    pub(super) fn write(self: &Arc<Self>) -> Write {
        let state = self.state.lock();
        let has_changes = state.queues.as_ref().is_none_or(PartitionQueues::has_changes);
        Write { led: self.clone(), number: state.writes_begun + u64::from(has_changes) }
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
        let (state, now) = (&mut *self.state.lock(), self.now());
        let was_stalled = self.progress.borrow().is_stalled(now);
        self.progress.send_modify(|progress| {
            progress.writes_confirmed += 1;
            progress.writing_since = None;
        });
        if was_stalled {
            self.attend_all(state, now);
        }
    }

    pub(super) fn on_loaded(&self, queues: PartitionQueues) {
        self.set_queues(Some(queues), |progress| progress.is_loaded = true);
    }

    pub(super) fn on_ended(&self) {
        self.set_queues(None, |progress| progress.has_ended = true);
    }

    /// Handles the deadlines that have passed, wakes the fetches whose turn it is, and returns the next alarm.
    pub(super) fn on_alarm(&self) -> Alarm {
        let State { queues, lines, alarm, .. } = &mut *self.state.lock();
        let now = self.now();
        *alarm = Alarm::default();
        for (group_id, queue) in queues.iter_mut().flat_map(PartitionQueues::iter_mut) {
            if queue.next_deadline().is_some_and(|deadline| deadline <= now.monotonic) {
                queue.on_time(now);
                self.write_is_due.notify_one();
            }
            self.serve(queue, lines.get(group_id), alarm, now);
        }
        *alarm
    }

    fn set_queues(&self, queues: Option<PartitionQueues>, note: impl FnOnce(&mut Progress)) {
        let mut state = self.state.lock();
        state.queues = queues;
        self.progress.send_modify(note);
        state.lines.values().flat_map(Line::values).for_each(|bell| bell.notify_one());
    }

    fn attend_all(&self, State { queues, lines, alarm, .. }: &mut State, now: Now) {
        for (group_id, queue) in queues.iter_mut().flat_map(PartitionQueues::iter_mut) {
            self.attend(queue, lines.get(group_id), alarm, now);
        }
    }

    /// Follows every change of a queue or its line.
    fn attend(&self, queue: &Queue, line: Option<&Line>, alarm: &mut Alarm, now: Now) {
        if self.serve(queue, line, alarm, now) {
            self.alarm_is_stale.notify_one();
        }
    }

    /// Wakes whoever has work in `queue`, and makes `alarm` cover it. Returns true if that has changed `alarm`.
    fn serve(&self, queue: &Queue, line: Option<&Line>, alarm: &mut Alarm, now: Now) -> bool {
        let first = line.and_then(|line| line.values().next());
        if let Some(bell) = first.filter(|_| self.may_deliver(queue, now)) {
            bell.notify_one();
        }
        if queue.counts().dying > 0 {
            self.letters_are_due.notify_one();
        }
        let deadlines = [alarm.deadline, queue.next_deadline(), first.and_then(|_| queue.next_delivery_at(now))];
        let needed = Alarm {
            deadline: deadlines.into_iter().flatten().min(),
            watches_log: alarm.watches_log || first.is_some(),
        };
        let was = std::mem::replace(alarm, needed);
        (was.deadline, was.watches_log) != (needed.deadline, needed.watches_log)
    }

    /// A fetch that took records while the state cannot be written would get none from its other partitions either.
    fn may_deliver(&self, queue: &Queue, now: Now) -> bool {
        queue.may_deliver(self.visible_end(queue), now) && !self.progress.borrow().is_stalled(now)
    }

    fn visible_end(&self, queue: &Queue) -> Offset {
        self.partition.visible_end(isolation_of(queue.policy()))
    }

    async fn reaches(&self, deadline: timer::Instant, is_reached: impl Fn(&Progress) -> bool) -> Result<(), ErrorCode> {
        if is_reached(&self.progress.borrow()) {
            return Ok(());
        }
        let mut progress = self.progress.subscribe();
        let decided = progress.wait_for(|progress| is_reached(progress) || progress.has_ended);
        match timer::rare_timeout(deadline.saturating_duration_since(timer::now()), decided).await {
            Ok(Ok(progress)) if is_reached(&progress) => Ok(()),
            Ok(_) => Err(ErrorCode::NotLeaderOrFollower),
            Err(_) => Err(ErrorCode::RequestTimedOut),
        }
    }
}

impl Write {
    /// Has the write begin as soon as the one before it is confirmed.
    pub(super) fn request(&self) {
        if self.led.writes_begun() < self.number {
            self.led.write_is_due.notify_one();
        }
    }

    /// Waits until the write is durable. Errors: NOT_LEADER_OR_FOLLOWER and REQUEST_TIMED_OUT, after which it may still take effect.
    pub(super) async fn confirmed(&self, deadline: timer::Instant) -> Result<(), ErrorCode> {
        self.request();
        self.led.reaches(deadline, |progress| progress.writes_confirmed >= self.number).await
    }
}

impl Place {
    /// A place outside the line, for the fetch that `bell` wakes.
    pub(super) fn new(led: Arc<LedQueues>, group_id: Arc<str>, bell: Arc<Notify>, policy: Policy) -> Place {
        Place { led, group_id, bell, number: None, policy, has_asked: false }
    }

    /// Returns the fetch's turn if the queue may have records for it, or has yet to be created. Otherwise the fetch stands in the line.
    /// One that cannot wait jumps the line. Errors: NOT_LEADER_OR_FOLLOWER.
    pub(super) fn ask(&mut self, can_wait: bool) -> Result<Option<Turn>, ErrorCode> {
        let led = &*self.led;
        let State { queues, lines, alarm, last_ticket, .. } = &mut *led.state.lock();
        if led.progress.borrow().has_ended {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        *last_ticket += 1;
        let (now, ticket, line) = (led.now(), Ticket(*last_ticket), lines.get(&self.group_id));
        let is_first = line.and_then(|line| line.keys().next()).is_none_or(|first| Some(*first) == self.number);
        let others = line.map_or(0, Line::len) - usize::from(self.number.is_some());
        let is_new = !std::mem::replace(&mut self.has_asked, true);
        let mut queue = match queues.as_mut().map(|queues| queues.get_mut(&self.group_id)) {
            Some(None) => return Ok(Some(Turn { ticket, share: None, policy: self.policy })),
            queue => queue.flatten(),
        };
        if let Some(queue) = &mut queue {
            if is_new {
                queue.set_policy(self.policy);
            }
            if (is_first || !can_wait) && led.may_deliver(queue, now) {
                let share = (others > 0).then(|| queue.fair_share(led.visible_end(queue), others + 1, now));
                return Ok(Some(Turn { ticket, share, policy: *queue.policy() }));
            }
        }
        if self.number.is_none() {
            self.number = Some(ticket.0);
            lines.entry(self.group_id.clone()).or_default().insert(ticket.0, self.bell.clone());
        }
        if let Some(queue) = queue {
            led.attend(queue, lines.get(&self.group_id), alarm, now);
        }
        Ok(None)
    }

    /// Leaves the line, so that the next fetch gets its turn.
    pub(super) fn leave(&mut self) {
        let Some(number) = self.number.take() else { return };
        let State { queues, lines, alarm, .. } = &mut *self.led.state.lock();
        let line = lines.get_mut(&self.group_id).expect("the fetch stands in this line");
        line.remove(&number);
        if line.is_empty() {
            lines.remove(&self.group_id);
        } else if let Some(queue) = queues.as_mut().and_then(|queues| queues.get_mut(&self.group_id)) {
            self.led.attend(queue, Some(line), alarm, self.led.now());
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.leave();
    }
}
