//! The way of records from a queue to a fetch: [`Queue::reserve`], [`Queue::grant`] and [`Queue::deliver`], or [`Queue::revoke`].
//!
//! The lock begins with the delivery. So neither a slow read nor a slow write uses up a member's time, or one of a record's attempts.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{Instant, Lookahead, Now, Offset, RetryOverride};
use ottla_protocol::queue::Limit;

use super::{Cursors, Queue, monotonic_time};
use crate::Policy;
use crate::key_order::KeyOrder;
use crate::open_set::{Condition, State, Ticket, len};

/// The records that a fetch asks for.
#[derive(Clone, Debug)]
pub struct Want<'a> {
    /// The most records.
    pub count: u64,
    /// The end of their offsets, which is at most that of the records that the group may see.
    pub end: Offset,
    /// True if the fetch has records of other partitions.
    pub has_others: bool,
    /// For a queue that [needs the due index](Queue::delayed_from): a lookahead, and the cursors for which it was made.
    pub index: Option<(Cursors, &'a Lookahead)>,
}

/// Consecutive records that a member holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquired {
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// Their deliveries, including this one.
    pub delivery_count: u16,
    /// True if their previous delivery has ended without an acknowledgement, as in a crash.
    pub was_abandoned: bool,
}

impl Queue {
    /// Returns false if [`Queue::reserve`] would find nothing below `end`.
    pub fn may_deliver(&self, end: Offset, now: Now) -> bool {
        let has_new = self.head.cursors.offset < end || self.may_have_due(now) || !self.lanes.is_empty();
        let has_ready = self.first_ready().is_some_and(|offset| offset < end) || self.counts().outranked > 0;
        let has_unread_keys = self.order.as_ref().is_some_and(KeyOrder::has_unread);
        self.allowance(now) > 0 && (has_ready || has_unread_keys || (has_new && self.has_room()))
    }

    /// Returns false if no delayed record has become due.
    pub fn may_have_due(&self, now: Now) -> bool {
        self.next_due.is_some_and(|due| due <= now.wall)
    }

    /// The next time at which [`Queue::may_deliver`] may become true without a change of the queue or the log.
    pub fn next_delivery_at(&self, now: Now) -> Option<Instant> {
        let due_at = self.next_due.map(|due| monotonic_time(due, now));
        let token_at = self.policy.rate_max.map(|rate| self.rate.next_allowance_at(rate, now));
        due_at.into_iter().chain(token_at).filter(|at| *at > now.monotonic).min()
    }

    /// The part of the records below `end` that falls to each of `fetches` fetches. Due records are not counted, because only the index
    /// knows their number.
    pub fn fair_share(&self, end: Offset, fetches: usize, now: Now) -> u64 {
        let known = self.counts().ready + self.count_prioritized() + len(&(self.head.cursors.offset..end));
        let available = if self.may_have_due(now) { self.policy.locks_max } else { known.min(self.policy.locks_max) };
        available.div_ceil(fetches.max(1) as u64).max(1)
    }

    /// Reserves records for the fetch with `ticket`, and returns their offsets, ascending. Each must be granted, discarded or revoked.
    pub fn reserve(&mut self, ticket: Ticket, want: Want<'_>, now: Now) -> Vec<Range<Offset>> {
        self.reserve_from(None, ticket, want, now)
    }

    /// Reserves further records from `from` on, where those that `ticket` has end. A fetch rounds up to the end of a batch with this.
    pub fn reserve_more(&mut self, from: Offset, ticket: Ticket, want: Want<'_>, now: Now) -> Vec<Range<Offset>> {
        let last = self.open.within(from + -1..from).next();
        if last.is_none_or(|(record, last)| self.suspect_portion(&record, last).is_some()) {
            return Vec::new();
        }
        self.reserve_from(Some(from), ticket, want, now)
    }

    /// Finishes the waiting records among `offsets`, because the log has nothing to deliver there: only gaps or aborted records.
    pub fn discard(&mut self, offsets: Range<Offset>, now: Now) {
        if offsets.contains(&self.head.cursors.offset) {
            self.head.cursors.offset = offsets.end;
        }
        self.remove_overrides(offsets.clone());
        let discarded = self.open.take(offsets, |state| matches!(state, State::Ready | State::Reserved(_)));
        let reserved = discarded.iter().filter(|(_, condition)| condition.state != State::Ready);
        self.spend(reserved.map(|(part, _)| part.start - part.end).sum(), now);
        discarded.into_iter().for_each(|(part, _)| self.forget(part));
    }

    /// Gives the record at `offset` the retry settings of its headers, if `ticket` has reserved it.
    pub fn override_retry(&mut self, ticket: Ticket, offset: Offset, retry: RetryOverride) {
        for (record, reserved) in self.open.take(offset..offset + 1, |state| *state == State::Reserved(ticket)) {
            self.open.insert(record, Condition { retry, ..reserved });
        }
    }

    /// Counts a delivery to `owner` of the records among `offsets` that `ticket` has reserved. From here on they are stored as held.
    pub fn grant(&mut self, ticket: Ticket, offsets: Range<Offset>, owner: &Arc<str>) {
        for (part, reserved) in self.open.take(offsets, |state| *state == State::Reserved(ticket)) {
            let state = State::Granted { ticket, owner: owner.clone() };
            self.open.insert(part, Condition { count: reserved.count.saturating_add(1), state, ..reserved });
        }
    }

    /// Starts the locks of the records among `offsets` that were granted to `ticket`, and returns them. The grant must be durable.
    pub fn deliver(&mut self, ticket: Ticket, offsets: Range<Offset>, now: Now) -> Vec<Acquired> {
        // The stored lock began with the write, which is late enough: the member had asked before that. So no page is written again.
        let changed_pages = std::mem::take(&mut self.open.changed_pages);
        let mut acquired = Vec::new();
        let is_granted = |state: &State| matches!(state, State::Granted { ticket: of, .. } if *of == ticket);
        for (part, granted) in self.open.take(offsets, is_granted) {
            let Condition { count, was_abandoned, .. } = granted;
            let State::Granted { owner, .. } = granted.state else { unreachable!("only granted records are taken") };
            let state = State::Held { owner, since: now.monotonic, until: now.monotonic + self.policy.lock_duration };
            self.open.insert(part.clone(), Condition { state, ..granted });
            self.forget_abandoned(&part);
            self.totals.delivered += len(&part);
            acquired.push(Acquired { offsets: part, delivery_count: count, was_abandoned });
        }
        self.open.changed_pages = changed_pages;
        acquired
    }

    /// The records that `owner` holds, ascending; `None` while some are granted to it, and may yet be revoked.
    pub fn held_by(&self, owner: &str) -> Option<Vec<Acquired>> {
        if self.open.is_granted_to(owner) {
            return None;
        }
        let of_owner =
            self.open.held().filter(|(_, it)| matches!(&it.state, State::Held { owner: of, .. } if **of == *owner));
        let acquired = |(offsets, held): (_, &Condition)| Acquired {
            offsets,
            delivery_count: held.count,
            was_abandoned: held.was_abandoned,
        };
        let mut held = Vec::from_iter(of_owner.map(acquired));
        held.sort_by_key(|it| it.offsets.start);
        Some(held)
    }

    /// Begins the lock on `offsets` again. Returns false, and changes nothing, unless `owner` holds them all.
    pub fn restart_lock(&mut self, owner: &str, offsets: Range<Offset>, now: Now) -> bool {
        if (offsets.start.0..offsets.end.0).any(|offset| self.delivery_to(owner, Offset(offset)).is_none()) {
            return false;
        }
        let state =
            State::Held { owner: owner.into(), since: now.monotonic, until: now.monotonic + self.policy.lock_duration };
        for (part, held) in self.open.take(offsets, |_| true) {
            self.open.insert(part, Condition { state: state.clone(), ..held });
        }
        true
    }

    /// Has the locks among `offsets` stored again, after a delivery that came long after its grant.
    pub fn store_locks(&mut self, offsets: Range<Offset>) {
        self.open.mark_changed(&offsets);
    }

    /// Makes the records among `offsets` ready again that `ticket` has and that were not delivered. It costs them no attempt.
    pub fn revoke(&mut self, ticket: Ticket, offsets: Range<Offset>, now: Now) {
        let is_claimed =
            |state: &State| matches!(state, State::Reserved(of) | State::Granted { ticket: of, .. } if *of == ticket);
        for (part, claimed) in self.open.take(offsets, is_claimed) {
            let count = claimed.count - u16::from(matches!(claimed.state, State::Granted { .. }));
            self.spend(part.start - part.end, now);
            self.open.insert(part, Condition { count, state: State::Ready, ..claimed });
        }
    }

    /// Reserves the first ready records, or those from `from` on for a fetch that has some already.
    fn reserve_from(&mut self, from: Option<Offset>, ticket: Ticket, want: Want<'_>, now: Now) -> Vec<Range<Offset>> {
        let count = want.count.min(self.allowance(now));
        let start = from.unwrap_or_else(|| self.start_of_turn(count, &want, now));
        let lacking = count.saturating_sub(self.counts().ready);
        if lacking > 0 && !self.is_ordered() {
            self.take_in(lacking, want.end, want.index, now);
        }
        if from.is_none() {
            self.end_outranking(count, want.end, now);
        }
        let reserved = self.choose(count, start, from.is_some(), &want);
        if let Some(last) = reserved.last() {
            self.end_turn(last.end);
        }
        for offsets in &reserved {
            for (part, ready) in self.open.take(offsets.clone(), |_| true) {
                self.open.insert(part, Condition { state: State::Reserved(ticket), ..ready });
            }
        }
        self.spend(reserved.iter().map(|offsets| offsets.end - offsets.start).sum(), now);
        reserved
    }

    fn choose(&self, mut count: u64, from: Offset, has_some: bool, want: &Want<'_>) -> Vec<Range<Offset>> {
        let mut chosen = Vec::new();
        for (run, condition) in self.open.ready(from) {
            let run = run.start..run.end.min(want.end);
            let portion = self.suspect_portion(&run, condition);
            let has_others = has_some || !chosen.is_empty() || (want.has_others && self.policy.is_strict);
            if count == 0 || run.is_empty() || (portion.is_some() && has_others) {
                break;
            }
            let taken = count.min(portion.unwrap_or(len(&run)));
            chosen.push(run.start..run.start + taken.cast_signed());
            count = if portion.is_some() { 0 } else { count - taken };
        }
        chosen
    }

    /// The records that a pause and the limits on locks and on the rate allow now.
    pub fn allowance(&self, now: Now) -> u64 {
        if self.policy.is_paused {
            return 0;
        }
        let by_rate = self.policy.rate_max.map_or(u64::MAX, |rate| self.rate.allowance(rate, now));
        let locked_max = self.policy.locks_max.min(self.policy.active_max.unwrap_or(u64::MAX));
        locked_max.saturating_sub(self.counts().locked).min(by_rate)
    }

    /// The limit that keeps waiting records from members now, if any does.
    pub fn reached_limit(&self, now: Now) -> Option<Limit> {
        let (Policy { active_max, locks_max, open_max, rate_max, .. }, counts) = (self.policy, self.counts());
        let limits = [
            active_max.filter(|max| counts.locked >= *max).map(Limit::Active),
            (counts.locked >= locks_max).then_some(Limit::Locks(locks_max)),
            (counts.ready + counts.outranked == 0 && !self.has_room()).then_some(Limit::Open(open_max)),
            rate_max.filter(|rate| self.rate.allowance(*rate, now) == 0).map(|_| Limit::Rate),
        ];
        limits.into_iter().flatten().next()
    }

    pub(super) fn has_room(&self) -> bool {
        self.counts().total() < self.policy.open_max
    }

    fn spend(&mut self, records: i64, now: Now) {
        if let Some(rate) = self.policy.rate_max {
            self.rate.spend(records, rate, now.monotonic);
        }
    }
}
