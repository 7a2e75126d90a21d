//! The changes of a queue that no member asks for: a log that has lost records, and the commands of operators.

use std::ops::Range;

use ottla_base::{DueKey, Mark, Now, Offset};

use super::jobs::due_of;
use super::{Cursors, Override, Queue};
use crate::open_set::{Condition, EVERYTHING, State, len};

impl Queue {
    /// Drops the unfinished records below the log's start, and returns their number. Those that a member has stay until it gives them back.
    pub fn on_log_start(&mut self, log_start_offset: Offset) -> u64 {
        let is_idle = |state: &State| !matches!(state, State::Reserved(_) | State::Granted { .. } | State::Held { .. });
        let unread = len(&(self.head.cursors.offset..log_start_offset));
        let lost = unread + self.remove(Offset::ZERO..log_start_offset, is_idle);
        self.head.cursors.offset = self.head.cursors.offset.max(log_start_offset);
        self.log_start_offset = log_start_offset;
        self.remove_overrides(Offset::ZERO..log_start_offset);
        self.totals.lost += lost;
        lost
    }

    /// Forgets the offsets from `end` on, which an unclean election has cut from the log. Other records get these offsets.
    pub(crate) fn truncate(&mut self, end: Offset) {
        self.remove(end..Offset::MAX, |_| true);
        self.head.cursors.offset = self.head.cursors.offset.min(end);
        self.drop_empty_lanes();
        self.head.floor = self.head.floor.min(end);
        self.head.history_from = self.head.history_from.map(|from| from.min(end));
        self.history.remove_within(end..Offset::MAX, |_| true);
        self.remove_overrides(end..Offset::MAX);
        self.disown_dead(end);
    }

    /// Makes the record at `offset`, which the log has, ready. If it was finished or given up, its attempts begin again. A record
    /// that still waits for the due time or the priority in its `mark` goes on waiting, and a cancelled one stays so.
    pub fn reopen(&mut self, offset: Offset, mark: Option<Mark>) {
        let is_delayed = due_of(mark).is_some_and(|at| self.awaits_time_cursor(DueKey { at, offset }));
        if is_delayed || self.is_in_lane(offset, mark) || self.is_cancelled(offset) {
            return;
        }
        let record = offset..offset + 1;
        self.end_backoffs(record.clone());
        self.remove(record.clone(), State::is_dlq_pending);
        // The offset cursor will take in the records from there on.
        if offset < self.head.cursors.offset && self.open.within(record.clone()).next().is_none() {
            self.forget_death(offset);
            self.history.remove(offset);
            self.open_undelivered(record);
        }
    }

    /// Ends the backoff of all records that wait for a retry.
    pub fn retry_now(&mut self) {
        self.end_backoffs(EVERYTHING);
    }

    /// Finishes all records below `end`, but for those that wait for their dead letters.
    pub fn purge(&mut self, end: Offset) {
        self.remove(EVERYTHING, |state| !state.is_dlq_pending());
        self.skip_unread(end);
        self.skip_delayed();
    }

    /// Finishes the waiting records below `end`, and the delayed and retrying ones too if `with_delayed`. Held ones stay.
    pub fn drain(&mut self, end: Offset, with_delayed: bool, now: Now) {
        self.on_time(now);
        self.remove(EVERYTHING, |state| match state {
            State::Blocked | State::Outranked | State::Ready | State::Reserved(_) => true,
            State::Paused { .. } | State::Early { .. } => with_delayed,
            State::Granted { .. } | State::Held { .. } | State::DlqPending(_) => false,
        });

        self.skip_unread(end);
        if with_delayed { self.skip_delayed() } else { self.skip_due(now) }
    }

    pub(super) fn end_backoffs(&mut self, offsets: Range<Offset>) {
        for (part, paused) in self.open.take(offsets, |state| matches!(state, State::Paused { .. })) {
            self.open.insert(part, Condition { state: State::Ready, ..paused });
        }
    }

    /// Moves the offset cursor to `end`, and empties the lanes, without taking anything in.
    fn skip_unread(&mut self, end: Offset) {
        self.head.cursors.offset = self.head.cursors.offset.max(end);
        self.lanes.clear();
        self.imply_nothing_below(self.head.cursors.offset);
    }

    /// Keeps the time cursor from all records that the offset cursor has passed.
    fn skip_delayed(&mut self) {
        self.head.floor = self.head.cursors.offset;
        self.remove_overrides(Offset::ZERO..self.head.floor);
    }

    /// Moves the time cursor to `now` without taking anything in. It goes on to the records that are due later.
    fn skip_due(&mut self, now: Now) {
        if self.head.obeys_headers {
            self.head.cursors.time = self.head.cursors.time.max(DueKey::last_due_at(now.wall));
            self.next_due = Some(now.wall);
        }

        let Cursors { offset: end, time } = self.head.cursors;
        let is_passed = |offset, it: &Override| it.due.is_none_or(|at| DueKey { at, offset } <= time);
        let passed = self.overrides.range(..end).filter(|(offset, it)| is_passed(**offset, it));
        for offset in Vec::from_iter(passed.map(|(offset, _)| *offset)) {
            self.overrides.remove(offset);
        }
    }

    /// Returns the number of records removed.
    fn remove(&mut self, offsets: Range<Offset>, is_wanted: impl Fn(&State) -> bool) -> u64 {
        let removed = self.open.take(offsets, is_wanted);
        removed.iter().for_each(|(part, _)| self.forget(part.clone()));
        removed.iter().map(|(part, _)| len(part)).sum()
    }
}
