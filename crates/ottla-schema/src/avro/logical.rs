//! [`Logical`]: the logical types that have a more readable JSON than their underlying type.
//!
//! Dates and times are ISO 8601 strings, decimals are numbers, and a UUID in a fixed is its usual string. Each form differs
//! from that of the underlying type, so both can be accepted, and a value that is out of range is shown in the latter.

use jiff::civil::{Date, DateTime, Time};
use jiff::{SignedDuration, Timestamp};

use crate::json_value::{Json, canonical_number};

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

const MICROSECOND: i64 = 1000;
const MILLISECOND: i64 = 1000 * MICROSECOND;
const SECOND: i64 = 1000 * MILLISECOND;
const DAY: i64 = 86_400 * SECOND;

/// The largest scale of a decimal that is shown as a number.
const SCALE_MAX: u32 = 100;

/// A logical type. The units of times are in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Logical {
    Date,
    Time { unit: i64 },
    Timestamp { unit: i64 },
    LocalTimestamp { unit: i64 },
    Decimal { precision: u32, scale: u32 },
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
            ("fixed", "uuid") if size == Some(16) => Logical::Uuid,
            ("bytes" | "fixed", "decimal") => {
                let number = |value: &Json| if let Json::Number(number) = value { number.parse().ok() } else { None };
                let precision: u32 = number(json.get("precision")?)?;
                let scale = json.get("scale").map_or(Some(0), number)?;
                (precision > 0 && scale <= precision.min(SCALE_MAX)).then_some(Logical::Decimal { precision, scale })?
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
            Logical::Time { .. } | Logical::Decimal { .. } | Logical::Uuid => None,
        }
    }

    /// The int or long for `text`. `None` also if the text is more precise than the type.
    pub(super) fn parse_integer(self, text: &str) -> Option<i64> {
        let since_epoch = |time: DateTime| time.duration_since(EPOCH).as_nanos();
        // jiff would ignore a part that the type does not have, and assume midnight for a missing time.
        let has_time = text.contains(':');
        let (nanoseconds, unit) = match self {
            Logical::Date if !text.contains([':', 'T', 't', ' ']) => {
                (since_epoch(text.parse::<Date>().ok()?.into()), DAY)
            }
            Logical::Time { unit } if has_time && !text.contains(['-', '+']) => {
                (text.parse::<Time>().ok()?.duration_since(Time::midnight()).as_nanos(), unit)
            }
            // A `Timestamp` ends before the last day of the year 9999, which databases use for "never".
            Logical::Timestamp { unit } if has_time => match text.strip_suffix('Z') {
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
            Logical::Decimal { precision, scale } => {
                let unscaled = from_twos_complement(bytes).filter(|unscaled| digits(*unscaled) <= precision)?;
                let padded = format!("{:0width$}", unscaled.unsigned_abs(), width = scale as usize + 1);
                let (whole, fraction) = padded.split_at(padded.len() - scale as usize);
                let sign = if unscaled < 0 { "-" } else { "" };
                Some(if scale == 0 { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") })
            }
            Logical::Uuid => {
                let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
                Some(format!("\"{}-{}-{}-{}-{}\"", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]))
            }
            _ => None,
        }
    }

    /// The bytes for `json`: `size` of them for a fixed, and otherwise as few as possible.
    pub(super) fn parse_bytes(self, json: &Json, size: Option<usize>) -> Option<Vec<u8>> {
        match (self, json) {
            (Logical::Decimal { precision, scale }, Json::Number(number)) => {
                to_twos_complement(unscaled(number, scale).filter(|unscaled| digits(*unscaled) <= precision)?, size)
            }
            (Logical::Uuid, Json::String(text)) if text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) => {
                let hex = Some(text.replace('-', "")).filter(|hex| !hex.starts_with('+'))?;
                Some(u128::from_str_radix(&hex, 16).ok()?.to_be_bytes().to_vec())
            }
            _ => None,
        }
    }
}

/// A JSON number times ten to the power of `scale`, if that is whole.
pub(super) fn unscaled(number: &str, scale: u32) -> Option<i128> {
    let canonical = canonical_number(number);
    let (significand, exponent) = canonical.split_once('e').unwrap_or((&canonical, "0"));
    let exponent = u32::try_from(exponent.parse::<i64>().ok()?.checked_add(scale.into())?).ok()?;
    match significand.parse::<i128>().ok()? {
        0 => Some(0),
        significand => significand.checked_mul(10_i128.checked_pow(exponent)?),
    }
}

fn digits(value: i128) -> u32 {
    value.unsigned_abs().checked_ilog10().map_or(1, |log| log + 1)
}

fn from_twos_complement(bytes: &[u8]) -> Option<i128> {
    let (first, rest) = bytes.split_first()?;
    rest.iter()
        .try_fold(i128::from(first.cast_signed()), |value, byte| Some(value.checked_mul(256)? | i128::from(*byte)))
}

fn to_twos_complement(value: i128, size: Option<usize>) -> Option<Vec<u8>> {
    let sign_bits = if value < 0 { value.leading_ones() } else { value.leading_zeros() };
    let significant = &value.to_be_bytes()[(sign_bits as usize - 1) / 8..];
    let padding = size.map_or(Some(0), |size| size.checked_sub(significant.len()))?;
    Some([&vec![if value < 0 { 0xff } else { 0 }; padding], significant].concat())
}
