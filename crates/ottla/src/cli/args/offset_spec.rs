//! Parses a position in a partition from an argument.

use anyhow::Context;
use ottla_admin::offsets::OffsetSpec;
use ottla_base::{Clock, SystemClock};

use super::time;

/// Parses `beginning`, `end`, an offset, or a time. The error is one line with the whole explanation.
pub(in crate::cli) fn parse(text: &str) -> Result<OffsetSpec, String> {
    let spec = match text {
        "beginning" | "earliest" => Ok(OffsetSpec::Earliest),
        "end" | "latest" => Ok(OffsetSpec::Latest),
        offset if !offset.is_empty() && offset.bytes().all(|byte| byte.is_ascii_digit()) => {
            offset.parse().map(OffsetSpec::Offset).context("larger than any offset")
        }
        moment => time::parse(moment, SystemClock::new().wall())
            .map(OffsetSpec::Timestamp)
            .context("expected beginning, end, an offset or a time"),
    };
    spec.map_err(|error| format!("{error:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::Timestamp;

    #[test]
    fn a_position_is_a_word_an_offset_or_a_time() {
        let check = |text: &str, spec| assert_eq!(parse(text).unwrap(), spec, "{text}");
        check("beginning", OffsetSpec::Earliest);
        check("latest", OffsetSpec::Latest);
        check("0", OffsetSpec::Offset(0));
        check("9223372036854775807", OffsetSpec::Offset(i64::MAX));
        check("2001-09-09T01:46:40Z", OffsetSpec::Timestamp(Timestamp(1_000_000_000_000)));
        assert!(matches!(parse("2h").unwrap(), OffsetSpec::Timestamp(_)));
        for wrong in ["", "start", "-1", "9223372036854775808"] {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
