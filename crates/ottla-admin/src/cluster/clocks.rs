//! Clock skew between brokers, and jumps of their clocks. Record timestamps and retention depend on the clocks.

use std::time::Duration;

use ottla_base::{PendingJump, Timestamp};
use schemars::JsonSchema;
use serde::Serialize;

/// The smallest skew that is a problem.
const SKEW_MIN_MS: i64 = 1000;

/// The longest delay of retention that is no problem.
const DELAY_MAX: Duration = Duration::from_secs(3600);

/// The offset of a broker's clock from the local one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
pub struct ClockOffset {
    /// Negative if the broker's clock is behind.
    #[serde(rename = "clock_ahead_ms")]
    pub ahead_ms: i64,
    /// The margin of error, which is half the round-trip time.
    #[serde(skip)]
    pub error_ms: i64,
}

/// The two brokers whose clocks differ most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockSkew {
    /// The broker whose clock is ahead.
    pub ahead: i32,
    /// The broker whose clock is behind.
    pub behind: i32,
    /// The difference, less the margins of error.
    pub skew: Duration,
}

/// A jump of a broker's clock that its retention does not count yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockJump {
    /// The broker's id.
    pub broker: i32,
    /// The broker's time.
    pub now: Timestamp,
    /// The jump.
    pub pending: PendingJump,
}

impl ClockJump {
    /// False if the jump is short, or its wait soon ends, as after a downtime.
    pub fn is_problem(&self) -> bool {
        self.pending.lead.min(self.pending.remaining) > DELAY_MAX
    }
}

impl ClockOffset {
    /// `sent` and `received` are the local times of the request and of the response that carried `remote`.
    pub(super) fn new(sent: Timestamp, remote: Timestamp, received: Timestamp) -> ClockOffset {
        let error_ms = (received.0 - sent.0) / 2;
        ClockOffset { ahead_ms: remote.0 - sent.0 - error_ms, error_ms }
    }
}

impl ClockSkew {
    /// Finds the largest skew among the `clocks` of brokers, if it is a second or more.
    pub(super) fn find(clocks: &[(i32, ClockOffset)]) -> Option<ClockSkew> {
        let (latest_ms, behind) = clocks.iter().map(|(id, clock)| (clock.ahead_ms + clock.error_ms, *id)).min()?;
        let (earliest_ms, ahead) = clocks.iter().map(|(id, clock)| (clock.ahead_ms - clock.error_ms, *id)).max()?;
        let skew_ms = earliest_ms - latest_ms;
        (skew_ms >= SKEW_MIN_MS).then(|| ClockSkew {
            ahead,
            behind,
            skew: Duration::from_millis(skew_ms.unsigned_abs()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skew_counts_only_beyond_the_margin_of_error() {
        let check = |clocks: &[(i64, i64)], expected_ms: Option<u64>| {
            let offsets = clocks.iter().map(|&(ahead_ms, error_ms)| ClockOffset { ahead_ms, error_ms });
            let found = ClockSkew::find(&Vec::from_iter((1..).zip(offsets)));
            assert_eq!(found.map(|found| found.skew), expected_ms.map(Duration::from_millis), "{clocks:?}");
        };
        check(&[], None);
        check(&[(5000, 1)], None);
        check(&[(0, 1), (900, 1), (-50, 1)], None);
        check(&[(0, 1), (900, 1), (-150, 1)], Some(1048));
        check(&[(0, 400), (1500, 400)], None);
    }

    #[test]
    fn a_jump_is_a_problem_if_it_delays_retention_by_more_than_an_hour() {
        let is_problem = |lead_hours: u32, remaining_hours: u32| {
            let pending = PendingJump { lead: lead_hours * DELAY_MAX, remaining: remaining_hours * DELAY_MAX };
            ClockJump { broker: 1, now: Timestamp(0), pending }.is_problem()
        };
        assert_eq!([is_problem(1, 168), is_problem(96, 1), is_problem(2, 168)], [false, false, true]);
    }
}
