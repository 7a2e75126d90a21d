//! Repeats a request until its answer is final.

use std::fmt::Display;
use std::time::Duration;

use anyhow::{Context as _, Result};
use testkit::wait;

const TIMEOUT: Duration = Duration::from_secs(60);
const BACKOFF_MAX: Duration = Duration::from_millis(200);

/// Returns the first result that is final, or the first error. The pauses grow, so that a long wait leaves the processor to the nodes.
pub(crate) fn until<T: Display>(mut attempt: impl FnMut() -> Result<T>, is_final: impl Fn(&T) -> bool) -> Result<T> {
    let start = wait::now();
    let (mut due, mut last) = (start, String::new());
    let outcome = wait::for_up_to(TIMEOUT, || match (wait::now() >= due).then(&mut attempt)? {
        Ok(result) if !is_final(&result) => {
            let now = wait::now();
            (due, last) = (now + BACKOFF_MAX.min((now - start) / 4), result.to_string());
            None
        }
        outcome => Some(outcome),
    });
    outcome.with_context(|| format!("after {TIMEOUT:?} still {last}"))?
}
