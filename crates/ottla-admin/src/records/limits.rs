//! [`ReadLimits`] bound the memory and the CPU of all readers in a process. [`Pace`] keeps one user's readers from taking all of that.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Lane, Workers};
use ottla_net::offload;
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Filter, FilterKind, InvalidFilter};

/// The most ordinary fetches at a time, in all and of one client.
const FETCHES_MAX: usize = 8;
const FETCHES_OF_CLIENT_MAX: usize = 4;

/// The limits that readers share. Together they hold a few chunks and one large batch, and decode on one thread.
#[derive(Debug)]
pub struct ReadLimits {
    workers: Arc<dyn Workers>,
    /// The most bytes that are read of a batch, and searched of a record.
    pub(super) batch_bytes_max: usize,
    fetches: Arc<Semaphore>,
    large_fetch: Arc<Semaphore>,
}

/// The fetches of one client.
#[derive(Debug)]
pub(crate) struct Pace {
    fetches: Arc<Semaphore>,
    /// The end of the throttling by the client's quota. Until then, a broker reads none of its requests.
    throttled_until: Mutex<Option<Instant>>,
}

impl ReadLimits {
    /// Limits under which the first `batch_bytes_max` of a batch are read. `workers` decode them.
    pub fn new(workers: Arc<dyn Workers>, batch_bytes_max: usize) -> ReadLimits {
        let (fetches, large_fetch) = (Arc::new(Semaphore::new(FETCHES_MAX)), Arc::new(Semaphore::new(1)));
        ReadLimits { workers, batch_bytes_max, fetches, large_fetch }
    }

    /// [`Filter::new`] on the thread that decodes.
    pub async fn compile(&self, kind: FilterKind, text: String) -> Result<Arc<Filter>, InvalidFilter> {
        self.run(acquire(&self.fetches).await, move || Filter::new(kind, &text).map(Arc::new)).await
    }

    /// The right to hold a chunk.
    pub(super) async fn turn(&self, pace: &Pace) -> [OwnedSemaphorePermit; 2] {
        let own = acquire(&pace.fetches).await;
        pace.ready().await;
        [own, acquire(&self.fetches).await]
    }

    /// The right to hold a large batch.
    pub(super) async fn large_turn(&self, pace: &Pace) -> OwnedSemaphorePermit {
        pace.ready().await;
        acquire(&self.large_fetch).await
    }

    /// Runs `work` on the thread that decodes. It holds `turn`, because it stays in the queue with its data if the caller is dropped.
    pub(super) async fn run<R: Send + 'static>(
        &self,
        turn: impl Send + 'static,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> R {
        offload(&*self.workers, Lane::Search, move || (work(), turn).0).await
    }
}

impl Pace {
    pub(crate) fn new() -> Pace {
        Pace { fetches: Arc::new(Semaphore::new(FETCHES_OF_CLIENT_MAX)), throttled_until: Mutex::default() }
    }

    /// Notes the `throttle_time_ms` of a response.
    pub(super) fn throttle(&self, throttle_time_ms: i32) {
        if let Ok(millis @ 1..) = u64::try_from(throttle_time_ms) {
            let mut until = self.throttled_until.lock();
            *until = (*until).max(Some(timer::now() + Duration::from_millis(millis)));
        }
    }

    /// Waits until the client is no longer throttled, so that its next request does not time out.
    pub(super) async fn ready(&self) {
        let end = || self.throttled_until.lock().filter(|until| *until > timer::now());
        while let Some(until) = end() {
            timer::sleep_until(until).await;
        }
    }
}

async fn acquire(semaphore: &Arc<Semaphore>) -> OwnedSemaphorePermit {
    semaphore.clone().acquire_owned().await.expect("nobody closes it")
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use ottla_base::testing::InlineWorkers;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_busy_or_throttled_client_leaves_turns_to_the_others() {
        let limits = ReadLimits::new(Arc::new(InlineWorkers), 1);
        let (busy, throttled, start) = (Pace::new(), Pace::new(), timer::now());
        let held = Vec::from_iter((0..FETCHES_MAX).filter_map(|_| limits.turn(&busy).now_or_never()));
        assert_eq!(held.len(), FETCHES_OF_CLIENT_MAX);

        throttled.throttle(9000);
        let mut waiting = Box::pin(limits.turn(&throttled));
        assert!((&mut waiting).now_or_never().is_none());
        assert_eq!(limits.fetches.available_permits(), FETCHES_MAX - FETCHES_OF_CLIENT_MAX);
        drop(waiting.await);
        assert_eq!(timer::now() - start, Duration::from_secs(9));
    }
}
