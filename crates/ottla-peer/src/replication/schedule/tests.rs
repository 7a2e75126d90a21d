//! Tests of the order of requests to one leader.

use super::*;
use bytes::Bytes;
use ottla_base::{LeaderEpoch, Uuid};
use ottla_net::timer;
use ottla_replica::Divergence;

const EPOCH: LeaderEpoch = LeaderEpoch(3);
const MEMORY_BYTES: usize = 24 << 20;

/// All partitions but 0 are throttled, and all but 7 are settled.
impl Replica for i32 {
    fn is_throttled(&self) -> bool {
        *self != 0
    }

    fn refreshed(&self, position: FetchPosition) -> FetchPosition {
        position
    }

    fn is_settled(&self, _: &FetchPosition) -> bool {
        *self != 7
    }
}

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
        last_batch: None,
        durable_log_start: None,
        waits_for_disk_space: false,
    }
}

fn fetched(records: &'static [u8], high_watermark: i64) -> PartitionResponse {
    let (records, high_watermark) = (Bytes::from_static(records), Offset(high_watermark));
    PartitionResponse::Fetched(Fetched { records, high_watermark, log_start_offset: Offset::ZERO })
}

/// The partitions 0, 1 and 2 of a leader, each of which stands for itself.
struct Story {
    schedule: Schedule<i32>,
    /// The id in the leader's responses.
    session_id: i32,
    /// The allowance of all partitions but 0.
    allowance: Allowance,
    now: Instant,
}

impl Story {
    fn new() -> Story {
        let mut schedule = Schedule::new(FetchSettings::KAFKA_DEFAULTS, MEMORY_BYTES);
        (0..3).for_each(|index| schedule.follow(key(index), index, position(0)));
        Story { schedule, session_id: 0, allowance: Allowance::Unlimited, now: timer::now() }
    }

    fn pass(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
    }

    fn next(&mut self) -> Next {
        self.schedule.next(self.allowance, self.now)
    }

    /// The next request: its number, its partitions, and the wait in milliseconds.
    fn request(&mut self) -> Option<(u64, Vec<i32>, u128)> {
        match self.next() {
            Next::Request(Round { number, partitions, wait, .. }) => {
                Some((number, partitions.into_iter().map(|((_, index), ..)| index.0).collect(), wait.as_millis()))
            }
            Next::Wait(_) => None,
        }
    }

    /// Takes a response for `partitions`, of which each gets a copy of `answer`. Returns those that have work, and those refused.
    fn respond(&mut self, number: u64, partitions: &[i32], answer: &PartitionResponse) -> (Vec<i32>, Vec<i32>) {
        let answers = partitions.iter().map(|index| (key(*index), answer.clone())).collect();
        let FetchOutcome { work, refused, .. } = self.schedule.on_response(number, self.session_id, answers, self.now);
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
fn an_answer_is_work_unless_it_has_only_a_high_watermark() {
    let diverging = PartitionResponse::Diverging(Divergence { epoch: LeaderEpoch(1), end_offset: Offset(5) });
    let table = [
        (fetched(b"", 7), "ready"),
        (fetched(b"", 8), "ready"),
        (
            PartitionResponse::Fetched(Fetched {
                records: Bytes::new(),
                high_watermark: Offset(7),
                log_start_offset: Offset(2),
            }),
            "work",
        ),
        (fetched(b"records", 7), "work"),
        (diverging, "work"),
        (PartitionResponse::OutOfRange { log_start_offset: Offset(9), producers: None }, "work"),
        (PartitionResponse::Refused(ErrorCode::NotLeaderOrFollower), "refused"),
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
    story.respond(1, &[0, 1, 2], &PartitionResponse::Refused(ErrorCode::UnknownLeaderEpoch));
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
    assert_eq!(story.next(), Next::Wait(Some(story.now + GATHERING_MAX)));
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
    assert_eq!(story.next(), Next::Wait(Some(story.now + Duration::from_millis(20))));
    story.pass(20);
    assert_eq!(story.request(), Some((3, vec![0], 0)));
    story.respond(2, &[2], &fetched(b"", 1));
    story.respond(3, &[0], &PartitionResponse::Refused(ErrorCode::NotLeaderOrFollower));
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
fn throttled_partitions_wait_for_the_allowance_and_hold_up_no_other() {
    let pause = Duration::from_millis(30);
    let mut story = Story { allowance: Allowance::Pause(pause), session_id: 1, ..Story::new() };
    assert_eq!(story.request(), Some((1, vec![0], 500)));
    assert_eq!(story.next(), Next::Wait(Some(story.now + pause)));
    story.allowance = Allowance::Bytes(100);
    assert_eq!(story.request(), Some((2, vec![1], 0)));
    story.respond(1, &[], &fetched(b"", 0));
    story.respond(2, &[], &fetched(b"", 0));
    assert_eq!(story.request(), Some((3, vec![], 500)), "the leader still owes the records of partition 1");
    let answers = [(key(0), fetched(b"in sync", 1)), (key(1), fetched(b"moving", 9))].into();
    assert_eq!(story.schedule.on_response(3, 1, answers, story.now).throttled_bytes, 6);
}

#[test]
fn the_throttled_partition_that_lacks_least_catches_up_first() {
    let mut story = Story { allowance: Allowance::Bytes(100), ..Story::new() };
    story.schedule.unfollow(key(0));
    for (number, partition, end, high_watermark) in [(1, 1, 1, 9), (2, 2, 1, 3), (3, 2, 2, 3), (4, 2, 3, 3)] {
        assert_eq!(story.request(), Some((number, vec![partition], 0)));
        story.respond(number, &[partition], &fetched(b"records", high_watermark));
        story.apply(number, partition, 7, Ok(position(end)));
    }
    story.allowance = Allowance::Pause(Duration::from_millis(30));
    assert_eq!(story.request(), Some((5, vec![2], 500)), "it has caught up");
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
    (1..3).for_each(|index| _ = story.schedule.unfollow(key(index)));
    story.respond(1, &[0], &fetched(b"records", 1));
    story.schedule.set_memory(7);
    story.schedule.follow(key(3), 3, position(0));
    story.pass(60_000);
    assert_eq!(story.request(), None);
    story.apply(1, 0, 7, Ok(position(1)));
    assert_eq!(story.request(), Some((2, vec![3, 0], 500)));
}

#[test]
fn a_new_high_watermark_needs_no_request_unless_the_partition_cannot_take_it() {
    let mut story = Story { session_id: 1, ..Story::new() };
    story.request();
    story.respond(1, &[0], &fetched(b"records", 0));
    story.apply(1, 0, 7, Ok(position(1)));
    story.request();
    let outcome = story.schedule.on_response(2, 1, [(key(0), fetched(b"", 1))].into(), story.now);
    assert_eq!((outcome.high_watermarks, outcome.work), (vec![(key(0), 0, position(1), Offset(1))], vec![]));
    assert_eq!(story.request(), Some((3, vec![], 500)));
    story.schedule.repeat(key(0));
    assert_eq!(story.request(), Some((4, vec![0], 0)));
    story.respond(3, &[], &fetched(b"", 1));
    assert_eq!(story.respond(4, &[0], &fetched(b"", 1)).0, [0]);
}

#[test]
fn a_large_session_names_its_settled_partitions_rarely() {
    let mut story = Story { session_id: 1, ..Story::new() };
    (3..1000).for_each(|index| story.schedule.follow(key(index), index, position(0)));
    let named = [0, 1399, 1, 1400, 1400, 800].map(|millis| {
        story.pass(millis);
        let (number, partitions, _) = story.request().expect("none is under way");
        story.respond(number, &[], &fetched(b"", 0));
        partitions.len()
    });
    assert_eq!(named, [1000, 0, 1, 1, 1, 1000]);
}

#[test]
fn a_partition_that_is_behind_comes_last_and_gets_more_unless_it_is_throttled() {
    let limits = |allowance| {
        let mut story = Story::new();
        story.request();
        story.respond(1, &[0, 1, 2], &fetched(b"records", 9));
        for (partition, end) in [(0, 1), (1, 1), (2, 9)] {
            story.apply(1, partition, 7, Ok(position(end)));
        }
        story.allowance = allowance;
        let Next::Request(round) = story.next() else { panic!("all are ready") };
        assert_eq!(round.bytes_max, 10 << 20);
        round.partitions.into_iter().map(|((_, index), _, bytes)| (index.0, bytes)).collect::<Vec<_>>()
    };
    assert_eq!(limits(Allowance::Unlimited), [(2, 1 << 20), (0, 5 << 20), (1, 5 << 20)]);
    assert_eq!(limits(Allowance::Bytes(100)), [(2, 1 << 20), (0, 10 << 20), (1, 100)]);
}
