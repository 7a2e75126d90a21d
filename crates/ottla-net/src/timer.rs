//! Timers and timeouts. Nothing else calls tokio's timers, so that a simulation that pauses tokio's clock controls every wait.
//!
//! Waits are rounded up to whole milliseconds. To wait for a deadline of `ottla_base::Clock`, sleep for `deadline - clock.now()`.

use std::future::Future;
use std::time::Duration;

pub use tokio::time::Instant;
pub use tokio::time::error::Elapsed;

use crate::TaskScope;

/// The runtime's time, by which waits are measured. For deadlines and durations only; the time of day comes from a `Clock`.
#[expect(clippy::disallowed_methods, reason = "this is the seam")]
pub fn now() -> Instant {
    Instant::now()
}

/// Waits for `span`.
#[expect(clippy::disallowed_methods, reason = "this is the seam")]
pub fn sleep(span: Duration) -> tokio::time::Sleep {
    tokio::time::sleep(span)
}

/// Waits until `deadline`, or not at all if it has passed.
#[expect(clippy::disallowed_methods, reason = "this is the seam")]
pub fn sleep_until(deadline: Instant) -> tokio::time::Sleep {
    tokio::time::sleep_until(deadline)
}

/// Waits up to `span` for `future`, then drops it. A future that is ready at once returns its output even if `span` is zero.
#[expect(clippy::disallowed_methods, reason = "this is the seam")]
pub async fn timeout<F: Future>(span: Duration, future: F) -> Result<F::Output, Elapsed> {
    tokio::time::timeout(span, future).await
}

/// Like [`timeout`], for the path of a request, where the time is hardly ever up. The timer is on the outermost runtime of the current
/// [`TaskScope`]. On a thread with few timers, each new one would cost two system calls: tokio wakes the thread to have it look at them.
#[expect(clippy::disallowed_methods, reason = "this is the seam")]
pub async fn rare_timeout<F: Future>(span: Duration, future: F) -> Result<F::Output, Elapsed> {
    TaskScope::with_outermost_runtime(|| tokio::time::timeout(span, future)).await
}

/// Like [`sleep`], for a wait that is nearly always dropped before its end. See [`rare_timeout`].
pub fn rare_sleep(span: Duration) -> tokio::time::Sleep {
    TaskScope::with_outermost_runtime(|| sleep(span))
}
