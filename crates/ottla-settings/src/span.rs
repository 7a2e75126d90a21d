//! The one parser for spans of time.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};

/// The longest span, in milliseconds. Adding it to the current time overflows nothing.
const MILLIS_MAX: u64 = u32::MAX as u64 * 86_400_000;

/// Parses a span such as `500ms`, `1h30m`, `1.5 d`, `2 weeks` or ISO 8601's `PT1H`, rounded up to milliseconds. Zero
/// needs no unit. Returns `None` for a negative span, and for months and years, whose length varies.
pub fn parse_span(text: &str) -> Option<Duration> {
    let span = match text.trim() {
        text if text.parse() == Ok(0_u8) => SignedDuration::ZERO,
        // Java also allows a sign before each number, and a decimal point without digits.
        text if text.starts_with(['P', 'p']) => {
            let text = text.to_ascii_uppercase().replace('+', "").replace(',', ".").replace(".S", "S");
            with_units(text.trim_end_matches('T'))?
        }
        // The time of day `10:00:00` would be read as ten hours, and `1,000ms` as one millisecond.
        text if text.contains([':', ',']) => return None,
        text => with_units(text).or_else(|| fractional_days(text))?,
    };
    let millis = u64::try_from(u128::try_from(span.as_nanos()).ok()?.div_ceil(1_000_000)).ok()?;
    (millis <= MILLIS_MAX).then(|| Duration::from_millis(millis))
}

/// A `SignedDuration` has the larger range, but only a `Span` has days and weeks.
fn with_units(text: &str) -> Option<SignedDuration> {
    text.parse().or_else(|_| text.parse::<Span>()?.to_duration(SpanRelativeTo::days_are_24_hours())).ok()
}

/// The console prints `1.5 d`, but jiff allows fractions only in hours and smaller units.
fn fractional_days(text: &str) -> Option<SignedDuration> {
    let count = ["d", "day", "days"].into_iter().find_map(|unit| text.strip_suffix(unit))?;
    format!("{count}h").parse::<SignedDuration>().ok()?.checked_mul(24)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_has_many_spellings() {
        let check = |text: &str, millis| assert_eq!(parse_span(text), Some(Duration::from_millis(millis)), "{text}");
        for text in ["36h", "036h", "+36h", " 2160 min\r", "1d12h", "1 day 12 hours", "1.5 d", "P1DT12H", "pt+36h"] {
            check(text, 129_600_000);
        }
        check("0", 0);
        check("0.4 ms", 1);
        check("1w", 604_800_000);
        check("4294967295d", MILLIS_MAX);
    }

    #[test]
    fn an_ambiguous_or_negative_span_is_rejected() {
        for wrong in ["", "5", "s", "-5s", "5s ago", "1M", "1mo", "P1M", "PT", "10:00:00", "1,000ms", "99999999999d"] {
            assert_eq!(parse_span(wrong), None, "{wrong:?}");
        }
    }
}
