//! [`Json`]: a JSON value that keeps the order of its keys and the digits of its numbers.
//!
//! `serde_json::Value` keeps neither without features that would change the JSON of every other crate. serde_json still
//! parses. The printing is our own, because the hashes of printed values are stored.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::{self, Write};

use serde::de::{self, DeserializeSeed, MapAccess, SeqAccess, Visitor};
use serde_json::{Number, Value};

use crate::Error;
use crate::limits::{DEPTH_MAX, check_memory};

/// A JSON value. It prints without whitespace.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    /// A number as it was written.
    Number(String),
    String(String),
    Array(Vec<Json>),
    /// The members in the order of the text. A repeated key has its first position and its last value.
    Object(Vec<(String, Json)>),
}

/// The size of a JSON text in the things that take memory once it is parsed. Each is an upper bound.
pub(crate) struct Census {
    /// The keys and values.
    pub(crate) tokens: usize,
    /// The arrays and objects.
    containers: usize,
}

/// A text that prints as a JSON string.
pub(crate) struct Quoted<'a>(pub(crate) &'a str);

impl Json {
    /// Parses a value in which at most [`DEPTH_MAX`] arrays and objects are nested.
    pub(crate) fn parse(text: &str) -> Result<Json, Error> {
        let mut parser = serde_json::Deserializer::from_str(text);
        let value = Seed { numbers: &mut Numbers(text), depth: 0 }.deserialize(&mut parser);
        value.and_then(|value| parser.end().map(|()| value)).map_err(|error| Error(format!("invalid JSON: {error}")))
    }

    /// Parses a record, unless that would take too much memory.
    pub(crate) fn parse_record(text: &str) -> Result<Json, Error> {
        let Census { tokens, containers } = Census::of(text);
        check_memory(text.len() + 96 * tokens + 128 * containers)?;
        Json::parse(text)
    }

    /// The same for a record that is needed as a `Value`, whose objects are far larger.
    pub(crate) fn parse_record_to_value(text: &str) -> Result<Value, Error> {
        let Census { tokens, containers } = Census::of(text);
        check_memory(2 * text.len() + 192 * tokens + 640 * containers)?;
        Ok(Json::parse(text)?.to_value(&str::to_owned))
    }

    /// The value of `key`, if this is an object. The search is linear.
    pub(crate) fn get(&self, key: &str) -> Option<&Json> {
        self.as_object()?.iter().find(|(name, _)| name == key).map(|(_, value)| value)
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Json::String(text) = self { Some(text) } else { None }
    }

    pub(crate) fn as_array(&self) -> Option<&[Json]> {
        if let Json::Array(items) = self { Some(items) } else { None }
    }

    pub(crate) fn as_object(&self) -> Option<&[(String, Json)]> {
        if let Json::Object(members) = self { Some(members) } else { None }
    }

    /// Converts it, and each string value by `string`. The parser of `Value` has no bound on depth: under the key
    /// `$serde_json::private::RawValue` it parses a string as JSON again.
    pub(crate) fn to_value(&self, string: &dyn Fn(&str) -> String) -> Value {
        match self {
            Json::Null => Value::Null,
            Json::Bool(value) => Value::Bool(*value),
            Json::Number(text) => number_of(text).map_or(Value::Null, Value::Number),
            Json::String(text) => Value::String(string(text)),
            Json::Array(items) => items.iter().map(|item| item.to_value(string)).collect(),
            Json::Object(all) => all.iter().map(|(key, value)| (key.clone(), value.to_value(string))).collect(),
        }
    }

    /// The same value with the keys of all objects sorted.
    pub(crate) fn sorted(&self) -> Json {
        self.sorted_with(str::to_owned)
    }

    /// Like [`Json::sorted`], and numbers of equal value, such as `10`, `10.0` and `1e1`, have one spelling. **Stored
    /// hashes depend on it, so it never changes.**
    pub(crate) fn canonical(&self) -> Json {
        self.sorted_with(canonical_number)
    }

    fn sorted_with(&self, spell: fn(&str) -> String) -> Json {
        match self {
            Json::Null | Json::Bool(_) | Json::String(_) => self.clone(),
            Json::Number(number) => Json::Number(spell(number)),
            Json::Array(items) => Json::Array(items.iter().map(|item| item.sorted_with(spell)).collect()),
            Json::Object(members) => {
                let mut members: Vec<_> =
                    members.iter().map(|(key, value)| (key.clone(), value.sorted_with(spell))).collect();
                members.sort_by(|a, b| a.0.cmp(&b.0));
                Json::Object(members)
            }
        }
    }
}

impl Census {
    /// Counts without checking the syntax.
    pub(crate) fn of(text: &str) -> Census {
        let (mut separators, mut containers, mut at) = (0, 0, 0);
        while let Some(byte) = text.as_bytes().get(at) {
            separators += usize::from(matches!(byte, b',' | b':'));
            containers += usize::from(matches!(byte, b'[' | b'{'));
            at += if *byte == b'"' { string_len(&text.as_bytes()[at..]) } else { 1 };
        }
        Census { tokens: 1 + separators + containers, containers }
    }
}

/// The length of the string with which `text` begins, with its quotes.
pub fn string_len(text: &[u8]) -> usize {
    let mut at = 1;
    while at < text.len() && text[at] != text[0] {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    text.len().min(at + 1)
}

/// An integer of 64 bits, or else the nearest double. serde_json's own may be a neighbour of that.
pub(crate) fn number_of(text: &str) -> Option<Number> {
    text.parse::<Number>().ok().filter(|number| !number.is_f64()).or_else(|| Number::from_f64(text.parse().ok()?))
}

/// The significant digits and a power of ten. Whole numbers that end in at most 20 zeros are written out.
pub(crate) fn canonical_number(number: &str) -> String {
    let (sign, magnitude) = number.strip_prefix('-').map_or(("", number), |magnitude| ("-", magnitude));
    let (mantissa, exponent) = magnitude.split_once(['e', 'E']).unwrap_or((magnitude, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let Ok(exponent) = exponent.parse::<i32>() else { return number.to_owned() };
    let digits = format!("{whole}{fraction}");
    let significant = digits.trim_end_matches('0');
    let exponent = i64::from(exponent) + whole.len() as i64 - significant.len() as i64;
    match (significant.trim_start_matches('0'), exponent) {
        ("", _) => "0".to_owned(),
        (digits, 0..=20) => format!("{sign}{digits}{}", "0".repeat(exponent as usize)),
        (digits, _) => format!("{sign}{digits}e{exponent}"),
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |position| if position == 0 { "" } else { "," };
        match self {
            Json::Null => f.write_str("null"),
            Json::Bool(value) => write!(f, "{value}"),
            Json::Number(number) => f.write_str(number),
            Json::String(text) => Quoted(text).fmt(f),
            Json::Array(items) => {
                f.write_char('[')?;
                for (position, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", comma(position))?;
                }
                f.write_char(']')
            }
            Json::Object(members) => {
                f.write_char('{')?;
                for (position, (key, value)) in members.iter().enumerate() {
                    write!(f, "{}{}:{value}", comma(position), Quoted(key))?;
                }
                f.write_char('}')
            }
        }
    }
}

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        for character in self.0.chars() {
            match character {
                '"' => f.write_str("\\\""),
                '\\' => f.write_str("\\\\"),
                '\u{8}' => f.write_str("\\b"),
                '\u{c}' => f.write_str("\\f"),
                '\n' => f.write_str("\\n"),
                '\r' => f.write_str("\\r"),
                '\t' => f.write_str("\\t"),
                ..' ' => write!(f, "\\u{:04x}", u32::from(character)),
                _ => f.write_char(character),
            }?;
        }
        f.write_char('"')
    }
}

/// The text after the last number that the parser has reported. The parser reports only values, which may be rounded.
struct Numbers<'a>(&'a str);

impl Numbers<'_> {
    /// The next number. The parser has accepted the text up to its end.
    fn take(&mut self) -> Json {
        let mut is_quoted = false;
        let mut is_escaped = false;
        let start = self.0.bytes().position(|byte| {
            is_quoted ^= byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            !is_quoted && matches!(byte, b'-' | b'0'..=b'9')
        });
        let text = &self.0[start.unwrap_or(self.0.len())..];
        self.0 = text.trim_start_matches(|c| matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'));
        Json::Number(text[..text.len() - self.0.len()].to_owned())
    }
}

struct Seed<'s, 'a> {
    numbers: &'s mut Numbers<'a>,
    /// The number of arrays and objects around the value.
    depth: usize,
}

impl<'a> Seed<'_, 'a> {
    fn inner(&mut self) -> Seed<'_, 'a> {
        Seed { numbers: self.numbers, depth: self.depth + 1 }
    }

    fn check_depth<E: de::Error>(&self) -> Result<(), E> {
        if self.depth < DEPTH_MAX { Ok(()) } else { Err(E::custom(format!("nested deeper than {DEPTH_MAX} levels"))) }
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_, '_> {
    type Value = Json;

    fn deserialize<D: de::Deserializer<'de>>(self, parser: D) -> Result<Json, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_, '_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Json, E> {
        Ok(self.numbers.take())
    }

    fn visit_u64<E>(self, _: u64) -> Result<Json, E> {
        Ok(self.numbers.take())
    }

    fn visit_f64<E>(self, _: f64) -> Result<Json, E> {
        Ok(self.numbers.take())
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(Json::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut array: A) -> Result<Json, A::Error> {
        self.check_depth()?;
        let mut items = Vec::new();
        while let Some(item) = array.next_element_seed(self.inner())? {
            items.push(item);
        }
        Ok(Json::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut object: A) -> Result<Json, A::Error> {
        self.check_depth()?;
        let mut members = Vec::new();
        let mut positions = BTreeMap::new();
        while let Some(key) = object.next_key::<String>()? {
            let value = object.next_value_seed(self.inner())?;
            match positions.entry(key.clone()) {
                Entry::Occupied(position) => members[*position.get()] = (key, value),
                Entry::Vacant(position) => {
                    position.insert(members.len());
                    members.push((key, value));
                }
            }
        }
        Ok(Json::Object(members))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printing_keeps_key_order_and_digits() {
        let text =
            r#"{"z\"1\\":[1.50,true,-0,"2\n\u0001é"],"a":123456789012345678901234567890,"m":{"b":1E+2,"a":null}}"#;
        assert_eq!(Json::parse(&text.replace(',', " ,\r\n")).unwrap().to_string(), text);
    }

    #[test]
    fn repeated_key_has_its_last_value() {
        assert_eq!(Json::parse(r#"{"b":1,"a":2,"b":3}"#).unwrap().to_string(), r#"{"b":3,"a":2}"#);
    }

    #[test]
    fn canonical_form_is_pinned() {
        let value = Json::parse(r#"{"b":[10,10.0,1e1,0.100E+2,-0.0,-0.0250,1e30,100],"a":{"d":1,"c":2}}"#).unwrap();
        assert_eq!(value.canonical().to_string(), r#"{"a":{"c":2,"d":1},"b":[10,10,10,10,0,-25e-3,1e30,100]}"#);
    }

    #[test]
    fn depth_and_trailing_text_are_rejected() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(Json::parse(&nested(DEPTH_MAX)).is_ok());
        assert!(Json::parse(&nested(DEPTH_MAX + 1)).unwrap_err().0.contains("nested deeper"));
        assert!(Json::parse("1 2").is_err());
    }
}
