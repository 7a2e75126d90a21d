//! Points in time as a user writes and reads them.

use std::time::Duration;

use jiff::SignedDuration;
use jiff::civil::{self, DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};
use ottla_base::Timestamp;
use ottla_settings::parse_span;

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// A text that is no time.
#[derive(Debug, thiserror::Error)]
#[error(
    "{0:?} is no time: write 2026-11-24T10:00:00Z, how long ago, as in 90s, 15m, 2h or 7d, or @ and the milliseconds of a timestamp"
)]
pub struct InvalidTime(String);

/// Parses an [absolute time](parse_absolute), or one relative to `now`: a [span](parse_span) before it (`15m`,
/// `3.2 h ago`), the latest such time of day (`10:00:00 UTC`), or `now`.
pub fn parse(text: &str, now: Timestamp) -> Result<Timestamp, InvalidTime> {
    let relative = || age(text.trim(), now).map(|age| before(now, age));
    parse_absolute(text).or_else(relative).ok_or_else(|| InvalidTime(text.to_owned()))
}

/// Parses ISO 8601 (`2026-11-24T10:00:00+01:00`, `2026-11-24 10:00`, `2026-11-24`), which is in UTC unless it has an
/// offset, or milliseconds as records have them (`@1797545431445`).
pub fn parse_absolute(text: &str) -> Option<Timestamp> {
    let text = text.trim();
    if let Some(ms) = text.strip_prefix('@') {
        return ms.parse().ok().filter(|ms| *ms >= 0).map(Timestamp);
    }
    let text = with_milliseconds(text.trim_end_matches(" UTC")).replace(" +", "+").replace(" -", "-");
    let pieces = Pieces::parse(&text).ok()?;
    let offset = match pieces.to_numeric_offset() {
        Some(offset) => SignedDuration::from_secs(offset.seconds().into()),
        // There is no database in which to look up the name of a zone.
        None if pieces.time_zone_annotation().is_some() => return None,
        None => SignedDuration::ZERO,
    };
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
    let ms = (local.duration_since(EPOCH) - offset).as_millis().try_into().ok()?;
    (offset.abs() < DAY).then_some(Timestamp(ms))
}

/// The time that is `span` before `now`.
pub fn before(now: Timestamp, span: Duration) -> Timestamp {
    Timestamp(now.0.saturating_sub(span.as_millis().try_into().unwrap_or(i64::MAX)))
}

/// Writes `timestamp` in RFC 3339, in UTC and with milliseconds. One beyond the year 9999 is `@` and its number.
pub fn format(timestamp: Timestamp) -> String {
    utc(timestamp).map_or_else(|| format!("@{}", timestamp.0), |time| format!("{time:.3}Z"))
}

/// Writes `timestamp` in the zone of `TZ` or /etc/localtime, in a form that [`parse`] reads. `None` if that is the same as UTC.
pub fn format_local(timestamp: Timestamp) -> Option<String> {
    format_in(timestamp, TimeZone::try_system().ok()?)
}

fn format_in(timestamp: Timestamp, zone: TimeZone) -> Option<String> {
    let local = jiff::Timestamp::from_millisecond(timestamp.0).ok()?.to_zoned_datetime(zone);
    (local.offset() != Offset::UTC).then(|| local.strftime("%F %T %:z").to_string())
}

fn utc(timestamp: Timestamp) -> Option<DateTime> {
    EPOCH.checked_add(SignedDuration::from_millis(timestamp.0)).ok()
}

fn age(text: &str, now: Timestamp) -> Option<Duration> {
    if let Some(time_of_day) = text.strip_suffix(" UTC").filter(|time| !time.contains(['+', '-'])) {
        let age = utc(now)?.time().duration_since(time_of_day.parse().ok()?);
        return Some(if age.is_negative() { age + DAY } else { age }.unsigned_abs());
    }
    match text {
        "now" => Some(Duration::ZERO),
        // As a time, a bare zero could also mean 1970.
        _ if text.ends_with('0') => None,
        _ => parse_span(text.trim_end_matches(" ago")),
    }
}

/// Gives the fraction of a second three digits. RFC 3339 allows any number of them, and jiff only nine.
fn with_milliseconds(text: &str) -> String {
    let Some((seconds, rest)) = text.split_once('.') else { return text.to_owned() };
    let (digits, zone) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    format!("{seconds}.{digits:0<3.3}{zone}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000_000_000);

    fn check(text: &str, ms: i64) {
        assert_eq!(parse(text, NOW).unwrap(), Timestamp(ms), "{text}");
    }

    #[test]
    fn rfc_3339_in_any_zone() {
        check("1970-01-01T00:00:00Z", 0);
        check("2001-09-09T01:46:40Z", 1_000_000_000_000);
        check("2001-09-09T03:46:40.25+02:00", 1_000_000_000_250);
        check("2001-09-08T20:16:40-05:30", 1_000_000_000_000);
        check("2000-02-29 12:00Z", 951_825_600_000);
        check("2001-09-09t01:46:40.1239999999z", 1_000_000_000_123);
        check("2001-09-09 03:46:40 +0200", 1_000_000_000_000);
        check("2024-12-31", 1_735_603_200_000);
    }

    #[test]
    fn a_local_time_has_its_offset() {
        for (zone, expected) in [
            (TimeZone::posix("CET-1").unwrap(), Some("2001-09-09 02:46:40 +01:00")),
            (TimeZone::get("America/New_York").unwrap(), Some("2001-09-08 21:46:40 -04:00")),
            (TimeZone::UTC, None),
        ] {
            assert_eq!(format_in(NOW, zone).as_deref(), expected);
            expected.inspect(|text| check(text, NOW.0));
        }
    }

    #[test]
    fn a_span_is_counted_back_from_now() {
        check("90s", NOW.0 - 90_000);
        check("15m", NOW.0 - 900_000);
        check("2h", NOW.0 - 7_200_000);
        check("7d", NOW.0 - 604_800_000);
    }

    #[test]
    fn a_timestamp_is_read_as_records_have_it() {
        check("@0", 0);
        check("@1797545431445", 1_797_545_431_445);
    }

    proptest::proptest! {
        #[test]
        fn a_formatted_time_parses_to_itself(ms in 0..253_402_300_800_000_i64, any: i64) {
            check(&format(Timestamp(ms)), ms);
            assert!(any < 0 || parse_absolute(&format(Timestamp(any))) == Some(Timestamp(any)));
        }
    }

    #[test]
    fn invalid_times_are_rejected() {
        for wrong in [
            "",
            "yesterday",
            "12",
            "-5m",
            "@",
            "@-1",
            "@9223372036854775808",
            "0",
            "10:00:00",
            "01/02/2026",
            "2026-11-24T10:00:00+99:99",
            "2026-11-24T10:00:00+24:00",
            "2026-11-24T10:00:00+01:60",
            "2026-11-24T10:00:00 01:00",
            "2026-11-24T10:00:00[Europe/Berlin]",
            "2026-11-31",
            "2025-02-29",
            "2026-13-01",
            "2026-11-24T24:00:00Z",
            "2026-11-24T10:00:00.xZ",
            "2026-11-24T10:00:00+1",
            "ü",
        ] {
            assert!(parse(wrong, NOW).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn times_and_spans_are_read_as_the_console_prints_them() {
        assert_eq!(format(NOW), "2001-09-09T01:46:40.000Z");
        for text in ["2001-09-09 01:46:40.000", "2001-09-09 01:46:40 UTC", "01:46:40 UTC", "now"] {
            check(text, NOW.0);
        }
        check("01:46:41 UTC", NOW.0 - 86_399_000);
        for ms in [0, 250, 1500, 90_000, 11_520_000, 129_600_000, 604_800_000] {
            let span = crate::text::span(ms as f64 / 1000.0);
            for text in [format!("{span} ago"), span.replace(' ', ""), span] {
                check(&text, NOW.0 - ms);
            }
        }
    }
}
