//! Parses a position in a partition from an argument.

use ottla_admin::offsets::OffsetSpec;
use ottla_admin::text;
use ottla_base::{Clock, SystemClock};

/// Parses `beginning`, `end`, an offset, or a time. The error is one line with the whole explanation.
pub(in crate::cli) fn parse(text: &str) -> Result<OffsetSpec, String> {
    text::parse_position(text, SystemClock::new().wall())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::Timestamp;

    #[test]
    fn a_position_is_a_word_an_offset_or_a_time() {
        let check = |text: &str, spec| assert_eq!(parse(text).unwrap(), spec, "{text}");
        check("beginning", OffsetSpec::Earliest);
        check("1969-12-31T23:59:59.999Z", OffsetSpec::Earliest);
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
