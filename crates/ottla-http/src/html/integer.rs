//! A key or a value as the big-endian integer that Kafka's `ShortSerializer`, `IntegerSerializer` or `LongSerializer`
//! writes.
//!
//! The bytes do not name their type, so a field counts as an integer if it has the size of one and is not text.

use maud::{Html, html};
use ottla_admin::records::Part;

/// The number with its type; `None` if `part` does not look like one.
pub(crate) fn show(part: &Part) -> Option<Html> {
    let number = read(&part.bytes).filter(|_| !part.is_truncated())?;
    Some(html! { (number) " " span.faint { "int" (part.len * 8) } })
}

fn read(bytes: &[u8]) -> Option<i64> {
    let number = match bytes.len() {
        2 => i16::from_be_bytes(bytes.try_into().ok()?).into(),
        4 => i32::from_be_bytes(bytes.try_into().ok()?).into(),
        _ => i64::from_be_bytes(bytes.try_into().ok()?),
    };
    let is_text =
        str::from_utf8(bytes).is_ok_and(|text| text.chars().all(|it| !it.is_control() || it.is_ascii_whitespace()));
    (!is_text).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_told_from_text_of_their_size() {
        assert_eq!(read(&7_i16.to_be_bytes()), Some(7));
        assert_eq!(read(&(-42_i32).to_be_bytes()), Some(-42));
        assert_eq!(read(&i64::MAX.to_be_bytes()), Some(i64::MAX));
        for other in ["", "ab", "1234", "abc\n", "äö", "order-42", "\0\0\x01"] {
            assert_eq!(read(other.as_bytes()), None, "{other:?}");
        }
    }
}
