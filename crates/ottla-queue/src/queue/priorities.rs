//! Priorities. The offset cursor leaves a record with a priority in that priority's *lane*, and a lane's records are taken in once the
//! queue has nothing else to deliver.
//!
//! A lane is only a place in the log. The due index lists its records, so they take no memory.

use std::collections::BTreeMap;

use ottla_base::{Mark, Now, Offset, Prioritized};

use super::Queue;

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

    /// The number of records in all lanes.
    pub fn count_in_lanes(&self) -> u64 {
        self.lanes.values().map(|lane| lane.count).sum()
    }

    /// The most urgent lane, if no record below `end` goes before it.
    pub fn next_lane(&self, end: Offset, now: Now) -> Option<(u8, Lane)> {
        let has_more_urgent = self.head.cursors.offset < end || self.counts().ready > 0 || self.may_have_due(now);
        self.lanes().next().filter(|_| !has_more_urgent && self.has_room())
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
                self.open_undelivered(record);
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

    /// Leaves the record at the offset cursor in its lane, if it belongs in one. Order by key outranks priorities.
    pub(super) fn leave_in_lane(&mut self, offset: Offset, mark: Option<Mark>) -> bool {
        let Some(Mark::Priority(priority)) = mark else { return false };
        let obeys = self.policy.obeys_priorities && !self.policy.orders_by_key;
        if obeys || self.lanes.contains_key(&priority) {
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
}
