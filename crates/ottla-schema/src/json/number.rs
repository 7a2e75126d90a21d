//! [`Number`]: exact decimals. A float could not tell the bounds of a 64-bit integer apart, nor divide 0.3 by 0.1.

use std::cmp::Ordering;
use std::fmt;

use crate::json_value::canonical_number;

/// The value 0.`digits` × 10^`point`. Equal values have equal fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Number {
    /// The result of comparing it with zero.
    sign: Ordering,
    /// They neither begin nor end with 0, so zero has none.
    digits: String,
    point: i64,
}

impl Number {
    /// Parses a decimal number, which may have a plus sign and leading zeros, in linear time. `None` if its exponent exceeds 64 bits.
    pub fn parse_decimal(text: &str) -> Option<Number> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        if whole.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }

        let digits = digits.trim_start_matches('0');
        let point = exponent.parse::<i64>().ok()?.checked_add(digits.len() as i64 - fraction.len() as i64)?;
        let sign = if text.starts_with('-') { Ordering::Less } else { Ordering::Greater };
        Some(match digits.trim_end_matches('0') {
            "" => Number { sign: Ordering::Equal, digits: String::new(), point: 0 },
            digits => Number { sign, digits: digits.to_owned(), point },
        })
    }

    /// Parses a number of a schema. `None` if its exponent exceeds 32 bits, so arithmetic on exponents cannot overflow.
    pub(super) fn parse(text: &str) -> Option<Number> {
        let has_small_exponent = text.split_once(['e', 'E']).is_none_or(|(_, it)| it.parse::<i32>().is_ok());
        Number::parse_decimal(text).filter(|_| has_small_exponent)
    }

    pub(super) fn of_count(count: usize) -> Number {
        Number::parse(&count.to_string()).expect("it has no exponent")
    }

    pub(super) fn sign(&self) -> Ordering {
        self.sign
    }

    pub(super) fn digit_count(&self) -> usize {
        self.digits.len()
    }

    pub(super) fn is_integer(&self) -> bool {
        self.exponent() >= 0
    }

    /// `None` if the numbers have too many digits to tell.
    pub(super) fn is_multiple_of(&self, divisor: &Number) -> Option<bool> {
        if self.sign.is_eq() || self == divisor {
            return Some(true);
        }
        if self.exponent() < divisor.exponent() {
            return Some(false);
        }
        let scale = 10_u128.checked_pow(u32::try_from(self.exponent() - divisor.exponent()).ok()?)?;
        let dividend = self.digits.parse::<u128>().ok()?.checked_mul(scale)?;
        Some(dividend.is_multiple_of(divisor.digits.parse().ok()?))
    }

    /// The power of ten of the last digit.
    fn exponent(&self) -> i64 {
        self.point - self.digits.len() as i64
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Number) -> Ordering {
        let by_magnitude = (self.point, &self.digits).cmp(&(other.point, &other.digits));
        self.sign.cmp(&other.sign).then(if self.sign.is_lt() { by_magnitude.reverse() } else { by_magnitude })
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Number) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.sign.is_lt() { "-" } else { "" };
        let text = format!("{sign}0{}e{}", self.digits, self.exponent());
        match text.parse::<f64>() {
            // A float keeps 15 digits, and prints them with a decimal point.
            Ok(float) if (-15..0).contains(&self.exponent()) && self.digits.len() <= 15 => float.fmt(f),
            _ => f.write_str(&super::excerpt(&canonical_number(&text))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Number {
        Number::parse(text).unwrap()
    }

    #[test]
    fn numbers_are_ordered_and_printed_exactly() {
        let ascending = ["-1e30", "-10", "-9.5", "0", "0.05", "0.5", "9223372036854775806", "9223372036854775807"];
        assert!(ascending.map(number).is_sorted_by(|a, b| a < b));
        assert_eq!(ascending.map(|text| number(text).to_string()), ascending);
        assert_eq!(number("-0.0"), number("0"));
    }

    #[test]
    fn decimals_compare_by_their_exact_value() {
        let numbers = |all: &str| Vec::from_iter(all.split(' ').map(|text| Number::parse_decimal(text).unwrap()));
        let ascending = numbers("-1e400 -10 -9.5 -0 0.05 0.5 9 10 9007199254740992 9007199254740993.0 1e400");
        assert!(ascending.is_sorted_by(|one, next| one < next));
        assert_eq!(numbers("150 150 150 0"), numbers("1.50E+2 +0150 1500e-1 -0.0"));
        assert!(["", "-", "1e", "1.2.3", "0x1", "NaN"].into_iter().all(|text| Number::parse_decimal(text).is_none()));
    }

    #[test]
    fn division_is_exact_or_undecided() {
        let cases =
            [("0.3", "0.1", Some(true)), ("10", "4", Some(false)), ("0.5", "1", Some(false)), ("1e99", "7", None)];
        for (dividend, divisor, expected) in cases {
            assert_eq!(number(dividend).is_multiple_of(&number(divisor)), expected, "{dividend} / {divisor}");
        }
    }
}
