//! [`SimClock`]: a node's clock on tokio's paused time, with a wall clock that may be wrong.

use std::time::Duration;

use ottla_base::{Clock, Instant, Timestamp};
use parking_lot::Mutex;

/// The initial wall-clock time of every world: 2026-01-01T00:00:00Z.
pub(crate) const WORLD_BEGINS: Timestamp = Timestamp(1_767_225_600_000);

/// Monotonic time is the runtime's. Wall time advances with it, shifted by sleeps and by a skew that a fault may change.
#[derive(Debug)]
pub struct SimClock {
    origin: tokio::time::Instant,
    skew_ms: Mutex<i64>,
    slept: Mutex<Duration>,
}

impl SimClock {
    /// Creates a clock without skew. Must be called inside the world's runtime.
    #[expect(clippy::disallowed_methods, reason = "this is the seam's simulated half")]
    #[expect(clippy::new_without_default, reason = "reading the time is no default")]
    pub fn new() -> SimClock {
        SimClock { origin: tokio::time::Instant::now(), skew_ms: Mutex::new(0), slept: Mutex::default() }
    }

    /// Sets the lead of the wall clock over the world's time, in milliseconds. A negative skew makes it late.
    pub fn set_skew_ms(&self, skew_ms: i64) {
        *self.skew_ms.lock() = skew_ms;
    }

    /// Lets the machine sleep for `span`, in no simulated time: all its clocks advance, except the monotonic one.
    pub fn sleep(&self, span: Duration) {
        *self.slept.lock() += span;
    }

    /// Simulated time since the clock was created.
    pub fn elapsed(&self) -> Duration {
        self.origin.elapsed()
    }
}

impl Clock for SimClock {
    fn now(&self) -> Instant {
        Instant(self.elapsed())
    }

    fn boot_time(&self) -> Instant {
        self.now() + *self.slept.lock()
    }

    fn wall(&self) -> Timestamp {
        let Instant(elapsed) = self.boot_time();
        let elapsed_ms = i64::try_from(elapsed.as_millis()).expect("a world ends before the year 292 million");
        Timestamp(WORLD_BEGINS.0 + elapsed_ms + *self.skew_ms.lock())
    }
}
