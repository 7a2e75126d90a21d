//! [`Backoff`]: exponential delays between retries.

use std::time::Duration;

use crate::timer;

/// The time after which the operator is told that retries keep failing. A failover takes less.
const WARNING_AFTER: Duration = Duration::from_secs(30);

/// Paces the retries of one operation. The delay doubles with each failure.
#[derive(Debug)]
pub struct Backoff {
    delay: Duration,
    delay_max: Duration,
    began_at: timer::Instant,
    has_warned: bool,
}

impl Backoff {
    /// A backoff from `delay` up to `delay_max`.
    pub fn new(delay: Duration, delay_max: Duration) -> Backoff {
        Backoff { delay, delay_max, began_at: timer::now(), has_warned: false }
    }

    /// The delay after this many further `failures`.
    pub fn delay_after(&self, failures: u32) -> Duration {
        self.delay.saturating_mul(2_u32.saturating_pow(failures)).min(self.delay_max)
    }

    /// The duration of the next [`Backoff::wait`].
    pub fn delay(&self) -> Duration {
        self.delay
    }

    /// Waits before the next attempt.
    pub async fn wait(&mut self) {
        timer::sleep(self.delay).await;
        self.delay = self.delay_after(1);
    }

    /// The time since the backoff was created.
    pub fn elapsed(&self) -> Duration {
        self.began_at.elapsed()
    }

    /// Returns true once, when the attempts have failed for long.
    pub fn should_warn(&mut self) -> bool {
        self.elapsed() >= WARNING_AFTER && !std::mem::replace(&mut self.has_warned, true)
    }
}

impl Default for Backoff {
    /// Suits the wait for a leader election.
    fn default() -> Backoff {
        Backoff::new(Duration::from_millis(10), Duration::from_secs(1))
    }
}
