//! One story for each anomaly of queues, and beside it the doubts that excuse the same observations. Times are in seconds.

use history::queues::{
    Acknowledgement, Delivery, EmptyFetch, Group, Interruption, Job, Letter, Member, Place, QueueHistory, Redrive,
    Skew, Span, Terms, TransactionEnd, Verb, check,
};
use history::{Key, Offset, Outcome, Value};

use Outcome::{Fail, Info, Ok as Confirmed};
use Verb::{Accept, Reject, Release, Renew};

const SECOND: u64 = 1_000_000_000;
const GROUP: Group = Group(0);
const PLACE: Place = Place { group: GROUP, key: Key(0), offset: Offset(0) };
const NONE: [&str; 0] = [];

/// A history with one job, a lock of 30 s, three attempts and no backoff.
#[derive(Clone)]
struct Story(QueueHistory);

/// The second that begins at `at`.
fn second(at: u64) -> Span {
    Span { begun_ns: at * SECOND, ended_ns: (at + 1) * SECOND }
}

fn job(offset: i64) -> Job {
    let (value, offset) = (Value(offset.unsigned_abs()), Some(Offset(offset)));
    Job { value, key: PLACE.key, offset, span: second(0), due_ns: None, unique: None, transaction: None }
}

fn delivery(offset: i64, at: u64, member: u32, count: u16) -> Delivery {
    let place = Place { offset: Offset(offset), ..PLACE };
    Delivery { place, value: job(offset).value, count, member: Member(member), span: second(at) }
}

fn story() -> Story {
    let terms = Terms {
        lock_ns: 30 * SECOND,
        delivery_limit: 3,
        locks_max: 2,
        backoff_ns: 0,
        backoff_max_ns: 15 * SECOND,
        is_read_committed: true,
        has_dead_letters: true,
    };
    Story(QueueHistory { groups: [(GROUP, terms)].into(), jobs: vec![job(0)], ..QueueHistory::default() })
}

impl Story {
    fn with(mut self, change: impl FnOnce(&mut QueueHistory)) -> Story {
        change(&mut self.0);
        self
    }

    fn terms(self, change: impl FnOnce(&mut Terms)) -> Story {
        self.with(|it| change(it.groups.get_mut(&GROUP).expect("every story has the group")))
    }

    fn deliver(self, at: u64, member: u32, count: u16) -> Story {
        self.with(|it| it.deliveries.push(delivery(0, at, member, count)))
    }

    fn acknowledge(self, at: u64, member: u32, verb: Verb, outcome: Outcome) -> Story {
        let (member, span) = (Member(member), second(at));
        self.with(|it| it.acknowledgements.push(Acknowledgement { place: PLACE, member, verb, span, outcome }))
    }

    fn letter(self, at: u64, count: u16) -> Story {
        self.with(|it| it.letters.push(Letter { place: PLACE, value: Some(Value(0)), count, read_ns: at * SECOND }))
    }

    fn redrive(self, at: u64, outcome: Outcome) -> Story {
        self.with(|it| it.redrives.push(Redrive { place: PLACE, span: second(at), outcome }))
    }

    fn interrupt(self, at: u64, member: Option<u32>) -> Story {
        self.with(|it| it.interruptions.push(Interruption { member: member.map(Member), span: second(at) }))
    }

    fn skew(self, at: u64, lead: i64) -> Story {
        self.with(|it| it.skews.push(Skew { lead_ns: lead * SECOND.cast_signed(), span: second(at) }))
    }

    fn drained(self) -> Story {
        self.with(|it| it.is_drained = true)
    }

    fn found(self) -> Vec<&'static str> {
        check(&self.0).iter().map(|anomaly| anomaly.name()).collect()
    }
}

#[test]
fn finished_record_is_not_delivered_again() {
    let ended = |verb, outcome| story().deliver(2, 1, 1).acknowledge(4, 1, verb, outcome);
    assert_eq!(ended(Accept, Confirmed).deliver(40, 2, 2).found(), ["finished-again"]);
    assert_eq!(ended(Reject, Confirmed).deliver(40, 2, 2).found(), ["finished-again"]);
    assert_eq!(ended(Accept, Info).deliver(40, 2, 2).found(), NONE);
    assert_eq!(ended(Reject, Confirmed).redrive(10, Confirmed).deliver(40, 2, 1).found(), NONE);
    // A redrive without a response may arrive at any later time.
    assert_eq!(ended(Accept, Confirmed).redrive(0, Info).deliver(40, 2, 1).found(), NONE);
    assert_eq!(ended(Accept, Confirmed).redrive(0, Confirmed).deliver(40, 2, 2).found(), ["finished-again"]);
}

#[test]
fn count_shows_that_a_waiting_fetch_came_after_the_accept() {
    let waited = story().deliver(2, 1, 1).acknowledge(4, 1, Accept, Confirmed).deliver(40, 2, 2);
    let waited = waited.with(|it| it.deliveries[1].span.begun_ns = 0);
    assert_eq!(waited.clone().found(), ["finished-again"]);
    // The second member may have got and finished the record first, so that the accept was ignored.
    assert_eq!(waited.interrupt(3, Some(1)).found(), NONE);
}

#[test]
fn every_record_has_an_end() {
    assert_eq!(story().drained().found(), ["unfinished"]);
    let delivered = || story().drained().deliver(2, 1, 1);
    assert_eq!(delivered().found(), ["unfinished"]);
    assert_eq!(delivered().acknowledge(4, 1, Accept, Fail).found(), ["unfinished"]);
    assert_eq!(delivered().acknowledge(4, 1, Accept, Info).found(), NONE);
    assert_eq!(delivered().with(|it| it.jobs[0].offset = None).found(), ["unfinished"]);
    // All three responses were lost.
    assert_eq!(story().drained().letter(99, 3).found(), NONE);
    assert_eq!(story().drained().letter(99, 3).redrive(100, Confirmed).found(), ["unfinished"]);
    assert_eq!(story().drained().letter(99, 3).redrive(100, Info).found(), NONE);
}

#[test]
fn record_that_the_queue_does_not_owe_needs_no_end() {
    let drained = || story().drained();
    assert_eq!(drained().with(|it| it.jobs[0].offset = None).found(), NONE);
    assert_eq!(drained().with(|it| it.log_starts = [(PLACE.key, Offset(1))].into()).found(), NONE);
    assert_eq!(drained().terms(|it| it.has_dead_letters = false).found(), NONE);
    let ended = |end| drained().with(|it| it.jobs[0].transaction = Some(end));
    assert_eq!(ended(TransactionEnd::Aborted).found(), NONE);
    assert_eq!(ended(TransactionEnd::Aborted).terms(|it| it.is_read_committed = false).found(), ["unfinished"]);
    assert_eq!(ended(TransactionEnd::Commit { begun_ns: 0, is_confirmed: false }).found(), NONE);
    assert_eq!(ended(TransactionEnd::Commit { begun_ns: 0, is_confirmed: true }).found(), ["unfinished"]);
}

#[test]
fn holds_do_not_overlap() {
    let twice = || story().deliver(2, 1, 1).deliver(20, 2, 2);
    assert_eq!(twice().found(), ["two-holders"]);
    assert_eq!(twice().acknowledge(4, 1, Release, Info).found(), NONE);
    assert_eq!(twice().acknowledge(4, 1, Release, Fail).found(), ["two-holders"]);
    assert_eq!(twice().interrupt(10, Some(1)).found(), NONE);
    assert_eq!(twice().interrupt(10, None).found(), NONE);
    assert_eq!(twice().interrupt(10, Some(2)).interrupt(0, None).interrupt(25, None).found(), ["two-holders"]);
    assert_eq!(twice().skew(10, -12).found(), NONE);
    assert_eq!(twice().skew(10, 5).skew(50, 100).found(), ["two-holders"]);
}

#[test]
fn confirmed_renewal_extends_the_hold() {
    let twice = || story().deliver(2, 1, 1).deliver(55, 2, 3);
    assert_eq!(twice().acknowledge(30, 1, Renew, Confirmed).found(), ["two-holders"]);
    assert_eq!(twice().acknowledge(15, 1, Renew, Confirmed).found(), NONE);
    assert_eq!(
        twice().acknowledge(15, 1, Renew, Confirmed).acknowledge(40, 1, Renew, Confirmed).found(),
        ["two-holders"]
    );
    assert_eq!(twice().acknowledge(30, 1, Renew, Info).found(), NONE);
}

#[test]
fn counts_rise_up_to_the_limit() {
    assert_eq!(story().deliver(2, 1, 1).deliver(40, 2, 1).found(), ["wrong-count"]);
    assert_eq!(story().deliver(2, 1, 2).deliver(40, 2, 1).found(), ["wrong-count"]);
    assert_eq!(story().deliver(2, 1, 0).found(), ["wrong-count"]);
    assert_eq!(story().deliver(2, 1, 4).found(), ["wrong-count"]);
    assert_eq!(story().letter(99, 4).found(), ["wrong-count"]);
    assert_eq!(story().deliver(2, 1, 1).deliver(40, 2, 3).found(), NONE);
    // The response with the first count is the last to arrive.
    let overtaken = story().deliver(2, 1, 1).deliver(40, 2, 2).with(|it| it.deliveries[0].span.ended_ns = 50 * SECOND);
    assert_eq!(overtaken.found(), NONE);
}

#[test]
fn nothing_comes_before_its_due_time() {
    let delayed = || story().with(|it| it.jobs[0].due_ns = Some(20 * SECOND));
    assert_eq!(delayed().deliver(10, 1, 1).found(), ["early"]);
    assert_eq!(delayed().deliver(19, 1, 1).found(), NONE);
    assert_eq!(delayed().deliver(10, 1, 1).skew(5, 10).found(), NONE);
}

#[test]
fn pause_doubles_up_to_its_maximum() {
    let held = |count| story().terms(|it| it.backoff_ns = 10 * SECOND).deliver(2, 1, count);
    let released = |count| held(count).acknowledge(4, 1, Release, Confirmed);
    assert_eq!(released(1).deliver(12, 2, 2).found(), ["early-retry"]);
    assert_eq!(released(1).deliver(13, 2, 2).found(), NONE);
    assert_eq!(released(2).deliver(17, 2, 3).found(), ["early-retry"]);
    assert_eq!(released(2).deliver(18, 2, 3).found(), NONE);
    assert_eq!(held(1).deliver(35, 2, 2).found(), ["early-retry"]);
    assert_eq!(held(1).deliver(35, 2, 2).interrupt(20, Some(1)).found(), NONE);
}

#[test]
fn only_the_holder_acknowledges() {
    let taken_over = || story().deliver(2, 1, 1).deliver(40, 2, 2);
    assert_eq!(taken_over().acknowledge(45, 1, Accept, Confirmed).found(), ["foreign-acknowledgement"]);
    assert_eq!(taken_over().acknowledge(45, 1, Accept, Fail).found(), NONE);
    // The first member may have acquired the record again, in a response that was lost.
    assert_eq!(taken_over().acknowledge(75, 1, Accept, Confirmed).found(), NONE);
    assert_eq!(taken_over().acknowledge(42, 2, Accept, Info).acknowledge(45, 1, Reject, Confirmed).found(), NONE);
}

#[test]
fn dead_letters_are_those_of_records_given_up() {
    let ended = |at, verb, outcome| story().drained().deliver(2, 1, 1).acknowledge(at, 1, verb, outcome);
    assert_eq!(ended(4, Reject, Confirmed).found(), ["missing-letter"]);
    assert_eq!(ended(4, Reject, Confirmed).letter(9, 1).letter(9, 1).found(), NONE);
    assert_eq!(ended(4, Reject, Fail).letter(9, 1).found(), ["needless-letter"]);
    assert_eq!(ended(4, Accept, Confirmed).letter(99, 3).found(), ["needless-letter"]);
    // The accept came after the record had run out of attempts, and was ignored.
    assert_eq!(ended(95, Accept, Confirmed).letter(99, 3).found(), NONE);
    assert_eq!(story().letter(99, 3).with(|it| it.letters[0].value = None).found(), ["wrong-record"]);
}

#[test]
fn delivery_has_the_record_of_its_offset() {
    let delivered = |value| story().deliver(2, 1, 1).with(|it| it.deliveries[0].value = Value(value));
    assert_eq!(delivered(1).with(|it| it.jobs.push(job(1))).found(), ["wrong-record"]);
    assert_eq!(delivered(7).with(|it| it.jobs[0].offset = None).found(), ["wrong-record"]);
}

#[test]
fn read_committed_hides_open_and_aborted_transactions() {
    let ended = |end| story().deliver(2, 1, 1).with(|it| it.jobs[0].transaction = Some(end));
    assert_eq!(ended(TransactionEnd::Aborted).found(), ["uncommitted"]);
    assert_eq!(ended(TransactionEnd::Aborted).terms(|it| it.is_read_committed = false).found(), NONE);
    assert_eq!(ended(TransactionEnd::Commit { begun_ns: 9 * SECOND, is_confirmed: true }).found(), ["uncommitted"]);
    assert_eq!(ended(TransactionEnd::Commit { begun_ns: SECOND, is_confirmed: false }).found(), NONE);
}

#[test]
fn repeated_unique_id_is_skipped_within_the_window() {
    let repeated = |at| {
        story().deliver(2, 1, 1).acknowledge(4, 1, Accept, Confirmed).with(|it| {
            it.unique_window_ns = 10 * SECOND;
            it.jobs = vec![Job { unique: Some(1), ..job(0) }, Job { unique: Some(1), span: second(at), ..job(1) }];
        })
    };
    assert_eq!(repeated(5).drained().found(), NONE);
    assert_eq!(repeated(5).with(|it| it.deliveries.push(delivery(1, 20, 1, 1))).found(), ["repeat"]);
    assert_eq!(repeated(15).with(|it| it.deliveries.push(delivery(1, 20, 1, 1))).found(), NONE);
}

#[test]
fn held_records_stay_within_the_limit() {
    let three = story().deliver(2, 1, 1).with(|it| {
        it.jobs.extend([job(1), job(2)]);
        it.deliveries.extend([delivery(1, 2, 1, 1), delivery(2, 10, 2, 1)]);
    });
    assert_eq!(three.clone().found(), ["too-many-locks"]);
    assert_eq!(three.acknowledge(4, 1, Accept, Info).found(), NONE);
}

#[test]
fn waiting_fetch_gets_a_ready_record() {
    let missed = |at, count| {
        story().deliver(20, 1, count).with(|it| {
            it.patience_ns = 5 * SECOND;
            it.empty_fetches.push(EmptyFetch { group: GROUP, key: PLACE.key, span: second(at) });
        })
    };
    assert_eq!(missed(10, 1).found(), ["starved"]);
    assert_eq!(missed(3, 1).found(), NONE);
    assert_eq!(missed(10, 2).found(), NONE);
    assert_eq!(missed(10, 1).with(|it| it.jobs[0].due_ns = Some(9 * SECOND)).found(), NONE);
}
