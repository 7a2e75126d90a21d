//! [`SyncWait`]: decides how long a follower's next Fetch waits for the sync of the last response.
//!
//! That Fetch then tells the leader what is durable, which saves half of the messages: a progress report and its
//! response. But no records are fetched meanwhile, so a follower with a slow disk sends reports instead.

use std::time::Duration;

use ottla_net::timer::{self, Instant};

/// The duration of a sync that is worth the wait.
const QUICK_SYNC: Duration = Duration::from_millis(3);

/// The additional time for each partition, because the cost of a report grows with their number.
const PER_PARTITION: Duration = Duration::from_micros(250);

/// The longest wait. It applies while syncs are quick: a timer of a few milliseconds would wake a thread each time.
const WAIT_MAX: Duration = Duration::from_millis(25);

/// The time for which no request waits after a slow sync.
const SLOW_SYNC_PAUSE: Duration = Duration::from_millis(100);

/// The state of one connection's waits.
#[derive(Debug, Default)]
pub(super) struct SyncWait {
    /// The end of the last wait, if its sync was slow.
    slow_at: Option<Instant>,
}

impl SyncWait {
    /// Returns true if the next request should wait for a sync.
    pub(super) fn is_enabled(&self) -> bool {
        self.slow_at.is_none_or(|at| timer::now() >= at + SLOW_SYNC_PAUSE)
    }

    /// Waits a moment for `sync`, which covers so many `partitions`.
    pub(super) async fn wait(&mut self, partitions: usize, sync: impl Future) {
        let quick = (QUICK_SYNC + PER_PARTITION * partitions as u32).min(WAIT_MAX);
        let began_at = timer::now();
        let _ = timer::rare_timeout(if self.slow_at.is_some() { quick } else { WAIT_MAX }, sync).await;
        self.slow_at = Some(timer::now()).filter(|now| *now >= began_at + quick);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milliseconds for which a request has waited.
    async fn wait(sync_wait: &mut SyncWait, partitions: usize, sync_ms: u64) -> u128 {
        let began_at = timer::now();
        sync_wait.wait(partitions, timer::sleep(Duration::from_millis(sync_ms))).await;
        (timer::now() - began_at).as_millis()
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_disk_gets_one_long_wait_and_then_short_probes_until_it_recovers() {
        let mut sync_wait = SyncWait::default();
        for expected_ms in [25, 4, 4] {
            assert_eq!(wait(&mut sync_wait, 4, 500).await, expected_ms);
            assert!(!sync_wait.is_enabled());
            timer::sleep(SLOW_SYNC_PAUSE).await;
            assert!(sync_wait.is_enabled());
        }
        assert_eq!(wait(&mut sync_wait, 4, 1).await, 1);
        assert!(sync_wait.is_enabled());
    }

    #[tokio::test(start_paused = true)]
    async fn a_sync_of_many_partitions_may_take_longer() {
        let mut sync_wait = SyncWait::default();
        wait(&mut sync_wait, 100, 10).await;
        assert!(sync_wait.is_enabled());
        wait(&mut sync_wait, 1, 10).await;
        assert!(!sync_wait.is_enabled());
    }
}
