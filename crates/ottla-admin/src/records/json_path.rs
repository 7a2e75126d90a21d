//! [`JsonPath`]: a path into a JSON value, with an optional comparison.
//!
//! ```text
//! $.user.id == 42      $.items[*].sku != "a-1"      $["first name"]      $.total >= 9.5
//! ```
//!
//! The value is not parsed into a tree, so memory does not grow with it, and numbers keep all their digits.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::number::Number;
use crate::text::escapes;

/// The most steps of a path. The value is read once for each.
const STEPS_MAX: usize = 16;

/// The operators, each with the orderings for which it holds. Longer ones come first.
const OPERATORS: [(&str, &[Ordering]); 7] = [
    ("==", &[Ordering::Equal]),
    ("!=", &[Ordering::Less, Ordering::Greater]),
    ("<=", &[Ordering::Less, Ordering::Equal]),
    (">=", &[Ordering::Greater, Ordering::Equal]),
    ("=", &[Ordering::Equal]),
    ("<", &[Ordering::Less]),
    (">", &[Ordering::Greater]),
];

/// A condition on a JSON value. Without a comparison, it holds if the path exists.
#[derive(Debug)]
pub(super) struct JsonPath {
    steps: Vec<Step>,
    comparison: Option<(&'static str, &'static [Ordering], Scalar)>,
}

#[derive(Debug, PartialEq)]
enum Step {
    Member(Vec<u8>),
    Element(usize),
    /// Any member or element.
    Any,
}

#[derive(Debug)]
enum Scalar {
    Number(Number),
    Text(Vec<u8>),
    /// `true`, `false` or `null`.
    Word(&'static str),
}

impl JsonPath {
    /// Returns false also if `value` is no JSON.
    pub(super) fn matches(&self, value: &[u8]) -> bool {
        let value = value.strip_prefix("\u{feff}".as_bytes()).unwrap_or(value);
        serde_json::from_slice(value).is_ok_and(|value| self.holds_at(&self.steps, value))
    }

    fn holds_at(&self, steps: &[Step], value: &RawValue) -> bool {
        if let Some((step, rest)) = steps.split_first() {
            return Children { path: self, step, rest }.deserialize(value).unwrap_or(false);
        }
        let Some((operator, orderings, expected)) = &self.comparison else { return true };
        match Scalar::read(value.get()).and_then(|found| found.compare(expected)) {
            Some(ordering) => orderings.contains(&ordering),
            None => *operator == "!=",
        }
    }
}

/// Finds out if the `rest` of a path holds for a child that `step` selects.
struct Children<'a> {
    path: &'a JsonPath,
    step: &'a Step,
    rest: &'a [Step],
}

impl<'de> DeserializeSeed<'de> for Children<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<bool, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Children<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<bool, A::Error> {
        let mut holds = false;
        while let Some(name) = members.next_key::<&RawValue>()? {
            match !holds && (*self.step == Step::Any || *self.step == Step::Member(content(name))) {
                true => holds = self.path.holds_at(self.rest, members.next_value()?),
                false => drop(members.next_value::<IgnoredAny>()?),
            }
        }
        Ok(holds)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<bool, A::Error> {
        let (mut holds, mut index) = (false, 0);
        while let Some(element) = elements.next_element()? {
            let is_selected = *self.step == Step::Any || *self.step == Step::Element(index);
            holds = holds || (is_selected && self.path.holds_at(self.rest, element));
            index += 1;
        }
        Ok(holds)
    }
}

impl Scalar {
    fn read(json: &str) -> Option<Scalar> {
        if json.starts_with('"') {
            return serde_json::from_str(json).ok().map(content).map(Scalar::Text);
        }
        let word = ["true", "false", "null"].into_iter().find(|word| *word == json).map(Scalar::Word);
        word.or_else(|| Number::parse(json).map(Scalar::Number))
    }

    /// Returns `None` for values of different types.
    fn compare(&self, other: &Scalar) -> Option<Ordering> {
        match (self, other) {
            (Scalar::Number(one), Scalar::Number(other)) => Some(one.cmp(other)),
            (Scalar::Text(one), Scalar::Text(other)) => Some(one.cmp(other)),
            (Scalar::Word(one), Scalar::Word(other)) => (one == other).then_some(Ordering::Equal),
            _ => None,
        }
    }
}

/// The text of a JSON string. Reading it as a `String` would fail at half a surrogate pair.
fn content(string: &RawValue) -> Vec<u8> {
    let quoted = string.get().as_bytes();
    escapes::decode(&quoted[1..quoted.len() - 1]).into_owned()
}

/// A text of the path that is no JSON string. `\u00fc` is decoded, but `C:\new` keeps its backslash.
fn unquoted(text: &str) -> Vec<u8> {
    escapes::normalize(text).into_bytes()
}

impl FromStr for JsonPath {
    type Err = String;

    fn from_str(text: &str) -> Result<JsonPath, String> {
        parse(text.trim()).ok_or_else(|| {
            format!(
                "invalid JSON path: write up to {STEPS_MAX} steps and optionally a comparison, as in $.user.id == 42, $.items[*].sku != \
                 \"a-1\" or $[\"first name\"]"
            )
        })
    }
}

fn parse(text: &str) -> Option<JsonPath> {
    // People leave out the root.
    let rooted = text.strip_prefix('$').map_or_else(|| format!(".{}", text.trim_start_matches('.')), str::to_owned);
    let (mut steps, mut rest) = (Vec::new(), rooted.as_str());
    while rest.starts_with(['.', '[']) && steps.len() < STEPS_MAX {
        let (step, after) = parse_step(rest)?;
        steps.push(step);
        rest = after;
    }
    let rest = rest.trim();
    if rest.is_empty() {
        return Some(JsonPath { steps, comparison: None });
    }
    let (operator, orderings) = OPERATORS.into_iter().find(|(operator, _)| rest.starts_with(operator))?;
    let literal = rest[operator.len()..].trim();
    let single_quoted = literal.strip_prefix('\'').and_then(|text| text.strip_suffix('\''));
    let expected = single_quoted.map(|text| Scalar::Text(unquoted(text))).or_else(|| Scalar::read(literal))?;
    Some(JsonPath { steps, comparison: Some((operator, orderings, expected)) })
}

/// Splits the first step from `text`.
fn parse_step(text: &str) -> Option<(Step, &str)> {
    if let Some(text) = text.strip_prefix('.') {
        let end = text.find(|c: char| c.is_whitespace() || ".[=!<>".contains(c)).unwrap_or(text.len());
        return match text.split_at(end) {
            ("", _) => None,
            ("*", rest) => Some((Step::Any, rest)),
            (name, rest) => Some((Step::Member(unquoted(name)), rest)),
        };
    }
    let text = text.strip_prefix('[')?;
    if text.starts_with('"')
        && let Some(Ok(name)) = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>().next()
        && let Some(rest) = text[name.get().len()..].strip_prefix(']')
    {
        return Some((Step::Member(content(name)), rest));
    }
    if let Some(quote) = text.chars().next().filter(|c| matches!(c, '"' | '\'')) {
        let (name, rest) = text[1..].split_once(&format!("{quote}]"))?;
        return Some((Step::Member(unquoted(name)), rest));
    }
    let (index, rest) = text.split_once(']')?;
    Some((if index == "*" { Step::Any } else { Step::Element(index.parse().ok()?) }, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"id": 9007199254740993, "first name": "Zo\u00eb", "paid": true, "note": null,
        "items": [{"sku": "a-1", "price": 9.5}, {"sku": "b-2", "price": 20}]}"#;

    fn holds(path: &str) -> bool {
        path.parse::<JsonPath>().unwrap().matches(ORDER.as_bytes())
    }

    #[test]
    fn paths_select_and_compare() {
        for path in [
            "$.id == 9007199254740993",
            "id>5",
            "$['first name'] = 'Zoë'",
            "$.paid == true",
            "$.note",
            "$.note != 1",
            "$.items[1].sku == \"b-2\"",
            "$.items[*].price >= 19.5",
            "$.*[0].price < 10",
        ] {
            assert!(holds(path), "{path}");
        }
        for path in [
            "$.id == 9007199254740992",
            "$.missing != 1",
            "$.items[2]",
            "$.items[0].price > 10",
            "$.id.x",
            "$.id < 'a'",
        ] {
            assert!(!holds(path), "{path}");
        }
    }

    #[test]
    fn malformed_paths_are_rejected() {
        for wrong in ["", "$.", "$..a", "$[x]", "$['a", "$.a == b", "$.a ~ 1", "$.a == {}", &".a".repeat(17)] {
            assert!(wrong.parse::<JsonPath>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn values_that_are_no_json_or_deeply_nested_do_no_harm() {
        let path: JsonPath = "$[0][0]".parse().unwrap();
        assert!(!path.matches(b"\xff[[1]]") && !path.matches(&[b'['; 100_000]));
        assert!(path.matches(&[[b'['; 100_000], [b']'; 100_000]].concat()));
    }

    #[test]
    fn names_and_values_match_however_they_are_escaped() {
        for json in [
            r#"{"ü": "/😀", "\"]": "C:\\new"}"#,
            r#"{"\ud83d": 0, "\u00FC": "\/\ud83d\ude00", "\u0022]": "C:\u005cnew"}"#,
        ] {
            for path in [
                "ü == '/😀'",
                r#"$["\u00fc"] == "\/\uD83D\uDE00""#,
                r"$['\u00fc'] == '\/😀'",
                r#"$["\"]"] == 'C:\new'"#,
            ] {
                assert!(path.parse::<JsonPath>().unwrap().matches(json.as_bytes()), "{path} in {json}");
            }
        }
    }
}
