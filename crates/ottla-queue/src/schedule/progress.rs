//! [`Progress`]: how far a schedule has come, also with a clock that has jumped ahead and back.
//!
//! ```text
//!   ── ticks with jobs ──┬──────── gap: ticks without jobs ────────┬── ticks with jobs ──┬──►
//!                                          ▲ the clock returns                           reached
//! ```
//!
//! A jump ahead looks like an outage, and leaves a *gap*. If the clock returns into the gap, the schedule continues from there, and later
//! passes over the ticks that it has *used* already.

use ottla_base::{Offset, Timestamp};

use super::Intent;

/// The most by which the clocks of two leaders are expected to differ. A smaller step back is waited out.
const SKEW_MS_MAX: i64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// No tick up to this time is claimed, unless the clock returns into the gap.
    pub(super) reached: Timestamp,
    pub(super) intent: Option<Intent>,
    pub(super) last_job: Option<(Timestamp, Offset)>,
    /// No tick strictly between these times has been claimed.
    pub(super) gap: Option<(Timestamp, Timestamp)>,
    /// The first and the last time of the ticks that were claimed while the clock was ahead.
    pub(super) used: Option<(Timestamp, Timestamp)>,
}

impl Progress {
    pub(super) fn new(now: Timestamp) -> Progress {
        Progress { reached: now, intent: None, last_job: None, gap: Some((Timestamp(0), now)), used: None }
    }

    /// Moves on to `time`, without claiming the ticks before it.
    pub(super) fn pass_over_to(&mut self, time: Timestamp) {
        // The short gaps of a clock that is ahead must not replace that of its jump.
        let outlasts = |(start, end): (Timestamp, Timestamp)| {
            start > Timestamp(0) && time.0.saturating_sub(end.0) < end.0.saturating_sub(start.0)
        };
        if time.0.saturating_sub(self.reached.0) > SKEW_MS_MAX && !self.gap.is_some_and(outlasts) {
            self.gap = Some((self.reached, time));
        }
        self.reached = self.reached.max(time);
    }

    /// The time before which a clock has returned into the gap.
    pub(super) fn return_before(&self) -> Option<Timestamp> {
        self.gap.map(|(_, end)| Timestamp(end.0.saturating_sub(SKEW_MS_MAX)))
    }

    /// Continues from `now`, which is before [`Progress::return_before`].
    pub(super) fn return_to(&mut self, now: Timestamp) {
        let Some((start, end)) = self.gap.take() else { return };
        let (first, last) = self.used.filter(|(_, last)| *last > now).unwrap_or((end, self.reached));
        self.used = Some((first.min(end), last.max(self.reached)));
        self.reached = now.max(start);
    }

    /// The end of the used ticks, if `tick` is one of them.
    pub(super) fn end_of_used(&self, tick: Timestamp) -> Option<Timestamp> {
        self.used.filter(|(first, last)| (*first..=*last).contains(&tick)).map(|(_, last)| last)
    }
}
