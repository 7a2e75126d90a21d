//! Hostile bytes as text. Invalid UTF-8, control characters and characters that hide or reorder others are shown as escapes.

use std::fmt::Write as _;

use maud::{Html, Output, ToHtml, html};

/// The most characters of a name in a list.
const NAME_CHARS_MAX: usize = 120;

/// `bytes` on one line.
pub(crate) fn line(bytes: impl AsRef<[u8]>) -> Html {
    Escaped { bytes: bytes.as_ref(), keeps_lines: false }.to_html()
}

/// `bytes` with their line breaks and tabs.
pub(crate) fn block(bytes: impl AsRef<[u8]>) -> Html {
    Escaped { bytes: bytes.as_ref(), keeps_lines: true }.to_html()
}

/// A name that a client has chosen, which may be empty, long, or written from right to left.
pub(crate) fn name(name: &str) -> Html {
    let (shown, is_cut) =
        name.char_indices().nth(NAME_CHARS_MAX).map_or((name, false), |(end, _)| (&name[..end], true));
    html! { @if name.is_empty() { span.faint { "(empty)" } } @else { bdi { (line(shown)) @if is_cut { "…" } } } }
}

struct Escaped<'a> {
    bytes: &'a [u8],
    keeps_lines: bool,
}

impl ToHtml for Escaped<'_> {
    fn append_html_to(&self, out: &mut Output) {
        // Escapes that follow each other share one element.
        let mut escapes = String::new();
        let flush = |escapes: &mut String, out: &mut Output| {
            if !escapes.is_empty() {
                out.push(html! { span.escape { (std::mem::take(escapes)) } });
            }
        };

        for chunk in self.bytes.utf8_chunks() {
            for character in chunk.valid().chars() {
                if is_hidden(character) && !(self.keeps_lines && matches!(character, '\n' | '\t')) {
                    escapes.extend(character.escape_default());
                } else {
                    flush(&mut escapes, out);
                    out.push(&*character.encode_utf8(&mut [0; 4]));
                }
            }
            chunk.invalid().iter().for_each(|byte| write!(escapes, "\\x{byte:02x}").expect("a string takes all"));
        }
        flush(&mut escapes, out);
    }
}

/// The joiners U+200C and U+200D stay, because scripts and emoji need them.
fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn markup_is_text_and_the_invisible_is_shown() {
        let shown = line(b"<b>\"Zo\xc3\xab\"\n\0\xff\xe2\x80\xae&").into_string();
        assert_eq!(shown, r#"&lt;b&gt;&quot;Zoë&quot;<span class="escape">\n\u{0}\xff\u{202e}</span>&amp;"#);
        assert_eq!(block("a\n\tb\r").into_string(), "a\n\tb<span class=\"escape\">\\r</span>");
    }

    proptest! {
        #[test]
        fn no_bytes_make_markup_or_a_line_break(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let shown = line(&bytes).into_string().replace("<span class=\"escape\">", "").replace("</span>", "");
            prop_assert!(!shown.contains(['<', '>', '"']) && !shown.contains(char::is_control));
        }
    }
}
