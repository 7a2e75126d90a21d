//! The contract with `cargo xtask prove`: the cases that a test runs, and the figures that it reports. A case is a unit of the test's own,
//! such as a seed, a kill or a crash image.

use std::ops::Range;
use std::time::Duration;

use crate::wait;

const CASES: &str = "PROVE_CASES";

/// The cases to run: `PROVE_CASES=FIRST..END`, or the first `few` outside of a proof.
///
/// # Panics
/// If `PROVE_CASES` is not a range.
pub fn cases(few: u64) -> Range<u64> {
    let Ok(text) = std::env::var(CASES) else { return 0..few };
    let range = text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    range.unwrap_or_else(|| panic!("{CASES} is FIRST..END, not {text}"))
}

/// True in a proof, which has the machine to itself. Only then do tests assert their figures instead of just printing them.
pub fn is_proving() -> bool {
    std::env::var_os(CASES).is_some()
}

/// The limit for a time that a proof holds to `in_a_proof`. Other runs share the machine with other tests, and only show that it ends.
pub fn limit(in_a_proof: Duration) -> Duration {
    if is_proving() { in_a_proof } else { in_a_proof.max(wait::TIMEOUT) }
}

/// Reports a number for the proof's page. `what` names what was counted, or the figure with its unit.
pub fn report(what: &str, number: u128) {
    println!("proved: {what} {number}");
}
