//! [`Retry`]: exponential backoff within a deadline.

use std::time::Duration;

use ottla_net::timer::{self, Instant};

/// The first pause; each later one is twice as long, up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Pauses that double in length, until a deadline.
#[derive(Debug)]
pub struct Retry {
    deadline: Instant,
    pause: Duration,
}

impl Retry {
    /// Allows further attempts for `span` from now on.
    pub fn within(span: Duration) -> Retry {
        Retry { deadline: timer::now() + span, pause: PAUSE_MIN }
    }

    /// Waits until the next attempt is due and returns true. Returns false at once if the deadline comes before that.
    pub async fn pause(&mut self) -> bool {
        let Some(pause) = self.next_pause() else { return false };
        timer::sleep(pause).await;
        true
    }

    /// Like [`Retry::pause`], but leaves the wait to the caller.
    pub(crate) fn next_pause(&mut self) -> Option<Duration> {
        let pause = self.pause;
        self.pause = (2 * pause).min(PAUSE_MAX);
        (timer::now() + pause <= self.deadline).then_some(pause)
    }

    /// The time until the deadline, rounded up to whole milliseconds; zero after it. An attempt that may take no longer ends in time.
    pub fn remaining(&self) -> Duration {
        let remaining = self.deadline.saturating_duration_since(timer::now());
        Duration::from_millis(u64::try_from(remaining.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX))
    }
}

/// Repeats `attempt` until it succeeds, fails permanently, or `within` is over.
///
/// The bound is not `AsyncFnMut`, whose futures the compiler cannot prove to be `Send`.
pub(crate) async fn retrying<T, F>(within: Duration, mut attempt: impl FnMut() -> F) -> crate::Result<T>
where
    F: Future<Output = crate::Result<T>>,
{
    let mut retry = Retry::within(within);
    loop {
        match attempt().await {
            Err(error) if error.is_transient() && retry.pause().await => {}
            outcome => return outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_to_a_second_and_end_with_the_deadline() {
        let begin = timer::now();
        let mut retry = Retry::within(Duration::from_secs(5));
        let mut tries = Vec::new();
        while retry.pause().await {
            tries.push(begin.elapsed().as_millis());
        }
        assert_eq!(tries, [50, 150, 350, 750, 1550, 2550, 3550, 4550]);
        assert_eq!(retry.remaining(), Duration::from_millis(450));
    }

    #[tokio::test(start_paused = true)]
    async fn a_span_of_zero_allows_no_further_attempt() {
        assert!(!Retry::within(Duration::ZERO).pause().await);
    }
}
