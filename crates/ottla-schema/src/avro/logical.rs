//! [`Logical`]: the logical types that have a more readable JSON than their underlying type.
//!
//! Dates and times are ISO 8601 strings, decimals are numbers, and a UUID in a fixed is its usual string. A value that is
//! out of range is shown in the form of the underlying type, which is accepted too. If that form could be a mistake, it needs
//! a key: [`BYTES_KEY`] for bytes that look like text, and [`NUMBER_KEY`] for a number such as the date 20250131.

use std::fmt;

use jiff::civil::{Date, DateTime, Time};
use jiff::{SignedDuration, Span, Timestamp};
use uuid::Uuid;

use super::{decimal, put_bytes, put_long};
use crate::json_value::Json;

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

const MICROSECOND: i64 = 1000;
const MILLISECOND: i64 = 1000 * MICROSECOND;
const SECOND: i64 = 1000 * MILLISECOND;
const DAY: i64 = 86_400 * SECOND;

/// The only key of an object that gives the bytes of a logical type as they are.
pub(super) const BYTES_KEY: &str = "@bytes";

/// The only key of an object that gives the number of a date or a time as it is.
pub(super) const NUMBER_KEY: &str = "@number";

/// A logical type. The units of times are in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Logical {
    Date,
    Time { unit: i64 },
    Timestamp { unit: i64 },
    LocalTimestamp { unit: i64 },
    Decimal { precision: u32, scale: u32 },
    BigDecimal,
    Duration,
    Uuid,
}

impl Logical {
    /// The logical type in the attributes of a type; `size` is that of a fixed. As the specification demands, one that is
    /// unknown or invalid is ignored.
    pub(super) fn of(json: &Json, size: Option<usize>) -> Option<Logical> {
        Some(match (json.get("type")?.as_str()?, json.get("logicalType")?.as_str()?) {
            ("int", "date") => Logical::Date,
            ("int", "time-millis") => Logical::Time { unit: MILLISECOND },
            ("long", "time-micros") => Logical::Time { unit: MICROSECOND },
            ("long", "timestamp-millis") => Logical::Timestamp { unit: MILLISECOND },
            ("long", "timestamp-micros") => Logical::Timestamp { unit: MICROSECOND },
            ("long", "timestamp-nanos") => Logical::Timestamp { unit: 1 },
            ("long", "local-timestamp-millis") => Logical::LocalTimestamp { unit: MILLISECOND },
            ("long", "local-timestamp-micros") => Logical::LocalTimestamp { unit: MICROSECOND },
            ("long", "local-timestamp-nanos") => Logical::LocalTimestamp { unit: 1 },
            ("bytes", "big-decimal") => Logical::BigDecimal,
            ("fixed", "duration") if size == Some(12) => Logical::Duration,
            ("string", "uuid") => Logical::Uuid,
            ("fixed", "uuid") if size == Some(16) => Logical::Uuid,
            ("bytes" | "fixed", "decimal") => {
                let number = |value: &Json| if let Json::Number(number) = value { number.parse().ok() } else { None };
                let precision: u32 = number(json.get("precision")?)?;
                let scale = json.get("scale").map_or(Some(0), number)?;
                (precision > 0 && scale <= precision).then_some(Logical::Decimal { precision, scale })?
            }
            _ => return None,
        })
    }

    /// The readable form, for a message.
    pub(super) fn example(self) -> String {
        match self {
            Logical::Date => "a date such as \"2025-01-31\"".to_owned(),
            Logical::Time { .. } => "a time such as \"23:59:00\"".to_owned(),
            Logical::Timestamp { .. } => "a timestamp such as \"2025-01-31T23:59:00Z\"".to_owned(),
            Logical::LocalTimestamp { .. } => "a timestamp such as \"2025-01-31T23:59:00\"".to_owned(),
            Logical::Decimal { precision, scale } => {
                format!("a number with at most {} digits before the point and {scale} after it", precision - scale)
            }
            Logical::BigDecimal => "a number".to_owned(),
            Logical::Duration => "a duration such as \"P1M2DT3.5S\"".to_owned(),
            Logical::Uuid => "a UUID".to_owned(),
        }
    }

    /// The JSON of an int or a long.
    pub(super) fn show_integer(self, value: i64) -> Option<String> {
        let after_epoch = |unit: i64| {
            let nanoseconds = i128::from(value) * i128::from(unit);
            let seconds = i64::try_from(nanoseconds / i128::from(SECOND)).ok()?;
            EPOCH.checked_add(SignedDuration::new(seconds, (nanoseconds % i128::from(SECOND)) as i32)).ok()
        };
        match self {
            Logical::Date => Some(format!("\"{}\"", after_epoch(DAY)?.date())),
            Logical::Time { unit } if (0..DAY / unit).contains(&value) => {
                Some(format!("\"{}\"", after_epoch(unit)?.time()))
            }
            Logical::Timestamp { unit } => Some(format!("\"{}Z\"", after_epoch(unit)?)),
            Logical::LocalTimestamp { unit } => Some(format!("\"{}\"", after_epoch(unit)?)),
            Logical::Time { .. }
            | Logical::Decimal { .. }
            | Logical::BigDecimal
            | Logical::Duration
            | Logical::Uuid => None,
        }
    }

    /// True if `value` is out of range, unless it is one of the limits that stand for "never".
    pub(super) fn is_implausible(self, value: i64) -> bool {
        let is_limit = match self {
            Logical::Date => [i32::MIN, i32::MAX].map(i64::from).contains(&value),
            _ => [i64::MIN, i64::MAX].contains(&value),
        };
        !is_limit && self.show_integer(value).is_none()
    }

    /// The meaning of the type's number, for a message.
    pub(super) fn counts(self) -> String {
        match self {
            Logical::Time { unit } => format!("{} since midnight", unit_name(unit)),
            Logical::Timestamp { unit } | Logical::LocalTimestamp { unit } => format!("{} since 1970", unit_name(unit)),
            _ => "days since 1970".to_owned(),
        }
    }

    /// True if `text` is a time of this kind with more digits than the type keeps.
    pub(super) fn is_too_precise(self, text: &str) -> bool {
        let finest = match self {
            Logical::Time { .. } => Logical::Time { unit: 1 },
            Logical::Timestamp { .. } => Logical::Timestamp { unit: 1 },
            Logical::LocalTimestamp { .. } => Logical::LocalTimestamp { unit: 1 },
            _ => return false,
        };
        self.parse_integer(text).is_none() && finest.parse_integer(text).is_some()
    }

    /// The int or long for `text`. `None` also if the text is more precise than the type.
    pub(super) fn parse_integer(self, text: &str) -> Option<i64> {
        let since_epoch = |time: DateTime| time.duration_since(EPOCH).as_nanos();
        // jiff would ignore a part that the type does not have, assume midnight for a missing time, and move a leap second.
        let has_time = text.contains(':') && !text.contains(":60");
        let (nanoseconds, unit) = match self {
            Logical::Date if !text.contains([':', 'T', 't', ' ']) => {
                (since_epoch(text.parse::<Date>().ok()?.into()), DAY)
            }
            Logical::Time { unit } if has_time && !text.contains(['-', '+']) => {
                (text.parse::<Time>().ok()?.duration_since(Time::midnight()).as_nanos(), unit)
            }
            // A `Timestamp` ends before the last day of the year 9999, which databases use for "never".
            Logical::Timestamp { unit } if has_time => match text.strip_suffix('Z') {
                Some(utc) if utc.parse::<Timestamp>().is_ok() => return None,
                Some(utc) => (since_epoch(utc.parse().ok()?), unit),
                None => (text.parse::<Timestamp>().ok()?.as_nanosecond(), unit),
            },
            Logical::LocalTimestamp { unit } if has_time && text.parse::<Timestamp>().is_err() => {
                (since_epoch(text.parse().ok()?), unit)
            }
            _ => return None,
        };
        i64::try_from(nanoseconds / i128::from(unit)).ok().filter(|_| nanoseconds % i128::from(unit) == 0)
    }

    /// The JSON of a bytes or a fixed.
    pub(super) fn show_bytes(self, bytes: &[u8]) -> Option<String> {
        match self {
            Logical::Decimal { precision, scale } => decimal::show(bytes, precision, scale),
            Logical::Uuid => Some(format!("\"{}\"", Uuid::from_slice(bytes).ok()?)),
            _ => None,
        }
    }

    /// The same for a comparison, in which a big-decimal is a number too.
    pub(super) fn show_value(self, mut bytes: &[u8]) -> Option<String> {
        if self != Logical::BigDecimal {
            return self.show_bytes(bytes);
        }

        let take_count = |bytes: &mut &[u8]| {
            let zigzag = prost::encoding::decode_varint(bytes).ok().filter(|zigzag| zigzag % 2 == 0)?;
            u32::try_from(zigzag >> 1).ok()
        };
        let length = take_count(&mut bytes)?;
        let unscaled = bytes.split_off(..length as usize)?;
        decimal::show(unscaled, decimal::DIGITS_MAX, take_count(&mut bytes)?)
    }

    /// The bytes for `json`; `size` is that of a fixed.
    pub(super) fn parse_bytes(self, json: &Json, size: Option<usize>) -> Option<Vec<u8>> {
        match self {
            Logical::Decimal { precision, scale } => {
                decimal::to_bytes(&decimal::unscaled(decimal::digits_of(json)?, precision, scale.into())?, size)
            }
            Logical::BigDecimal => big_decimal(decimal::digits_of(json)?),
            Logical::Duration => duration(json.as_str()?),
            Logical::Uuid => Some(Uuid::try_parse(json.as_str()?).ok()?.as_bytes().to_vec()),
            _ => None,
        }
    }
}

impl fmt::Display for Logical {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = |unit| match unit {
            MILLISECOND => "millis",
            MICROSECOND => "micros",
            _ => "nanos",
        };
        match *self {
            Logical::Date => f.write_str("date"),
            Logical::Time { unit } => write!(f, "time-{}", suffix(unit)),
            Logical::Timestamp { unit } => write!(f, "timestamp-{}", suffix(unit)),
            Logical::LocalTimestamp { unit } => write!(f, "local-timestamp-{}", suffix(unit)),
            Logical::Decimal { precision, scale } => write!(f, "decimal({precision},{scale})"),
            Logical::BigDecimal => f.write_str("big-decimal"),
            Logical::Duration => f.write_str("duration"),
            Logical::Uuid => f.write_str("uuid"),
        }
    }
}

fn unit_name(unit: i64) -> &'static str {
    match unit {
        MILLISECOND => "milliseconds",
        MICROSECOND => "microseconds",
        _ => "nanoseconds",
    }
}

/// A UUID with hyphens, which is the only form that Java's reader takes.
pub(super) fn hyphenated_uuid(text: &str) -> Option<String> {
    let usual = Uuid::try_parse(text).ok()?.to_string();
    Some(if usual.eq_ignore_ascii_case(text) { text.to_owned() } else { usual })
}

fn big_decimal(number: &str) -> Option<Vec<u8>> {
    let scale = decimal::scale_of(number)?;
    let unscaled = decimal::unscaled(number, decimal::DIGITS_MAX, scale)?;

    let mut bytes = Vec::new();
    put_bytes(&decimal::to_bytes(&unscaled, None)?, &mut bytes);
    put_long(scale, &mut bytes);
    Some(bytes)
}

/// Months, days and milliseconds, from ISO 8601.
fn duration(text: &str) -> Option<Vec<u8>> {
    let span: Span = Some(text).filter(|text| text.starts_with('P'))?.parse().ok()?;
    let months = i128::from(span.get_years()) * 12 + i128::from(span.get_months());
    let days = i128::from(span.get_weeks()) * 7 + i128::from(span.get_days());
    let time = SignedDuration::try_from(span.years(0).months(0).weeks(0).days(0)).ok()?;
    if time.as_nanos() % i128::from(MILLISECOND) != 0 {
        return None;
    }

    let mut bytes = Vec::new();
    for count in [months, days, time.as_millis()] {
        bytes.extend(u32::try_from(count).ok()?.to_le_bytes());
    }
    Some(bytes)
}
