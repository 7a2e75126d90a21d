//! The three independent switches with which `cargo xtask soak` and `cargo xtask bench limits` ask more of a test: its
//! cases, its size, and its time limits. Any assertion that a busy machine can meet needs no switch.

use std::ops::Range;
use std::time::Duration;

pub use ottla_base::testing::{CASES, chosen_cases, parse_cases};

use crate::wait;

/// The variable behind [`is_full_size`].
pub const FULL_SIZE: &str = "TEST_FULL_SIZE";

/// The variable behind [`has_time_limits`].
pub const TIME_LIMITS: &str = "TEST_TIME_LIMITS";

/// The text before each figure in a test's output.
pub const FIGURE: &str = "figure: ";

/// The cases to run: the chosen ones, or else the first `few`.
pub fn cases(few: u64) -> Range<u64> {
    chosen_cases().unwrap_or(0..few)
}

/// True if each case runs at its full size, such as a million records instead of ten thousand.
pub fn is_full_size() -> bool {
    is_on(FULL_SIZE)
}

/// True if the test has the machine to itself, and so asserts times and rates instead of only printing them.
pub fn has_time_limits() -> bool {
    is_on(TIME_LIMITS)
}

/// The limit for a time that is at most `when_idle` on an idle machine. On a busy one, the wait only has to end.
pub fn limit(when_idle: Duration) -> Duration {
    if has_time_limits() { when_idle } else { when_idle.max(wait::TIMEOUT) }
}

/// Prints a figure. `what` names what was counted or measured, with its unit.
pub fn report(what: &str, number: u128) {
    println!("{FIGURE}{what} {number}");
}

fn is_on(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| value == "1")
}
