//! Decoding of a properties file, in the encodings that editors and programs write.
//!
//! A byte-order mark decides between UTF-8 and UTF-16. Without one, the text is UTF-16 if every other byte tends to be zero, else UTF-8.
//! Bytes that are not valid UTF-8 are read as Windows-1252, which extends the Latin-1 in which Java reads these files.

use std::collections::BTreeSet;

const BYTE_ORDER_MARK: char = '\u{feff}';
const UTF16_LITTLE_ENDIAN_MARK: &[u8] = b"\xff\xfe";
const UTF16_BIG_ENDIAN_MARK: &[u8] = b"\xfe\xff";

/// The characters of Windows-1252 for the bytes 0x80 to 0x9f. The five bytes without a character are control characters, as in Latin-1.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}', '\u{90}', '‘', '’',
    '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// The content of a file that is no text, such as an archive or a program.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NotText;

/// A decoded text without byte-order marks.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Text {
    pub(crate) text: String,
    /// The lines, counted from 1, with bytes that are not UTF-8 and were read as Windows-1252.
    pub(crate) guessed_lines: BTreeSet<usize>,
}

/// The text of a file in any of these encodings; `None` if it is no text.
pub fn decode_text(bytes: &[u8]) -> Option<String> {
    Text::decode(bytes).ok().map(|decoded| decoded.text)
}

impl Text {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Text, NotText> {
        let mut decoded = if let Some(rest) = bytes.strip_prefix(UTF16_LITTLE_ENDIAN_MARK) {
            Text::of_utf16(rest, u16::from_le_bytes)
        } else if let Some(rest) = bytes.strip_prefix(UTF16_BIG_ENDIAN_MARK) {
            Text::of_utf16(rest, u16::from_be_bytes)
        } else if zeros(bytes, 1) * 4 > bytes.len() {
            Text::of_utf16(bytes, u16::from_le_bytes)
        } else if zeros(bytes, 0) * 4 > bytes.len() {
            Text::of_utf16(bytes, u16::from_be_bytes)
        } else {
            Text::of_utf8(bytes)
        };
        // Files that were joined have marks in their middle too.
        decoded.text.retain(|c| c != BYTE_ORDER_MARK);
        if decoded.text.contains('\0') { Err(NotText) } else { Ok(decoded) }
    }

    fn of_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Text {
        let (pairs, _odd_byte) = bytes.as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().map(|pair| unit(*pair)).collect();
        Text { text: String::from_utf16_lossy(&units), guessed_lines: BTreeSet::new() }
    }

    fn of_utf8(bytes: &[u8]) -> Text {
        let mut decoded = Text::default();
        let mut line = 1;
        for chunk in bytes.utf8_chunks() {
            line += line_ends(chunk.valid());
            decoded.text.push_str(chunk.valid());
            if !chunk.invalid().is_empty() {
                decoded.guessed_lines.insert(line);
                decoded.text.extend(chunk.invalid().iter().copied().map(windows_1252));
            }
        }
        decoded
    }
}

/// The number of zero bytes at even places (`parity` 0) or odd places (1). In UTF-16 most characters of a properties file have one.
fn zeros(bytes: &[u8], parity: usize) -> usize {
    bytes.iter().skip(parity).step_by(2).filter(|byte| **byte == 0).count()
}

/// The number of `\n`, `\r` and `\r\n` in `text`.
fn line_ends(text: &str) -> usize {
    text.matches(['\n', '\r']).count() - text.matches("\r\n").count()
}

fn windows_1252(byte: u8) -> char {
    match byte {
        0x80..=0x9f => WINDOWS_1252[usize::from(byte - 0x80)],
        other => char::from(other),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const SAMPLE: &str = "# Müller – 5 €\r\nlog.dirs=/srv/Grüße\n";

    fn decoded(bytes: &[u8]) -> String {
        Text::decode(bytes).unwrap().text
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn utf8_and_utf16_are_read_with_and_without_a_byte_order_mark() {
        for text in [SAMPLE, "\u{feff}a=1", "a=1", "a", ""] {
            let expected = text.trim_start_matches('\u{feff}');
            assert_eq!(decoded(text.as_bytes()), expected);
            assert_eq!(decoded(&utf16(text, u16::to_le_bytes)), expected);
            assert_eq!(decoded(&utf16(text, u16::to_be_bytes)), expected);
        }
    }

    #[test]
    fn bytes_that_are_not_utf8_are_windows_1252_and_their_lines_are_known() {
        let read = Text::decode(b"# 5 \x80\r\na=gr\xfcn\rb=1\nc=\xc3\xbc \xfc").unwrap();
        assert_eq!(read.text, "# 5 €\r\na=grün\rb=1\nc=ü ü");
        assert_eq!(read.guessed_lines, BTreeSet::from([1, 2, 4]));
        assert_eq!(Text::decode(SAMPLE.as_bytes()).unwrap().guessed_lines, BTreeSet::new());
    }

    #[test]
    fn a_file_with_zero_bytes_is_no_text() {
        assert_eq!(Text::decode(b"\x7fELF\x02\x01\x01\0 and so on, much of it"), Err(NotText));
    }

    proptest! {
        #[test]
        fn any_bytes_are_text_or_not(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            if let Ok(read) = Text::decode(&bytes) {
                prop_assert!(read.guessed_lines.len() <= bytes.len());
            }
        }
    }
}
