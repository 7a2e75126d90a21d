//! Waiting for a condition, with a deadline. No other code in the tests sleeps.

use std::cell::Cell;
use std::thread;
use std::time::{Duration, Instant};

use crate::proof;

/// Pause between two checks of a condition.
const INTERVAL: Duration = Duration::from_millis(2);

/// The longest pause after a check that has run a program.
const BACKOFF_MAX: Duration = Duration::from_millis(250);

/// Time limit for anything that is expected to happen, generous enough for a machine that is busy with other tests.
pub const TIMEOUT: Duration = Duration::from_secs(30);

thread_local! {
    static PROGRAMS_STARTED: Cell<u64> = const { Cell::new(0) };
}

/// The current time of a monotonic clock.
#[expect(clippy::disallowed_methods, reason = "this is where the tests read the clock")]
pub fn now() -> Instant {
    Instant::now()
}

/// Notes that this thread starts a program, so that a wait does not start it again at once.
pub fn on_program_started() {
    PROGRAMS_STARTED.set(PROGRAMS_STARTED.get() + 1);
}

/// Calls `condition` until it returns a value, for up to `limit`. Returns `None` when the time is over. `condition` is called at least
/// once.
///
/// A condition that runs a program would keep a core busy, so its pauses grow with the wait, unless times are measured.
#[expect(clippy::disallowed_methods, reason = "this is where the tests wait")]
pub fn for_up_to<T>(limit: Duration, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
    let began_at = now();
    loop {
        let programs = PROGRAMS_STARTED.get();
        if let Some(found) = condition() {
            return Some(found);
        }
        let waited = now() - began_at;
        if waited >= limit {
            return None;
        }

        let backs_off = PROGRAMS_STARTED.get() > programs && !proof::has_time_limits();
        thread::sleep(if backs_off { (waited / 4).clamp(INTERVAL, BACKOFF_MAX) } else { INTERVAL });
    }
}

/// Calls `condition` until it returns a value. Panics with `what` after [`TIMEOUT`].
#[track_caller]
pub fn until<T>(what: &str, condition: impl FnMut() -> Option<T>) -> T {
    match for_up_to(TIMEOUT, condition) {
        Some(found) => found,
        None => panic!("{what}: not within {TIMEOUT:?}"),
    }
}

/// Calls `condition` for the whole of `span`, and returns early if it returns a value. `span` is the length of a measurement, not a guess
/// at how long something takes: the behaviour of an idle process can only be observed by letting it idle.
pub fn observe<T>(span: Duration, condition: impl FnMut() -> Option<T>) -> Option<T> {
    for_up_to(span, condition)
}
