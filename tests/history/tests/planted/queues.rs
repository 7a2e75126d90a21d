//! One story for each anomaly of queues, and beside it the doubts that excuse the same observations. Times are in seconds.

use history::queues::{
    Acknowledgement, Cancellation, Delivery, EmptyFetch, Group, Interruption, Job, Letter, Member, Note, Place,
    Progress, Promotion, QueueHistory, Redrive, Removal, Retries, Schedule, Skew, Span, Terms, Tick, TransactionEnd,
    Verb, check,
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
    Job {
        value,
        key: PLACE.key,
        offset,
        span: second(0),
        due_ns: None,
        unique: None,
        transaction: None,
        record_key: None,
        retries: Retries::default(),
    }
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
        orders_by_key: true,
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
        let (member, span, note) = (Member(member), second(at), Note::default());
        self.with(|it| it.acknowledgements.push(Acknowledgement { place: PLACE, member, verb, span, outcome, note }))
    }

    /// Gives the last acknowledgement a note.
    fn note(self, reason: Option<u64>, delay: Option<u64>) -> Story {
        let note = Note { reason, delay_ns: delay.map(|delay| delay * SECOND) };
        self.with(|it| it.acknowledgements.last_mut().expect("it follows one").note = note)
    }

    fn cancel(self, at: u64, outcome: Outcome, attempts: Option<u16>) -> Story {
        self.with(|it| it.cancellations.push(Cancellation { place: PLACE, span: second(at), outcome, attempts }))
    }

    fn promote(self, at: u64, outcome: Outcome) -> Story {
        self.with(|it| it.promotions.push(Promotion { place: PLACE, span: second(at), outcome }))
    }

    /// Adds a second job with the key of the first, which member 9 gets at `at` and accepts two seconds later.
    fn next_of_key(self, at: u64) -> Story {
        self.acknowledge(at + 2, 9, Accept, Info).with(|it| {
            it.jobs.push(job(1));
            it.jobs.iter_mut().for_each(|job| job.record_key = Some(7));
            it.deliveries.push(delivery(1, at, 9, 1));
            it.acknowledgements.last_mut().expect("it was just added").place.offset = Offset(1);
        })
    }

    /// Adds a schedule that is set at once and ticks every 10 s, with its jobs: the tick of each, and when it was seen.
    fn schedule(self, jobs: &[(u64, u64)], change: impl FnOnce(&mut Schedule)) -> Story {
        let tick = |(offset, (tick, seen)): (i64, &(u64, u64))| {
            (Offset(offset), Tick { at_ns: (tick * SECOND).cast_signed(), seen_ns: seen * SECOND })
        };
        let mut schedule = Schedule::new(GROUP, PLACE.key, 10 * SECOND);
        (schedule.sets, schedule.has_all_jobs) = (vec![(second(0), Confirmed)], true);
        schedule.jobs = (0..).zip(jobs).map(tick).collect();
        change(&mut schedule);
        self.with(|it| it.schedules.push(schedule))
    }

    fn letter(self, at: u64, count: u16) -> Story {
        let letter = Letter { place: PLACE, value: Some(Value(0)), count, reason: None, read_ns: at * SECOND };
        self.with(|it| it.letters.push(letter))
    }

    fn redrive(self, at: u64, outcome: Outcome) -> Story {
        self.with(|it| it.redrives.push(Redrive { place: PLACE, span: second(at), outcome, letter: None }))
    }

    /// Redrives the first letter.
    fn redrive_letter(self, at: u64, outcome: Outcome) -> Story {
        self.with(|it| it.redrives.push(Redrive { place: PLACE, span: second(at), outcome, letter: Some(Offset(0)) }))
    }

    fn remove_letter(self, at: u64, outcome: Outcome) -> Story {
        self.with(|it| it.removals.push(Removal { place: PLACE, span: second(at), outcome, letter: Offset(0) }))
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
fn letter_is_settled_once_and_brings_back_only_a_dead_job() {
    let dead = || story().letter(1, 3);
    assert_eq!(dead().redrive_letter(2, Confirmed).remove_letter(4, Confirmed).found(), ["settled-twice"]);
    assert_eq!(dead().redrive_letter(2, Confirmed).redrive_letter(4, Fail).found(), NONE);

    let completed = || dead().redrive_letter(2, Confirmed).deliver(4, 1, 1).acknowledge(6, 1, Accept, Confirmed);
    assert_eq!(completed().redrive_letter(8, Info).deliver(10, 2, 1).found(), ["revived"]);
    assert_eq!(completed().redrive(8, Info).deliver(10, 2, 1).found(), NONE);
    assert_eq!(dead().remove_letter(2, Confirmed).redrive_letter(4, Info).deliver(6, 1, 1).found(), ["revived"]);
}

#[test]
fn dead_job_is_listed_once() {
    let listed = |times| story().letter(1, 3).letter(2, 3).with(|it| it.dead = Some(vec![PLACE; times]));
    assert_eq!([0, 2].map(|times| listed(times).found()), [["miscounted"]; 2]);
    assert_eq!(listed(1).found(), NONE);
    assert_eq!(listed(0).remove_letter(4, Info).found(), NONE);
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
    let removed = |at| story().drained().letter(99, 3).remove_letter(at, Info).redrive(102, Confirmed).found();
    assert_eq!([removed(100), removed(104)], [vec![], vec!["unfinished"]]);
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

#[test]
fn cancelled_job_does_not_run() {
    let cancelled = |outcome| story().cancel(5, outcome, Some(0));
    assert_eq!(cancelled(Confirmed).deliver(10, 1, 1).found(), ["cancelled"]);
    assert_eq!(cancelled(Confirmed).letter(99, 3).found(), ["cancelled"]);
    let removed = |at| cancelled(Confirmed).letter(1, 3).remove_letter(at, Info).found();
    assert_eq!([removed(2), removed(99)], [vec![], vec!["cancelled"]]);
    assert_eq!(cancelled(Info).deliver(10, 1, 1).found(), NONE);
    assert_eq!(cancelled(Fail).deliver(10, 1, 1).found(), NONE);
    assert_eq!(cancelled(Confirmed).redrive(7, Confirmed).deliver(10, 1, 1).found(), NONE);
    // A held job cannot be cancelled.
    assert_eq!(story().deliver(2, 1, 1).cancel(10, Confirmed, Some(1)).found(), ["cancelled"]);
    assert_eq!(story().deliver(2, 1, 1).cancel(40, Confirmed, Some(1)).found(), NONE);
}

#[test]
fn attempts_show_that_a_waiting_fetch_came_after_the_cancellation() {
    let waited = |attempts| {
        story().cancel(5, Confirmed, attempts).deliver(10, 1, 1).with(|it| it.deliveries[0].span.begun_ns = 0).found()
    };
    assert_eq!(waited(Some(0)), ["cancelled"]);
    assert_eq!(waited(Some(1)), NONE);
    assert_eq!(waited(None), NONE);
}

#[test]
fn cancellation_is_an_end() {
    assert_eq!(story().drained().cancel(5, Confirmed, Some(0)).found(), NONE);
    assert_eq!(story().drained().cancel(5, Info, None).found(), NONE);
    assert_eq!(story().drained().cancel(5, Fail, None).found(), ["unfinished"]);
    assert_eq!(story().drained().cancel(1, Info, None).deliver(5, 1, 1).found(), NONE);
    assert_eq!(story().drained().letter(2, 3).cancel(5, Confirmed, None).redrive(9, Confirmed).found(), NONE);
    assert_eq!(story().drained().promote(5, Confirmed).found(), ["unfinished"]);
}

#[test]
fn promotion_ends_a_delay_or_a_pause() {
    let delayed = || story().with(|it| it.jobs[0].due_ns = Some(20 * SECOND)).deliver(10, 1, 1);
    assert_eq!(delayed().promote(5, Info).found(), NONE);
    assert_eq!(delayed().promote(15, Confirmed).found(), ["early"]);
    // The job comes again at its old due time.
    let accepted = delayed().promote(5, Confirmed).acknowledge(12, 1, Accept, Confirmed);
    assert_eq!(accepted.deliver(20, 2, 1).found(), ["wrong-count", "finished-again"]);
    let paused = || story().terms(|it| it.backoff_ns = 10 * SECOND).deliver(2, 1, 1).acknowledge(4, 1, Release, Info);
    assert_eq!(paused().promote(6, Confirmed).deliver(8, 2, 2).found(), NONE);
    assert_eq!(paused().promote(0, Confirmed).deliver(8, 2, 2).found(), ["early-retry"]);
}

#[test]
fn jobs_of_a_key_run_one_at_a_time() {
    // The first job is delayed, so either may begin.
    let held = || story().with(|it| it.jobs[0].due_ns = Some(0)).deliver(5, 1, 1);
    assert_eq!(held().next_of_key(10).found(), ["two-of-a-key"]);
    assert_eq!(held().next_of_key(5).found(), ["two-of-a-key"]);
    assert_eq!(held().next_of_key(2).found(), NONE);
    assert_eq!(held().next_of_key(10).terms(|it| it.orders_by_key = false).found(), NONE);
    assert_eq!(held().next_of_key(10).with(|it| it.jobs[1].record_key = Some(8)).found(), NONE);
    assert_eq!(held().acknowledge(7, 1, Accept, Info).next_of_key(10).found(), NONE);
    assert_eq!(held().acknowledge(7, 1, Accept, Fail).next_of_key(10).found(), ["two-of-a-key"]);
}

#[test]
fn job_keeps_its_key_through_its_retries() {
    let expired = || story().drained().deliver(2, 1, 1).next_of_key(40);
    let retried = || expired().deliver(50, 2, 2).acknowledge(52, 2, Accept, Confirmed);
    assert_eq!(retried().found(), ["two-of-a-key", "out-of-order"]);
    // The accept of a later hold, whose response was lost, came too late.
    assert_eq!(expired().acknowledge(52, 1, Accept, Info).found(), ["two-of-a-key", "out-of-order"]);
    assert_eq!(expired().cancel(35, Info, None).found(), NONE);
    // The other attempts were used up unseen.
    assert_eq!(expired().letter(99, 3).found(), NONE);
    assert_eq!(expired().terms(|it| it.has_dead_letters = false).found(), NONE);
    assert_eq!(retried().terms(|it| it.has_dead_letters = false).found(), ["two-of-a-key", "out-of-order"]);
}

#[test]
fn jobs_of_a_key_run_in_order() {
    let passed = || story().next_of_key(2).deliver(10, 1, 1);
    assert_eq!(passed().found(), ["out-of-order"]);
    assert_eq!(passed().with(|it| it.jobs[0].due_ns = Some(8 * SECOND)).found(), NONE);
    assert_eq!(passed().letter(1, 3).redrive(8, Confirmed).found(), NONE);
    // The response was late, and the lock had ended with the worker's session.
    assert_eq!(passed().with(|it| it.deliveries[1].span.begun_ns = 0).interrupt(1, Some(1)).found(), NONE);
}

#[test]
fn schedule_adds_one_job_for_each_tick() {
    let ticked = |jobs| story().schedule(jobs, |_| ());
    assert_eq!(ticked(&[(10, 10), (20, 25), (50, 55)]).found(), NONE);
    assert_eq!(ticked(&[(10, 10), (10, 15)]).found(), ["repeated-tick"]);
    assert_eq!(ticked(&[(20, 20), (10, 25)]).found(), ["repeated-tick"]);
    assert_eq!(ticked(&[(20, 20), (10, 25)]).skew(12, 8).found(), ["repeated-tick"]);
    assert_eq!(ticked(&[(10, 10), (900, 15), (20, 20)]).skew(12, 890).found(), NONE);
    assert_eq!(ticked(&[(10, 10), (900, 15), (10, 20)]).skew(12, 890).found(), ["repeated-tick"]);
    assert_eq!(ticked(&[(20, 15)]).found(), ["early-tick"]);
    assert_eq!(ticked(&[(20, 15)]).skew(12, 8).found(), NONE);
}

#[test]
fn deleted_schedule_adds_no_job() {
    let deleted = |at, outcome, set| {
        story().schedule(&[(10, 10), (20, 30)], |it| {
            it.sets.push((second(5), set));
            it.deletions.push((second(at), outcome));
        })
    };
    assert_eq!(deleted(15, Confirmed, Confirmed).found(), ["deleted-tick"]);
    assert_eq!(deleted(15, Info, Confirmed).found(), NONE);
    // A request without a response may have set the schedule again.
    assert_eq!(deleted(15, Confirmed, Info).found(), NONE);
    // The job was on its way.
    assert_eq!(deleted(21, Confirmed, Confirmed).found(), NONE);
}

#[test]
fn only_the_ticks_before_the_latest_are_coalesced() {
    let waited_for = |jobs, next: i64| {
        let progress = Progress { span: second(25), next_ns: next * SECOND.cast_signed(), last_job: None };
        story().schedule(jobs, |it| it.progress.push(progress))
    };
    assert_eq!(waited_for(&[(10, 10), (30, 30)], 30).found(), ["missing-tick"]);
    assert_eq!(waited_for(&[(10, 10), (30, 30)], 30).with(|it| it.schedules[0].has_all_jobs = false).found(), NONE);
    assert_eq!(waited_for(&[(10, 10), (30, 30)], 20).found(), NONE);
    assert_eq!(waited_for(&[(20, 22), (30, 30)], 30).found(), NONE);
    assert_eq!(waited_for(&[(20, 28), (30, 30)], 20).found(), NONE);
    let named = |offset| {
        let last_job = Some((10 * SECOND.cast_signed(), Offset(offset)));
        waited_for(&[(10, 10)], 20).with(|it| it.schedules[0].progress[0].last_job = last_job).found()
    };
    assert_eq!(named(0), NONE);
    assert_eq!(named(1), ["missing-tick"]);
}

#[test]
fn dead_letter_has_the_reason_of_its_reject() {
    let dead = |outcome, reason| {
        let released = story().deliver(2, 1, 1).acknowledge(4, 1, Release, Confirmed).note(Some(1), None);
        let rejected = released.deliver(6, 2, 2).acknowledge(8, 2, Reject, outcome).note(Some(2), None);
        rejected.letter(99, 2).with(|it| it.letters[0].reason = reason).found()
    };
    assert_eq!(dead(Confirmed, Some(2)), NONE);
    assert_eq!(dead(Confirmed, Some(1)), ["wrong-reason"]);
    assert_eq!(dead(Confirmed, None), ["wrong-reason"]);
    assert_eq!(dead(Info, Some(1)), NONE);
    assert_eq!(dead(Info, Some(3)), ["wrong-reason"]);
}

#[test]
fn delay_of_a_release_replaces_the_backoff() {
    let released = |outcome, delay| {
        let held = story().terms(|it| it.backoff_ns = 10 * SECOND).deliver(2, 1, 1);
        held.acknowledge(4, 1, Release, outcome).note(None, Some(delay))
    };
    assert_eq!(released(Info, 2).deliver(7, 2, 2).found(), NONE);
    assert_eq!(released(Confirmed, 60).deliver(50, 2, 2).found(), ["early-retry"]);
    assert_eq!(released(Info, 60).deliver(50, 2, 2).found(), NONE);
}

#[test]
fn retries_of_a_job_replace_those_of_its_group() {
    let own = |retries| story().with(|it| it.jobs[0].retries = retries);
    let attempts = |attempts| own(Retries { attempts: Some(attempts), ..Retries::default() });
    assert_eq!(attempts(1).deliver(2, 1, 2).found(), ["wrong-count"]);
    assert_eq!(attempts(5).deliver(2, 1, 5).found(), NONE);
    assert_eq!(attempts(5).letter(99, 3).found(), ["needless-letter"]);
    let retried = |is_fixed| {
        let held = own(Retries { attempts: None, backoff_ns: Some(5 * SECOND), is_fixed }).deliver(2, 1, 2);
        held.acknowledge(4, 1, Release, Confirmed).deliver(10, 2, 3).found()
    };
    assert_eq!(retried(false), ["early-retry"]);
    assert_eq!(retried(true), NONE);
}
