//! [`Filter`]: the condition of a search. It is data and no script, and takes time in proportion to the record.

use std::borrow::Cow;

use memchr::memmem::Finder;
use ottla_records::Excerpt;
use regex_automata::Input;
use regex_automata::dfa::{Automaton, StartKind, dense};
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;
use schemars::JsonSchema;
use serde::Deserialize;

use super::Decoded;
use super::document::Document;
use super::json_path::JsonPath;
use crate::text::escapes;

/// The longest text of a filter, in bytes.
const TEXT_BYTES_MAX: usize = 4096;

/// The most memory of a regular expression, and of each step that compiles it.
const REGEX_BYTES_MAX: usize = 2 << 20;

/// The syntax of a filter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FilterKind {
    /// A text that the key, the value or a header contains. Case matters.
    #[default]
    Text,
    /// A regular expression that matches a part of the key, the value or a header. It has RE2's syntax, with ASCII classes.
    Regex,
    /// A path into a JSON value, and optionally a comparison: `$.items[*].price >= 10`.
    JsonPath,
}

/// The condition of a search.
#[derive(Debug)]
pub struct Filter(Matcher);

#[derive(Debug)]
enum Matcher {
    /// The text as it was typed, and with its JSON escapes decoded if it has any.
    Text(Box<Finder<'static>>, Option<Box<Finder<'static>>>),
    Regex(Box<dense::DFA<Vec<u32>>>),
    JsonPath(JsonPath),
}

/// The reason why a text is no filter.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidFilter(String);

impl Filter {
    /// Compiles `text`, which may take a tenth of a second.
    pub fn new(kind: FilterKind, text: &str) -> Result<Filter, InvalidFilter> {
        let matcher = match kind {
            _ if text.len() > TEXT_BYTES_MAX => Err(format!("a search has at most {TEXT_BYTES_MAX} bytes")),
            FilterKind::Text => {
                let finder = |text: &[u8]| Box::new(Finder::new(text).into_owned());
                let decoded = text.contains('\\').then(|| finder(&escapes::decode(text.as_bytes())));
                Ok(Matcher::Text(finder(text.as_bytes()), decoded))
            }
            FilterKind::Regex => compile(text).map(|table| Matcher::Regex(Box::new(table))),
            FilterKind::JsonPath => text.parse().map(Matcher::JsonPath),
        };
        matcher.map(Filter).map_err(InvalidFilter)
    }

    /// Tests `record` as it is stored, and with the JSON of its `decoded` key and value. A path is looked up in `document`.
    pub(super) fn matches<'a>(
        &self,
        record: &Excerpt<'_>,
        decoded: &[Option<Decoded>; 2],
        document: impl FnOnce() -> &'a Document<'a>,
    ) -> bool {
        let [key_json, value_json] = decoded.each_ref().map(|it| Some(&it.as_ref()?.json.as_ref().ok()?.bytes[..]));
        let headers = record.headers.iter().flat_map(|(key, value)| [key].into_iter().chain(value));
        let stored = record.value.iter().chain(&record.key).chain(headers).map(|field| field.bytes);
        let mut fields = stored.chain(value_json).chain(key_json);
        match &self.0 {
            Matcher::Text(typed, decoded) => fields.any(|field| {
                holds_in_any_spelling(field, |bytes| typed.find(bytes).is_some())
                    || decoded.as_ref().is_some_and(|text| {
                        escapes::looks_like_json(field) && text.find(&escapes::decode(field)).is_some()
                    })
            }),
            Matcher::Regex(table) => {
                let is_match =
                    |bytes: &[u8]| matches!(table.try_search_fwd(&Input::new(bytes).earliest(true)), Ok(Some(_)));
                fields.any(|field| holds_in_any_spelling(field, is_match))
            }
            Matcher::JsonPath(path) => document().matches(path),
        }
    }
}

/// Tests `field` as it is stored, and JSON also with its escapes decoded.
fn holds_in_any_spelling(field: &[u8], holds: impl Fn(&[u8]) -> bool) -> bool {
    holds(field)
        || escapes::looks_like_json(field) && matches!(escapes::decode(field), Cow::Owned(text) if holds(&text))
}

fn compile(expression: &str) -> Result<dense::DFA<Vec<u32>>, String> {
    let (syntax, limit) = (syntax::Config::new().unicode(false).utf8(false), Some(REGEX_BYTES_MAX));
    // The last line of the error has the cause; those before draw the expression.
    let cause = |error: String| error.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned();
    syntax::parse_with(expression, &syntax)
        .map_err(|error| format!("invalid regular expression: {}", cause(error.to_string())))?;
    dense::Builder::new()
        .syntax(syntax)
        .thompson(thompson::Config::new().utf8(false).nfa_size_limit(limit))
        .configure(
            dense::Config::new().start_kind(StartKind::Unanchored).dfa_size_limit(limit).determinize_size_limit(limit),
        )
        .build(expression)
        .map_err(|_| "the regular expression is too complex: use fewer or shorter counted repetitions".to_owned())
}

#[cfg(test)]
mod tests {
    use ottla_base::{Offset, Timestamp};
    use ottla_records::Field;

    use super::*;

    fn matches(kind: FilterKind, text: &str) -> bool {
        matches_value(kind, text, b"\xff Gr\xc3\xbc\xc3\x9fe")
    }

    fn matches_value(kind: FilterKind, text: &str, value: &'static [u8]) -> bool {
        let field = |bytes: &'static [u8]| Field { bytes, len: bytes.len(), position: 0 };
        let record = Excerpt {
            offset: Offset(0),
            timestamp: Timestamp(0),
            key: Some(field(b"user-42")),
            value: Some(field(value)),
            headers: vec![(field(b"trace"), Some(field(b"abc")))],
            is_whole: true,
        };
        let document = Document::new(&record, None, &Default::default());
        Filter::new(kind, text).unwrap().matches(&record, &[None, None], || &document)
    }

    #[test]
    fn text_and_regex_look_at_key_value_and_headers() {
        assert!(["er-4", "Grüße", "trace", "bc"].iter().all(|text| matches(FilterKind::Text, text)));
        assert!([r"^user-\d+$", "(?i)gRüße", r"\babc\b"].iter().all(|text| matches(FilterKind::Regex, text)));
        assert!(!matches(FilterKind::Text, "USER") && !matches(FilterKind::Regex, "^ser"));
    }

    #[test]
    fn a_bad_expression_is_rejected_in_one_line() {
        let error = |text| Filter::new(FilterKind::Regex, text).unwrap_err().to_string();
        assert_eq!(error("a("), "invalid regular expression: unclosed group");
        assert!(error("(a{1000}){1000}").contains("too complex"));
    }

    #[test]
    fn json_matches_however_it_is_escaped() {
        for json in [r#"{"a": "Müller/😀 \"x\""}"#, r#"{"a": "M\u00FCller\/\ud83d\ude00 \u0022x\u0022"}"#] {
            for text in ["Müller/😀", r"M\u00fcller\/", r#""x""#, r#"\"x\""#] {
                assert!(matches_value(FilterKind::Text, text, json.as_bytes()), "{text} in {json}");
            }
            assert!(matches_value(FilterKind::Regex, "Mül+er/", json.as_bytes()), "{json}");
        }
        assert!(!matches_value(FilterKind::Text, "ü", br#""\\u00fc""#));
        assert!(!matches_value(FilterKind::Regex, r"\n", br"C:\new"));
    }
}
