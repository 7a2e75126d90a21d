//! The ends of a hold: an acknowledgement, an expired lock, or a closed session. Source: Kafka `SharePartition`.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BUCKET_BOUNDS, Instant, Now, Offset};
use ottla_protocol::dead::Keep;
use ottla_protocol::job::AckNote;

use super::Queue;
use crate::history::Outcome;
use crate::open_set::{Cause, Condition, State, len};

/// The reasons of a job that has used up its attempts without any from a worker.
const LOCK_EXPIRED: &str = "The job's lock has expired.";
const WORKER_GONE: &str = "The worker has stopped or lost its connection while it held the job.";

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
    /// The member's reason, result or delay.
    pub note: Option<Arc<AckNote>>,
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
        for acknowledgement in acknowledgements {
            for (part, held) in self.open.take(acknowledgement.offsets.clone(), |_| true) {
                self.end_hold(part, held, acknowledgement, now);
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
            self.on_unacknowledged(&part, &held, WORKER_GONE);
            self.retry(part, Condition { state: State::Ready, was_abandoned: true, ..held });
        }
    }

    /// The delivery count of the record at `offset`, if `member` holds it.
    pub fn delivery_to(&self, member: &str, offset: Offset) -> Option<u16> {
        let (_, condition) = self.open.within(offset..offset + 1).next()?;
        is_held_by(member, &condition.state).then_some(condition.count)
    }

    /// The time at which the next lock or backoff ends.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.open.next_deadline().map(|(until, _)| until)
    }

    /// Ends the locks and backoffs whose time is up.
    pub fn on_time(&mut self, now: Now) {
        while let Some((_, run)) = self.open.next_deadline().filter(|(until, _)| *until <= now.monotonic) {
            for (part, condition) in self.open.take(run, |_| true) {
                match condition.state {
                    State::Held { .. } => {
                        self.totals.expired += len(&part);
                        self.on_unacknowledged(&part, &condition, LOCK_EXPIRED);
                        self.retry_after_backoff(part, Condition { was_abandoned: true, ..condition }, now);
                    }
                    State::Early { due, .. } => self.open_when_due(part, due, now),
                    _ => self.retry(part, Condition { state: self.state_after_delay(condition.retry), ..condition }),
                }
            }
        }
    }

    fn end_hold(&mut self, offsets: Range<Offset>, held: Condition, acknowledgement: &Acknowledgement, now: Now) {
        let State::Held { owner, since, .. } = held.state.clone() else { unreachable!("the records were checked") };
        let Acknowledgement { kind, note, .. } = acknowledgement;
        let text = note.as_ref().and_then(|note| note.text.as_deref());
        if let (AckKind::Release | AckKind::Reject, Some(reason)) = (kind, text) {
            self.note_reason(&offsets, reason);
        }
        match kind {
            AckKind::Gap => self.forget(offsets),
            AckKind::Accept => {
                self.count_accepted(len(&offsets), held.count, since, now);
                self.sample_accepted(offsets.start, now);
                self.finish(offsets, held.count, Outcome::Completed, text);
            }
            AckKind::Release if note.as_ref().is_some_and(|note| note.is_deferral) => {
                self.totals.deferred += len(&offsets);
                let pause = Duration::from_millis(note.as_ref().and_then(|note| note.delay_ms).unwrap_or(0));
                self.retry_after(offsets, Condition { count: held.count.saturating_sub(1), ..held }, pause, now);
            }
            AckKind::Release => {
                self.totals.released += len(&offsets);
                let held = Condition { was_abandoned: false, ..held };
                match note.as_ref().and_then(|note| note.delay_ms) {
                    Some(millis) => self.retry_after(offsets, held, Duration::from_millis(millis), now),
                    None => self.retry_after_backoff(offsets, held, now),
                }
            }
            AckKind::Reject => {
                self.totals.rejected += len(&offsets);
                self.reject(offsets, held, note.as_ref().map(|note| note.keep).unwrap_or_default());
            }
            AckKind::Renew => {
                if let Some(progress) = text {
                    self.note_progress(&offsets, progress);
                }
                let until = now.monotonic + self.policy.lock_duration;
                self.open.insert(offsets, Condition { state: State::Held { owner, since, until }, ..held });
            }
        }
    }

    /// Notes that the delivery of `offsets` has ended without an acknowledgement.
    fn on_unacknowledged(&mut self, offsets: &Range<Offset>, held: &Condition, reason: &str) {
        self.on_abandoned(offsets, held);
        if self.policy.keeps_history() && held.count >= self.policy.attempts(held.retry) {
            for offset in (offsets.start.0..offsets.end.0).map(Offset) {
                if self.reason(offset).is_none() {
                    self.note_reason(&(offset..offset + 1), reason);
                }
            }
        }
    }

    fn check(&self, member: &str, Acknowledgement { offsets, kind, .. }: &Acknowledgement) -> Result<(), AckError> {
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

    fn retry_after_backoff(&mut self, offsets: Range<Offset>, failed: Condition, now: Now) {
        // With a jitter, each record has a backoff of its own.
        let step = if self.policy.jitter > 0.0 { 1 } else { offsets.end - offsets.start };
        for start in (offsets.start.0..offsets.end.0).step_by(step as usize).map(Offset) {
            let backoff = self.policy.backoff_after(failed.count, failed.retry, start);
            self.retry_after(start..start + step, failed.clone(), backoff, now);
        }
    }

    fn retry_after(&mut self, offsets: Range<Offset>, failed: Condition, pause: Duration, now: Now) {
        let until = now.monotonic + pause;
        let state = if pause.is_zero() { self.state_after_delay(failed.retry) } else { State::Paused { until } };
        self.retry(offsets, Condition { state, ..failed });
    }

    /// Opens `offsets` again in `condition`, unless their attempts are used up.
    fn retry(&mut self, offsets: Range<Offset>, condition: Condition) {
        if condition.count >= self.policy.attempts(condition.retry) {
            return self.give_up(offsets, condition, Cause::Exhausted);
        }
        if condition.state == State::Ready {
            self.count_return();
        }
        self.open.insert(offsets, condition);
    }

    fn reject(&mut self, offsets: Range<Offset>, held: Condition, keep: Keep) {
        if keep.count == Some(0) {
            return self.finish(offsets, held.count, Outcome::Cancelled, None);
        }
        if self.policy.has_dead_letters {
            self.head.keep = self.head.keep.and(keep);
        }
        self.give_up(offsets, held, Cause::Rejected);
    }

    fn give_up(&mut self, offsets: Range<Offset>, failed: Condition, cause: Cause) {
        if self.policy.has_dead_letters {
            self.open.insert(offsets, Condition { state: State::DlqPending(cause), ..failed });
        } else {
            self.totals.archived += len(&offsets);
            self.finish(offsets, failed.count, Outcome::Dead, None);
        }
    }

    fn sample_accepted(&mut self, offset: Offset, now: Now) {
        if self.last_accepted.is_none_or(|(sampled, at)| offset < sampled || at.0 / 1000 != now.wall.0 / 1000) {
            self.last_accepted = Some((offset, now.wall));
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
