//! [`Rate`]: the limit on a queue's deliveries, as users write and read it.

use std::fmt;
use std::str::FromStr;

use ottla_settings::parse_span;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::text::span;

const SECOND_MS: u32 = 1000;
const DAY_MS: u32 = 86_400_000;

/// The most deliveries within a time. They are spread evenly over it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rate {
    /// The number of deliveries; 0 for no limit.
    pub max: u32,
    /// The time, from 1 ms to a day.
    #[serde(default = "second_ms")]
    pub window_ms: u32,
}

impl Rate {
    /// The window, unless it is the default of a second, or there is no limit to which it could apply.
    pub(super) fn own_window_ms(self) -> Option<u32> {
        Some(self.window_ms).filter(|window_ms| self.max > 0 && *window_ms != SECOND_MS)
    }
}

pub(super) fn second_ms() -> u32 {
    SECOND_MS
}

/// Reads `100`, which is per second, or a number with a unit or a span: `10/m`, `10/minute`, `5/30s`.
impl FromStr for Rate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Rate, &'static str> {
        const FORMS: &str = "write a number for each second, or a number and a time, as in 10/m, 100/h or 5/30s";
        let (max, window) = text.split_once('/').unwrap_or((text, "s"));
        let max = max.trim().parse().ok().ok_or(FORMS)?;
        let window = window.trim();
        let count = if window.starts_with(char::is_alphabetic) { "1" } else { "" };
        let window = parse_span(&format!("{count}{window}")).ok_or(FORMS)?;
        let window_ms = u32::try_from(window.as_millis()).ok().filter(|millis| (1..=DAY_MS).contains(millis));
        Ok(Rate { max, window_ms: window_ms.ok_or("the time of a rate is from 1ms to 1d")? })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let max = self.max;
        match self.window_ms {
            SECOND_MS => write!(f, "{max} a second"),
            60_000 => write!(f, "{max} a minute"),
            3_600_000 => write!(f, "{max} an hour"),
            DAY_MS => write!(f, "{max} a day"),
            millis => write!(f, "{max} in {}", span(f64::from(millis) / 1000.0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_has_a_unit_or_a_span_or_is_per_second() {
        let check = |text: &str, shown: &str| assert_eq!(text.parse::<Rate>().unwrap().to_string(), shown, "{text}");
        for text in ["10/m", "10/min", "10/minute", "10/60s", "10 / 1m"] {
            check(text, "10 a minute");
        }
        check("7", "7 a second");
        check("7/second", "7 a second");
        check("100/h", "100 an hour");
        check("1/day", "1 a day");
        check("5/30s", "5 in 30 s");
        for wrong in ["", "-1", "1.5", "/m", "10/", "10/0", "10/30", "10/-5s", "10/2d", "10/month", "10/m/s"] {
            assert!(wrong.parse::<Rate>().is_err(), "{wrong}");
        }
    }
}
