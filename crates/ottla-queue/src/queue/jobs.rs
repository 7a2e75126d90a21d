//! Single jobs: their status, and the commands that cancel and promote them.
//!
//! A job that a cursor has yet to pass is in no state of the queue. An [`Override`] tells the cursors what to do when
//! they reach it, and ends once both have.

use std::ops::Range;

use ottla_base::{DueKey, Mark, Now, Offset, Timestamp};
use ottla_protocol::job::{JobState, JobStatus};
use ottla_protocol::queue::OpenState;

use super::Queue;
use crate::history::Outcome;
use crate::open_set::State;

/// An operator's command on a job that a cursor has yet to pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Override {
    /// False if the job was promoted: the offset cursor takes it in, or it is open already, whatever its due time.
    pub(crate) is_cancelled: bool,
    pub(crate) due: Option<Timestamp>,
    pub(crate) has_priority: bool,
}

/// The queue has no room for another cancelled or promoted job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("The queue has reached queue.max.open.records.")]
pub struct NoRoom;

/// The corrections, for cancelled and promoted jobs, of the numbers that the log and the due index give.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Corrections {
    /// That of the waiting jobs.
    pub waiting: i64,
    /// That of the waiting jobs with a priority.
    pub prioritized: i64,
    /// That of the delayed jobs.
    pub delayed: i64,
}

impl Queue {
    /// The status of the job at `offset`, which is below the end of the log and has `mark` in the due index.
    pub fn job(&self, offset: Offset, mark: Option<Mark>, now: Now) -> JobStatus {
        let note = self.history.notes.get(&offset);
        let dead = self.dead.at(offset);
        let noted_end = note.and_then(|note| Some((note.outcome?, note.attempts)));
        let ended = dead.map(|job| (Outcome::Dead, job.attempts)).or(noted_end);
        let (state, attempts) = match (self.open_records(offset..offset + 1, now).next(), ended) {
            (Some(open), _) => (job_state(open.state, open.delivery_count), Some(open.delivery_count)),
            (None, Some((outcome, attempts))) => (outcome.into(), Some(attempts)),
            (None, None) => self.state_without_note(offset, mark, now),
        };
        let text = note.and_then(|note| note.text.clone());
        let (reason, result) = if state == JobState::Completed { (None, text) } else { (text, None) };
        let progress = note.and_then(|note| note.progress.clone());
        let letter = self.head.letter_log.zip(dead).map(|(log, job)| (log.partition, job.letter));
        JobStatus { offset, state, attempts, reason, result, progress, letter }
    }

    /// Finishes the job at `offset` without a further attempt, if it is waiting, delayed or retrying.
    pub fn cancel(&mut self, offset: Offset, mark: Option<Mark>, now: Now) -> Result<(), NoRoom> {
        self.on_time(now);
        let JobStatus { state, attempts, .. } = self.job(offset, mark, now);
        if !matches!(state, JobState::Waiting | JobState::Delayed { .. } | JobState::Retrying { .. }) {
            return Ok(());
        }
        // A fetch that has reserved the record finds that it is gone when it grants it.
        if self.open.take(offset..offset + 1, |_| true).is_empty() {
            self.set_override(offset, Override::new(true, mark))?;
        }
        self.totals.cancelled += 1;
        self.finish(offset..offset + 1, attempts.unwrap_or(0), Outcome::Cancelled, None);
        Ok(())
    }

    /// Cancels the job at `offset`, or has it count as cancelled if it has ended.
    pub fn remove_job(&mut self, offset: Offset, mark: Option<Mark>, now: Now) -> Result<(), NoRoom> {
        self.cancel(offset, mark, now)?;
        let JobStatus { state, attempts, .. } = self.job(offset, mark, now);
        if matches!(state, JobState::Dying | JobState::Completed | JobState::Dead | JobState::Finished) {
            self.open.take(offset..offset + 1, State::is_dlq_pending);
            self.forget_death(offset);
            self.history.remove(offset);
            self.finish(offset..offset + 1, attempts.unwrap_or(0), Outcome::Cancelled, None);
        }
        Ok(())
    }

    /// Makes the job at `offset` waiting, if it is delayed or retrying.
    pub fn promote(&mut self, offset: Offset, mark: Option<Mark>, now: Now) -> Result<(), NoRoom> {
        let record = offset..offset + 1;
        self.end_backoffs(record.clone());
        if !matches!(self.job(offset, mark, now).state, JobState::Delayed { .. }) {
            return Ok(());
        }
        if self.open.take(record.clone(), |_| true).is_empty() {
            self.has_room().then_some(()).ok_or(NoRoom)?;
            self.set_override(offset, Override::new(false, mark))?;
        }
        if offset < self.head.cursors.offset {
            self.open_undelivered(record);
        }
        Ok(())
    }

    /// The open offsets from `from` on whose jobs are waiting, ascending.
    pub fn open_waiting(&self, from: Offset) -> impl Iterator<Item = Offset> {
        let runs = self.open.within(from..Offset::MAX).filter(|(_, condition)| condition.state.is_waiting());
        runs.flat_map(|(offsets, _)| (offsets.start.0..offsets.end.0).map(Offset))
    }

    /// Returns true if the time cursor is to take in the delayed record with `key`.
    pub fn awaits_time_cursor(&self, key: DueKey) -> bool {
        self.head.obeys_headers
            && key > self.head.cursors.time
            && self.skipped_offsets().contains(&key.offset)
            && !self.overrides.contains_key(&key.offset)
    }

    /// The jobs that take memory: the open ones, and those with an override.
    pub fn tracked_jobs(&self) -> u64 {
        self.counts().total() + self.overrides.len() as u64
    }

    /// The corrections for the time `now`.
    pub fn corrections(&self, now: Timestamp) -> Corrections {
        let not_due_after = self.head.cursors.time.max(DueKey::last_due_at(now));
        let mut corrections = Corrections::default();
        for (&offset, it) in self.overrides.iter() {
            match it.due {
                Some(at) if (DueKey { at, offset }) > not_due_after => corrections.delayed -= 1,
                _ => corrections.waiting -= 1,
            }
            corrections.prioritized -= i64::from(it.has_priority);
            corrections.waiting += i64::from(!it.is_cancelled && offset >= self.head.cursors.offset);
        }
        corrections
    }

    /// Returns true if the queue still knows that the job at `offset` was cancelled.
    pub(super) fn is_cancelled(&self, offset: Offset) -> bool {
        self.overrides.get(&offset).is_some_and(|it| it.is_cancelled)
            || self.history.notes.get(&offset).is_some_and(|note| note.outcome == Some(Outcome::Cancelled))
    }

    /// Ends the overrides of records that are gone.
    pub(super) fn remove_overrides(&mut self, offsets: Range<Offset>) {
        while let Some((&offset, _)) = self.overrides.range(offsets.clone()).next() {
            self.overrides.remove(offset);
        }
    }

    fn set_override(&mut self, offset: Offset, new: Override) -> Result<(), NoRoom> {
        if !self.overrides.contains_key(&offset) && self.overrides.len() as u64 >= self.policy.open_max {
            return Err(NoRoom);
        }
        self.overrides.insert(offset, new);
        Ok(())
    }

    /// The state and the attempts of a job that is not open, and whose outcome has no note.
    fn state_without_note(&self, offset: Offset, mark: Option<Mark>, now: Now) -> (JobState, Option<u16>) {
        let mark = mark.filter(|_| self.delayed_from().is_some_and(|floor| offset >= floor));
        let due = due_of(mark).filter(|_| !self.overrides.contains_key(&offset));
        let is_ahead = offset >= self.head.cursors.offset
            || self.is_in_lane(offset, mark)
            || due.is_some_and(|at| self.awaits_time_cursor(DueKey { at, offset }));
        let is_implied = self.head.history_from.is_some_and(|from| offset >= from.max(self.log_start_offset));
        match due {
            _ if self.is_cancelled(offset) => (JobState::Cancelled, Some(0)),
            _ if mark.is_some_and(|mark| self.skips(mark)) => (JobState::Skipped, Some(0)),
            Some(until) if is_ahead && until > now.wall => (JobState::Delayed { until }, Some(0)),
            _ if is_ahead => (JobState::Waiting, Some(0)),
            _ if is_implied => (JobState::Completed, Some(1)),
            _ => (JobState::Finished, None),
        }
    }
}

impl Override {
    fn new(is_cancelled: bool, mark: Option<Mark>) -> Override {
        Override { is_cancelled, due: due_of(mark), has_priority: matches!(mark, Some(Mark::Priority(_))) }
    }
}

impl From<Outcome> for JobState {
    fn from(outcome: Outcome) -> JobState {
        match outcome {
            Outcome::Completed => JobState::Completed,
            Outcome::Dead => JobState::Dead,
            Outcome::Cancelled => JobState::Cancelled,
        }
    }
}

pub(super) fn due_of(mark: Option<Mark>) -> Option<Timestamp> {
    if let Some(Mark::Due(at)) = mark { Some(at) } else { None }
}

fn job_state(state: OpenState, delivery_count: u16) -> JobState {
    match state {
        OpenState::Waiting => JobState::Waiting,
        OpenState::Active { member_id, until } => JobState::Active { member_id, until },
        // It was deferred, or taken in early because the clock has gone back.
        OpenState::Retrying { until } if delivery_count == 0 => JobState::Delayed { until },
        OpenState::Retrying { until } => JobState::Retrying { until },
        OpenState::Dying => JobState::Dying,
    }
}
