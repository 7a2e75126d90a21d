//! The rules for repeating a request to the store, and [`Retries`], the requests that keep failing.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

use crate::error::Error;
use crate::store::{Progress, TimeLimits};

pub(crate) const BACKOFF_MIN: Duration = Duration::from_millis(200);
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(10);

const ATTEMPTS_MIN: u32 = 3;

/// The time for which a request fails before the operator is told. Ordinary throttling ends sooner.
const QUIET_MAX: Duration = Duration::from_secs(5);

/// The time for which a request is repeated after a passing error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Patience {
    /// Somebody waits for the result, or the caller loses nothing by beginning again.
    Brief,
    /// To give up would waste a long transfer.
    Minutes,
}

/// The step after an attempt with a passing error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Retry,
    /// Retry, and make the error a health problem.
    Report,
    GiveUp,
}

impl Patience {
    /// Decides after this many `failures`, of which the first was `failing_for` ago.
    pub(crate) fn after(self, failures: u32, failing_for: Duration) -> Next {
        let limit = match self {
            // Some stores take one write a second for each key.
            Patience::Brief => Duration::from_secs(1),
            Patience::Minutes => Duration::from_secs(180),
        };

        if failures >= ATTEMPTS_MIN && failing_for >= limit {
            Next::GiveUp
        } else if self == Patience::Minutes && failing_for >= QUIET_MAX {
            Next::Report
        } else {
            Next::Retry
        }
    }

    /// The limits after this many `timeouts`. They grow from the second on: a directory or a proxy may hide progress.
    pub(crate) fn stretch(self, limits: TimeLimits, timeouts: u32) -> TimeLimits {
        let factor = match self {
            Patience::Brief => 1,
            Patience::Minutes => 1 << timeouts.saturating_sub(1).min(3),
        };
        TimeLimits { total: limits.total * factor, silence: limits.silence * factor }
    }
}

/// The last errors of the requests that keep failing.
#[derive(Default)]
pub(crate) struct Retries(Mutex<Vec<Weak<Failure>>>);

/// Counts until it is dropped.
pub(crate) struct Failure {
    error: Error,
    failed_at: Instant,
    progress: Progress,
}

impl Retries {
    pub(crate) fn report(&self, error: Error, progress: &Progress) -> Arc<Failure> {
        let failure = Arc::new(Failure { error, failed_at: timer::now(), progress: progress.clone() });

        let mut failures = self.0.lock();
        failures.retain(|failure| failure.strong_count() > 0);
        failures.push(Arc::downgrade(&failure));
        failure
    }

    pub(crate) fn latest(&self) -> Option<Error> {
        let failures = self.0.lock();
        let latest = failures.iter().rev().filter_map(Weak::upgrade).find(|failure| !failure.is_overcome())?;
        Some(latest.error.clone())
    }
}

impl Failure {
    /// True if the next attempt has been moving bytes for a while. On a slow link, it may need minutes more.
    fn is_overcome(&self) -> bool {
        self.progress.moved_at().is_some_and(|at| at > self.failed_at + BACKOFF_MAX + QUIET_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_decides_when_a_request_is_reported_and_given_up() {
        for (patience, failures, failing_for_ms, expected) in [
            (Patience::Brief, 3, 600, Next::Retry),
            (Patience::Brief, 4, 1400, Next::GiveUp),
            (Patience::Brief, 2, 15_000, Next::Retry),
            (Patience::Brief, 3, 30_000, Next::GiveUp),
            (Patience::Minutes, 5, 3000, Next::Retry),
            (Patience::Minutes, 6, 6200, Next::Report),
            (Patience::Minutes, 2, 600_000, Next::Report),
            (Patience::Minutes, 24, 180_000, Next::GiveUp),
        ] {
            let next = patience.after(failures, Duration::from_millis(failing_for_ms));
            assert_eq!(next, expected, "{patience:?} after {failures} failures in {failing_for_ms} ms");
        }
    }
}
