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

use jiff::Timestamp;
use jiff::tz::Offset;
use ottla_schema::Number;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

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

/// The side of a comparison on which a string that holds a number counts as that number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Numerals {
    /// Neither.
    Text,
    /// Redis has only strings.
    InValue,
    /// People type the decimals of a schema in quotes, and Protobuf's JSON prints 64 bits that way.
    InPath,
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
    /// A text of the path that is a timestamp too.
    Time(Timestamp, Vec<u8>),
    /// `true`, `false` or `null`.
    Word(&'static str),
}

impl JsonPath {
    pub(super) fn has_comparison(&self) -> bool {
        self.comparison.is_some()
    }

    /// Returns false also if `value` is no JSON.
    pub(super) fn matches(&self, value: &[u8], numerals: Numerals) -> bool {
        let Some((operator, orderings, expected)) = &self.comparison else { return self.first(value).is_some() };
        let holds = |json: &str| match Scalar::read(json).and_then(|found| found.compare(expected, numerals)) {
            Some(ordering) => orderings.contains(&ordering),
            None => *operator == "!=",
        };
        self.find(value, &holds).is_some()
    }

    /// The JSON of the first thing that the steps select.
    pub(super) fn first<'de>(&self, value: &'de [u8]) -> Option<&'de str> {
        self.find(value, &|_| true)
    }

    fn find<'de>(&self, value: &'de [u8], holds: &dyn Fn(&str) -> bool) -> Option<&'de str> {
        let value = value.strip_prefix("\u{feff}".as_bytes()).unwrap_or(value);
        find_at(&self.steps, serde_json::from_slice(value).ok()?, holds)
    }
}

fn find_at<'de>(steps: &[Step], value: &'de RawValue, holds: &dyn Fn(&str) -> bool) -> Option<&'de str> {
    match steps.split_first() {
        Some((step, rest)) => Children { step, rest, holds }.deserialize(value).ok()?,
        None => Some(value.get()).filter(|json| holds(json)),
    }
}

/// Follows the `rest` of a path in the children that `step` selects, up to the first value that `holds`.
struct Children<'a> {
    step: &'a Step,
    rest: &'a [Step],
    holds: &'a dyn Fn(&str) -> bool,
}

impl<'de> DeserializeSeed<'de> for Children<'_> {
    type Value = Option<&'de str>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Children<'_> {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(name) = members.next_key::<&RawValue>()? {
            match found.is_none() && (*self.step == Step::Any || *self.step == Step::Member(content(name))) {
                true => found = find_at(self.rest, members.next_value()?, self.holds),
                false => drop(members.next_value::<IgnoredAny>()?),
            }
        }
        Ok(found)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        let mut index = 0;
        while let Some(element) = elements.next_element()? {
            if found.is_none() && (*self.step == Step::Any || *self.step == Step::Element(index)) {
                found = find_at(self.rest, element, self.holds);
            }
            index += 1;
        }
        Ok(found)
    }
}

impl Scalar {
    fn read(json: &str) -> Option<Scalar> {
        if json.starts_with('"') {
            return serde_json::from_str(json).ok().map(content).map(Scalar::Text);
        }
        let word = ["true", "false", "null"].into_iter().find(|word| *word == json).map(Scalar::Word);
        word.or_else(|| Number::parse_decimal(json).map(Scalar::Number))
    }

    /// Timestamps do not sort as text: they differ in their offsets, and in the digits of their fractions.
    fn or_time(self) -> Scalar {
        let Scalar::Text(text) = self else { return self };
        match as_time(&text) {
            Some(time) => Scalar::Time(time, text),
            None => Scalar::Text(text),
        }
    }

    /// Compares a value with the `expected` one of the path. Returns `None` for different types.
    fn compare(&self, expected: &Scalar, numerals: Numerals) -> Option<Ordering> {
        let as_number = |text| Number::parse_decimal(str::from_utf8(text).ok()?);
        match (self, expected, numerals) {
            (Scalar::Number(found), Scalar::Number(expected), _) => Some(found.cmp(expected)),
            (Scalar::Text(found), Scalar::Number(expected), Numerals::InValue) => Some(as_number(found)?.cmp(expected)),
            (Scalar::Number(found), Scalar::Text(expected), Numerals::InPath) => Some(found.cmp(&as_number(expected)?)),
            (Scalar::Text(found), Scalar::Text(expected), _) => Some(found.cmp(expected)),
            (Scalar::Text(found), Scalar::Time(time, text), _) => {
                Some(as_time(found).map_or_else(|| found.cmp(text), |found| found.cmp(time)))
            }
            (Scalar::Word(found), Scalar::Word(expected), _) => (found == expected).then_some(Ordering::Equal),
            _ => None,
        }
    }
}

/// A time without an offset is in UTC, as the console shows it.
fn as_time(text: &[u8]) -> Option<Timestamp> {
    let text = str::from_utf8(text).ok().filter(|text| text.contains(':'))?;
    text.parse().ok().or_else(|| Offset::UTC.to_timestamp(text.parse().ok()?).ok())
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
    let rooted = match text.strip_prefix('$') {
        Some(steps) => steps.to_owned(),
        None if text.starts_with('[') => text.to_owned(),
        None => format!(".{}", text.trim_start_matches('.')),
    };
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
    Some(JsonPath { steps, comparison: Some((operator, orderings, expected.or_time())) })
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
        path.parse::<JsonPath>().unwrap().matches(ORDER.as_bytes(), Numerals::Text)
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
    fn a_numeral_is_a_number_only_on_the_side_that_has_no_others() {
        let holds =
            |path: &str, numerals| path.parse::<JsonPath>().unwrap().matches(br#"{"s":"9.50","n":9.5}"#, numerals);
        let all = [Numerals::Text, Numerals::InValue, Numerals::InPath];
        assert_eq!(all.map(|numerals| holds("s < 10", numerals)), [false, true, false]);
        assert_eq!(all.map(|numerals| holds("n == '9.50'", numerals)), [false, false, true]);
    }

    #[test]
    fn timestamps_compare_as_times() {
        for path in [
            "$ > '2025-01-31T23:59:00Z'",
            "$ == '2025-02-01T00:59:00.5+01:00'",
            "$ > '2025-01'",
            "$ < '2025-01-31 23:59:30'",
        ] {
            assert!(
                path.parse::<JsonPath>().unwrap().matches(br#""2025-01-31T23:59:00.500Z""#, Numerals::Text),
                "{path}"
            );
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
        assert!(!path.matches(b"\xff[[1]]", Numerals::Text) && !path.matches(&[b'['; 100_000], Numerals::Text));
        assert!(path.matches(&[[b'['; 100_000], [b']'; 100_000]].concat(), Numerals::Text));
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
                assert!(path.parse::<JsonPath>().unwrap().matches(json.as_bytes(), Numerals::Text), "{path} in {json}");
            }
        }
    }
}
