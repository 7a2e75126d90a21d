//! [`Health`]: decides whether a poll asks a leader, and how long it waits before it turns to the others.

use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_net::timer::{self, Instant};
use tokio::task::JoinHandle;

use super::PAUSE;
use crate::Result;

/// The time for a fetch, beyond its wait, while other leaders are waiting for their turn.
const PATIENCE_MIN: Duration = Duration::from_secs(2);
const PATIENCE_MAX: Duration = Duration::from_secs(8);

/// A consumer's recent experience with one leader.
#[derive(Debug)]
pub(super) struct Health {
    /// It grows with each timeout, so that a leader which is merely slow still gets to deliver.
    patience: Duration,
    skipped_until: Instant,
    /// The opening of a new session after a failure. The leader is skipped until that has succeeded.
    probe: Option<JoinHandle<Result<()>>>,
}

impl Default for Health {
    fn default() -> Health {
        Health { patience: PATIENCE_MIN, skipped_until: timer::now(), probe: None }
    }
}

impl Health {
    pub(super) fn patience(&self) -> Duration {
        self.patience
    }

    /// Returns true if the leader is to be asked. Errors: that of the probe, which the caller is to repeat.
    pub(super) fn is_available(&mut self) -> Result<bool> {
        if timer::now() < self.skipped_until {
            return Ok(false);
        }
        let Some(probe) = &mut self.probe else { return Ok(true) };
        let Some(outcome) = probe.now_or_never() else { return Ok(false) };
        self.probe = None;
        outcome.unwrap_or(Ok(())).map(|()| true)
    }

    /// Only a fetch with records shows the leader's speed, because an empty one writes nothing.
    pub(super) fn on_delivery(&mut self, took: Duration) {
        self.patience = (2 * took).clamp(PATIENCE_MIN, PATIENCE_MAX);
    }

    /// The other leaders get as much time as this one has cost them.
    pub(super) fn on_timeout(&mut self) {
        self.skipped_until = timer::now() + self.patience;
        self.patience = (2 * self.patience).min(PATIENCE_MAX);
    }

    pub(super) fn on_failure(&mut self, probe: JoinHandle<Result<()>>) {
        self.skipped_until = self.skipped_until.max(timer::now() + PAUSE);
        self.probe = Some(probe);
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Handle;

    use super::*;
    use crate::consumer::share::leader::timed_out;

    #[tokio::test(start_paused = true)]
    async fn a_failed_leader_is_skipped_until_a_probe_succeeds() {
        let mut health = Health::default();
        health.on_failure(Handle::current().spawn(timer::sleep(10 * PAUSE).map(|()| Err(timed_out()))));
        timer::sleep(9 * PAUSE).await;
        assert!(!health.is_available().unwrap());
        timer::sleep(2 * PAUSE).await;
        assert!(health.is_available().is_err());

        health.on_failure(Handle::current().spawn(async { Ok(()) }));
        timer::sleep(PAUSE).await;
        assert!(health.is_available().unwrap());
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_leader_gets_more_time_until_it_is_fast_again() {
        let mut health = Health::default();
        health.on_timeout();
        assert!(!health.is_available().unwrap());
        timer::sleep(PATIENCE_MIN).await;
        assert!(health.is_available().unwrap());
        assert_eq!(health.patience(), 2 * PATIENCE_MIN);

        health.on_delivery(Duration::from_millis(5));
        assert_eq!(health.patience(), PATIENCE_MIN);
    }
}
