//! Decides whether a string is the text of a logical type, such as `"12.30"`, or its bytes, as in Avro's own JSON.

use super::encode::plain_bytes;
use super::logical::{BYTES_KEY, Logical};
use super::{decimal, excerpt};
use crate::DecimalStrings;
use crate::json_value::{Json, Quoted};

/// The characters that people write between digits.
const SEPARATORS: &str = ".,'`´_ \u{a0}";

/// The meaning of a string.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reading {
    /// It has to parse as the logical type.
    Text,
    Bytes,
    /// It could be either, as this sentence explains.
    Ambiguous(String),
}

/// The meaning of `json`, a string. `size` is that of a fixed. `is_named` is true if it stood under the name of its branch.
pub(super) fn of(
    json: &Json,
    logical: Logical,
    size: Option<usize>,
    decimals: DecimalStrings,
    is_named: bool,
) -> Reading {
    let (Some(text), Some(bytes)) = (json.as_str(), plain_bytes(json, size)) else { return Reading::Text };
    let is_decimal = matches!(logical, Logical::Decimal { .. });
    let is_typed = match is_decimal {
        true => decimal::digits_of(json).is_some() || is_like_amount(text),
        false => logical.parse_bytes(json, size).is_some(),
    };

    match decimals {
        DecimalStrings::Bytes => Reading::Bytes,
        DecimalStrings::Reject if is_typed => Reading::Ambiguous(both_readings(json, &bytes, logical)),
        DecimalStrings::Reject => Reading::Bytes,
        // Only Avro's own JSON names the branch of an optional value, and its short decimals often look like text.
        DecimalStrings::Numerals if is_named && is_decimal && !is_typed => Reading::Bytes,
        DecimalStrings::Numerals if is_like_text(text) => Reading::Text,
        DecimalStrings::Numerals => Reading::Bytes,
    }
}

/// True if a person could have typed `text` for an amount, an id or a duration.
pub(super) fn is_like_text(text: &str) -> bool {
    let is_common = |it: char| it.is_ascii_graphic() || it.is_whitespace() || "¢£¤¥°±¼½¾".contains(it);
    let has_digits = text.chars().filter(char::is_ascii_digit).nth(1).is_some();
    text.chars().all(is_common) || (has_digits && !text.contains(char::is_control))
}

/// True for digits with separators between them, such as `1,50` or `1´234.50`.
fn is_like_amount(text: &str) -> bool {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut groups = unsigned.split(|it| SEPARATORS.contains(it));
    groups.clone().nth(1).is_some() && groups.all(|it| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_digit()))
}

fn both_readings(json: &Json, bytes: &[u8], logical: Logical) -> String {
    let as_text = excerpt(json.as_str().unwrap_or_default());
    let as_bytes = match logical {
        Logical::Decimal { scale, .. } => decimal::show(bytes, decimal::DIGITS_MAX, scale),
        _ => None,
    };
    let as_bytes = as_bytes.map_or_else(|| "other bytes".to_owned(), |number| excerpt(&number));

    let text = Quoted(&as_text);
    format!(
        "{text} is ambiguous: it is {as_bytes} in Avro's JSON, which has a character for each byte, and {as_text} as text; \
         write a number without quotes, or bytes as {{\"{BYTES_KEY}\":{text}}}, or set console.rest.proxy.decimal.strings"
    )
}
