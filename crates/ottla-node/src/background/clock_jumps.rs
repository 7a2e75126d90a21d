//! [`ClockJumps`]: the steps ahead of a node's wall clock, or of the time on which a cluster's clocks agree.
//!
//! A wrong jump looks like the correction of a late clock, or like a machine that was suspended. So a jump counts for
//! deletion only once it has lasted. Until then deletion goes on, by the time before the jump plus the elapsed time.

use std::time::Duration;

use ottla_base::{Instant, Now, Timestamp};
use serde::{Deserialize, Serialize};

const HOUR: Duration = Duration::from_secs(3600);

/// The largest step ahead that counts at once.
const STEP_MAX: Duration = Duration::from_secs(60);

/// The time after which a jump counts. It is the default retention, so the wait keeps few records for longer.
const JUMP_DELAY: Duration = Duration::from_secs(7 * 24 * 3600);

/// The same for the time that a node seems to have been down. NTP has this long to correct the clock.
pub(crate) const STARTUP_DELAY: Duration = HOUR;

/// The least time that a node must seem to have been down for a warning. Shorter ones are everyday life.
const WARNED_DOWNTIME_MIN: Duration = Duration::from_secs(24 * 3600);

/// The jumps that do not count yet.
#[derive(Debug)]
pub(super) struct ClockJumps {
    /// The [`origin_of`] the last reading.
    origin: i64,
    jumps: Vec<Jump>,
    /// True once a majority of several clocks has agreed on the time.
    is_confirmed: bool,
    /// The number of changes to [`ClockJumps::stored`].
    revision: u64,
    warned_at: Option<Instant>,
}

#[derive(Debug)]
struct Jump {
    origin_before: i64,
    counts_at: Instant,
    cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    Step,
    StepOfEarlierRun,
    Downtime,
}

/// A jump that outlasts a restart. **This shapes bytes on disk.**
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct StoredJump {
    stored_at: Timestamp,
    lead_ms: u64,
    remaining_ms: u64,
}

impl ClockJumps {
    pub(super) fn new(now: Now) -> ClockJumps {
        ClockJumps { origin: origin_of(now), jumps: Vec::new(), is_confirmed: false, revision: 0, warned_at: None }
    }

    /// Takes the time since the node's newest record for a jump.
    pub(super) fn on_started(&mut self, newest_record: Timestamp, now: Now) {
        let origin_before = origin_of(Now { wall: newest_record, ..now });
        self.jumps.push(Jump { origin_before, counts_at: now.monotonic + STARTUP_DELAY, cause: Cause::Downtime });
    }

    /// Continues the wait for a jump of an earlier run.
    pub(super) fn restore(&mut self, stored: StoredJump, now: Now) {
        let downtime = span(stored.stored_at.0, now.wall.0);
        let wall_before = Timestamp(stored.stored_at.max(now.wall).0.saturating_sub_unsigned(stored.lead_ms));
        let remaining = Duration::from_millis(stored.remaining_ms).min(JUMP_DELAY).saturating_sub(downtime);

        let origin_before = origin_of(Now { wall: wall_before, ..now });
        self.jumps.push(Jump { origin_before, counts_at: now.monotonic + remaining, cause: Cause::StepOfEarlierRun });
        self.revision += 1;
    }

    /// The jumps for the next run, as of the last reading.
    pub(super) fn stored(&self, now: Instant) -> Vec<StoredJump> {
        let store = |jump: &Jump| StoredJump {
            stored_at: Timestamp(self.origin.saturating_add(now.0.as_millis() as i64)),
            lead_ms: span(jump.origin_before, self.origin).as_millis() as u64,
            remaining_ms: (jump.counts_at - now).as_millis() as u64,
        };
        self.steps().map(store).collect()
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    /// Takes the time on which a majority has agreed for the right one, if it is the first. Later ones may jump too, as
    /// when all clocks follow one faulty NTP server.
    pub(super) fn on_majority(&mut self, now: Now) {
        if !std::mem::replace(&mut self.is_confirmed, true) {
            self.origin = origin_of(now);
            self.retain(|jump| jump.cause == Cause::StepOfEarlierRun);
        }
    }

    /// Reads the clock, and returns the part of its time that does not count yet. Warns of it once an hour.
    pub(super) fn lead(&mut self, now: Now) -> Duration {
        let origin_before = std::mem::replace(&mut self.origin, origin_of(now));
        if span(origin_before, self.origin) > STEP_MAX {
            self.retain(|jump| jump.origin_before < origin_before);
            self.jumps.push(Jump { origin_before, counts_at: now.monotonic + JUMP_DELAY, cause: Cause::Step });
            self.revision += 1;
        }

        let origin = self.origin;
        self.retain(|jump| now.monotonic < jump.counts_at && span(jump.origin_before, origin) > STEP_MAX);
        let Some(longest) = self.jumps.iter().min_by_key(|jump| jump.origin_before) else { return Duration::ZERO };
        let lead = span(longest.origin_before, origin);

        let needs_warning = longest.cause != Cause::Downtime || lead >= WARNED_DOWNTIME_MIN;
        if needs_warning && self.warned_at.is_none_or(|at| now.monotonic - at >= HOUR) {
            self.warned_at = Some(now.monotonic);
            tracing::warn!(
                code = "clock-jump",
                seconds_ahead = lead.as_secs(),
                counts_in_seconds = (longest.counts_at - now.monotonic).as_secs(),
                "clock has jumped ahead, or the node was down or idle for long; deletion by age does not count that \
                 time yet: if the clock is wrong, correct it"
            );
        }
        lead
    }

    fn steps(&self) -> impl Iterator<Item = &Jump> {
        self.jumps.iter().filter(|jump| jump.cause != Cause::Downtime)
    }

    fn retain(&mut self, keeps: impl Fn(&Jump) -> bool) {
        self.revision += self.steps().filter(|jump| !keeps(jump)).count() as u64;
        self.jumps.retain(keeps);
    }
}

/// The wall time at the origin of the monotonic time, in milliseconds. Only a step of the wall clock changes it.
fn origin_of(now: Now) -> i64 {
    now.wall.0.saturating_sub(now.monotonic.0.as_millis() as i64)
}

/// Zero if `to_ms` is the earlier one.
fn span(from_ms: i64, to_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(to_ms.saturating_sub(from_ms)).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time after `elapsed` hours, on a clock that is `ahead` by some more.
    fn at(elapsed: u32, ahead: i64) -> Now {
        Now { monotonic: Instant(elapsed * HOUR), wall: Timestamp((i64::from(elapsed) + ahead) * 3_600_000) }
    }

    fn leads<const N: usize>(mut jumps: ClockJumps, readings: [Now; N]) -> [u64; N] {
        readings.map(|now| jumps.lead(now).as_secs() / 3600)
    }

    #[test]
    fn elapsed_time_and_steps_back_count_at_once() {
        assert_eq!(leads(ClockJumps::new(at(0, 0)), [at(9000, 0), at(9001, -50)]), [0, 0]);
    }

    #[test]
    fn each_jump_counts_a_week_later() {
        let readings = [at(1, 900), at(100, 910), at(168, 910), at(169, 910), at(268, 910)];
        assert_eq!(leads(ClockJumps::new(at(0, 0)), readings), [900, 910, 910, 10, 0]);
    }

    #[test]
    fn a_correction_ends_the_wait() {
        assert_eq!(leads(ClockJumps::new(at(0, 0)), [at(1, 900), at(2, 0), at(3, 0)]), [900, 0, 0]);
    }

    #[test]
    fn the_time_since_the_newest_record_counts_an_hour_after_startup() {
        let mut jumps = ClockJumps::new(at(0, 900));
        jumps.on_started(at(0, 0).wall, at(0, 900));
        assert_eq!(leads(jumps, [at(0, 900), at(1, 900)]), [900, 0]);
    }

    #[test]
    fn a_restart_does_not_end_the_wait() {
        let mut jumps = ClockJumps::new(at(0, 0));
        jumps.lead(at(1, 900));
        let stored = jumps.stored(at(2, 900).monotonic);

        // The monotonic time begins again, and was 2 when the jump was stored.
        let restarted = |ahead| {
            let mut jumps = ClockJumps::new(at(0, ahead));
            jumps.restore(stored[0], at(0, ahead));
            jumps.on_majority(at(0, ahead));
            leads(jumps, [at(0, ahead), at(156, ahead), at(157, ahead)])
        };
        assert_eq!(restarted(912), [900, 900, 0], "after ten hours");
        assert_eq!(restarted(2), [0, 0, 0], "with a corrected clock");
        assert_eq!(restarted(2000), [0, 0, 0], "after the wait");
    }

    #[test]
    fn only_the_first_time_of_a_majority_counts_at_once() {
        let mut jumps = ClockJumps::new(at(0, -50));
        let leads = [at(1, 0), at(2, 900)].map(|now| {
            jumps.on_majority(now);
            jumps.lead(now)
        });
        assert_eq!(leads, [Duration::ZERO, 900 * HOUR]);
    }
}
