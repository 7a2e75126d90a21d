//! The isolation of records that fail again and again, so that one which crashes its workers takes no others with it.

use std::ops::Range;

use ottla_base::Offset;

use super::Queue;
use crate::open_set::{Condition, len};

/// The reason for which a strict queue keeps a delivery apart from the member's other records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suspicion {
    /// The records have used half their attempts. Their fetch takes no others, from any partition.
    Failing,
    /// It is the record's last attempt, and the one before ended without an acknowledgement, as in a crash. The member
    /// gets no other record while it holds this one, because some clients fetch ahead.
    Abandoned(Offset),
}

impl Queue {
    /// The suspicion against the reserved record at `offset`; `None` unless the queue is strict.
    pub fn suspicion(&self, offset: Offset) -> Option<Suspicion> {
        let (record, condition) = self.open.within(offset..offset + 1).next().filter(|_| self.policy.is_strict)?;
        self.suspect_portion(&record, condition)?;
        Some(if self.abandoned.contains(&offset) { Suspicion::Abandoned(offset) } else { Suspicion::Failing })
    }

    /// The number of records that a fetch takes, and nothing else, from a `run` that has used half its attempts. The
    /// portions shrink, and the last attempt comes alone. Source: Kafka `SharePartition`, which exempts a limit of 2.
    pub(super) fn suspect_portion(&self, run: &Range<Offset>, condition: &Condition) -> Option<u64> {
        if self.abandoned.range(run.start..).next().is_some_and(|offset| *offset < run.end) {
            return Some(1);
        }
        let count = condition.count;
        let limit = self.policy.attempts(condition.retry);
        let halvings = count.checked_sub(limit.div_ceil(2).max(2))? + 1;
        Some(if count >= limit - 1 { 1 } else { len(run).checked_shr(halvings.into()).unwrap_or(0).max(1) })
    }

    /// Suspects `offsets`, which were `held` and not acknowledged, if their next attempt is the last.
    pub(super) fn on_abandoned(&mut self, offsets: &Range<Offset>, held: &Condition) {
        if self.policy.is_strict && held.count.saturating_add(1) == self.policy.attempts(held.retry) {
            self.abandoned.extend((offsets.start.0..offsets.end.0).map(Offset));
        }
    }

    /// Forgets the abandoned records among `offsets`, which are delivered or removed.
    pub(super) fn forget_abandoned(&mut self, offsets: &Range<Offset>) {
        while let Some(&offset) = self.abandoned.range(offsets.clone()).next() {
            self.abandoned.remove(&offset);
        }
    }
}
