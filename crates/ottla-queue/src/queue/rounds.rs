//! Keeps jobs that come back from starving the others.
//!
//! The lowest ready offset goes first, so a few jobs that fail or are deferred again and again could fill every fetch. After
//! some returns, a queue therefore makes a *round*: it takes in new jobs, and delivers each ready one once. A plain share
//! group keeps Kafka's order.

use std::ops::Range;

use ottla_base::{Now, Offset};

use super::{Queue, Want};

/// The returns after which a round begins, if no fetch has had room for a new job meanwhile.
const RETURNS_MAX: u32 = 8;

/// The state of the rounds. It is not stored.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    returns: u32,
    /// The offsets that the current round has yet to pass.
    rest: Option<Range<Offset>>,
}

impl Queue {
    /// True if the next fetch may take in new records although enough are ready, and may pass over the first ready ones.
    pub fn is_in_round(&self) -> bool {
        self.rounds.rest.is_some() || self.is_round_due()
    }

    /// True if a round begins as soon as the current one has ended.
    pub fn is_round_due(&self) -> bool {
        self.rounds.returns >= RETURNS_MAX
    }

    pub(super) fn count_return(&mut self) {
        self.rounds.returns = self.rounds.returns.saturating_add(self.policy.is_strict.into());
    }

    /// The offset from which a fetch of `count` records chooses among the ready ones.
    pub(super) fn start_of_turn(&mut self, count: u64, want: &Want<'_>, now: Now) -> Offset {
        if self.counts().ready < count {
            self.rounds = Rounds::default();
        }

        let has_ready = |rest: &Range<Offset>| {
            self.open.ready(rest.start).next().is_some_and(|(run, _)| run.start < rest.end.min(want.end))
        };
        self.rounds.rest = self.rounds.rest.clone().filter(has_ready);
        if self.rounds.rest.is_none() && self.is_round_due() && count > 0 {
            if !self.is_ordered() {
                self.take_in(count, want.end, want.index, now);
            }
            self.rounds = Rounds { returns: 0, rest: Some(Offset::ZERO..self.head.cursors.offset) };
        }
        self.rounds.rest.as_ref().map_or(Offset::ZERO, |rest| rest.start)
    }

    /// Notes that a fetch has reserved records up to `end`.
    pub(super) fn end_turn(&mut self, end: Offset) {
        if let Some(rest) = &mut self.rounds.rest {
            rest.start = end;
        }
    }
}
