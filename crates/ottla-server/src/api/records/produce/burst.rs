//! [`Burst`]: acknowledges the requests of a saturated producer together, if they have many small batches.
//!
//! Java's producer has a fixed number of buffers, one for each batch. With many partitions, five such requests can use them up. Each
//! response then frees just enough for another one of a record or two per batch, which costs five times the CPU of full batches. Responses
//! that come together free a buffer for every partition, and the batches fill. A connection that the broker keeps up with never waits here.

use std::sync::Arc;
use std::time::Duration;

use ottla_net::ConnectionInfo;
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

/// The fewest batches of a request that counts.
const BATCHES_MIN: usize = 200;

/// The average size from which on batches are large enough, in bytes.
const BATCH_BYTES_MAX: usize = 4 << 10;

/// The longest time between two requests of which the second had been waiting in the socket.
const GAP_MAX: Duration = Duration::from_millis(1);

/// The longest delay of a response.
const DELAY_MAX: Duration = Duration::from_millis(50);

/// The last requests of one connection.
#[derive(Clone, Default)]
pub(super) struct Burst(Arc<Mutex<State>>);

#[derive(Clone, Copy, Default)]
struct State {
    /// The end of the last request's appends; `None` while they run.
    appended_at: Option<Instant>,
    /// True if it has followed the one before without a pause.
    was_queued: bool,
}

impl Burst {
    /// The connection's burst, if a request with so many `batches` and `bytes` counts.
    pub(super) fn of(connection: &ConnectionInfo, batches: usize, bytes: impl FnOnce() -> usize) -> Option<Burst> {
        if batches < BATCHES_MIN || bytes() >= batches * BATCH_BYTES_MAX {
            return None;
        }
        connection.session.begin(Burst::default());
        connection.session.get().cloned()
    }

    pub(super) fn on_request(&self) {
        let mut state = self.0.lock();
        state.was_queued = state.appended_at.take().is_some_and(|at| timer::now() < at + GAP_MAX);
    }

    pub(super) fn on_appended(&self) {
        self.0.lock().appended_at = Some(timer::now());
    }

    /// Waits until the connection has no such request left. The caller's own was appended at `appended_at`.
    pub(super) async fn ended(&self, appended_at: Instant) {
        while self.lasts() && timer::now() < appended_at + DELAY_MAX {
            timer::sleep(GAP_MAX).await;
        }
    }

    fn lasts(&self) -> bool {
        let State { appended_at, was_queued } = *self.0.lock();
        was_queued && appended_at.is_none_or(|at| timer::now() < at + GAP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time for which the first of `count` requests waits after its sync. Each takes 4 ms, and so does the sync.
    async fn delay_ms(count: usize, pause: Duration) -> u128 {
        let (burst, step) = (Burst::default(), Duration::from_millis(4));
        let requests = async {
            for _ in 0..count {
                burst.on_request();
                timer::sleep(step).await;
                burst.on_appended();
                timer::sleep(pause).await;
            }
        };
        let response = async {
            timer::sleep(2 * step).await;
            let synced_at = timer::now();
            burst.ended(synced_at - step).await;
            (timer::now() - synced_at).as_millis()
        };
        tokio::join!(biased; requests, response).1
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_waits_only_for_requests_that_were_queued_and_not_for_long() {
        assert_eq!(delay_ms(1, Duration::ZERO).await, 0);
        assert_eq!(delay_ms(5, GAP_MAX).await, 0);
        assert_eq!(delay_ms(5, Duration::ZERO).await, 13);
        assert_eq!(delay_ms(100, Duration::ZERO).await, 46);
    }
}
