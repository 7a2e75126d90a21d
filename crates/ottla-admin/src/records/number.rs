//! [`Number`]: a JSON number that compares exactly and in linear time, however many digits it has.

use std::cmp::Reverse;

/// A decimal number. The derived order is the numeric one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Number {
    Negative(Reverse<Magnitude>),
    Zero,
    Positive(Magnitude),
}

/// `0.digits` times ten to the power of `exponent`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Magnitude {
    exponent: i64,
    /// Without zeros at either end.
    digits: String,
}

impl Number {
    pub(super) fn parse(text: &str) -> Option<Number> {
        let unsigned =
            Some(text.strip_prefix(['-', '+']).unwrap_or(text)).filter(|it| it.starts_with(char::is_numeric))?;
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = Some([whole, fraction].concat()).filter(|it| it.bytes().all(|byte| byte.is_ascii_digit()))?;
        let digits = digits.trim_start_matches('0');
        let exponent = exponent.parse::<i64>().ok()?.checked_add(digits.len() as i64 - fraction.len() as i64)?;
        let magnitude = Magnitude { exponent, digits: digits.trim_end_matches('0').to_owned() };
        Some(match digits {
            "" => Number::Zero,
            _ if text.starts_with('-') => Number::Negative(Reverse(magnitude)),
            _ => Number::Positive(magnitude),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_compare_by_their_exact_value() {
        let numbers = |all: &str| Vec::from_iter(all.split(' ').map(|text| Number::parse(text).unwrap()));
        let ascending = numbers("-1e400 -10 -9.5 -0 0.05 0.5 9 10 9007199254740992 9007199254740993.0 1e400");
        assert!(ascending.is_sorted_by(|one, next| one < next));
        assert_eq!(numbers("150 150 150 0"), numbers("1.50E+2 +0150 1500e-1 -0.0"));
        assert!(["", "-", "1e", "1.2.3", "0x1", "NaN"].into_iter().all(|text| Number::parse(text).is_none()));
    }
}
