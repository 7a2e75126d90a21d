//! The escapes in JSON's strings. Python writes `ü` as `\u00fc`, PHP `/` as `\/`, and Go `&` as `\u0026`.
//!
//! The text is not parsed, so numbers keep their digits and a truncated record works too. An invalid escape, such as
//! half a surrogate pair, stays as it is.

use std::borrow::Cow;

use memchr::memchr;

/// Returns true if `bytes` begin like a JSON object, array or string.
pub fn looks_like_json(bytes: &[u8]) -> bool {
    // JSON may follow a byte order mark, or the id of its schema in a registry.
    let ([0xef, 0xbb, 0xbf, json @ ..] | [0, _, _, _, _, json @ ..] | json) = bytes;
    matches!(json.trim_ascii_start(), [b'{' | b'[' | b'"', ..])
}

/// The same JSON, with only the escapes that it needs, each in its shortest form.
pub fn normalize(json: &str) -> String {
    let normalized = replace(json.as_bytes(), |out, character| match character {
        '"' | '\\' | ..' ' => {
            let quoted = serde_json::to_vec(&character).expect("a character is a string");
            out.extend_from_slice(&quoted[1..quoted.len() - 1]);
        }
        _ => push(out, character),
    });
    String::from_utf8(normalized.into_owned()).expect("only ASCII was replaced, by whole characters")
}

/// `json` with each escape replaced by its character. It is borrowed if it has no backslash.
pub(crate) fn decode(json: &[u8]) -> Cow<'_, [u8]> {
    replace(json, push)
}

fn push(out: &mut Vec<u8>, character: char) {
    out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
}

fn replace(mut json: &[u8], write: impl Fn(&mut Vec<u8>, char)) -> Cow<'_, [u8]> {
    if memchr(b'\\', json).is_none() {
        return Cow::Borrowed(json);
    }
    let mut out = Vec::with_capacity(json.len());
    while let Some(backslash) = memchr(b'\\', json) {
        out.extend_from_slice(&json[..backslash]);
        let escape = first_escape(&json[backslash..]);
        match escape {
            Some((character, _)) => write(&mut out, character),
            None => out.push(b'\\'),
        }
        json = &json[backslash + escape.map_or(1, |(_, len)| len)..];
    }
    out.extend_from_slice(json);
    Cow::Owned(out)
}

/// The character and the length of the escape at the start of `json`.
fn first_escape(json: &[u8]) -> Option<(char, usize)> {
    let character = match json.get(1)? {
        b'u' => {
            let character = char::decode_utf16(json.as_chunks().0.iter().map_while(code_unit)).next()?.ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        itself @ (b'"' | b'\\' | b'/') => char::from(*itself),
        _ => return None,
    };
    Some((character, 2))
}

fn code_unit(escape: &[u8; 6]) -> Option<u16> {
    let digits = escape.strip_prefix(b"\\u")?;
    digits.iter().try_fold(0, |unit, digit| Some(unit * 16 + char::from(*digit).to_digit(16)? as u16))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_escapes_and_numbers_stay() {
        let kept = r#"[1.10, 12345678901234567890123, "\\u00fc \ud83d\n \ude00 \ü \u+0fc \u00"#;
        assert_eq!(normalize(kept), kept);
        assert_eq!(normalize(r"\ud83d\u00fc\/\"), r"\ud83dü/\");
    }

    proptest! {
        #[test]
        fn all_spellings_of_a_string_are_equal(characters: Vec<char>) {
            let text = String::from_iter(characters);
            let shortest = serde_json::to_string(&text).unwrap();
            let escaped = Vec::from_iter(text.encode_utf16().map(|unit| format!("\\u{unit:04X}"))).concat();
            for json in [&format!("\"{escaped}\""), &shortest] {
                assert_eq!(normalize(json), shortest);
                assert_eq!(decode(json.as_bytes()), format!("\"{text}\"").as_bytes());
            }
        }
    }
}
