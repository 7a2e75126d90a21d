//! [`Schedule`]: decides which partitions go into the next request to a leader, and what happens to each after the response. Has no I/O.
//!
//! A request without new records waits at the leader for half a second. If a partition becomes ready meanwhile, because it is new, its disk
//! was slow, or a pause is over, it goes into a second request, which does not wait. The leader then answers the first one too, and the
//! next request has them all. A leader that takes one request after the other, as Kafka does, answers both a little later.
//!
//! The leader keeps the partitions without news in a fetch session (KIP-227), and requests name only the others. `renewal.rs` says when
//! those are named again, and `sizes.rs` how many bytes a request asks for.
//!
//! Throttled partitions catch up one at a time, the one that lacks the fewest records first. Once it is in sync, its new records take no
//! more of the rate, and the replica that it replaces is deleted.

mod renewal;
mod sizes;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_base::{Offset, PartitionIndex, PartitionMap, TopicId};
use ottla_net::timer::Instant;
use ottla_protocol::ErrorCode;
use ottla_replica::{Allowance, FetchPosition, Fetched};

use self::renewal::{Renew, Renewal};
use self::sizes::FetchSizes;
use super::FetchSettings;
use super::lag::Lag;
use super::wire::PartitionResponse;

/// A partition, by its topic's id and its number.
pub(super) type Key = (TopicId, PartitionIndex);

/// `replica.fetch.wait.max.ms`: the time that the leader may wait for new records.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(500);
/// The time that the next request waits for partitions that are about to be ready. An append takes less, a sync can take longer.
const GATHERING_MAX: Duration = Duration::from_millis(10);
/// The most bytes of the one throttled partition of a request.
const RATION_BYTES_MAX: usize = 4 << 20;

/// The pause after a first error. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest pause: `replica.fetch.backoff.ms`.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The pause after the last of `failures` errors in a row.
pub(super) fn pause(failures: u32) -> Duration {
    PAUSE_MIN.saturating_mul(1 << (failures.clamp(1, 10) - 1)).min(PAUSE_MAX)
}

/// The facts about a partition that change without a response. None of them takes the partition's lock.
pub(super) trait Replica: Clone {
    /// True if the follower's throttle applies while the replica is behind.
    fn is_throttled(&self) -> bool;

    /// `position` with what has become durable since, and with the state of the disk.
    fn refreshed(&self, position: FetchPosition) -> FetchPosition;

    /// True if follower and leader have nothing to tell each other after a request for `named`: the replica is in the ISR, knows that all
    /// its records are below the high watermark, and is otherwise as it was then.
    fn is_settled(&self, named: &FetchPosition) -> bool;
}

/// The partitions that one fetcher gets from a leader.
#[derive(Debug)]
pub(super) struct Schedule<P> {
    turns: PartitionMap<Box<Turn<P>>>,
    /// The partitions that are ready or paused.
    unrequested: BTreeSet<Key>,
    /// The session of the next request. Its id is zero until the leader has named one.
    session: Session,
    renewal: Renewal,
    sizes: FetchSizes,
    /// The time of the last request.
    requested_at: Option<Instant>,
    /// The number of requests so far.
    requests: u64,
    /// The number of requests since there was none under way, and of those the ones without a response.
    flight: (u32, u32),
    /// The number of jobs on workers, and the records that they hold.
    jobs: usize,
    held_bytes: usize,
    /// The time until which the next request waits for these jobs.
    gathering_until: Option<Instant>,
    /// The throttled partition that was requested last.
    rationed: Option<Key>,
}

/// The id of a fetch session, and the epoch of a request in it. Both are zero in a full request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Session {
    pub(super) id: i32,
    pub(super) epoch: i32,
}

#[derive(Debug)]
struct Turn<P> {
    partition: P,
    position: FetchPosition,
    step: Step,
    /// The number of errors since the last success.
    failures: u32,
    /// The last request that brought records. The leader reads in the order of the request until the response is full, so those that have
    /// waited longest come first.
    served_by: u64,
    /// The leader's high watermark and log start that were taken over last.
    taken_over: Option<(Offset, Offset)>,
    lag: Lag,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Ready,
    /// In the request with this number, and in the session from then on.
    Requested(u64),
    /// Being changed, after the request with this number.
    Applying(u64),
    Paused {
        until: Instant,
    },
}

/// The next thing to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Send a request.
    Request(Round),
    /// Look again when something has happened, or at this time.
    Wait(Option<Instant>),
}

/// The contents of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Round {
    /// The request's number.
    pub(super) number: u64,
    pub(super) session: Session,
    /// The partitions, each with its position and the most bytes that it may get.
    pub(super) partitions: Vec<(Key, FetchPosition, usize)>,
    /// The most bytes of the response.
    pub(super) bytes_max: usize,
    /// The time that the leader may wait for records.
    pub(super) wait: Duration,
}

/// The throttled partition of a request, and the bytes that it may get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ThrottledFetch {
    key: Key,
    bytes: usize,
}

/// An answer to apply to a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Work<P> {
    pub(super) key: Key,
    pub(super) partition: P,
    pub(super) position: FetchPosition,
    pub(super) answer: PartitionResponse,
    /// The number of the request.
    pub(super) number: u64,
    /// The number of errors since the last success.
    pub(super) failures: u32,
}

/// The consequences of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FetchOutcome<P> {
    pub(super) work: Vec<Work<P>>,
    /// The partitions whose only news is a high watermark. They stay in the session, unless the caller has to [`Schedule::repeat`] one.
    pub(super) high_watermarks: Vec<(Key, P, FetchPosition, Offset)>,
    /// The partitions that got no answer, each with the cause and the number of errors since its last success.
    pub(super) refused: Vec<(P, ErrorCode, u32)>,
    /// The size of the records that count towards the throttle.
    pub(super) throttled_bytes: usize,
}

/// The result of a [`Work`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Applied {
    pub(super) key: Key,
    pub(super) number: u64,
    /// The size of the answer's records.
    pub(super) bytes: usize,
    pub(super) is_ok: bool,
    /// The position from which to go on. `None` if the partition does not follow a leader any more.
    pub(super) position: Option<FetchPosition>,
}

impl<P: Replica> Schedule<P> {
    /// A schedule without partitions, whose responses may take `memory_bytes` together.
    pub(super) fn new(settings: FetchSettings, memory_bytes: usize) -> Schedule<P> {
        Schedule {
            turns: PartitionMap::default(),
            unrequested: BTreeSet::new(),
            session: Session::default(),
            renewal: Renewal::new(settings.lag_time_max),
            sizes: FetchSizes::new(settings, memory_bytes),
            requested_at: None,
            requests: 0,
            flight: (0, 0),
            jobs: 0,
            held_bytes: 0,
            gathering_until: None,
            rationed: None,
        }
    }

    /// Changes the memory for responses. Returns true if it has grown.
    pub(super) fn set_memory(&mut self, bytes: usize) -> bool {
        std::mem::replace(&mut self.sizes.memory_bytes, bytes) < bytes
    }

    /// Adds a partition, or replaces one whose leader epoch has changed.
    pub(super) fn follow(&mut self, key: Key, partition: P, position: FetchPosition) {
        if self.turns.get(&key).is_some_and(|turn| turn.position.leader_epoch == position.leader_epoch) {
            return;
        }
        let turn = Turn {
            partition,
            position,
            step: Step::Ready,
            failures: 0,
            served_by: 0,
            taken_over: None,
            lag: Lag::default(),
        };
        self.turns.insert(key, Box::new(turn));
        self.unrequested.insert(key);
    }

    /// Removes a partition, and returns it with its last known position. Responses and results that still come for it change nothing.
    pub(super) fn unfollow(&mut self, key: Key) -> Option<(P, FetchPosition)> {
        self.unrequested.remove(&key);
        self.turns.remove(&key).map(|turn| (turn.partition, turn.position))
    }

    pub(super) fn contains(&self, key: Key) -> bool {
        self.turns.get(&key).is_some()
    }

    pub(super) fn keys(&self) -> Vec<Key> {
        self.turns.iter().map(|(key, _)| key).collect()
    }

    pub(super) fn partition_count(&self) -> usize {
        self.turns.count()
    }

    /// True while some [`Work`] has no result.
    pub(super) fn has_jobs(&self) -> bool {
        self.jobs > 0
    }

    /// Decides on the next request. `allowance` is for the partitions that are behind and throttled.
    pub(super) fn next(&mut self, allowance: Allowance, now: Instant) -> Next {
        let wait = match self.flight {
            (0, _) => WAIT_MAX,
            (1, _) => Duration::ZERO,
            _ => return Next::Wait(None),
        };
        if self.held_bytes >= self.sizes.memory_bytes {
            return Next::Wait(None);
        }
        if self.jobs > 0
            && let Some(until) = self.gathering_until.filter(|until| now < *until)
        {
            return Next::Wait(Some(until));
        }
        let is_first = self.flight.0 == 0;
        if is_first {
            self.renew(now);
        }
        let is_free = |turn: &Turn<P>| !turn.is_limited(allowance) || turn.lag.has_caught_up(now);
        let mut ready = Vec::from_iter(self.unrequested.iter().copied());
        ready.retain(|key| self.turns[key].is_ready(now));
        let held: Vec<_> = ready.extract_if(.., |key| !is_free(&self.turns[key])).collect();
        if let Some(throttled_fetch) = self.throttled_fetch(&held, allowance) {
            ready.push(throttled_fetch.key);
            // If the partition has no records, the next one should not have to wait.
            return Next::Request(self.request(ready, Some(throttled_fetch), allowance, Duration::ZERO, now));
        }
        // The partitions in the session need a request to be answered by.
        if ready.is_empty() && !(is_first && self.session.id != 0) {
            let paused = self.unrequested.iter().filter_map(|key| self.turns[key].paused_until());
            let throttled = match allowance {
                Allowance::Pause(pause) if !held.is_empty() => Some(now + pause),
                _ => None,
            };
            return Next::Wait(paused.filter(|until| now < *until).chain(throttled).min());
        }
        Next::Request(self.request(ready, None, allowance, wait, now))
    }

    fn renew(&mut self, now: Instant) {
        match self.renewal.take(self.session.id != 0, self.turns.count(), now) {
            Renew::None => {}
            Renew::Unsettled => self.name_again(|turn| !turn.partition.is_settled(&turn.position)),
            Renew::All => self.end_session(),
        }
    }

    /// Gives the allowance to one of the `held` partitions, unless the last one still waits for its records.
    fn throttled_fetch(&mut self, held: &[Key], allowance: Allowance) -> Option<ThrottledFetch> {
        let is_requested = |key: &Key| self.turns.get(key).is_some_and(|turn| matches!(turn.step, Step::Requested(_)));
        self.rationed = self.rationed.filter(is_requested);
        let (None, Allowance::Bytes(bytes)) = (self.rationed, allowance) else { return None };
        self.rationed = held.iter().copied().min_by_key(|key| self.turns[key].lag.records());
        self.rationed.map(|key| ThrottledFetch { key, bytes })
    }

    fn request(
        &mut self,
        mut ready: Vec<Key>,
        throttled_fetch: Option<ThrottledFetch>,
        allowance: Allowance,
        wait: Duration,
        now: Instant,
    ) -> Round {
        // A partition that is behind can fill the response, and no producer waits for it.
        ready.sort_by_cached_key(|key| {
            let turn = &self.turns[key];
            (turn.lag.is_behind(), turn.served_by)
        });
        let response_bytes = self.sizes.response_bytes(self.held_bytes);
        let is_catching_up = |turn: &Turn<P>| turn.lag.is_behind() && !turn.is_limited(allowance);
        // Only a request with such a partition pays for a count of them all.
        let has_any = ready.last().is_some_and(|key| self.turns[key].lag.is_behind());
        let behind = if has_any { self.turns.iter().filter(|(_, turn)| is_catching_up(turn)).count() } else { 0 };
        self.requests += 1;
        self.requested_at = Some(now);
        self.flight = (self.flight.0 + 1, self.flight.1 + 1);
        let (number, session) = (self.requests, self.session);
        self.session.epoch += 1;
        let partitions = ready.into_iter().map(|key| {
            self.unrequested.remove(&key);
            let turn = self.turns.get_mut(&key).expect("it is ready");
            turn.step = Step::Requested(number);
            turn.position = turn.partition.refreshed(turn.position);
            let bytes_max = match throttled_fetch {
                Some(throttled) if throttled.key == key => throttled.bytes.clamp(1, RATION_BYTES_MAX),
                _ if is_catching_up(turn) => self.sizes.catch_up_bytes(behind, response_bytes),
                _ => self.sizes.partition_bytes(),
            };
            (key, turn.position, bytes_max)
        });
        let partitions = partitions.collect();
        Round { number, session, partitions, bytes_max: response_bytes, wait }
    }

    /// Takes the response to the request with this number. `session_id` is zero if the leader keeps no session.
    pub(super) fn on_response(
        &mut self,
        number: u64,
        session_id: i32,
        answers: BTreeMap<Key, PartitionResponse>,
        now: Instant,
    ) -> FetchOutcome<P> {
        self.sizes.on_response(self.requested_at.map_or(Duration::ZERO, |at| now - at));
        self.session.id = session_id;
        self.flight.1 -= 1;
        if self.flight.1 == 0 {
            self.flight = (0, 0);
        }
        let throttled_bytes = self.rationed.and_then(|key| answers.get(&key)).map_or(0, PartitionResponse::bytes);
        let mut work = Vec::with_capacity(answers.len());
        let mut high_watermarks = Vec::with_capacity(answers.len());
        let mut refused = Vec::new();
        // If a later request has named a partition, the answer may be for another position.
        let is_awaited = |turn: &&mut Turn<P>| matches!(turn.step, Step::Requested(named_by) if named_by <= number);
        for (key, answer) in answers {
            let Some(turn) = self.turns.get_mut(&key).map(Box::as_mut).filter(is_awaited) else {
                continue;
            };
            match answer {
                PartitionResponse::Refused(error) => {
                    turn.fail(now);
                    self.unrequested.insert(key);
                    refused.push((turn.partition.clone(), error, turn.failures));
                }
                PartitionResponse::Fetched(Fetched { records, high_watermark, log_start_offset })
                    if records.is_empty() && turn.taken_over.is_some_and(|(_, start)| start == log_start_offset) =>
                {
                    turn.failures = 0;
                    let offsets = Some((high_watermark, log_start_offset));
                    if std::mem::replace(&mut turn.taken_over, offsets) != offsets {
                        turn.lag.on_answer(turn.position.offset, high_watermark, now);
                        high_watermarks.push((key, turn.partition.clone(), turn.position, high_watermark));
                    }
                }
                answer => {
                    turn.step = Step::Applying(number);
                    turn.taken_over = answer.offsets();
                    if answer.bytes() > 0 {
                        turn.served_by = number;
                    }
                    self.jobs += 1;
                    self.held_bytes += answer.bytes();
                    self.gathering_until = Some(now + GATHERING_MAX);
                    let Turn { partition, position, failures, .. } = turn;
                    let (partition, position, failures) = (partition.clone(), *position, *failures);
                    work.push(Work { key, partition, position, answer, number, failures });
                }
            }
        }
        FetchOutcome { work, high_watermarks, refused, throttled_bytes }
    }

    /// Has a partition requested again that could not take its high watermark at once. The next answer for it is work.
    pub(super) fn repeat(&mut self, key: Key) {
        if let Some(turn) = self.turns.get_mut(&key).filter(|turn| matches!(turn.step, Step::Requested(_))) {
            (turn.step, turn.taken_over) = (Step::Ready, None);
            self.unrequested.insert(key);
        }
    }

    /// Takes the result of a job.
    pub(super) fn on_applied(&mut self, applied: Applied, now: Instant) {
        self.jobs -= 1;
        self.held_bytes -= applied.bytes;
        let is_same = |turn: &&mut Turn<P>| turn.step == Step::Applying(applied.number);
        let Some(turn) = self.turns.get_mut(&applied.key).map(Box::as_mut).filter(is_same) else { return };
        match applied.position {
            Some(position) if position.leader_epoch == turn.position.leader_epoch => {
                turn.position = position;
                if applied.is_ok {
                    turn.succeed(now)
                } else {
                    turn.fail(now)
                }
                self.unrequested.insert(applied.key);
            }
            // The partition has another role or another leader epoch, in which it is followed anew.
            _ => drop(self.unfollow(applied.key)),
        }
    }

    /// Has all partitions requested again that wait for a response, because the connection is lost.
    pub(super) fn on_connection_lost(&mut self) {
        self.flight = (0, 0);
        self.sizes.on_connection_lost();
        self.end_session();
    }

    fn end_session(&mut self) {
        self.session = Session::default();
        self.name_again(|_| true);
    }

    /// Has the partitions of the session for which `is_due` is true named in the next request.
    fn name_again(&mut self, is_due: impl Fn(&Turn<P>) -> bool) {
        let is_due = |turn: &Turn<P>| matches!(turn.step, Step::Requested(_)) && is_due(turn);
        for (key, turn) in self.turns.iter_mut().filter(|(_, turn)| is_due(turn)) {
            turn.step = Step::Ready;
            self.unrequested.insert(key);
        }
    }
}

impl<P: Replica> Turn<P> {
    fn is_limited(&self, allowance: Allowance) -> bool {
        allowance != Allowance::Unlimited && self.partition.is_throttled()
    }

    fn is_ready(&self, now: Instant) -> bool {
        self.step == Step::Ready || self.paused_until().is_some_and(|until| until <= now)
    }

    fn paused_until(&self) -> Option<Instant> {
        match self.step {
            Step::Paused { until } => Some(until),
            Step::Ready | Step::Requested(_) | Step::Applying(_) => None,
        }
    }

    fn succeed(&mut self, now: Instant) {
        if let Some((high_watermark, _)) = self.taken_over {
            self.lag.on_answer(self.position.offset, high_watermark, now);
        }
        self.failures = 0;
        self.step = Step::Ready;
    }

    fn fail(&mut self, now: Instant) {
        self.failures += 1;
        self.taken_over = None;
        self.step = Step::Paused { until: now + pause(self.failures) };
    }
}

#[cfg(test)]
mod tests;
