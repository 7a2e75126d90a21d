//! A [`Value`] as text: the part of YAML's flow style that the conversations use. Quoted texts are JSON's.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context as _, Error, Result, ensure};

use crate::value::{Fields, Value};

/// A list that is longer than this gets a line for each of its elements.
const LIST_WIDTH_MAX: usize = 110;

impl FromStr for Value {
    type Err = Error;

    fn from_str(text: &str) -> Result<Value> {
        let mut parser = Parser { rest: text };
        let value = parser.value()?;
        ensure!(parser.rest.trim().is_empty(), "`{}` follows the value", parser.rest);
        Ok(value)
    }
}

struct Parser<'t> {
    rest: &'t str,
}

impl<'t> Parser<'t> {
    fn value(&mut self) -> Result<Value> {
        if self.skip('{') {
            let fields = self.sequence('}', Parser::field)?;
            Ok(Value::Struct(Fields::from_iter(fields)))
        } else if self.skip('[') {
            self.sequence(']', Parser::value).map(Value::List)
        } else if self.rest.starts_with('"') {
            self.quoted().map(Value::Text)
        } else {
            self.plain().map(scalar)
        }
    }

    fn field(&mut self) -> Result<(String, Value)> {
        let name = self.plain()?;
        self.expect(':')?;
        Ok((name.to_owned(), self.value()?))
    }

    fn sequence<T>(&mut self, end: char, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = Vec::new();
        while !self.skip(end) {
            if !items.is_empty() {
                self.expect(',')?;
            }
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn quoted(&mut self) -> Result<String> {
        let mut texts = serde_json::Deserializer::from_str(self.rest).into_iter();
        let text = texts.next().context("expected a text")??;
        self.rest = &self.rest[texts.byte_offset()..];
        Ok(text)
    }

    fn plain(&mut self) -> Result<&'t str> {
        let end = self.rest.find([',', ':', '[', ']', '{', '}']).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        ensure!(!word.trim().is_empty(), "expected a word at `{rest}`");
        self.rest = rest;
        Ok(word.trim())
    }

    fn expect(&mut self, mark: char) -> Result<()> {
        ensure!(self.skip(mark), "expected `{mark}` at `{}`", self.rest);
        Ok(())
    }

    /// Skips white space, and then `mark` if it is next.
    fn skip(&mut self, mark: char) -> bool {
        self.rest = self.rest.trim_start();
        self.rest.strip_prefix(mark).map(|rest| self.rest = rest).is_some()
    }
}

fn scalar(word: &str) -> Value {
    // Rust also takes `inf` and `nan` for numbers.
    let float = || word.parse().ok().filter(|number: &f64| number.is_finite());
    match word {
        "null" => Value::Null,
        "true" | "false" => Value::Bool(word == "true"),
        _ => word.parse().ok().map(Value::Int).or_else(|| float().map(Value::Float)).unwrap_or_else(|| word.into()),
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => f.write_str("null"),
            Value::Bool(value) => write!(f, "{value}"),
            Value::Int(number) => write!(f, "{number}"),
            Value::Float(number) => f.write_str(&float(*number)),
            Value::Text(text) if is_plain(text) => f.write_str(text),
            Value::Text(text) => write!(f, "{}", serde_json::Value::from(text.as_str())),
            Value::List(elements) => write!(f, "[{}]", list(elements)),
            Value::Struct(fields) => {
                let fields: Vec<String> = fields.iter().map(|(name, value)| format!("{name}: {value}")).collect();
                write!(f, "{{{}}}", fields.join(", "))
            }
        }
    }
}

/// Writes a number as Java does, and so as Kafka's tools do: `12.5`, `1.0E9`.
fn float(number: f64) -> String {
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return format!("{number:?}");
    }
    let text = format!("{number:E}");
    if text.contains('.') { text } else { text.replace('E', ".0E") }
}

fn is_plain(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || "$_".contains(c))
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "$_./-".contains(c))
        && !["true", "false", "null"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

fn list(elements: &[Value]) -> String {
    let printed: Vec<String> = elements.iter().map(Value::to_string).collect();
    let line = printed.join(", ");
    let is_wrapper = matches!(elements, [only] if only.children().count() <= 2);
    if is_wrapper || line.chars().count() <= LIST_WIDTH_MAX {
        return line;
    }
    format!("\n{}", printed.join(",\n")).replace('\n', "\n  ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_text_is_parsed_back() {
        let text = r#"{a: [-1, 12.5, 1.0E9, true, null], b: ["1", "true", "", "a, b", "\u0000ÿ\"", $t, inf], c: {}}"#;
        assert_eq!(text.parse::<Value>().unwrap().to_string(), text);
    }

    #[test]
    fn a_word_that_is_no_number_is_a_text() {
        assert_eq!("127.0.0.1".parse::<Value>().unwrap(), "127.0.0.1".into());
    }

    #[test]
    fn a_long_list_has_a_line_for_each_element() {
        let word = "x".repeat(60);
        let list: Value = format!("[{word}, {word}]").parse().unwrap();
        assert_eq!(list.to_string(), format!("[\n  {word},\n  {word}]"));
        assert_eq!(list.to_string().parse::<Value>().unwrap(), list);
    }

    #[test]
    fn malformed_text_is_refused() {
        for text in ["", "{a: 1", "{a}", "{a: 1 b: 2}", "[1,, 2]", "\"a", "{} {}"] {
            assert!(text.parse::<Value>().is_err(), "{text}");
        }
    }
}
