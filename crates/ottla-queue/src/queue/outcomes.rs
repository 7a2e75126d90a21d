//! The ends of jobs, and what the [`History`](crate::history::History) keeps of them.
//!
//! Most jobs are accepted at their first attempt and have no result. They get no note: a finished job without one has
//! ended so, if its offset is at least the head's `history_from`.

use std::ops::Range;

use ottla_base::{Now, Offset};
use ottla_protocol::job::JobStatus;

use super::Queue;
use crate::history::{Note, Outcome};

impl Queue {
    /// The last reason for which the open job at `offset` has failed.
    pub fn reason(&self, offset: Offset) -> Option<&str> {
        self.history.notes.get(&offset)?.text.as_deref()
    }

    /// Remembers why the open records `offsets` have failed.
    pub(super) fn note_reason(&mut self, offsets: &Range<Offset>, reason: &str) {
        for offset in (offsets.start.0..offsets.end.0).map(Offset) {
            self.history.update(offset, |note| Note { outcome: None, text: Some(reason.to_owned()), ..note });
            self.evict_notes();
        }
    }

    /// Remembers how far the open records `offsets` have come.
    pub(super) fn note_progress(&mut self, offsets: &Range<Offset>, progress: &str) {
        for offset in (offsets.start.0..offsets.end.0).map(Offset) {
            self.history.update(offset, |note| Note { outcome: None, progress: Some(progress.to_owned()), ..note });
            self.evict_notes();
        }
    }

    /// The first `count` jobs whose notes have changed after the change number `after`, and the number of the last change that they cover.
    pub fn changes(&self, after: Option<u64>, count: usize, now: Now) -> (Vec<JobStatus>, u64) {
        let Some(after) = after else { return (Vec::new(), self.history.last_sequence()) };
        let changed = self.history.set_after(after, count);
        let last = changed.last().map_or(after.min(self.history.last_sequence()), |(sequence, _)| *sequence);
        (changed.into_iter().map(|(_, offset)| self.job(offset, None, now)).collect(), last)
    }

    /// The offsets in the log among which the queue may know how jobs have ended.
    pub fn remembered_offsets(&self) -> Range<Offset> {
        let end = self.head.cursors.offset;
        let starts = self.head.history_from.into_iter().chain(self.history.notes.keys().next().copied());
        starts.min().unwrap_or(end).max(self.log_start_offset).min(end)..end
    }

    /// Ends records that have been taken out of the open set after `attempts` deliveries.
    pub(super) fn finish(&mut self, offsets: Range<Offset>, attempts: u16, outcome: Outcome, result: Option<&str>) {
        let is_ordinary = outcome == Outcome::Completed && attempts == 1 && result.is_none();
        let is_implied = self.head.history_from.is_none_or(|from| is_ordinary && from <= offsets.start);
        // Any queue remembers a cancellation, so that the command can be repeated.
        if is_implied && outcome != Outcome::Cancelled && result.is_none() {
            return self.forget(offsets);
        }
        for offset in (offsets.start.0..offsets.end.0).map(Offset) {
            self.history.update(offset, |note| {
                let text = if outcome == Outcome::Completed { result.map(str::to_owned) } else { note.text };
                Note { outcome: Some(outcome), attempts, text, ..note }
            });
            self.evict_notes();
        }
        self.forget(offsets);
    }

    /// Drops all else that belongs to records which have been taken out of the open set for good.
    pub(super) fn forget(&mut self, offsets: Range<Offset>) {
        self.history.remove_within(offsets.clone(), |note| note.outcome.is_none());
        self.forget_abandoned(&offsets);
        self.leave_order(offsets);
    }

    /// Begins or ends the history of finished jobs, as the policy says.
    pub(super) fn follow_history_policy(&mut self) {
        let from = self.head.history_from.unwrap_or(self.head.cursors.offset);
        self.head.history_from = self.policy.keeps_history().then_some(from);
        self.evict_notes();
    }

    /// Makes finished jobs below `offset` that have no note count as ended in an unknown way.
    pub(super) fn imply_nothing_below(&mut self, offset: Offset) {
        self.head.history_from = self.head.history_from.map(|from| from.max(offset));
    }

    fn evict_notes(&mut self) {
        if let Some(forgotten) = self.history.evict(self.policy.history_bytes_max) {
            self.imply_nothing_below(forgotten + 1);
        }
    }
}
