//! Options that are a span of time.

use std::time::Duration;

/// Reads a whole number with a unit: `500ms`, `90s`, `15m`, `2h`, `7d`. Zero needs none.
pub(in crate::cli) fn parse(text: &str) -> Result<Duration, &'static str> {
    let (count, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len()));
    let millis = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000), ("", 0)];
    let millis = millis.into_iter().find(|(name, _)| *name == unit).map(|(_, millis)| millis);
    match count.parse::<u32>().ok().zip(millis) {
        Some((count, millis)) if count == 0 || millis > 0 => Ok(Duration::from_millis(u64::from(count) * millis)),
        _ => Err("write a whole number with a unit, as in 500ms, 90s, 15m, 2h or 7d"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_needs_a_unit_unless_it_is_zero() {
        let millis = ["500ms", "90s", "15m", "2h", "7d", "0"].map(|text| parse(text).unwrap().as_millis());
        assert_eq!(millis, [500, 90_000, 900_000, 7_200_000, 604_800_000, 0]);
        for wrong in ["", "5", "s", "-5s", "1.5s", "5 s", "5w", "99999999999d"] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
