//! Options that are a span of time.

use std::time::Duration;

/// Reads a [span](ottla_settings::parse_span).
pub(in crate::cli) fn parse(text: &str) -> Result<Duration, &'static str> {
    ottla_settings::parse_span(text).ok_or("write a number with a unit, as in 500ms, 90s, 15m, 1h30m or 7d")
}
