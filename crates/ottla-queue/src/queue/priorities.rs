//! Priorities. The offset cursor leaves a record with a priority in that priority's *lane*, and a lane's records are taken in once the
//! queue has nothing else to deliver.
//!
//! A lane is only a place in the log. The due index lists its records, so they take no memory. It lists a delayed record by
//! its due time instead. That one is taken in when it is due, and is *outranked* as soon as a fetch has read its priority.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_base::{Mark, Now, Offset, Prioritized, RetryOverride};

use super::Queue;
use crate::open_set::{Condition, EVERYTHING, State, Ticket, len};

/// The lanes that are not empty, by priority.
pub(crate) type Lanes = BTreeMap<u8, Lane>;

/// The records of one priority that the offset cursor has passed, and that the queue has not taken in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lane {
    /// They are all records with that priority from this offset up to the offset cursor.
    pub from: Offset,
    /// Their number. It is too high if the log has lost some, so only reports rely on it.
    pub count: u64,
}

impl Queue {
    /// The lanes that may have records, beginning with the most urgent.
    pub fn lanes(&self) -> impl Iterator<Item = (u8, Lane)> {
        self.lanes.iter().map(|(priority, lane)| (*priority, *lane))
    }

    /// The number of records that are outranked or in lanes.
    pub fn count_prioritized(&self) -> u64 {
        self.counts().outranked + self.lanes.values().map(|lane| lane.count).sum::<u64>()
    }

    /// The most urgent lane, if no record below `end` goes before it.
    pub fn next_lane(&self, end: Offset, now: Now) -> Option<(u8, Lane)> {
        self.lanes().next().filter(|_| !self.has_plain_records(end, now) && self.has_room())
    }

    /// Has the record at `offset`, which `ticket` has reserved, wait for the turn of the priority in `retry`. Returns false if it need
    /// not, because it has had that turn.
    pub fn outrank(&mut self, ticket: Ticket, offset: Offset, retry: RetryOverride, now: Now) -> bool {
        let record = offset..offset + 1;
        let is_unranked = |it: &Condition| it.state == State::Reserved(ticket) && it.retry.priority == 0;
        if self.state_after_delay(retry) == State::Ready
            || !self.open.within(record.clone()).any(|(_, it)| is_unranked(it))
        {
            return false;
        }

        self.revoke(ticket, record.clone(), now);
        for (record, ready) in self.open.take(record, |_| true) {
            self.open.insert(record, Condition { state: State::Outranked, retry, ..ready });
        }
        true
    }

    /// Makes up to `count` outranked records ready, if no record below `end` goes before them. A full queue can take in no others.
    pub(super) fn end_outranking(&mut self, mut count: u64, end: Offset, now: Now) {
        let is_full = !self.has_room();
        if self.counts().ready > 0 || (self.has_plain_records(end, now) && !is_full) {
            return;
        }

        let Some((most_urgent, _)) = self.open.outranked().next() else { return };
        if self.lanes().next().is_some_and(|(priority, _)| priority < most_urgent) && !is_full {
            return;
        }

        while count > 0 {
            let Some((_, run)) = self.open.outranked().next().filter(|(priority, _)| *priority == most_urgent) else {
                return;
            };
            let taken = count.min(len(&run));
            self.open.relabel(run.start..run.start + taken.cast_signed(), &State::Outranked, &State::Ready);
            count -= taken;
        }
    }

    /// The state of a record with `retry` whose delay or backoff is over.
    pub(super) fn state_after_delay(&self, retry: RetryOverride) -> State {
        if retry.priority > 0 && self.obeys_priorities() { State::Outranked } else { State::Ready }
    }

    /// Makes the outranked records ready if priorities do not apply.
    pub(super) fn follow_priority_policy(&mut self) {
        if self.counts().outranked > 0 && !self.obeys_priorities() {
            self.open.relabel(EVERYTHING, &State::Outranked, &State::Ready);
        }
    }

    /// Takes in the records that the due index has `found` for `priority` from `searched_from` on. Returns true if the lane has moved.
    pub fn take_in_lane(&mut self, priority: u8, searched_from: Offset, found: &Prioritized) -> bool {
        let end = found.end.min(self.head.cursors.offset);
        let is_covered = |lane: &Lane| (searched_from..end).contains(&lane.from);
        let Some(mut lane) = self.lanes.get(&priority).copied().filter(is_covered) else { return false };

        for &offset in found.offsets.iter().filter(|offset| (lane.from..end).contains(offset)) {
            lane.count = lane.count.saturating_sub(1);
            let record = offset..offset + 1;
            if self.overrides.remove(offset).is_none() && self.open.within(record.clone()).next().is_none() {
                self.open_undelivered(record.clone());
                self.note_priority(record, priority);
            }
        }
        self.lanes.insert(priority, Lane { from: end, ..lane });
        self.drop_empty_lanes();
        true
    }

    /// Moves a lane past deleted records, unless it has changed since it was `counted`. Returns their number.
    pub fn shorten_lane(&mut self, priority: u8, counted: Lane, left: Lane) -> u64 {
        let Some(lane) = self.lanes.get_mut(&priority).filter(|lane| **lane == counted) else { return 0 };
        *lane = left;
        self.drop_empty_lanes();

        let lost = counted.count.saturating_sub(left.count);
        self.totals.lost += lost;
        lost
    }

    /// Leaves the record at the offset cursor in its lane, if it belongs in one.
    pub(super) fn leave_in_lane(&mut self, offset: Offset, mark: Option<Mark>) -> bool {
        let Some(Mark::Priority(priority)) = mark else { return false };
        if self.obeys_priorities() || self.lanes.contains_key(&priority) {
            self.lanes.entry(priority).or_insert(Lane { from: offset, count: 0 }).count += 1;
        }
        self.lanes.contains_key(&priority)
    }

    /// Returns true if the record at `offset` waits in a lane.
    pub(super) fn is_in_lane(&self, offset: Offset, mark: Option<Mark>) -> bool {
        let Some(Mark::Priority(priority)) = mark else { return false };
        self.lanes.get(&priority).is_some_and(|lane| (lane.from..self.head.cursors.offset).contains(&offset))
    }

    pub(super) fn drop_empty_lanes(&mut self) {
        self.lanes.retain(|_, lane| lane.from < self.head.cursors.offset);
    }

    /// An ordered queue ignores priorities.
    fn obeys_priorities(&self) -> bool {
        !self.policy.orders_by_key
    }

    /// Returns true if a record below `end` may go before all priorities.
    fn has_plain_records(&self, end: Offset, now: Now) -> bool {
        self.head.cursors.offset < end || self.counts().ready > 0 || self.may_have_due(now)
    }

    /// Notes that the open `record` has had the turn of its `priority`.
    fn note_priority(&mut self, record: Range<Offset>, priority: u8) {
        for (record, it) in self.open.take(record, |_| true) {
            self.open.insert(record, Condition { retry: RetryOverride { priority, ..it.retry }, ..it });
        }
    }
}
