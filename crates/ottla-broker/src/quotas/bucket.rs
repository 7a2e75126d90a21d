//! [`Bucket`]: a token bucket that can be overdrawn. It counts in time: an amount costs the time in which the quota
//! allows it.

use std::time::Duration;

use ottla_net::timer::Instant;

/// The largest debt; more is forgiven. So a quota that was far too low by mistake mutes nobody for days.
const DEBT_MAX: Duration = Duration::from_secs(300);

/// The largest capacity, whatever the settings say.
const CAPACITY_MAX: Duration = Duration::from_secs(24 * 3600);

/// The time for which the unused part of a quota can be saved up, as Kafka's settings give it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Windows {
    /// The length of one window.
    pub(super) one: Duration,
    /// The length of all.
    pub(super) all: Duration,
}

impl Windows {
    pub(super) fn new(count: u32, seconds: u64) -> Windows {
        let one = Duration::from_secs(seconds).min(CAPACITY_MAX);
        Windows { one, all: (one * count).min(CAPACITY_MAX) }
    }
}

/// Credit that grows with the time, up to a capacity.
#[derive(Clone, Copy, Debug)]
pub(super) struct Bucket {
    capacity: Duration,
    /// The time from which on the bucket is full, if nothing more is taken.
    full_at: Instant,
}

impl Bucket {
    /// A bucket that has `credit`, which is at most its `capacity`.
    pub(super) fn new(capacity: Duration, credit: Duration, now: Instant) -> Bucket {
        Bucket { capacity, full_at: now + (capacity - credit) }
    }

    /// Takes the credit of `seconds`. Returns the time that was taken, which is less if the debt has reached its limit.
    pub(super) fn take(&mut self, seconds: f64, now: Instant) -> Duration {
        let space = (self.capacity + DEBT_MAX).saturating_sub(self.missing(now));
        let taken = Duration::try_from_secs_f64(seconds).map_or(space, |cost| cost.min(space));
        self.full_at = self.full_at.max(now) + taken;
        taken
    }

    /// Undoes a [`Bucket::take`] that has returned `taken`.
    pub(super) fn give_back(&mut self, taken: Duration) {
        self.full_at -= taken;
    }

    /// The time until the bucket is no longer overdrawn.
    pub(super) fn debt(&self, now: Instant) -> Duration {
        self.missing(now).saturating_sub(self.capacity)
    }

    /// The time that can be taken without a debt.
    pub(super) fn credit(&self, now: Instant) -> Duration {
        self.capacity.saturating_sub(self.missing(now))
    }

    fn missing(&self, now: Instant) -> Duration {
        self.full_at.saturating_duration_since(now)
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn time_pays_a_debt_and_then_saves_up_to_the_capacity() {
        let now = timer::now();
        let mut bucket = Bucket::new(10 * SECOND, SECOND, now);
        bucket.take(4.0, now);
        let states =
            [0, 3, 5, 99].map(|n| now + n * SECOND).map(|at| (bucket.debt(at).as_secs(), bucket.credit(at).as_secs()));
        assert_eq!(states, [(3, 0), (0, 0), (0, 2), (0, 10)]);
    }

    #[test]
    fn no_cost_and_no_setting_is_too_large() {
        let now = timer::now();
        let mut bucket = Bucket::new(Windows::new(u32::MAX, u64::MAX).all, SECOND, now);
        let taken = bucket.take(1e18, now) + bucket.take(f64::INFINITY, now);
        assert_eq!(bucket.debt(now), DEBT_MAX);
        bucket.give_back(taken);
        assert_eq!(bucket.credit(now), SECOND);
    }
}
