//! [`Lag`]: tells a follower if it is behind, and a throttled one when it has caught up.
//!
//! The leader has producers wait for a replica that is less than a second behind, so that it can join the ISR. From then on the follower
//! must not hold it back. It finds that moment as the leader does: by the time that it took to reach an offset.

use std::time::Duration;

use ottla_base::Offset;
use ottla_net::timer::Instant;

/// A follower has caught up if it has what the leader had this long ago. It is more than the leader's second, since the two measure at
/// different moments.
const CAUGHT_UP_WITHIN: Duration = Duration::from_secs(2);

/// The distance between a follower's log and its leader's high watermark.
#[derive(Debug, Default)]
pub(super) struct Lag {
    /// The number of records; `None` before the first answer.
    records: Option<i64>,
    /// The high watermark at an earlier time.
    mark: Option<(Offset, Instant)>,
    /// The time of the last mark that the log has reached.
    caught_up_at: Option<Instant>,
}

impl Lag {
    /// Takes the `end` of the log after an answer with `high_watermark`.
    pub(super) fn on_answer(&mut self, end: Offset, high_watermark: Offset, now: Instant) {
        self.records = Some((high_watermark - end).max(0));
        if self.mark.is_none_or(|(marked, _)| end >= marked) {
            self.caught_up_at = self.mark.replace((high_watermark, now)).map(|(_, at)| at);
        }
    }

    pub(super) fn records(&self) -> Option<i64> {
        self.records
    }

    /// True if the log lacks records below the high watermark, which that of an in-sync replica never does.
    pub(super) fn is_behind(&self) -> bool {
        self.records > Some(0)
    }

    pub(super) fn has_caught_up(&self, now: Instant) -> bool {
        self.records == Some(0) || self.caught_up_at.is_some_and(|at| now <= at + CAUGHT_UP_WITHIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_catches_up_with_a_high_watermark_that_keeps_moving() {
        let (mut lag, begun) = (Lag::default(), ottla_net::timer::now());
        let answers = [(0, 10, 1000), (9, 900, 1090), (10, 1000, 1100), (11, 1100, 1110), (20, 1105, 5000)];
        let caught_up = answers.map(|(seconds, end, high_watermark)| {
            let now = begun + Duration::from_secs(seconds);
            lag.on_answer(Offset(end), Offset(high_watermark), now);
            lag.has_caught_up(now)
        });
        assert_eq!(caught_up, [false, false, false, true, false]);
    }
}
