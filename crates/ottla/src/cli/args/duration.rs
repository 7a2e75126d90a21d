//! Options that are a span of time.

use std::time::Duration;

/// Reads a [span](ottla_settings::parse_span).
pub(in crate::cli) fn parse(text: &str) -> Result<Duration, &'static str> {
    ottla_settings::parse_span(text).ok_or("write a number with a unit, as in 500ms, 90s, 15m, 1h30m or 7d")
}

/// A span as an option takes it, in the largest unit that needs no rounding.
pub(in crate::cli) fn format(millis: u64) -> String {
    let units: [(u64, &str); 4] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let whole = units.into_iter().find(|(unit, _)| millis > 0 && millis.is_multiple_of(*unit));
    let (unit, name) = whole.unwrap_or((1, "ms"));
    format!("{}{name}", millis / unit)
}
