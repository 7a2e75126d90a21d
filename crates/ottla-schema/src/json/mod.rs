//! JSON Schema, drafts 4 to 2020-12.
//!
//! - `parse.rs` turns the documents into a [`Graph`] (`graph.rs`), with the help of `keywords.rs` and `uri.rs`.
//! - `compatibility/` compares two graphs, with the help of `instance.rs` and `patterns.rs`.
//! - `validator.rs` checks records, which it reads through `document.rs` and `node.rs`. `pattern/` matches regular expressions.
//! - `types.rs` and `number.rs` have the arithmetic of types and numbers.

mod compatibility;
mod document;
mod error_cost;
mod graph;
mod instance;
mod keywords;
mod node;
pub(crate) mod number;
mod parse;
mod pattern;
mod patterns;
#[cfg(test)]
mod tests;
mod types;
mod uri;
mod validator;

use std::sync::OnceLock;

use serde::de::IgnoredAny;

use self::document::Document;
use self::graph::Graph;
use self::validator::Validator;
use crate::json_value::Json;
use crate::limits::JSON_BYTES_MAX;
use crate::{Allowance, Error, Incompatibility};

/// The most characters of a user's name or value that a message repeats.
const EXCERPT_CHARS_MAX: usize = 200;

#[derive(Debug)]
pub(crate) struct Schema {
    document: Json,
    /// In their canonical form.
    imports: Vec<(String, Json)>,
    graph: Graph,
    /// Built at its first use, because most schemas are only compared.
    validator: OnceLock<Result<Box<Validator>, Error>>,
}

impl Schema {
    pub(crate) fn parse(text: &str, imports: &[(String, String)]) -> Result<Schema, Error> {
        let document = Json::parse(text)?;
        let mut parsed = Vec::new();
        for (name, text) in imports {
            let import = Json::parse(text.trim_start_matches('\u{feff}'));
            let import = import.map_err(|error| Error(format!("{}: {error}", excerpt(name))))?;
            parsed.push((name.clone(), import.canonical()));
        }
        let graph = parse::graph(&document.canonical(), &parsed)?;
        Ok(Schema { document, imports: parsed, graph, validator: OnceLock::new() })
    }

    pub(crate) fn text(&self) -> String {
        self.document.to_string()
    }

    pub(crate) fn normalized_text(&self) -> String {
        self.document.sorted().to_string()
    }

    pub(crate) fn identity(&self) -> String {
        self.document.canonical().to_string()
    }

    pub(crate) fn check_reads(&self, writer: &Schema) -> Vec<Incompatibility> {
        compatibility::check(&self.graph, &writer.graph)
    }

    pub(crate) fn decode(&self, payload: &[u8]) -> Result<String, Error> {
        check_size(payload)?;
        json_text(payload).map(without_whitespace)
    }

    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), Error> {
        json_text(payload).map(drop)
    }

    /// Returns the text of a `payload` that satisfies the schema.
    pub(crate) fn enforce<'a>(&self, payload: &'a [u8], allowance: &Allowance) -> Result<&'a str, Error> {
        check_size(payload)?;
        let (validator, text) = (self.validator()?, json_text(payload)?);
        validator.check(&Document::read(text, allowance)?, &self.graph)?;
        Ok(text)
    }

    pub(crate) fn encode_within(&self, json: &str, allowance: &Allowance) -> Result<Vec<u8>, Error> {
        Ok(without_whitespace(self.enforce(json.as_bytes(), allowance)?).into_bytes())
    }

    #[cfg(test)]
    fn encode(&self, json: &str) -> Result<Vec<u8>, Error> {
        self.encode_within(json, &Allowance::default())
    }

    pub(crate) fn pattern_bytes(&self) -> usize {
        self.validator().map_or(0, |validator| validator.pattern_bytes)
    }

    pub(crate) fn check_usable(&self) -> Result<(), Error> {
        self.validator().map(drop)
    }

    fn validator(&self) -> Result<&Validator, Error> {
        let build = || Validator::new(&self.document.canonical(), &self.imports, &self.graph).map(Box::new);
        self.validator.get_or_init(build).as_deref().map_err(Error::clone)
    }
}

fn check_size(payload: &[u8]) -> Result<(), Error> {
    if payload.len() > JSON_BYTES_MAX {
        return Err(Error(format!("the JSON has {} bytes, and the limit is {JSON_BYTES_MAX}", payload.len())));
    }
    Ok(())
}

/// Checks that `payload` is JSON. serde_json skips a value without recursion, so any depth is safe.
fn json_text(payload: &[u8]) -> Result<&str, Error> {
    let text = str::from_utf8(payload).map_err(|error| Error(format!("invalid JSON: {error}")))?;
    serde_json::from_str::<IgnoredAny>(text).map_err(|error| Error(format!("invalid JSON: {error}")))?;
    Ok(text)
}

/// Puts valid JSON on one line, and changes nothing else.
fn without_whitespace(json: &str) -> String {
    let mut is_quoted = false;
    let mut is_escaped = false;
    let mut text = json.to_owned();
    text.retain(|character| {
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_quoted || !character.is_ascii_whitespace()
    });
    text
}

/// The beginning of `text`, for a message.
fn excerpt(text: &str) -> String {
    match text.char_indices().nth(EXCERPT_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
