//! Order by key. An ordered queue takes records in as *blocked*, its caller reads their keys, and [`KeyOrder`] says
//! which become ready. From there on they are delivered like any others.

use std::ops::Range;

use ottla_base::{Now, Offset};

use super::{Queue, Want};
use crate::key_order::{KeyHash, KeyOrder, Place};
use crate::open_set::{Condition, EVERYTHING, State};

impl Queue {
    /// Returns true if the queue is ordered by key.
    pub fn is_ordered(&self) -> bool {
        self.order.is_some()
    }

    /// Takes up to `want.count` records into an ordered queue, unless it has some whose keys are unread.
    pub fn take_in_blocked(&mut self, want: Want<'_>, now: Now) {
        if self.order.as_ref().is_some_and(|order| !order.has_unread()) {
            self.take_in(want.count, want.end, want.index, now);
        }
    }

    /// The offsets whose keys the queue needs next.
    pub fn unread_keys(&self) -> Option<Range<Offset>> {
        self.order.as_ref()?.unread()
    }

    /// Takes the `keys` of all records among `offsets` that have one and are not aborted, ascending.
    pub fn on_keys_read(&mut self, offsets: Range<Offset>, keys: &[(Offset, KeyHash)]) {
        let Some(order) = &mut self.order else { return };
        let keyless = order.on_read(offsets, keys);
        self.unblock(keyless);
        self.pass_turns();
    }

    /// Opens records for their first attempt.
    pub(super) fn open_undelivered(&mut self, offsets: Range<Offset>) {
        let Some(order) = &mut self.order else {
            return self.open.insert(offsets, Condition::undelivered(State::Ready));
        };
        order.add(offsets.clone(), Place::Behind);
        self.open.insert(offsets, Condition::undelivered(State::Blocked));
    }

    /// Passes on the turns of records that are no longer open.
    pub(super) fn leave_order(&mut self, offsets: Range<Offset>) {
        let Some(order) = &mut self.order else { return };
        order.remove(offsets);
        self.pass_turns();
    }

    /// Begins or ends the order, as the policy says. Records that have been handed out keep their turns.
    pub(super) fn follow_order_policy(&mut self) {
        match (self.policy.orders_by_key, self.is_ordered()) {
            (true, false) => {
                let mut order = KeyOrder::default();
                let mut waiting = Vec::new();
                for (offsets, condition) in self.open.within(EVERYTHING) {
                    match (&condition.state, condition.count) {
                        (State::Early { .. }, _) => (),
                        (State::Ready, 0) => waiting.push(offsets),
                        _ => order.add(offsets, Place::Turn),
                    }
                }
                for offsets in waiting {
                    order.add(offsets.clone(), Place::Behind);
                    self.open.relabel(offsets, &State::Ready, &State::Blocked);
                }
                self.order = Some(order);
            }
            (false, true) => {
                self.order = None;
                self.open.relabel(EVERYTHING, &State::Blocked, &State::Ready);
            }
            _ => (),
        }
    }

    fn pass_turns(&mut self) {
        let Some(order) = &mut self.order else { return };
        let is_undelivered =
            |offset| self.open.within(offset..offset + 1).any(|(_, it)| it.count == 0 && it.state == State::Ready);
        let mut unblocked = Vec::new();
        for (offset, place) in order.pass_turns(is_undelivered) {
            match place {
                Place::Turn => unblocked.push(offset),
                Place::Behind => self.open.relabel(offset..offset + 1, &State::Ready, &State::Blocked),
            }
        }
        self.unblock(unblocked);
    }

    fn unblock(&mut self, mut offsets: Vec<Offset>) {
        offsets.sort_unstable();
        for run in offsets.chunk_by(|one, next| *one + 1 == *next) {
            self.open.relabel(run[0]..run[run.len() - 1] + 1, &State::Blocked, &State::Ready);
        }
    }
}
