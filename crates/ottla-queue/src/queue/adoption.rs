//! Untracked letters. A stored queue may have begun to track its dead jobs after their first letters, and adopts those from the newest.

use std::ops::Range;

use ottla_base::{Now, Offset};
use ottla_protocol::job::JobState;

use super::Queue;
use crate::dead_set::DeadJob;

impl Queue {
    /// Returns true if the dead-letter topic may have letters of dead jobs that the queue does not know.
    pub fn has_untracked_letters(&self) -> bool {
        self.head.letter_log.map_or(!self.head.tracks_all_letters, |log| log.tracked_from > Offset::ZERO)
    }

    /// Tracks the `letters` right before the tracked ones. `jobs` are sorted, and have those of them that nobody has redriven or removed.
    pub fn adopt(&mut self, letters: Range<Offset>, mut jobs: Vec<DeadJob>, now: Now) {
        let Some(log) = self.head.letter_log.as_mut().filter(|log| log.tracked_from == letters.end) else { return };
        log.tracked_from = letters.start;

        // A job may have a later letter, or may have run again after a retry or a reset.
        let is_dead = |offset| {
            self.dead.at(offset).is_none()
                && matches!(self.job(offset, None, now).state, JobState::Dead | JobState::Finished)
        };
        jobs.retain(|job| !job.owns_offset || is_dead(job.offset));
        self.dead.insert(&jobs);
    }
}
