//! [`Ledger`]: the history of the queues of one run, which all their clients write.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::measures::Measures;
use history::queues::{self, Delivery, Job, Letter, Member, Place, QueueHistory, Retries, Skew, Span, Tick};
use history::{Outcome, Report, Value};
use ottla_base::Timestamp;
use parking_lot::Mutex;

use super::{job, nanos};
use crate::clock::WORLD_BEGINS;
use crate::journal::{ClockSetting, Event, Journal, PartitionId};
use crate::queue_options::{QueuesPlan, UNIQUE_WINDOW};

/// The maximum number of anomalies that are reported; the first ones are enough to find the cause.
const REPORTED_MAX: usize = 20;

/// The history. Clones share it.
#[derive(Clone)]
pub(crate) struct Ledger {
    journal: Journal,
    book: Arc<Mutex<Book>>,
}

#[derive(Default)]
struct Book {
    history: QueueHistory,
    members: u32,
    /// The places of the letters that are in the history.
    letters: BTreeSet<(PartitionId, i64)>,
    /// The uses of features that leave no trace in the history.
    counts: BTreeMap<&'static str, usize>,
}

impl Ledger {
    pub(crate) fn new(journal: Journal, plan: &QueuesPlan) -> Ledger {
        let history = QueueHistory {
            groups: plan.groups.iter().map(|group| (group.group, group.terms())).collect(),
            patience_ns: nanos(plan.response_timeout),
            unique_window_ns: nanos(UNIQUE_WINDOW),
            ..QueueHistory::default()
        };
        Ledger {
            journal,
            book: Arc::new(Mutex::new(Book { history, counts: [("pauses", 0)].into(), ..Book::default() })),
        }
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.journal.now_ns()
    }

    /// The time of the history at which a correct wall clock shows `timestamp`.
    pub(super) fn time_ns(&self, timestamp: Timestamp) -> i64 {
        (timestamp.0 - WORLD_BEGINS.0).saturating_mul(1_000_000)
    }

    /// The span of a request that begins now, and may never end.
    pub(super) fn begin(&self) -> Span {
        Span { begun_ns: self.now_ns(), ended_ns: u64::MAX }
    }

    /// The span of a request that ends now.
    pub(super) fn end(&self, span: Span) -> Span {
        Span { ended_ns: self.now_ns(), ..span }
    }

    /// Has `change` write to the history.
    pub(super) fn write<R>(&self, change: impl FnOnce(&mut QueueHistory) -> R) -> R {
        change(&mut self.book.lock().history)
    }

    pub(super) fn new_member(&self) -> Member {
        let mut book = self.book.lock();
        book.members += 1;
        Member(book.members)
    }

    /// Counts one use of `feature`.
    pub(super) fn count(&self, feature: &'static str) {
        *self.book.lock().counts.entry(feature).or_default() += 1;
    }

    /// Records that the log has `value` at `place`, if that is the job of a schedule. Producers record the other jobs.
    pub(super) fn see_job(&self, Place { key, offset, .. }: Place, value: Value) {
        let Some((number, tick)) = job::tick_of(value) else { return };
        let tick = Tick { at_ns: self.time_ns(tick), seen_ns: self.now_ns() };
        let history = &mut self.book.lock().history;
        let Some(schedule) = history.schedules.get_mut(number).filter(|it| it.key == key) else { return };
        let Entry::Vacant(entry) = schedule.jobs.entry(offset) else { return };
        entry.insert(tick);
        history.jobs.push(Job {
            value,
            key,
            offset: Some(offset),
            span: Span { begun_ns: 0, ended_ns: tick.seen_ns },
            due_ns: None,
            unique: None,
            transaction: None,
            // Producers count their keys from 0.
            record_key: Some(u64::MAX - number as u64),
            retries: Retries::default(),
        });
    }

    /// Records the letter at `offset` of a dead-letter topic's `partition`, unless it was read before.
    pub(super) fn add_letter(&self, partition: PartitionId, offset: i64, letter: Letter) {
        letter.value.into_iter().for_each(|value| self.see_job(letter.place, value));
        let mut book = self.book.lock();
        if book.letters.insert((partition, offset)) {
            book.history.letters.push(letter);
        }
    }

    /// The offset after the last confirmed job of `partition`.
    pub(crate) fn confirmed_end(&self, partition: i32) -> i64 {
        let book = self.book.lock();
        let jobs = book.history.jobs.iter().filter(|job| job.key == super::key(partition));
        jobs.filter_map(|job| job.offset).max().map_or(0, |last| last.0 + 1)
    }

    /// Checks the history and reports its anomalies as violations. Returns the figures of the run.
    pub(crate) fn judge(&self, is_drained: bool) -> Report {
        let history = QueueHistory {
            is_drained,
            skews: self.journal.with_log(|log| skews(&log.clock_settings)),
            ..self.book.lock().history.clone()
        };
        for anomaly in queues::check(&history).iter().take(REPORTED_MAX) {
            self.journal.violation(format_args!("{anomaly}"));
        }
        let is_fault = |event: &Event| matches!(event, Event::Fault(_));
        let measures = Measures {
            acknowledged: history.jobs.iter().filter(|job| job.offset.is_some()).count(),
            polled: history.deliveries.len(),
            faults: self.journal.with_log(|log| log.entries.iter().filter(|entry| is_fault(&entry.event)).count()),
            exercised: exercised(&history).into_iter().chain(self.book.lock().counts.clone()).collect(),
            ..Measures::default()
        };
        Report::of(measures)
    }
}

/// How often `history` has used each feature that only some worlds have.
fn exercised(history: &QueueHistory) -> [(&'static str, usize); 9] {
    let jobs: BTreeMap<_, _> = history.jobs.iter().map(|job| (job.value, job)).collect();
    let deliveries = |counts: &dyn Fn(&Delivery, &Job) -> bool| {
        history.deliveries.iter().filter(|it| jobs.get(&it.value).is_some_and(|job| counts(it, job))).count()
    };
    let is_ordered =
        |it: &Delivery, job: &Job| history.groups[&it.place.group].orders_by_key && job.record_key.is_some();
    let is_promoted = |it: &Delivery, job: &Job| {
        job.due_ns.is_some_and(|due_ns| it.span.ended_ns < due_ns)
            && history.promotions.iter().any(|promotion| promotion.place == it.place)
    };
    [
        ("confirmed cancellations", history.cancellations.iter().filter(|it| it.outcome == Outcome::Ok).count()),
        (
            "confirmed redrives by letter",
            history.redrives.iter().filter(|it| it.outcome == Outcome::Ok && it.letter.is_some()).count(),
        ),
        ("confirmed removals", history.removals.iter().filter(|it| it.outcome == Outcome::Ok).count()),
        ("ticks", history.schedules.iter().map(|schedule| schedule.jobs.len()).sum()),
        ("deliveries in key order", deliveries(&is_ordered)),
        ("deliveries of promoted jobs", deliveries(&is_promoted)),
        ("deliveries of jobs with their own retries", deliveries(&|_, job| job.retries != Retries::default())),
        ("releases with a delay", history.acknowledgements.iter().filter(|it| it.note.delay_ns.is_some()).count()),
        ("dead letters with a reason", history.letters.iter().filter(|letter| letter.reason.is_some()).count()),
    ]
}

/// The times in which a clock was wrong: each from a setting to the next one of its node.
fn skews(settings: &[ClockSetting]) -> Vec<Skew> {
    // The times of the history run ahead of the journal's by a nanosecond for each event of an instant.
    const MARGIN_NS: u64 = 1_000_000;
    let skew = |(index, setting): (usize, &ClockSetting)| {
        let next = settings[index + 1..].iter().find(|next| next.node == setting.node);
        let ended_ns = next.map_or(u64::MAX, |next| nanos(next.at) + MARGIN_NS);
        Skew { lead_ns: setting.skew_ms * 1_000_000, span: Span { begun_ns: nanos(setting.at), ended_ns } }
    };
    settings.iter().enumerate().map(skew).filter(|skew| skew.lead_ns != 0).collect()
}
