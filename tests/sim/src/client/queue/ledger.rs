//! [`Ledger`]: the history of the queues of one run, which all their clients write.

use std::collections::BTreeSet;
use std::sync::Arc;

use history::Report;
use history::measures::Measures;
use history::queues::{self, Letter, Member, QueueHistory, Skew, Span};
use parking_lot::Mutex;

use super::nanos;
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
}

impl Ledger {
    pub(crate) fn new(journal: Journal, plan: &QueuesPlan) -> Ledger {
        let history = QueueHistory {
            groups: plan.groups.iter().map(|group| (group.group, group.terms())).collect(),
            patience_ns: nanos(plan.response_timeout),
            unique_window_ns: nanos(UNIQUE_WINDOW),
            ..QueueHistory::default()
        };
        Ledger { journal, book: Arc::new(Mutex::new(Book { history, ..Book::default() })) }
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.journal.now_ns()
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

    /// Records the letter at `offset` of a dead-letter topic's `partition`, unless it was read before.
    pub(super) fn add_letter(&self, partition: PartitionId, offset: i64, letter: Letter) {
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
            ..Measures::default()
        };
        Report::of(measures)
    }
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
