//! [`Rate`]: a token bucket that limits the deliveries of a queue.

use std::time::Duration;

use ottla_base::Instant;

/// A bucket that holds the tokens of one second, and at least one. It begins empty, so that a change of leader allows no burst.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    tokens: f64,
    counted_at: Instant,
}

impl Rate {
    pub(crate) fn new(now: Instant) -> Rate {
        Rate { tokens: 0.0, counted_at: now }
    }

    /// The records that may be delivered at `now`.
    pub(crate) fn allowance(&self, per_second: f64, now: Instant) -> u64 {
        self.tokens_at(per_second, now) as u64
    }

    /// Takes the tokens of `records`, or returns them if that is negative.
    pub(crate) fn spend(&mut self, records: i64, per_second: f64, now: Instant) {
        *self = Rate { tokens: self.tokens_at(per_second, now) - records as f64, counted_at: now };
    }

    /// The time from which the bucket has a token.
    pub(crate) fn next_token_at(&self, per_second: f64) -> Instant {
        let millis = ((1.0 - self.tokens).max(0.0) / per_second * 1000.0).ceil();
        self.counted_at + Duration::from_millis(millis as u64)
    }

    fn tokens_at(&self, per_second: f64, now: Instant) -> f64 {
        (self.tokens + now.since(self.counted_at).as_secs_f64() * per_second).min(per_second.max(1.0))
    }
}
