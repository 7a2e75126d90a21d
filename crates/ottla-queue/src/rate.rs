//! [`RateLimit`]: a partition's part of a topic's deliveries per time, and [`Rate`], the token bucket that keeps it.
//!
//! A bucket holds at least one token, so those of many partitions could together release far more than a low limit
//! allows. The partitions therefore also take *turns*. The wall clock is divided into one slot for each delivery, and
//! the slots go round the partitions, so that their leaders agree without a message.

use std::time::Duration;

use ottla_base::{Instant, Now, Timestamp};

/// The seconds of unused deliveries that are saved up for a later fetch.
const BURST_SECONDS: f64 = 0.25;

/// `share.delivery.rate.max` for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    /// The deliveries from the whole topic in one window; not 0.
    pub count: u32,
    /// The window's length in milliseconds; not 0.
    pub window_ms: u32,
    /// The partition's index.
    pub partition: u32,
    /// The number of the topic's partitions; not 0.
    pub partition_count: u32,
}

impl RateLimit {
    fn per_second(self) -> f64 {
        f64::from(self.count) * 1000.0 / f64::from(self.window_ms)
    }

    fn tokens_per_second(self) -> f64 {
        self.per_second() / f64::from(self.partition_count)
    }

    /// The time from `wall` to the partition's turn, which begins with its slot and lasts for those of a burst.
    fn time_to_turn(self, wall: Timestamp) -> Duration {
        let count = u128::from(self.count);
        let window_ms = u128::from(self.window_ms);
        let round = u128::from(self.partition_count);
        let millis = u128::from(wall.0.unsigned_abs());
        let slot = millis * count / window_ms;
        let slots_since_own = (slot + round - u128::from(self.partition) % round) % round;
        if (slots_since_own as f64) < self.per_second() * BURST_SECONDS {
            return Duration::ZERO;
        }
        let next_own = slot + round - slots_since_own;
        Duration::from_millis(((next_own * window_ms).div_ceil(count) - millis) as u64)
    }
}

/// A bucket for the tokens of a burst, and at least one. It begins empty, so that a change of leader allows no burst.
/// But its first token takes at most a second: with a limit of one an hour, every restart would stop the queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    /// `None` before the first delivery.
    tokens: Option<f64>,
    counted_at: Instant,
}

impl Rate {
    pub(crate) fn new(now: Instant) -> Rate {
        Rate { tokens: None, counted_at: now }
    }

    /// The records that may be delivered at `now`.
    pub(crate) fn allowance(&self, limit: RateLimit, now: Now) -> u64 {
        if limit.time_to_turn(now.wall).is_zero() { self.tokens_at(limit, now.monotonic) as u64 } else { 0 }
    }

    /// Takes the tokens of `records`, or returns them if that is negative.
    pub(crate) fn spend(&mut self, records: i64, limit: RateLimit, now: Instant) {
        *self = Rate { tokens: Some(self.tokens_at(limit, now) - records as f64), counted_at: now };
    }

    /// The time before which there is no allowance. It is after `now` unless there is one now.
    pub(crate) fn next_allowance_at(&self, limit: RateLimit, now: Now) -> Instant {
        let lacking = (1.0 - self.tokens_at(limit, now.monotonic)).max(0.0);
        let refill = Duration::from_millis((lacking / limit.tokens_per_second() * 1000.0).ceil() as u64);
        now.monotonic + refill.max(limit.time_to_turn(now.wall))
    }

    fn tokens_at(&self, limit: RateLimit, now: Instant) -> f64 {
        let per_second = limit.tokens_per_second();
        let tokens = self.tokens.unwrap_or((1.0 - limit.per_second()).max(0.0));
        (tokens + now.since(self.counted_at).as_secs_f64() * per_second).min((per_second * BURST_SECONDS).max(1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE_MS: u64 = 1_000_123;
    const BUSY_SECONDS: u32 = 120;

    /// The times of the deliveries to a fetch that always waits, in milliseconds.
    fn deliveries(limit: RateLimit) -> Vec<u64> {
        let mut rate = Rate::new(Instant::default());
        let mut times = Vec::new();
        let mut millis = IDLE_MS;
        while millis < IDLE_MS + u64::from(BUSY_SECONDS) * 1000 {
            let now =
                Now { monotonic: Instant::default() + Duration::from_millis(millis), wall: Timestamp(millis as i64) };
            let records = rate.allowance(limit, now);
            rate.spend(records as i64, limit, now.monotonic);
            times.extend((0..records).map(|_| millis));
            let pause = rate.next_allowance_at(limit, now).since(now.monotonic);
            assert!(!pause.is_zero());
            millis += pause.as_millis() as u64;
        }
        times
    }

    #[test]
    fn a_low_limit_spreads_its_deliveries_and_begins_within_a_second() {
        let limit = RateLimit { count: 10, window_ms: 60_000, partition: 0, partition_count: 1 };
        let times = deliveries(limit);
        assert_eq!(times.len(), 20);
        assert!(times.windows(2).all(|pair| pair[1] - pair[0] >= 6000), "{times:?}");
        let start = Now { monotonic: Instant::default(), wall: Timestamp(0) };
        let first = Rate::new(start.monotonic).next_allowance_at(limit, start);
        assert!(first.since(start.monotonic) <= Duration::from_millis(1001));
    }

    #[test]
    fn partitions_together_reach_the_limit_and_exceed_it_by_one_burst_at_most() {
        for (per_second, partition_count) in [(1, 1), (1, 12), (2, 3), (5, 12), (13, 12), (10, 100), (100, 1), (100, 7)]
        {
            let limits = (0..partition_count).map(|partition| RateLimit {
                count: per_second,
                window_ms: 1000,
                partition,
                partition_count,
            });
            let mut times = Vec::from_iter(limits.flat_map(deliveries));
            times.sort_unstable();
            let allowed = (per_second + per_second.div_ceil(4)) as usize;
            let case = format!("{per_second} a second in {partition_count} partitions");
            assert!(times.windows(allowed + 1).all(|run| run[allowed] - run[0] >= 1000), "{case}");
            assert!(times.len() as u32 >= per_second * BUSY_SECONDS * 95 / 100, "{case}: {}", times.len());
        }
    }
}
