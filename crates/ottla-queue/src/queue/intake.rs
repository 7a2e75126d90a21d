//! The two cursors of a queue, which take each record in exactly once.
//!
//! The offset cursor takes a record in unless it sorts after the time cursor. The time cursor takes a record in if the offset cursor has
//! passed it. So whichever cursor comes second takes a delayed record in.

use std::ops::Range;
use std::time::Duration;

use ottla_base::{DueKey, Lookahead, Mark, Now, Offset, Timestamp};

use super::jobs::due_of;
use super::{Cursors, Override, Queue, monotonic_time};
use crate::open_set::{Condition, State, len};

/// The pause, in milliseconds, before the time cursor looks again at an index that ends below the offset cursor.
const INDEX_RETRY_MS: i64 = 20;

/// The longest time for which an early record does not look at the wall clock, which may be set right again.
const EARLY_CHECK_MAX: Duration = Duration::from_secs(1);

/// The entries that a lookahead has for the records that a cursor passes without taking them in.
const SKIPPED_ENTRIES_MAX: usize = 8192;

impl Queue {
    /// The numbers of marks and of keys that a lookahead for `count` records should have.
    pub fn lookahead_sizes(&self, count: usize) -> (usize, usize) {
        (count + SKIPPED_ENTRIES_MAX, count + if self.is_skipping_keys { SKIPPED_ENTRIES_MAX } else { 1 })
    }

    /// The delayed records that the offset cursor has skipped since the load, less those that the time cursor has reached. The due index's
    /// count of skipped records changes by as much, unless the log loses some.
    pub fn skipped_balance(&self) -> i64 {
        self.skipped_balance
    }

    /// Counts skipped records that the log has lost.
    pub fn on_skipped_lost(&mut self, count: u64) {
        self.totals.lost += count;
    }

    /// Takes in up to `count` records below `end`. `index` has the lookahead and the cursors for which it was made.
    pub(super) fn take_in(&mut self, count: u64, end: Offset, index: Option<(Cursors, &Lookahead)>, now: Now) {
        let mut room = count.min(self.policy.open_max.saturating_sub(self.counts().total()));
        if !self.head.obeys_headers {
            self.take_in_new(&mut room, end, &[], now);
            return;
        }
        // Cursors that have moved on can use the rest of a lookahead, those that a reset has moved back cannot.
        let Cursors { offset, time } = self.head.cursors;
        let Some((_, ahead)) = index.filter(|(of, _)| of.offset <= offset && of.time <= time) else { return };
        // Due and new records share the room, so that a backlog of one kind does not starve the other.
        let mut for_due = room.div_ceil(2);
        room -= for_due;
        self.take_in_due(&mut for_due, ahead, now);
        room += for_due;
        self.take_in_new(&mut room, end.min(ahead.marks_end), &ahead.marks, now);
        self.take_in_due(&mut room, ahead, now);
    }

    /// Moves the offset cursor toward `end`. `marks` is complete up to there.
    fn take_in_new(&mut self, room: &mut u64, end: Offset, marks: &[(Offset, Mark)], now: Now) {
        let mut marks = &marks[marks.partition_point(|(offset, _)| *offset < self.head.cursors.offset)..];
        while *room > 0 && self.head.cursors.offset < end {
            let from = self.head.cursors.offset;
            let next_marked = marks.first().map_or(end, |(offset, _)| *offset);
            let next_overridden = self.overrides.range(from..).next().map_or(end, |(offset, _)| *offset);
            let plain = from..end.min(next_marked).min(next_overridden).min(from + room.cast_signed());
            if plain.is_empty() {
                let mark = if next_marked == from { marks.split_off_first().map(|(_, mark)| *mark) } else { None };
                *room -= u64::from(self.take_in_marked(from, mark, now));
                self.head.cursors.offset = from + 1;
            } else {
                *room -= len(&plain);
                self.head.cursors.offset = plain.end;
                self.open_undelivered(plain);
            }
        }
    }

    /// Passes a record that has a mark or an override. Returns true if it is taken in.
    fn take_in_marked(&mut self, offset: Offset, mark: Option<Mark>, now: Now) -> bool {
        if self.leave_in_lane(offset, mark) {
            return false;
        }
        let due = due_of(mark);
        let later = due.filter(|at| DueKey { at: *at, offset } > self.head.cursors.time);
        let overridden = self.overrides.remove(offset);
        if let Some(at) = later {
            self.next_due = Some(self.next_due.map_or(at, |next| next.min(at)));
            self.skipped_balance += 1;
            if let Some(overridden) = overridden {
                // The time cursor has yet to pass the record.
                self.overrides.insert(offset, Override { due, ..overridden });
            }
        }
        self.totals.duplicates += u64::from(mark == Some(Mark::Duplicate));
        let record = offset..offset + 1;
        match (overridden, due) {
            (Some(Override { is_cancelled: true, .. }), _) => return false,
            (Some(_), _) => self.open_undelivered(record),
            (None, _) if later.is_some() || mark.is_some_and(|mark| self.skips(mark)) => return false,
            (None, Some(due)) => self.open_when_due(record, due, now),
            (None, None) => self.open_undelivered(record),
        }
        true
    }

    /// Returns true if the queue never delivers a record with `mark`.
    pub(super) fn skips(&self, mark: Mark) -> bool {
        match mark {
            Mark::Due(_) | Mark::Priority(_) => false,
            Mark::OnlyFor(hash) => hash != self.group_hash,
            Mark::Duplicate => true,
        }
    }

    /// Opens records for their first attempt, which must not be before `due`.
    pub(super) fn open_when_due(&mut self, offsets: Range<Offset>, due: Timestamp, now: Now) {
        match State::due_at(due, now) {
            State::Ready => self.open_undelivered(offsets),
            early => self.open.insert(offsets, Condition::undelivered(early)),
        }
    }

    /// Moves the time cursor toward `now`.
    fn take_in_due(&mut self, room: &mut u64, ahead: &Lookahead, now: Now) {
        if ahead.index_end < self.head.cursors.offset {
            // The index may lack records that the offset cursor has skipped.
            self.next_due = Some(Timestamp(now.wall.0.saturating_add(INDEX_RETRY_MS)));
            return;
        }
        let unpassed = &ahead.due[ahead.due.partition_point(|key| *key <= self.head.cursors.time)..];
        self.is_skipping_keys = false;
        for key in unpassed {
            if *room == 0 || key.at > now.wall {
                self.next_due = Some(key.at);
                return;
            }
            self.head.cursors.time = *key;
            let record = key.offset..key.offset + 1;
            let was_skipped = self.skipped_offsets().contains(&key.offset);
            self.skipped_balance -= i64::from(was_skipped);
            let is_wanted = was_skipped && self.overrides.remove(key.offset).is_none();
            if is_wanted && self.open.within(record.clone()).next().is_none() {
                self.open_undelivered(record);
                *room -= 1;
            }
        }
        // Only an empty lookahead proves that the index has no further key.
        self.next_due = ahead.due.last().map(|key| key.at);
        self.is_skipping_keys = self.next_due.is_some() && *room > 0;
    }

    /// The offsets among which the offset cursor may have skipped delayed records.
    pub(super) fn skipped_offsets(&self) -> Range<Offset> {
        self.head.floor..self.head.cursors.offset
    }
}

impl State {
    /// The state of a record that is taken in and is due at `due`.
    pub(crate) fn due_at(due: Timestamp, now: Now) -> State {
        let check_at = monotonic_time(due, now).min(now.monotonic + EARLY_CHECK_MAX);
        if due <= now.wall { State::Ready } else { State::Early { due, check_at } }
    }
}
