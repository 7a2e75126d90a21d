//! The ends of a hold: an acknowledgement, an expired lock, or a closed session. Source: Kafka `SharePartition`.

use std::ops::Range;

use ottla_base::{BUCKET_BOUNDS, Instant, Now, Offset};

use super::Queue;
use crate::open_set::{Cause, Condition, State, len};

/// A member's verdict on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckKind {
    /// The offset has no record.
    Gap,
    /// The record is processed.
    Accept,
    /// The record is to be delivered again.
    Release,
    /// The record cannot be processed.
    Reject,
    /// The member needs another lock duration (KIP-1222).
    Renew,
}

/// One verdict on consecutive records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The records.
    pub offsets: Range<Offset>,
    /// The verdict.
    pub kind: AckKind,
}

/// The cause for which acknowledgements are rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AckError {
    /// `INVALID_RECORD_STATE`.
    #[error("The member does not hold the record at offset {0}: its lock has expired, or it was acknowledged before.")]
    NotHeld(Offset),
    /// `INVALID_REQUEST`.
    #[error("The offsets in the request are past the acquired records.")]
    NeverAcquired,
    /// `INVALID_RECORD_STATE`.
    #[error("Renewing acquisition locks is not enabled for the group.")]
    RenewDisabled,
}

impl Queue {
    /// Applies all of `acknowledgements`, which do not overlap, or none. As in Kafka, offsets below the start offset
    /// are ignored, unless the queue is strict.
    pub fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        now: Now,
    ) -> Result<(), AckError> {
        self.on_time(now);
        acknowledgements.iter().try_for_each(|acknowledgement| self.check(member, acknowledgement))?;
        for Acknowledgement { offsets, kind } in acknowledgements {
            for (part, Condition { count, state }) in self.open.take(offsets.clone(), |_| true) {
                let State::Held { owner, since, .. } = state else { unreachable!("the records were checked") };
                match kind {
                    AckKind::Gap => (),
                    AckKind::Accept => self.count_accepted(len(&part), count, since, now),
                    AckKind::Release => {
                        self.totals.released += len(&part);
                        self.retry_after_backoff(part, count, now);
                    }
                    AckKind::Reject => {
                        self.totals.rejected += len(&part);
                        self.give_up(part, count, Cause::Rejected);
                    }
                    AckKind::Renew => {
                        let until = now.monotonic + self.policy.lock_duration;
                        self.open.insert(part, Condition { count, state: State::Held { owner, since, until } });
                    }
                }
            }
        }
        Ok(())
    }

    /// Releases the records of a member whose session has ended. They have no backoff, because it is not they that have failed.
    pub fn release_all(&mut self, member: &str) {
        let of_member = self.open.held().filter(|(_, condition)| is_held_by(member, &condition.state));
        let runs: Vec<_> = of_member.map(|(offsets, _)| offsets).collect();
        for (part, held) in runs.into_iter().flat_map(|run| self.open.take(run, |_| true)).collect::<Vec<_>>() {
            self.totals.released += len(&part);
            self.on_abandoned(&part, held.count);
            self.retry(part, held.count, State::Ready);
        }
    }

    /// Returns true if `member` holds the record at `offset`.
    pub fn is_held_by(&self, member: &str, offset: Offset) -> bool {
        self.open.within(offset..offset + 1).any(|(_, condition)| is_held_by(member, &condition.state))
    }

    /// The time at which the next lock or backoff ends.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.open.next_deadline().map(|(until, _)| until)
    }

    /// Ends the locks and backoffs whose time is up.
    pub fn on_time(&mut self, now: Now) {
        while let Some((_, run)) = self.open.next_deadline().filter(|(until, _)| *until <= now.monotonic) {
            for (part, Condition { count, state }) in self.open.take(run, |_| true) {
                match state {
                    State::Held { .. } => {
                        self.totals.expired += len(&part);
                        self.on_abandoned(&part, count);
                        self.retry_after_backoff(part, count, now);
                    }
                    State::Early { due, .. } => self.retry(part, count, State::due_at(due, now)),
                    _ => self.retry(part, count, State::Ready),
                }
            }
        }
    }

    fn check(&self, member: &str, Acknowledgement { offsets, kind }: &Acknowledgement) -> Result<(), AckError> {
        if *kind == AckKind::Renew && !self.policy.allows_renew {
            return Err(AckError::RenewDisabled);
        }
        if offsets.end > self.head.cursors.offset && self.open.first().is_some() {
            return Err(AckError::NeverAcquired);
        }
        let ignores_finished = !self.policy.is_strict || *kind == AckKind::Gap;
        let mut next = if ignores_finished { offsets.start.max(self.start_offset()) } else { offsets.start };
        for (part, condition) in self.open.within(next..offsets.end) {
            if part.start != next || !is_held_by(member, &condition.state) {
                break;
            }
            next = part.end;
        }
        if next < offsets.end { Err(AckError::NotHeld(next)) } else { Ok(()) }
    }

    fn retry_after_backoff(&mut self, offsets: Range<Offset>, count: u16, now: Now) {
        if self.policy.backoff.is_zero() {
            return self.retry(offsets, count, State::Ready);
        }
        // With a jitter, each record has a backoff of its own.
        let step = if self.policy.jitter > 0.0 { 1 } else { offsets.end - offsets.start };
        for start in (offsets.start.0..offsets.end.0).step_by(step as usize).map(Offset) {
            let until = now.monotonic + self.policy.backoff_after(count, start);
            self.retry(start..start + step, count, State::Paused { until });
        }
    }

    /// Opens `offsets` again in `state`, unless their attempts are used up.
    fn retry(&mut self, offsets: Range<Offset>, count: u16, state: State) {
        if count >= self.policy.delivery_count_limit {
            return self.give_up(offsets, count, Cause::Exhausted);
        }
        self.open.insert(offsets, Condition { count, state });
    }

    fn give_up(&mut self, offsets: Range<Offset>, count: u16, cause: Cause) {
        if self.policy.has_dead_letters {
            self.open.insert(offsets, Condition { count, state: State::DlqPending(cause) });
        } else {
            self.totals.archived += len(&offsets);
        }
    }

    fn count_accepted(&mut self, records: u64, count: u16, since: Instant, now: Now) {
        let add = |counts: &mut Vec<u64>, len: usize, slot: usize| {
            counts.resize(counts.len().max(len), 0);
            counts[slot] += records;
        };
        let (totals, attempt, took) = (&mut self.totals, usize::from(count.max(1)), now.monotonic.since(since));
        totals.accepted += records;
        add(&mut totals.attempts, attempt, attempt - 1);
        add(&mut totals.processing, BUCKET_BOUNDS.len() + 1, BUCKET_BOUNDS.partition_point(|bound| *bound < took));
        totals.processing_micros = totals.processing_micros.saturating_add(took.as_micros() as u64 * records);
    }
}

fn is_held_by(member: &str, state: &State) -> bool {
    matches!(state, State::Held { owner, .. } if **owner == *member)
}
