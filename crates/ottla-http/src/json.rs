//! JSON as text. Values are never parsed into numbers, so all their digits stay.

use ottla_schema::string_len;
use serde::Serialize;
use serde::de::IgnoredAny;

/// The deepest nesting of a request's body.
pub(crate) const DEPTH_MAX: usize = 128;

/// The deepest indentation. More would multiply the size of deep JSON.
pub(crate) const INDENT_MAX: usize = 24;

/// `value` as JSON, with a line break at the end.
pub(crate) fn to_line(value: &impl Serialize) -> Vec<u8> {
    let mut line = Vec::with_capacity(128);
    append_line(&mut line, value);
    line
}

/// The same, at the end of `lines`.
pub(crate) fn append_line(lines: &mut Vec<u8>, value: &impl Serialize) {
    serde_json::to_writer(&mut *lines, value).expect("results have only texts as keys");
    lines.push(b'\n');
}

/// Returns true if `text` is one JSON value.
pub(crate) fn is_valid(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// The strings, numbers, words and punctuation of `text`, without the white space between them. It need not be valid.
pub(crate) fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        text = text.trim_ascii_start();
        let bytes = text.as_bytes();
        let is_delimiter = |byte: &u8| b"{}[],:\"".contains(byte) || byte.is_ascii_whitespace();
        let len = match bytes.first()? {
            b'"' => string_len(bytes),
            first if is_delimiter(first) => 1,
            _ => bytes.iter().position(is_delimiter).unwrap_or(bytes.len()),
        };
        let token;
        (token, text) = text.split_at(len);
        Some(token)
    })
}

/// Valid JSON with a line for each member and element. `write` appends a string, a number or a word, and gets true for a name.
pub(crate) fn indent(text: &str, write: impl Fn(&mut String, &str, bool)) -> String {
    let mut tokens = tokens(text).peekable();
    let mut out = String::new();
    let mut depth = 0;
    let mut previous = "";
    while let Some(token) = tokens.next() {
        let was_opening = matches!(previous, "{" | "[");
        let is_closing = matches!(token, "}" | "]");
        depth = depth + usize::from(was_opening) - usize::from(is_closing);
        if was_opening != is_closing || previous == "," {
            out.push('\n');
            out.push_str(&"  ".repeat(depth.min(INDENT_MAX)));
        }
        match token {
            ":" => out.push_str(": "),
            "{" | "}" | "[" | "]" | "," => out.push_str(token),
            _ => write(&mut out, token, tokens.peek() == Some(&":")),
        }
        previous = token;
    }
    out
}

/// The JSON paths of the first `count_max` fields of an object that are no objects themselves. `text` may be truncated.
pub(crate) fn field_paths(text: &str, count_max: usize) -> Vec<String> {
    const PATH_BYTES_MAX: usize = 200;

    let mut tokens = tokens(text).peekable();
    let mut paths = Vec::new();
    // The path of each open object, or `None` within an array.
    let mut parents: Vec<Option<String>> = Vec::new();
    let mut path = Some(String::new());
    while let Some(token) = tokens.next().filter(|_| paths.len() < count_max) {
        match token {
            "{" => parents.push(path.take()),
            "[" => {
                path = None;
                parents.push(None);
            }
            "}" | "]" => drop(parents.pop()),
            name if tokens.next_if_eq(&":").is_some() => {
                let parent = parents.last().and_then(Option::as_deref);
                path = parent.and_then(|parent| child_path(parent, name)).filter(|it| it.len() <= PATH_BYTES_MAX);
                if tokens.peek() != Some(&"{") {
                    paths.extend(path.take());
                }
            }
            _ => {}
        }
        if parents.is_empty() {
            break;
        }
    }
    paths
}

/// `name` is a JSON string.
fn child_path(parent: &str, name: &str) -> Option<String> {
    let plain: String = serde_json::from_str(name).ok()?;
    let is_word = !plain.is_empty() && plain.chars().all(|it| it.is_alphanumeric() || "_-@".contains(it));
    Some(match (is_word, parent) {
        (true, "") => plain,
        (true, _) => format!("{parent}.{plain}"),
        (false, _) => format!("{parent}[{name}]"),
    })
}

/// The deepest nesting of arrays and objects in `text`.
pub(crate) fn depth(text: &str) -> usize {
    let depths = tokens(text).scan(0_usize, |depth, token| {
        *depth = match token {
            "{" | "[" => *depth + 1,
            "}" | "]" => depth.saturating_sub(1),
            _ => *depth,
        };
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn tokens_keep_digits_and_strings() {
        let text = "{ \"a b\\\"]\" : [ 12345678901234567890123, 1.50e3 ,\n true ] }";
        assert_eq!(String::from_iter(tokens(text)), r#"{"a b\"]":[12345678901234567890123,1.50e3,true]}"#);
        assert_eq!(depth(text), 2);
    }

    #[test]
    fn fields_are_the_leaves_of_nested_objects() {
        let text = r#"{"id": 1, "user": {"first name": "a", "tags": [{"x": 1}], "none": {}}, "z": "cut"#;
        assert_eq!(field_paths(text, 9), ["id", r#"user["first name"]"#, "user.tags", "z"]);
        assert_eq!((field_paths(text, 1).len(), field_paths(r#"[{"a": 1}]"#, 9).len()), (1, 0));
    }

    proptest! {
        #[test]
        fn any_text_loses_nothing_but_white_space(text in r#"[\[\]{}",:\\ a1é]{0,30}"#) {
            prop_assert_eq!(String::from_iter(tokens(&text)).replace(' ', ""), text.replace(' ', ""));
        }
    }
}
