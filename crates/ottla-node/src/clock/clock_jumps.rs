//! [`ClockJumps`]: the steps ahead of a node's wall clock, or of the time on which a cluster's clocks agree.
//!
//! A wrong jump looks like the correction of a late clock. So a jump counts for deletion only once it has lasted, or an
//! operator has confirmed it. Until then deletion goes on, by the time before the jump plus the elapsed time.
//!
//! Elapsed time is [`Clock::boot_time`], so a sleep of the machine is no jump.

use std::time::Duration;

use ottla_base::{Clock, Instant, Now, PendingJump, Timestamp};
use serde::{Deserialize, Serialize};

const HOUR: Duration = Duration::from_secs(3600);

/// The largest step ahead that counts at once.
const STEP_MAX: Duration = Duration::from_secs(60);

/// The time after which a jump counts. It is the default retention, so the wait keeps few records for longer.
const JUMP_DELAY: Duration = Duration::from_secs(7 * 24 * 3600);

/// The longest downtime that counts at once. It covers a weekend.
pub(crate) const DOWNTIME_MAX: Duration = Duration::from_secs(3 * 24 * 3600);

/// The time after which a longer downtime counts. NTP has this long to correct the clock.
const STARTUP_DELAY: Duration = HOUR;

/// The jumps that do not count yet. Each `now` is from [`read`].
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
    /// A time that the clock has shown after the jump.
    landed_at: Timestamp,
    counts_at: Instant,
    is_restored: bool,
}

/// A jump that outlasts a restart. **This shapes bytes on disk.**
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct StoredJump {
    stored_at: Timestamp,
    lead_ms: u64,
    remaining_ms: u64,
}

impl ClockJumps {
    pub(super) fn new(now: Now) -> ClockJumps {
        ClockJumps { origin: origin_of(now), jumps: Vec::new(), is_confirmed: false, revision: 0, warned_at: None }
    }

    /// Takes the time since the node was last active for a jump, if that is long.
    pub(super) fn on_started(&mut self, active_at: Timestamp, now: Now) {
        if span(active_at.0, now.wall.0) > DOWNTIME_MAX {
            self.add(origin_of(Now { wall: active_at, ..now }), STARTUP_DELAY, now);
        }
    }

    /// Continues the wait for a jump of an earlier run.
    pub(super) fn restore(&mut self, stored: StoredJump, now: Now) {
        let downtime = span(stored.stored_at.0, now.wall.0);
        let wall_before = Timestamp(stored.stored_at.max(now.wall).0.saturating_sub_unsigned(stored.lead_ms));
        let remaining = Duration::from_millis(stored.remaining_ms).min(JUMP_DELAY).saturating_sub(downtime);

        self.jumps.push(Jump {
            origin_before: origin_of(Now { wall: wall_before, ..now }),
            landed_at: stored.stored_at,
            counts_at: now.monotonic + remaining,
            is_restored: true,
        });
        self.revision += 1;
    }

    /// The jumps for the next run, as of the last reading.
    pub(super) fn stored(&self, now: Instant) -> Vec<StoredJump> {
        let store = |jump: &Jump| StoredJump {
            stored_at: Timestamp(self.origin.saturating_add(now.0.as_millis() as i64)),
            lead_ms: span(jump.origin_before, self.origin).as_millis() as u64,
            remaining_ms: (jump.counts_at - now).as_millis() as u64,
        };
        self.jumps.iter().map(store).collect()
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    /// Takes the time on which a majority has agreed for the right one, if it is the first. Later ones may jump too, as
    /// when all clocks follow one faulty NTP server.
    pub(super) fn on_majority(&mut self, now: Now) {
        if !std::mem::replace(&mut self.is_confirmed, true) {
            self.origin = origin_of(now);
            self.retain(|jump| jump.is_restored);
        }
    }

    /// Ends the wait for the jumps that came before an operator resumed deletion. A time that is still to come is from
    /// another clock, and confirms nothing.
    pub(super) fn on_resumed(&mut self, resumed_at: Timestamp, now: Now) {
        if span(now.wall.0, resumed_at.0) <= STEP_MAX {
            self.retain(|jump| span(resumed_at.0, jump.landed_at.0) > STEP_MAX);
        }
    }

    /// Returns the part of the time `now` that does not count yet. Warns of it once an hour.
    pub(super) fn pending(&mut self, now: Now) -> Option<PendingJump> {
        let origin = origin_of(now);
        let origin_before = std::mem::replace(&mut self.origin, origin);
        if span(origin_before, origin) > STEP_MAX {
            self.retain(|jump| jump.origin_before < origin_before);
            self.add(origin_before, JUMP_DELAY, now);
        }
        self.retain(|jump| now.monotonic < jump.counts_at && span(jump.origin_before, origin) > STEP_MAX);

        let lead = self.jumps.iter().map(|jump| span(jump.origin_before, origin)).max()?;
        let remaining = self.jumps.iter().map(|jump| jump.counts_at - now.monotonic).max()?;
        if self.warned_at.is_none_or(|at| now.monotonic - at >= HOUR) {
            self.warned_at = Some(now.monotonic);
            tracing::warn!(
                code = "clock-jump",
                seconds_ahead = lead.as_secs(),
                counts_in_seconds = remaining.as_secs(),
                "clock has jumped ahead, or the node was down for days; retention does not count that time yet: correct \
                 the clock, or if it is right, run `ottla cluster resume-deletion`"
            );
        }
        Some(PendingJump { lead, remaining })
    }

    fn add(&mut self, origin_before: i64, delay: Duration, now: Now) {
        let counts_at = now.monotonic + delay;
        self.jumps.push(Jump { origin_before, landed_at: now.wall, counts_at, is_restored: false });
        self.revision += 1;
    }

    fn retain(&mut self, keeps: impl Fn(&Jump) -> bool) {
        let count = self.jumps.len();
        self.jumps.retain(keeps);
        self.revision += (count - self.jumps.len()) as u64;
    }
}

/// Reads `clock`, with its boot time as the monotonic one.
pub(super) fn read(clock: &dyn Clock) -> Now {
    // In this order, a sleep between the two looks like a jump that the next reading takes back.
    let monotonic = clock.boot_time();
    Now { monotonic, wall: clock.wall() }
}

/// The wall time at the origin of the monotonic time, in milliseconds. Only a step of the wall clock changes it.
pub(super) fn origin_of(now: Now) -> i64 {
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
        readings.map(|now| jumps.pending(now).unwrap_or_default().lead.as_secs() / 3600)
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
    fn only_a_downtime_of_more_than_three_days_waits_for_an_hour() {
        for (downtime, expected) in [(14, [0, 0]), (72, [0, 0]), (73, [73, 0])] {
            let mut jumps = ClockJumps::new(at(0, downtime));
            jumps.on_started(at(0, 0).wall, at(0, downtime));
            assert_eq!(leads(jumps, [at(0, downtime), at(1, downtime)]), expected, "{downtime} hours");
        }
    }

    #[test]
    fn a_resumption_ends_the_wait_for_earlier_jumps_only() {
        let lead_after = |resumed: Now| {
            let mut jumps = ClockJumps::new(at(0, 0));
            jumps.pending(at(1, 900));
            jumps.pending(at(3, 910));
            jumps.on_resumed(resumed.wall, at(5, 910));
            leads(jumps, [at(5, 910)])
        };
        assert_eq!(lead_after(at(0, 0)), [910], "before both");
        assert_eq!(lead_after(at(2, 900)), [10], "between them");
        assert_eq!(lead_after(at(4, 910)), [0], "after both");
        assert_eq!(lead_after(at(0, 5000)), [910], "by a clock that was further ahead");
    }

    #[test]
    fn a_restart_does_not_end_the_wait() {
        let mut jumps = ClockJumps::new(at(0, 0));
        jumps.pending(at(1, 900));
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
            jumps.pending(now).unwrap_or_default().lead
        });
        assert_eq!(leads, [Duration::ZERO, 900 * HOUR]);
    }
}
