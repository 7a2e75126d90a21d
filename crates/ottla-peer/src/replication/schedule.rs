//! [`Schedule`]: decides which partitions go into the next request to a leader, and what happens to each after the response. Has no I/O.
//!
//! A request without new records waits at the leader for half a second. If a partition becomes ready meanwhile, because it is new, its disk
//! was slow, or a pause is over, it goes into a second request, which does not wait. The leader then answers the first one too, and the
//! next request has them all. A leader that takes one request after the other, as Kafka does, answers both a little later.
//!
//! The leader keeps the partitions without news in a fetch session (KIP-227), and requests name only the others. Every second or so a
//! full request begins a new session: it tells the leader that the follower is still there, and repeats what a lost report did not tell.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_base::{Offset, PartitionIndex, TopicId};
use ottla_net::timer::Instant;
use ottla_protocol::ErrorCode;
use ottla_replica::FetchPosition;

use super::wire::Answer;

/// A partition, by its topic's id and its number.
pub(super) type Key = (TopicId, PartitionIndex);

/// `replica.fetch.wait.max.ms`: the time that the leader may wait for new records.
pub(super) const WAIT_MAX: Duration = Duration::from_millis(500);
/// The age of a session from which on the next request is a full one. It grows with the partitions, since full requests are
/// most of what an idle node does.
const SESSION_AGE_PER_PARTITION: Duration = Duration::from_millis(2);
const SESSION_AGE_MIN: Duration = Duration::from_millis(400);
const SESSION_AGE_MAX: Duration = Duration::from_millis(1400);
/// The time that the next request waits for partitions that are about to be ready. An append takes less, a sync can take longer.
const GATHERING_MAX: Duration = Duration::from_millis(10);
/// While workers hold more bytes of records, there is no further request.
const HELD_BYTES_MAX: usize = 16 << 20;

/// The pause after a first error. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest pause: `replica.fetch.backoff.ms`.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The pause after the last of `failures` errors in a row.
pub(super) fn pause(failures: u32) -> Duration {
    PAUSE_MIN.saturating_mul(1 << (failures.clamp(1, 10) - 1)).min(PAUSE_MAX)
}

/// The partitions that are fetched from one leader. `P` is the partition itself, which is not looked at.
#[derive(Debug)]
pub(super) struct Schedule<P> {
    turns: BTreeMap<Key, Turn<P>>,
    /// The partitions that are ready or paused.
    unrequested: BTreeSet<Key>,
    /// The session of the next request. Its id is zero until the leader has named one.
    session: Session,
    /// The time from which on the next request is a full one.
    renew_at: Option<Instant>,
    /// The number of requests so far.
    requests: u64,
    /// The number of requests since there was none under way, and of those the ones without a response.
    flight: (u32, u32),
    /// The number of jobs on workers, and the records that they hold.
    jobs: usize,
    held_bytes: usize,
    /// The time until which the next request waits for these jobs.
    gathering_until: Option<Instant>,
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
pub(super) enum Next<P> {
    /// Send a request.
    Request(Round<P>),
    /// Look again when something has happened, or at this time.
    Wait(Option<Instant>),
}

/// The contents of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Round<P> {
    /// The request's number.
    pub(super) number: u64,
    pub(super) session: Session,
    pub(super) partitions: Vec<(Key, P, FetchPosition)>,
    /// The time that the leader may wait for records.
    pub(super) wait: Duration,
}

/// An answer to apply to a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Work<P> {
    pub(super) key: Key,
    pub(super) partition: P,
    pub(super) position: FetchPosition,
    pub(super) answer: Answer,
    /// The number of the request.
    pub(super) number: u64,
    /// The number of errors since the last success.
    pub(super) failures: u32,
}

/// The consequences of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Consequences<P> {
    pub(super) work: Vec<Work<P>>,
    /// The partitions that got no answer, each with the cause and the number of errors since its last success.
    pub(super) refused: Vec<(P, ErrorCode, u32)>,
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

impl<P> Default for Schedule<P> {
    fn default() -> Schedule<P> {
        Schedule {
            turns: BTreeMap::new(),
            unrequested: BTreeSet::new(),
            session: Session::default(),
            renew_at: None,
            requests: 0,
            flight: (0, 0),
            jobs: 0,
            held_bytes: 0,
            gathering_until: None,
        }
    }
}

impl<P: Clone> Schedule<P> {
    /// Adds a partition, or replaces one whose leader epoch has changed.
    pub(super) fn follow(&mut self, key: Key, partition: P, position: FetchPosition) {
        if self.turns.get(&key).is_some_and(|turn| turn.position.leader_epoch == position.leader_epoch) {
            return;
        }
        let (step, failures, served_by, taken_over) = (Step::Ready, 0, 0, None);
        self.turns.insert(key, Turn { partition, position, step, failures, served_by, taken_over });
        self.unrequested.insert(key);
    }

    /// Removes a partition. Responses and results that still come for it change nothing.
    pub(super) fn unfollow(&mut self, key: Key) {
        self.turns.remove(&key);
        self.unrequested.remove(&key);
    }

    pub(super) fn partition_count(&self) -> usize {
        self.turns.len()
    }

    /// Decides on the next request.
    pub(super) fn next(&mut self, now: Instant) -> Next<P> {
        let wait = match self.flight {
            (0, _) => WAIT_MAX,
            (1, _) => Duration::ZERO,
            _ => return Next::Wait(None),
        };
        if self.held_bytes >= HELD_BYTES_MAX {
            return Next::Wait(None);
        }
        if self.jobs > 0
            && let Some(until) = self.gathering_until.filter(|until| now < *until)
        {
            return Next::Wait(Some(until));
        }
        let is_first = self.flight.0 == 0;
        if is_first && (self.session.id == 0 || self.renew_at.is_some_and(|at| now >= at)) {
            self.end_session();
            let age = SESSION_AGE_PER_PARTITION * self.turns.len() as u32;
            self.renew_at = Some(now + age.clamp(SESSION_AGE_MIN, SESSION_AGE_MAX));
        }
        let ready: Vec<_> = self.unrequested.iter().copied().filter(|key| self.turns[key].is_ready(now)).collect();
        // The partitions in the session need a request to be answered by.
        if ready.is_empty() && !(is_first && self.session.id != 0) {
            return Next::Wait(self.unrequested.iter().filter_map(|key| self.turns[key].paused_until()).min());
        }
        Next::Request(self.request(ready, wait))
    }

    fn request(&mut self, mut ready: Vec<Key>, wait: Duration) -> Round<P> {
        ready.sort_by_cached_key(|key| self.turns[key].served_by);
        self.requests += 1;
        self.flight = (self.flight.0 + 1, self.flight.1 + 1);
        let (number, session) = (self.requests, self.session);
        self.session.epoch += 1;
        let partitions = ready.into_iter().map(|key| {
            self.unrequested.remove(&key);
            let turn = self.turns.get_mut(&key).expect("it is ready");
            turn.step = Step::Requested(number);
            (key, turn.partition.clone(), turn.position)
        });
        Round { number, session, partitions: partitions.collect(), wait }
    }

    /// Takes the response to the request with this number. `session_id` is zero if the leader keeps no session.
    pub(super) fn on_response(
        &mut self,
        number: u64,
        session_id: i32,
        answers: BTreeMap<Key, Answer>,
        now: Instant,
    ) -> Consequences<P> {
        self.session.id = session_id;
        self.flight.1 -= 1;
        if self.flight.1 == 0 {
            self.flight = (0, 0);
        }
        let (mut work, mut refused) = (Vec::new(), Vec::new());
        // If a later request has named a partition, the answer may be for another position.
        let is_awaited = |turn: &&mut Turn<P>| matches!(turn.step, Step::Requested(named_by) if named_by <= number);
        for (key, answer) in answers {
            let Some(turn) = self.turns.get_mut(&key).filter(is_awaited) else {
                continue;
            };
            match answer {
                Answer::Refused(error) => {
                    turn.fail(now);
                    self.unrequested.insert(key);
                    refused.push((turn.partition.clone(), error, turn.failures));
                }
                answer if answer.bytes() == 0 && answer.offsets().is_some_and(|new| turn.taken_over == Some(new)) => {
                    turn.failures = 0;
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
        Consequences { work, refused }
    }

    /// Takes the result of a job.
    pub(super) fn on_applied(&mut self, applied: Applied, now: Instant) {
        self.jobs -= 1;
        self.held_bytes -= applied.bytes;
        let is_same = |turn: &&mut Turn<P>| turn.step == Step::Applying(applied.number);
        let Some(turn) = self.turns.get_mut(&applied.key).filter(is_same) else { return };
        match applied.position {
            Some(position) if position.leader_epoch == turn.position.leader_epoch => {
                turn.position = position;
                if applied.is_ok {
                    turn.succeed()
                } else {
                    turn.fail(now)
                }
                self.unrequested.insert(applied.key);
            }
            // The partition has another role or another leader epoch, in which it is followed anew.
            _ => self.unfollow(applied.key),
        }
    }

    /// Has all partitions requested again that wait for a response, because the connection is lost.
    pub(super) fn on_connection_lost(&mut self) {
        self.flight = (0, 0);
        self.end_session();
    }

    fn end_session(&mut self) {
        self.session = Session::default();
        for (key, turn) in self.turns.iter_mut().filter(|(_, turn)| matches!(turn.step, Step::Requested(_))) {
            turn.step = Step::Ready;
            self.unrequested.insert(*key);
        }
    }
}

impl<P> Turn<P> {
    fn is_ready(&self, now: Instant) -> bool {
        self.step == Step::Ready || self.paused_until().is_some_and(|until| until <= now)
    }

    fn paused_until(&self) -> Option<Instant> {
        match self.step {
            Step::Paused { until } => Some(until),
            Step::Ready | Step::Requested(_) | Step::Applying(_) => None,
        }
    }

    fn succeed(&mut self) {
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
mod tests {
    use super::*;
    use bytes::Bytes;
    use ottla_base::{LeaderEpoch, Uuid};
    use ottla_net::timer;
    use ottla_replica::{Divergence, Fetched};

    const EPOCH: LeaderEpoch = LeaderEpoch(3);

    fn key(index: i32) -> Key {
        (TopicId(Uuid([1; 16])), PartitionIndex(index))
    }

    fn position(offset: i64) -> FetchPosition {
        let offset = Offset(offset);
        FetchPosition {
            leader_epoch: EPOCH,
            generation: 1,
            offset,
            last_epoch: None,
            durable_offset: offset,
            durable_log_start: None,
        }
    }

    fn fetched(records: &'static [u8], high_watermark: i64) -> Answer {
        let (records, high_watermark) = (Bytes::from_static(records), Offset(high_watermark));
        Answer::Fetched(Fetched { records, high_watermark, log_start_offset: Offset::ZERO })
    }

    /// The partitions 0, 1 and 2 of a leader, each of which stands for itself.
    struct Story {
        schedule: Schedule<i32>,
        /// The id in the leader's responses.
        session_id: i32,
        now: Instant,
    }

    impl Story {
        fn new() -> Story {
            let mut schedule = Schedule::default();
            (0..3).for_each(|index| schedule.follow(key(index), index, position(0)));
            Story { schedule, session_id: 0, now: timer::now() }
        }

        fn pass(&mut self, millis: u64) {
            self.now += Duration::from_millis(millis);
        }

        /// The next request: its number, its partitions, and the wait in milliseconds.
        fn request(&mut self) -> Option<(u64, Vec<i32>, u128)> {
            match self.schedule.next(self.now) {
                Next::Request(Round { number, partitions, wait, .. }) => Some((
                    number,
                    partitions.into_iter().map(|(_, partition, _)| partition).collect(),
                    wait.as_millis(),
                )),
                Next::Wait(_) => None,
            }
        }

        /// Takes a response for `partitions`, of which each gets a copy of `answer`. Returns those that have work, and those refused.
        fn respond(&mut self, number: u64, partitions: &[i32], answer: &Answer) -> (Vec<i32>, Vec<i32>) {
            let answers = partitions.iter().map(|index| (key(*index), answer.clone())).collect();
            let Consequences { work, refused } = self.schedule.on_response(number, self.session_id, answers, self.now);
            let work = work.into_iter().map(|work| work.partition);
            (work.collect(), refused.into_iter().map(|(partition, ..)| partition).collect())
        }

        /// Ends the job for a partition after the request with this number.
        fn apply(&mut self, number: u64, partition: i32, bytes: usize, next: Result<FetchPosition, FetchPosition>) {
            let (is_ok, position) = (next.is_ok(), Some(next.unwrap_or_else(|position| position)));
            self.schedule.on_applied(Applied { key: key(partition), number, bytes, is_ok, position }, self.now);
        }
    }

    #[test]
    fn an_answer_is_work_unless_it_says_nothing_new() {
        let diverging = Answer::Diverging(Divergence { epoch: LeaderEpoch(1), end_offset: Offset(5) });
        let table = [
            (fetched(b"", 7), "ready"),
            (fetched(b"", 8), "work"),
            (fetched(b"records", 7), "work"),
            (diverging, "work"),
            (Answer::OutOfRange { log_start_offset: Offset(9) }, "work"),
            (Answer::Refused(ErrorCode::NotLeaderOrFollower), "refused"),
        ];
        for (answer, expected) in table {
            let mut story = Story::new();
            story.request().expect("all are new");
            assert_eq!(
                story.respond(1, &[0, 1, 2], &fetched(b"", 7)).0,
                [0, 1, 2],
                "the first answer says that the logs agree"
            );
            (0..3).for_each(|partition| story.apply(1, partition, 0, Ok(position(7))));

            assert_eq!(story.request(), Some((2, vec![0, 1, 2], 500)));
            let (work, refused) = story.respond(2, &[0, 1, 2], &answer);
            let found = match (work.len(), refused.len()) {
                (0, 0) => "ready",
                (3, 0) => "work",
                (0, 3) => "refused",
                _ => "mixed",
            };
            assert_eq!(found, expected, "{answer:?}");
            assert_eq!(story.request().is_some(), expected == "ready", "{answer:?}");
        }
    }

    #[test]
    fn a_partition_that_becomes_ready_ends_the_wait_of_the_others_once() {
        let mut story = Story::new();
        assert_eq!(story.request(), Some((1, vec![0, 1, 2], 500)));
        assert_eq!(story.request(), None);
        story.schedule.follow(key(3), 3, position(0));
        assert_eq!(story.request(), Some((2, vec![3], 0)));
        story.schedule.follow(key(4), 4, position(0));
        assert_eq!(story.request(), None, "two requests are under way");
        story.schedule.unfollow(key(0));
        story.respond(1, &[0, 1, 2], &Answer::Refused(ErrorCode::UnknownLeaderEpoch));
        assert_eq!(story.request(), None, "the second one is about to be answered");
        story.respond(2, &[3], &fetched(b"", 0));
        story.apply(2, 3, 0, Ok(position(0)));
        story.pass(20);
        assert_eq!(story.request(), Some((3, vec![1, 2, 3, 4], 500)));
    }

    #[test]
    fn the_next_request_waits_a_moment_for_appends_and_not_for_a_slow_disk() {
        let mut story = Story::new();
        story.request();
        story.respond(1, &[0, 1, 2], &fetched(b"records", 1));
        story.apply(1, 0, 7, Ok(position(1)));
        story.apply(1, 1, 7, Ok(position(1)));
        assert_eq!(story.schedule.next(story.now), Next::Wait(Some(story.now + GATHERING_MAX)));
        story.pass(10);
        assert_eq!(story.request(), Some((2, vec![0, 1], 500)));
        story.apply(1, 2, 7, Ok(position(1)));
        assert_eq!(story.request(), Some((3, vec![2], 0)));
    }

    #[test]
    fn partitions_without_records_come_before_those_that_had_some() {
        let mut story = Story::new();
        story.request();
        let answers = [(key(0), fetched(b"records", 1)), (key(1), fetched(b"", 1)), (key(2), fetched(b"", 1))].into();
        story.schedule.on_response(1, 0, answers, story.now);
        for (partition, bytes) in [(0, 7), (1, 0), (2, 0)] {
            story.apply(1, partition, bytes, Ok(position(1)));
        }
        assert_eq!(story.request(), Some((2, vec![1, 2, 0], 500)));
    }

    #[test]
    fn pauses_grow_to_a_second_and_end_with_a_success() {
        assert_eq!([1, 2, 3, 6, 7, 99].map(|failures| pause(failures).as_millis()), [20, 40, 80, 640, 1000, 1000]);
        let mut story = Story::new();
        story.request();
        story.respond(1, &[0, 1, 2], &fetched(b"records", 1));
        story.apply(1, 0, 7, Err(position(0)));
        story.apply(1, 1, 7, Err(position(0)));
        story.schedule.unfollow(key(1));
        story.apply(1, 2, 7, Ok(position(1)));
        assert_eq!(story.request(), Some((2, vec![2], 500)));
        assert_eq!(story.schedule.next(story.now), Next::Wait(Some(story.now + Duration::from_millis(20))));
        story.pass(20);
        assert_eq!(story.request(), Some((3, vec![0], 0)));
        story.respond(2, &[2], &fetched(b"", 1));
        story.respond(3, &[0], &Answer::Refused(ErrorCode::NotLeaderOrFollower));
        story.pass(39);
        assert_eq!(story.request(), Some((4, vec![2], 500)));
        story.pass(1);
        assert_eq!(story.request(), Some((5, vec![0], 0)));
    }

    #[test]
    fn late_answers_and_results_change_nothing() {
        let mut story = Story::new();
        story.request();
        story.schedule.on_connection_lost();
        story.session_id = 1;
        assert_eq!(story.request(), Some((2, vec![0, 1, 2], 500)), "all are requested again");
        assert_eq!(story.respond(2, &[0], &fetched(b"records", 1)).0, [0]);
        let newer = FetchPosition { leader_epoch: LeaderEpoch(4), ..position(0) };
        story.schedule.follow(key(0), 0, newer);
        story.apply(2, 0, 7, Ok(position(1)));
        assert_eq!(story.request(), Some((3, vec![0], 500)));
        assert_eq!((story.schedule.jobs, story.schedule.held_bytes), (0, 0));
    }

    #[test]
    fn requests_of_a_session_name_only_what_has_changed_until_it_is_renewed() {
        let mut story = Story { session_id: 1, ..Story::new() };
        story.request();
        story.respond(1, &[0], &fetched(b"records", 1));
        story.apply(1, 0, 7, Ok(position(1)));
        assert_eq!(story.request(), Some((2, vec![0], 500)));
        assert_eq!(story.respond(2, &[1], &fetched(b"records", 1)).0, [1], "the first request has named it");
        story.pass(10);
        assert_eq!(story.request(), Some((3, vec![], 500)), "the others do not wait for a slow disk");
        story.schedule.follow(key(2), 2, FetchPosition { leader_epoch: LeaderEpoch(4), ..position(5) });
        assert_eq!(story.request(), Some((4, vec![2], 0)));
        assert!(story.respond(3, &[2], &fetched(b"records", 1)).0.is_empty(), "these are for the position before");
        story.respond(4, &[], &fetched(b"", 1));
        story.apply(2, 1, 7, Ok(position(1)));
        story.pass(390);
        assert_eq!(story.request(), Some((5, vec![2, 0, 1], 500)));
    }

    #[test]
    fn a_partition_with_another_role_is_left_alone() {
        let mut story = Story::new();
        story.request();
        story.respond(1, &[0, 1, 2], &fetched(b"", 1));
        let is_ok = true;
        let newer = FetchPosition { leader_epoch: LeaderEpoch(4), ..position(1) };
        for (partition, position) in [(0, None), (1, Some(newer)), (2, Some(position(1)))] {
            story.schedule.on_applied(Applied { key: key(partition), number: 1, bytes: 0, is_ok, position }, story.now);
        }
        assert_eq!(story.request(), Some((2, vec![2], 500)));
    }

    #[test]
    fn no_request_is_sent_while_workers_hold_many_records() {
        let mut story = Story::new();
        story.request();
        (1..3).for_each(|index| story.schedule.unfollow(key(index)));
        story.respond(1, &[0], &fetched(&[0; HELD_BYTES_MAX], 1));
        story.schedule.follow(key(3), 3, position(0));
        story.pass(60_000);
        assert_eq!(story.request(), None);
        story.apply(1, 0, HELD_BYTES_MAX, Ok(position(1)));
        assert_eq!(story.request(), Some((2, vec![3, 0], 500)));
    }
}
