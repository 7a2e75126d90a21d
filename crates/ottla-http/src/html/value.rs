//! A key or a value as text, as indented JSON, or as a hex dump.

use maud::{Html, html};
use ottla_admin::records::Part;
use ottla_admin::text::{escapes, size};
use serde::Deserialize;

use super::text;
use crate::json;
use crate::records::json::as_text;

/// The most bytes of a field in a list.
const PREVIEW_BYTES: usize = 300;

/// The most bytes of a hex dump.
const HEX_BYTES_MAX: usize = 64 << 10;

/// The longest JSON that gets colours, whose markup can be twenty times as long.
const COLOURED_BYTES_MAX: usize = 32 << 10;

/// A way to show bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum View {
    Text,
    Json,
    Hex,
}

impl View {
    /// Each view with its value in a query and its label.
    pub(crate) const ALL: [(View, &str, &str); 3] =
        [(View::Text, "text", "Text"), (View::Json, "json", "JSON"), (View::Hex, "hex", "Hex")];

    /// The view that suits `part`.
    pub(crate) fn of(part: &Part) -> View {
        match as_text(part) {
            Some(text) if text.trim_start().starts_with(['{', '[']) && json::is_valid(text) => View::Json,
            Some(text) if !text.contains('\0') => View::Text,
            _ => View::Hex,
        }
    }
}

/// The start of a field on one line.
pub(crate) fn preview(part: Option<&Part>, view: Option<View>) -> Html {
    let Some(part) = part else { return html! { span.faint { "null" } } };
    let is_hex = view == Some(View::Hex);
    let limit = if is_hex { PREVIEW_BYTES / 3 } else { PREVIEW_BYTES };
    let shown = match as_text(part).filter(|_| !is_hex) {
        Some(text) => &text.as_bytes()[..text.floor_char_boundary(limit)],
        None => &part.bytes[..part.bytes.len().min(limit)],
    };
    html! {
        @if part.len == 0 { span.faint { "(empty)" } } @else if is_hex { (hex(shown)) } @else { bdi { (text::line(readable(shown, view))) } }
        @if shown.len() < part.len { "…" }
    }
}

/// All that was read of a field. JSON that is not valid is shown as text.
pub(crate) fn full(part: Option<&Part>, chosen: Option<View>) -> Html {
    let Some(part) = part else { return html! { p.faint { "null" } } };
    let view = chosen.unwrap_or_else(|| View::of(part));
    let indentable = as_text(part)
        .filter(|text| view == View::Json && json::is_valid(text) && json::depth(text) <= json::INDENT_MAX);
    let shown = if view == View::Hex { &part.bytes[..part.bytes.len().min(HEX_BYTES_MAX)] } else { &part.bytes };
    html! {
        pre.hex[view == View::Hex] tabindex="0" {
            code {
                @if let Some(text) = indentable { (indented(text)) }
                @else if view == View::Hex { (text::block(hex_dump(shown))) }
                @else { (text::block(readable(shown, chosen))) }
            }
        }
        @if shown.len() < part.len { p.faint { "These are the first " (size(shown.len() as u64)) " of " (size(part.len as u64)) "." } }
    }
}

/// Removes needless escapes from JSON, which may be truncated, unless the user has chosen to see the stored text.
fn readable(bytes: &[u8], chosen: Option<View>) -> Vec<u8> {
    let json = str::from_utf8(bytes).ok().filter(|_| chosen != Some(View::Text) && escapes::looks_like_json(bytes));
    json.map_or_else(|| bytes.to_vec(), |json| escapes::normalize(json).into_bytes())
}

/// Valid JSON, indented.
pub(crate) fn indented(text: &str) -> Html {
    Html::from_already_escaped(json::indent(text, |out, token, is_name| {
        let class = match token.starts_with('"') {
            true if is_name => "name",
            true => "string",
            false => "literal",
        };
        let token = text::line(escapes::normalize(token));
        let is_coloured = text.len() <= COLOURED_BYTES_MAX;
        out.push_str(&html! { @if is_coloured { span class=(class) { (token) } } @else { (token) } }.into_string());
    }))
}

fn hex(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).join(" ")
}

fn hex_dump(bytes: &[u8]) -> String {
    let line = |(index, bytes): (usize, &[u8])| {
        let printable =
            bytes.iter().map(|byte| if byte.is_ascii_graphic() || *byte == b' ' { char::from(*byte) } else { '.' });
        format!("{:08x}  {:47}  {}\n", index * 16, hex(bytes), String::from_iter(printable))
    };
    bytes.chunks(16).enumerate().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text of `markup`, which has no entities but for quotes.
    fn text_of(markup: Html) -> String {
        markup.into_string().split(['<', '>']).step_by(2).collect::<String>().replace("&quot;", "\"")
    }

    #[test]
    fn json_is_indented_with_all_its_digits() {
        let shown = text_of(indented(r#"{"id":12345678901234567890123,"a":[],"b":[1.10,{"c":null}]}"#));
        assert_eq!(
            shown,
            "{\n  \"id\": 12345678901234567890123,\n  \"a\": [],\n  \"b\": [\n    1.10,\n    {\n      \"c\": null\n    }\n  ]\n}"
        );
    }

    #[test]
    fn long_json_is_indented_without_markup() {
        let json = format!("[{}1]", "1,".repeat(100_000));
        assert!(indented(&json).into_string() == format!("[\n{}  1\n]", "  1,\n".repeat(100_000)));
    }

    #[test]
    fn the_view_follows_the_content() {
        let view = |bytes: &'static [u8]| View::of(&bytes::Bytes::from_static(bytes).into());
        assert_eq!(
            [view(b" {\"a\": 1}"), view(b"{oops"), view(b"\xff"), view(b"\0\0\0\x01")],
            [View::Json, View::Text, View::Hex, View::Hex]
        );
        assert_eq!(hex_dump(b"hi\xff"), format!("00000000  68 69 ff{}hi.\n", " ".repeat(41)));
    }

    #[test]
    fn only_the_text_view_shows_needless_escapes() {
        for json in [r#"["M\u00fcller \u003cb"]"#, r#""M\u00fcller \u003cb""#, r#"{"M\u00fcller \u003cb"#] {
            let part = Part::from(bytes::Bytes::from(json));
            for show in [preview, full] {
                assert!(text_of(show(Some(&part), None)).contains("Müller &lt;b"), "{json}");
                assert_eq!(text_of(show(Some(&part), Some(View::Text))), json);
            }
        }
    }
}
