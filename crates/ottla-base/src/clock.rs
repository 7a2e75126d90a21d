//! The clock seam: monotonic time for deadlines, wall time for records and retention only.

use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A point in monotonic time, as the time since an origin that each clock chooses. Only differences between two of them have a meaning.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, derive_more::Debug)]
#[debug("{_0:?}")]
pub struct Instant(pub Duration);

impl Instant {
    /// The time from `earlier` to this instant; zero when `earlier` is the later one.
    pub fn since(self, earlier: Instant) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;

    fn add(self, span: Duration) -> Instant {
        Instant(self.0.saturating_add(span))
    }
}

impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Instant) -> Duration {
        self.since(earlier)
    }
}

/// Wall-clock time in milliseconds since the Unix epoch, as records carry it. It may jump, so no deadline is computed from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display, derive_more::Debug)]
#[debug("{_0}ms")]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// The timestamp of a record that has none.
    pub const NONE: Timestamp = Timestamp(-1);
}

/// A source of time. Types without I/O take `now` as an argument; only their owners hold a clock.
pub trait Clock: Send + Sync + fmt::Debug {
    /// The monotonic time now.
    fn now(&self) -> Instant;

    /// A monotonic time that also advances while the machine sleeps, unlike [`Clock::now`]. It has an origin of its own.
    fn boot_time(&self) -> Instant {
        self.now()
    }

    /// The wall-clock time now.
    fn wall(&self) -> Timestamp;

    /// The jump ahead that does not count for deletion yet.
    fn pending_jump(&self) -> Option<PendingJump> {
        None
    }

    /// The error that [`Clock::wall`] has if one of its jumps was wrong.
    fn doubt(&self) -> ClockDoubt {
        ClockDoubt::NONE
    }
}

/// A jump ahead of the wall clock that may be wrong. Nothing is deleted because of that time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PendingJump {
    /// The time that does not count.
    pub lead: Duration,
    /// The time until all of it counts.
    pub remaining: Duration,
}

/// The most that a wall clock may be wrong by, in each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockDoubt {
    /// The most that it is ahead, in milliseconds.
    pub ahead_ms: u64,
    /// The most that it is behind, in milliseconds.
    pub behind_ms: u64,
}

impl ClockDoubt {
    /// The doubt about a clock that has never jumped.
    pub const NONE: ClockDoubt = ClockDoubt { ahead_ms: 0, behind_ms: 0 };
}

/// The time of an operation. Deadlines use the monotonic time, records carry the wall-clock time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// For sessions, rebalances and locks.
    pub monotonic: Instant,
    /// For commit timestamps, due times and retention.
    pub wall: Timestamp,
}

impl Now {
    /// Reads both times from `clock`.
    pub fn of(clock: &dyn Clock) -> Now {
        Now { monotonic: clock.now(), wall: clock.wall() }
    }
}

/// The operating system's clocks.
#[derive(Debug)]
pub struct SystemClock {
    origin: std::time::Instant,
}

impl SystemClock {
    /// Creates a clock whose monotonic time begins now.
    #[expect(clippy::new_without_default, reason = "reading the time is no default")]
    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    pub fn new() -> SystemClock {
        SystemClock { origin: std::time::Instant::now() }
    }
}

impl Clock for SystemClock {
    fn now(&self) -> Instant {
        Instant(self.origin.elapsed())
    }

    // Through libc, as the standard library reads the other two, so that a tool like libfaketime shifts all three.
    #[expect(unsafe_code, reason = "rustix bypasses libc")]
    fn boot_time(&self) -> Instant {
        let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the call only writes to `time`, which outlives it.
        let result = unsafe { libc::clock_gettime(libc::CLOCK_BOOTTIME, &raw mut time) };
        assert_eq!(result, 0, "every supported system has this clock");
        Instant(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
    }

    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    fn wall(&self) -> Timestamp {
        let now = std::time::SystemTime::now();
        let since_epoch = now.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        Timestamp(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
    }
}
