//! Decimals: between their digits and the two's complement of their unscaled value. Nothing is ever rounded.

use num_bigint::{BigInt, Sign};

use crate::json_value::{Json, canonical_number};

/// The most digits of a decimal that is converted. Conversions take quadratic time.
pub(crate) const DIGITS_MAX: u32 = 1000;

/// The digits of a number, or of a string that holds one.
pub(crate) fn digits_of(json: &Json) -> Option<&str> {
    match json {
        Json::Number(number) => Some(number),
        Json::String(text) => {
            let number = text.strip_prefix('+').filter(|rest| !rest.starts_with('-')).unwrap_or(text);
            matches!(Json::parse(number), Ok(Json::Number(all)) if all == number).then_some(number)
        }
        _ => None,
    }
}

/// A JSON number times ten to the power of `scale`, if that is whole and has at most `precision` digits.
pub(crate) fn unscaled(number: &str, precision: u32, scale: i64) -> Option<BigInt> {
    let canonical = canonical_number(number);
    if canonical == "0" {
        return Some(BigInt::ZERO);
    }

    let (significand, exponent) = canonical.split_once('e').unwrap_or((&canonical, "0"));
    let zeros = usize::try_from(exponent.parse::<i64>().ok()?.checked_add(scale)?).ok()?;
    if significand.trim_start_matches('-').len().saturating_add(zeros) > precision.min(DIGITS_MAX) as usize {
        return None;
    }
    format!("{significand}{}", "0".repeat(zeros)).parse().ok()
}

/// The number of digits behind the point of a JSON number, trailing zeros included.
pub(crate) fn scale_of(number: &str) -> Option<i64> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let fraction = mantissa.split_once('.').map_or("", |(_, fraction)| fraction);
    Some((fraction.len() as i64 - i64::from(exponent.parse::<i16>().ok()?)).max(0))
}

/// The bytes of `unscaled`: `size` of them for a fixed, and otherwise as few as possible.
pub(crate) fn to_bytes(unscaled: &BigInt, size: Option<usize>) -> Option<Vec<u8>> {
    let significant = unscaled.to_signed_bytes_be();
    let padding = size.map_or(Some(0), |size| size.checked_sub(significant.len()))?;
    let sign = if unscaled.sign() == Sign::Minus { 0xff } else { 0 };
    Some([vec![sign; padding], significant].concat())
}

/// The JSON number for `bytes`; `None` if there are none, or it has more digits than `precision`.
pub(crate) fn show(bytes: &[u8], precision: u32, scale: u32) -> Option<String> {
    let unscaled = BigInt::from_signed_bytes_be(bytes);
    if bytes.is_empty() || unscaled.bits() > 4 * u64::from(DIGITS_MAX) || scale > DIGITS_MAX {
        return None;
    }
    let digits = unscaled.magnitude().to_string();
    // JSON parsers reject numbers beyond a double.
    if digits.len() > precision.min(DIGITS_MAX).min(scale + f64::MAX_10_EXP as u32) as usize {
        return None;
    }

    let padded = format!("{digits:0>width$}", width = scale as usize + 1);
    let (whole, fraction) = padded.split_at(padded.len() - scale as usize);
    let sign = if unscaled.sign() == Sign::Minus { "-" } else { "" };
    Some(if scale == 0 { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") })
}
