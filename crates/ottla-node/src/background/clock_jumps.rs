//! [`ClockJumps`]: the steps ahead of a wall clock that no other broker can confirm.
//!
//! A wrong jump looks like the correction of a late clock, or like a machine that was suspended. So a jump counts for
//! deletion only once it has lasted. Until then deletion goes on, by the time before the jump plus the elapsed time.

use std::time::Duration;

use ottla_base::{Instant, Now, Timestamp};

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
    warned_at: Option<Instant>,
}

#[derive(Debug)]
struct Jump {
    origin_before: i64,
    counts_at: Instant,
    needs_warning: bool,
}

impl ClockJumps {
    pub(super) fn new(now: Now) -> ClockJumps {
        ClockJumps { origin: origin_of(now), jumps: Vec::new(), warned_at: None }
    }

    /// Takes the time since the node's newest record for a jump.
    pub(super) fn on_started(&mut self, newest_record: Timestamp, now: Now) {
        let origin_before = origin_of(Now { wall: newest_record, ..now });
        let needs_warning = span(origin_before, origin_of(now)) >= WARNED_DOWNTIME_MIN;
        self.jumps.push(Jump { origin_before, counts_at: now.monotonic + STARTUP_DELAY, needs_warning });
    }

    /// Reads the clock, and returns the part of its time that does not count yet. Warns of it once an hour.
    pub(super) fn lead(&mut self, now: Now) -> Duration {
        let origin_before = std::mem::replace(&mut self.origin, origin_of(now));
        if span(origin_before, self.origin) > STEP_MAX {
            self.jumps.retain(|jump| jump.origin_before < origin_before);
            self.jumps.push(Jump { origin_before, counts_at: now.monotonic + JUMP_DELAY, needs_warning: true });
        }

        let origin = self.origin;
        self.jumps.retain(|jump| now.monotonic < jump.counts_at && span(jump.origin_before, origin) > STEP_MAX);
        let Some(longest) = self.jumps.iter().min_by_key(|jump| jump.origin_before) else { return Duration::ZERO };
        let lead = span(longest.origin_before, origin);

        if longest.needs_warning && self.warned_at.is_none_or(|at| now.monotonic - at >= HOUR) {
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
}
