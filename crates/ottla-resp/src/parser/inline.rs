//! The words of an inline request, as people type them into telnet.
//!
//! Blanks separate words. Within double quotes, a backslash begins one of C's escapes or `\xHH`. Within single quotes, only `\'` is
//! special.

use bytes::Bytes;

/// The words of `line`; `None` if a quote is not closed, or is not followed by a blank.
pub(super) fn split(mut line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    loop {
        line = line.trim_ascii_start();
        if line.is_empty() {
            return Some(words);
        }
        let bare_len = line.iter().take_while(|byte| !byte.is_ascii_whitespace() && !b"\"'".contains(byte)).count();
        let mut word = line[..bare_len].to_vec();
        line = match &line[bare_len..] {
            [quote @ (b'"' | b'\''), rest @ ..] => unquote(*quote, rest, &mut word)?,
            rest => rest,
        };
        words.push(word.into());
    }
}

/// Appends the text before the closing `quote` to `word`, and returns the rest of the line.
fn unquote<'a>(quote: u8, mut text: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let (byte, rest) = match (quote, text) {
            (_, []) => return None,
            (b'"', [b'\\', escaped, rest @ ..]) => unescape(*escaped, rest),
            (b'\'', [b'\\', b'\'', rest @ ..]) => (b'\'', rest),
            (_, [byte, rest @ ..]) if *byte == quote => {
                return rest.first().is_none_or(u8::is_ascii_whitespace).then_some(rest);
            }
            (_, [byte, rest @ ..]) => (*byte, rest),
        };
        word.push(byte);
        text = rest;
    }
}

/// The byte that a backslash and `escaped` stand for, and the text after the escape.
fn unescape(escaped: u8, rest: &[u8]) -> (u8, &[u8]) {
    let digit = |at: usize| char::from(*rest.get(at)?).to_digit(16);
    match (escaped, digit(0).zip(digit(1))) {
        (b'x', Some((high, low))) => ((high * 16 + low) as u8, &rest[2..]),
        (b'n', _) => (b'\n', rest),
        (b'r', _) => (b'\r', rest),
        (b't', _) => (b'\t', rest),
        (b'b', _) => (0x08, rest),
        (b'a', _) => (0x07, rest),
        _ => (escaped, rest),
    }
}
