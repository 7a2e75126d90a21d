//! [`Monitor`]: shares a measurement between all who ask for it.

use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

/// A measurement that took longer than this is reused for [`REUSE_FACTOR`] times its duration, up to [`REUSE_MAX`].
const CHEAP_MAX: Duration = Duration::from_millis(50);
const REUSE_FACTOR: u32 = 10;
const REUSE_MAX: Duration = Duration::from_secs(5);

/// Runs one measurement at a time, and reuses the result of an expensive one.
pub(super) struct Monitor<T> {
    turn: Semaphore,
    /// The last result, which serves everyone who asks before the time.
    last: Mutex<Option<(Arc<T>, Instant)>>,
}

impl<T: Default> Monitor<T> {
    pub(super) fn new() -> Monitor<T> {
        Monitor { turn: Semaphore::new(1), last: Mutex::default() }
    }

    /// A result that is recent enough, or else that of `measurement`.
    pub(super) async fn get(&self, measurement: impl Future<Output = T>) -> Arc<T> {
        let asked_at = timer::now();
        let _turn = self.turn.acquire().await;
        if let Some((result, _)) = self.last.lock().as_ref().filter(|(_, until)| asked_at < *until) {
            return result.clone();
        }
        let began_at = timer::now();
        let result = Arc::new(measurement.await);
        let took = timer::now() - began_at;
        let until = if took > CHEAP_MAX { began_at + took + (took * REUSE_FACTOR).min(REUSE_MAX) } else { began_at };
        *self.last.lock() = Some((result.clone(), until));
        result
    }

    /// The result of `task`. If that takes longer than `time`, it continues, and this returns the result before.
    pub(super) async fn within(&self, time: Duration, task: JoinHandle<Arc<T>>) -> Arc<T> {
        match timer::timeout(time, task).await {
            Ok(Ok(result)) => result,
            _ => self.last.lock().as_ref().map(|(result, _)| result.clone()).unwrap_or_default(),
        }
    }
}
