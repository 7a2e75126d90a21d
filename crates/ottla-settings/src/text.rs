//! Turns the bytes of a file into text: UTF-8, or UTF-16 with its byte order mark.

/// The text of a file, without byte order marks; `None` if it is no text, such as an archive or a program.
///
/// The characters of another encoding become U+FFFD. That is harmless in a comment, and [`check_encoding`] finds it in a value.
pub fn decode_text(bytes: &[u8]) -> Option<String> {
    let (text, ..) = encoding_rs::UTF_8.decode(bytes);
    // Files that were joined have marks in their middle too.
    (!text.contains('\0')).then(|| text.replace('\u{feff}', ""))
}

/// Checks that no character of `value`, a part of a decoded text, was lost. The error has nothing of the value, which may be a secret.
pub fn check_encoding(value: &str) -> Result<(), &'static str> {
    if value.contains(char::REPLACEMENT_CHARACTER) {
        return Err("a value has bytes that are not UTF-8: save the file as UTF-8");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAMPLE: &str = "# Müller – 5 €\r\nlog.dirs=/srv/Grüße\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn utf8_is_read_with_and_without_a_byte_order_mark_and_utf16_with_it() {
        for text in [SAMPLE, "a", ""] {
            let marked = format!("\u{feff}{text}");
            let (little, big) = (utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes));
            for saved in [text.as_bytes(), marked.as_bytes(), &little, &big] {
                assert_eq!(decode_text(saved).as_deref(), Some(text));
            }
            assert_eq!(decode_text(marked.repeat(2).as_bytes()), Some(text.repeat(2)));
        }
    }

    #[test]
    fn another_encoding_is_noticed_only_where_it_differs() {
        let text = decode_text(b"# 5 \x80\na=gr\xc3\xbcn\nb=gr\xfcn").unwrap();
        assert_eq!(Vec::from_iter(text.lines().map(|line| check_encoding(line).is_ok())), [false, true, false]);
    }

    #[test]
    fn a_file_with_zero_bytes_is_no_text() {
        assert_eq!(decode_text(b"\x7fELF\x02\x01\x01\0 and so on, much of it"), None);
        assert_eq!(decode_text(&utf16(SAMPLE, u16::to_le_bytes)), None);
    }
}
