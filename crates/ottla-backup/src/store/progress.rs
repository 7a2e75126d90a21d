//! [`Progress`]: the deadline of a request, which moves for as long as its bytes do.
//!
//! Requests share a link of unknown speed, so the size of one says little about its time.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

/// The time for one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeLimits {
    /// For all of it, if the store reports no progress. A directory cannot.
    pub(crate) total: Duration,
    /// From each report of progress to the next.
    pub(crate) silence: Duration,
}

/// Watches the attempts of one request. Clones share it.
#[derive(Clone, Default)]
pub struct Progress {
    moved_at: Arc<Mutex<Option<Instant>>>,
}

impl Progress {
    /// Notes that the attempt has sent or received bytes.
    pub fn report(&self) {
        *self.moved_at.lock() = Some(timer::now());
    }

    /// The last time at which the latest attempt has moved bytes.
    pub(crate) fn moved_at(&self) -> Option<Instant> {
        *self.moved_at.lock()
    }

    /// Runs `attempt`. Errors: the limit that it has exceeded.
    pub(crate) async fn watch<T>(&self, limits: TimeLimits, attempt: impl Future<Output = T>) -> Result<T, Duration> {
        let began_at = timer::now();
        *self.moved_at.lock() = None;
        let mut attempt = pin!(attempt);

        let mut remaining = limits.total;
        loop {
            // The first report may bring the deadline closer.
            if let Ok(outcome) = timer::timeout(remaining.min(limits.silence), &mut attempt).await {
                return Ok(outcome);
            }

            let limit = if self.moved_at().is_some() { limits.silence } else { limits.total };
            remaining = limit.saturating_sub(self.moved_at().unwrap_or(began_at).elapsed());
            if remaining.is_zero() {
                return Err(limit);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: TimeLimits = TimeLimits { total: Duration::from_secs(100), silence: Duration::from_secs(15) };

    #[tokio::test(start_paused = true)]
    async fn an_attempt_is_dropped_only_after_a_silence() {
        for (reports, dropped_after_s) in [(0, 100), (1, 25), (1000, 10_015)] {
            let began_at = timer::now();
            let progress = Progress::default();
            let attempt = async {
                for _ in 0..reports {
                    timer::sleep(Duration::from_secs(10)).await;
                    progress.report();
                }
                std::future::pending::<()>().await
            };

            assert!(progress.watch(LIMITS, attempt).await.is_err());
            assert_eq!(began_at.elapsed().as_secs(), dropped_after_s);
        }
    }
}
