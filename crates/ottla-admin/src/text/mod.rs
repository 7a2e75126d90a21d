//! The wording that all fronts share, so that the command line and the console say the same thing in the same way.

pub mod escapes;
pub mod fields;
pub mod problems;
mod rate;
pub mod time;

use std::fmt::Display;

use ottla_base::Timestamp;
pub use ottla_client::with_causes;

pub use self::rate::parse_rate;
use crate::offsets::OffsetSpec;

/// The maximum number of names in a list.
const NAMED_MAX: usize = 5;

/// A count with its noun: `1 member`, `2 members`.
pub fn counted(count: impl Display, one: &str, more: &str) -> String {
    let count = count.to_string();
    let noun = if count == "1" { one } else { more };
    format!("{count} {noun}")
}

/// A number of bytes with its unit: `17 B`, `1.5 GiB`.
pub fn size(bytes: u64) -> String {
    let units = [(1_u64 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match units.into_iter().find(|(unit, _)| bytes >= *unit) {
        Some((unit, name)) => format!("{:.1} {name}", bytes as f64 / unit as f64),
        None => format!("{bytes} B"),
    }
}

/// A span with its unit: `250 ms`, `1.5 s`, `12 min`, `3.2 h`, `7 d`.
pub fn span(seconds: f64) -> String {
    let units = [(86_400.0, "d"), (3600.0, "h"), (60.0, "min"), (1.0, "s")];
    let (unit, name) =
        units.into_iter().find(|(unit, _)| seconds >= *unit || seconds == 0.0 && *unit == 1.0).unwrap_or((0.001, "ms"));
    let count = seconds / unit;
    let digits = format!("{count:.*}", usize::from(count < 10.0));
    format!("{} {name}", digits.trim_end_matches(".0"))
}

/// Ids with commas between them.
pub fn list(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

/// The first items of a list that may be long.
pub fn first_few(all: &[impl ToString]) -> String {
    let mut names: Vec<String> = all.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    if all.len() > NAMED_MAX {
        names.push("…".to_owned());
    }
    names.join(", ")
}

/// Parses `beginning`, `end`, an offset, or a [time](time::parse). The error is one line with the whole explanation.
pub fn parse_position(text: &str, now: Timestamp) -> Result<OffsetSpec, String> {
    match text.trim() {
        "beginning" | "earliest" => Ok(OffsetSpec::Earliest),
        "end" | "latest" => Ok(OffsetSpec::Latest),
        offset if !offset.is_empty() && offset.bytes().all(|byte| byte.is_ascii_digit()) => {
            offset.parse().map(OffsetSpec::Offset).map_err(|error| format!("larger than any offset: {error}"))
        }
        moment => time::parse(moment, now)
            // In ListOffsets, negative timestamps have other meanings: -1 is the end.
            .map(|time| if time.0 < 0 { OffsetSpec::Earliest } else { OffsetSpec::Timestamp(time) })
            .map_err(|error| format!("expected beginning, end, an offset or a time: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_has_two_or_three_digits() {
        let spans = [0.0, 0.0004, 0.25, 1.54, 59.0, 720.0, 11_520.0, 604_800.0].map(span);
        assert_eq!(spans, ["0 s", "0.4 ms", "250 ms", "1.5 s", "59 s", "12 min", "3.2 h", "7 d"]);
    }
}
