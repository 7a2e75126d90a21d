//! [`OpenSet`]: the records that a queue has taken in and not finished.
//!
//! Consecutive records in the same condition form one *run*, so the work for a batch does not grow with its records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use ottla_base::{Instant, Offset, RetryOverride, Timestamp};

/// The offsets in a *page*, which is the unit in which open records are stored.
pub(crate) const PAGE_OFFSETS: i64 = 256;

pub(crate) const EVERYTHING: Range<Offset> = Offset::ZERO..Offset::MAX;

/// Identifies the records of one fetch between their reservation and their delivery. The caller uses each value once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket(pub u64);

/// The cause for which a record is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A member has rejected it.
    Rejected,
    /// Its deliveries have reached the limit.
    Exhausted,
}

/// The state of an open record. The crate's documentation has the transitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It waits for an earlier record of its key, or for its key to be read.
    Blocked,
    /// Its delay is over, and it waits for the turn of its priority.
    Outranked,
    Ready,
    Reserved(Ticket),
    Granted {
        ticket: Ticket,
        owner: Arc<str>,
    },
    Held {
        owner: Arc<str>,
        since: Instant,
        until: Instant,
    },
    Paused {
        until: Instant,
    },
    /// A delayed record that was taken in before it is due, because the clock has gone back. It counts as paused.
    Early {
        due: Timestamp,
        check_at: Instant,
    },
    DlqPending(Cause),
}

/// The state of an open record, and its deliveries so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) count: u16,
    pub(crate) state: State,
    /// It is known from the first delivery on.
    pub(crate) retry: RetryOverride,
    /// True if the last delivery that has ended had no acknowledgement.
    pub(crate) was_abandoned: bool,
}

impl State {
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self, State::Blocked | State::Outranked | State::Ready | State::Reserved(_))
    }

    pub(crate) fn is_dlq_pending(&self) -> bool {
        matches!(self, State::DlqPending(_))
    }
}

impl Condition {
    pub(crate) fn undelivered(state: State) -> Condition {
        Condition { count: 0, state, retry: RetryOverride::default(), was_abandoned: false }
    }
}

/// The numbers of open records, by state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Records that wait for their turn in their key.
    pub blocked: u64,
    /// Records that wait for the turn of their priority.
    pub outranked: u64,
    /// Records that a fetch can reserve.
    pub ready: u64,
    /// Records that are reserved, granted or held.
    pub locked: u64,
    /// Records in their backoff.
    pub paused: u64,
    /// Records that wait for their dead letter.
    pub dlq_pending: u64,
}

impl Counts {
    /// All open records.
    pub fn total(&self) -> u64 {
        self.blocked + self.outranked + self.ready + self.locked + self.paused + self.dlq_pending
    }

    fn of(&mut self, state: &State) -> &mut u64 {
        match state {
            State::Blocked => &mut self.blocked,
            State::Outranked => &mut self.outranked,
            State::Ready => &mut self.ready,
            State::Reserved(_) | State::Granted { .. } | State::Held { .. } => &mut self.locked,
            State::Paused { .. } | State::Early { .. } => &mut self.paused,
            State::DlqPending(_) => &mut self.dlq_pending,
        }
    }
}

/// The open records of a queue. The indexes name runs by their first offset.
#[derive(Debug, Default)]
pub(crate) struct OpenSet {
    /// The end and the condition of each run. Runs do not overlap.
    runs: BTreeMap<Offset, (Offset, Condition)>,
    ready: BTreeSet<Offset>,
    outranked: BTreeSet<(u8, Offset)>,
    granted: BTreeSet<Offset>,
    held: BTreeSet<(Instant, Offset)>,
    paused: BTreeSet<(Instant, Offset)>,
    dlq_pending: BTreeSet<Offset>,
    counts: Counts,
    /// The pages that have changed since they were last taken for a write.
    pub(crate) changed_pages: BTreeSet<i64>,
}

/// The number of offsets in `offsets`.
pub(crate) fn len(offsets: &Range<Offset>) -> u64 {
    (offsets.end - offsets.start).max(0).cast_unsigned()
}

impl OpenSet {
    pub(crate) fn counts(&self) -> Counts {
        self.counts
    }

    /// The lowest open offset.
    pub(crate) fn first(&self) -> Option<Offset> {
        self.runs.keys().next().copied()
    }

    /// The open parts of `offsets`, ascending.
    pub(crate) fn within(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &Condition)> {
        let from = self.runs.range(..=offsets.start).next_back().map_or(offsets.start, |(start, _)| *start);
        let clipped = self
            .runs
            .range(from..offsets.end.max(from))
            .map(move |(start, (end, condition))| ((*start).max(offsets.start)..(*end).min(offsets.end), condition));
        clipped.filter(|(part, _)| !part.is_empty())
    }

    /// The ready offsets from `from` on, ascending.
    pub(crate) fn ready(&self, from: Offset) -> impl Iterator<Item = (Range<Offset>, &Condition)> {
        let runs = self.ready.range(..from).next_back().into_iter().chain(self.ready.range(from..));
        let parts = runs.map(|start| self.run(*start)).map(move |(run, it)| (run.start.max(from)..run.end, it));
        parts.filter(|(part, _)| !part.is_empty())
    }

    /// The outranked runs with their priorities, from the most urgent.
    pub(crate) fn outranked(&self) -> impl Iterator<Item = (u8, Range<Offset>)> {
        self.outranked.iter().map(|(priority, start)| (*priority, self.run(*start).0))
    }

    /// The held runs, by the end of their locks.
    pub(crate) fn held(&self) -> impl Iterator<Item = (Range<Offset>, &Condition)> {
        self.held.iter().map(|(_, start)| self.run(*start))
    }

    pub(crate) fn is_granted_to(&self, owner: &str) -> bool {
        let mut states = self.granted.iter().map(|start| &self.run(*start).1.state);
        states.any(|state| matches!(state, State::Granted { owner: of, .. } if **of == *owner))
    }

    /// The DLQ-pending runs, ascending.
    pub(crate) fn dlq_pending(&self) -> impl Iterator<Item = (Range<Offset>, &Condition)> {
        self.dlq_pending.iter().map(|start| self.run(*start))
    }

    /// The run whose lock or pause ends first, and that time.
    pub(crate) fn next_deadline(&self) -> Option<(Instant, Range<Offset>)> {
        let (until, start) = self.held.first().into_iter().chain(self.paused.first()).min()?;
        Some((*until, self.run(*start).0))
    }

    /// Adds `offsets`, none of which is open.
    pub(crate) fn insert(&mut self, offsets: Range<Offset>, condition: Condition) {
        if offsets.is_empty() {
            return;
        }
        debug_assert!(self.within(offsets.clone()).next().is_none(), "{offsets:?} is not open");
        self.mark_changed(&offsets);
        let Range { mut start, mut end } = offsets;
        if let Some((&before, (before_end, equal))) = self.runs.range(..start).next_back()
            && (*before_end, equal) == (start, &condition)
        {
            self.unlink(before);
            start = before;
        }
        if self.runs.get(&end).is_some_and(|(_, next)| *next == condition) {
            end = self.unlink(end).0;
        }
        self.link(start..end, condition);
    }

    /// Removes the parts of `offsets` whose state fulfils `is_wanted`, and returns them.
    pub(crate) fn take(
        &mut self,
        offsets: Range<Offset>,
        is_wanted: impl Fn(&State) -> bool,
    ) -> Vec<(Range<Offset>, Condition)> {
        let wanted = self.within(offsets).filter(|(_, condition)| is_wanted(&condition.state));
        let parts: Vec<_> = wanted.map(|(part, condition)| (part, condition.clone())).collect();
        for (part, _) in &parts {
            let start = *self.runs.range(..=part.start).next_back().expect("the part is of a run").0;
            let (end, condition) = self.unlink(start);
            for rest in [start..part.start, part.end..end].into_iter().filter(|rest| !rest.is_empty()) {
                self.link(rest, condition.clone());
            }
            self.mark_changed(part);
        }
        parts
    }

    /// Changes the state of the parts of `offsets` that are in `from`. Both states must be stored alike.
    pub(crate) fn relabel(&mut self, offsets: Range<Offset>, from: &State, to: &State) {
        let changed_pages = std::mem::take(&mut self.changed_pages);
        for (part, condition) in self.take(offsets, |state| state == from) {
            self.insert(part, Condition { state: to.clone(), ..condition });
        }
        self.changed_pages = changed_pages;
    }

    fn run(&self, start: Offset) -> (Range<Offset>, &Condition) {
        let (end, condition) = &self.runs[&start];
        (start..*end, condition)
    }

    pub(crate) fn mark_changed(&mut self, offsets: &Range<Offset>) {
        self.changed_pages.extend(offsets.start.0 / PAGE_OFFSETS..=(offsets.end.0 - 1) / PAGE_OFFSETS);
    }

    fn link(&mut self, offsets: Range<Offset>, condition: Condition) {
        *self.counts.of(&condition.state) += len(&offsets);
        match condition.state {
            State::Ready => self.ready.insert(offsets.start),
            State::Outranked => self.outranked.insert((condition.retry.priority, offsets.start)),
            State::Held { until, .. } => self.held.insert((until, offsets.start)),
            State::Paused { until } | State::Early { check_at: until, .. } => {
                self.paused.insert((until, offsets.start))
            }
            State::DlqPending(_) => self.dlq_pending.insert(offsets.start),
            State::Granted { .. } => self.granted.insert(offsets.start),
            State::Blocked | State::Reserved(_) => false,
        };
        self.runs.insert(offsets.start, (offsets.end, condition));
    }

    fn unlink(&mut self, start: Offset) -> (Offset, Condition) {
        let (end, condition) = self.runs.remove(&start).expect("a run begins there");
        *self.counts.of(&condition.state) -= len(&(start..end));
        match condition.state {
            State::Ready => self.ready.remove(&start),
            State::Outranked => self.outranked.remove(&(condition.retry.priority, start)),
            State::Held { until, .. } => self.held.remove(&(until, start)),
            State::Paused { until } | State::Early { check_at: until, .. } => self.paused.remove(&(until, start)),
            State::DlqPending(_) => self.dlq_pending.remove(&start),
            State::Granted { .. } => self.granted.remove(&start),
            State::Blocked | State::Reserved(_) => false,
        };
        (end, condition)
    }
}
