//! Apache Avro.
//!
//! - `parse.rs` turns a schema's JSON into the graph of `types.rs`; `spelling.rs` decides which spellings are equal.
//! - `compatibility.rs` compares a reader with a writer, and `warnings.rs` has what Avro's rules overlook.
//!   `ignored.rs` explains the logical types that have no effect.
//! - `decode.rs` and `encode.rs` convert records, and `logical.rs` the dates, decimals and UUIDs in them.
//!   `readings.rs` decides whether a string is such a value, or its bytes.
//!
//! The crate apache-avro (0.23) is not used, because a guard against users' input would have to parse and decode it
//! first. Its parser rejects schemas that registries hold (the type `error`, a default of the wrong type, a hyphen in a
//! namespace), takes exponential time for nested defaults, and copies a record for each of its aliases. Its decoder
//! allocates a tree of values, which is too slow for a produce request, and its limits are global to the process.

mod compatibility;
pub(crate) mod decimal;
mod decode;
mod encode;
#[cfg(test)]
mod generator;
mod ignored;
mod logical;
mod parse;
mod readings;
#[cfg(test)]
mod round_trip;
mod spelling;
#[cfg(test)]
mod tests;
mod types;
mod warnings;

use self::parse::Parser;
use self::types::{TypeId, Types};
use crate::json_value::Json;
use crate::limits::TEXT_BYTES_MAX;
use crate::{Allowance, DecimalStrings, Error, Incompatibility, View};

/// An Avro schema with the types that it imports.
#[derive(Debug)]
pub(crate) struct Schema {
    types: Types,
    root: TypeId,
    text: String,
    normalized_text: String,
    identity: String,
}

impl Schema {
    /// Parses `text`, which can use every named type that `imports` define.
    pub(crate) fn parse(text: &str, imports: &[(String, String)]) -> Result<Schema, Error> {
        let mut parser = Parser::default();
        for (name, text) in imports {
            let parsed = spelling::read(text).and_then(|mut json| parser.parse(&mut json));
            parsed.map_err(|error| Error(format!("in the reference {name}: {error}")))?;
        }
        let mut json = spelling::read(text)?;
        let text = json.to_string();
        let root = parser.parse(&mut json)?;
        let normalized_text = json.sorted().to_string();
        if normalized_text.len() > TEXT_BYTES_MAX {
            return Err(Error(format!("the normalized schema has more than {TEXT_BYTES_MAX} bytes")));
        }
        Ok(Schema { types: parser.finish(), root, text, normalized_text, identity: json.canonical().to_string() })
    }

    /// The schema as it was written, without whitespace and comments, and with `"int"` for `{"type":"int"}`.
    pub(crate) fn text(&self) -> String {
        self.text.clone()
    }

    /// The text with sorted keys and aliases, and with each name in its shortest form.
    pub(crate) fn normalized_text(&self) -> String {
        self.normalized_text.clone()
    }

    /// The normalized text with one spelling for each number.
    pub(crate) fn identity(&self) -> String {
        self.identity.clone()
    }

    pub(crate) fn check_reads(&self, writer: &Schema) -> Vec<Incompatibility> {
        compatibility::check(self, writer)
    }

    pub(crate) fn warnings(&self, writer: &Schema) -> Vec<Incompatibility> {
        compatibility::warn(self, writer)
    }

    /// Those of the schema's own text. A reference is checked when it is registered.
    pub(crate) fn ignored_logical_types(&self) -> Vec<String> {
        Json::parse(&self.text).map_or_else(|_| Vec::new(), |json| ignored::find(&json, self.root_name()))
    }

    pub(crate) fn decode_as(&self, payload: &[u8], view: View) -> Result<String, Error> {
        decode::to_json(self, payload, view)
    }

    pub(crate) fn validate_within(&self, payload: &[u8], allowance: &Allowance) -> Result<(), Error> {
        decode::validate(self, payload, allowance)
    }

    pub(crate) fn encode_within(
        &self,
        json: &str,
        decimals: DecimalStrings,
        allowance: &Allowance,
    ) -> Result<Vec<u8>, Error> {
        encode::from_json(self, &Json::parse_record(json)?, json.len(), decimals, allowance)
    }

    /// The first part of every path: the name of the outermost type, if it has one.
    fn root_name(&self) -> &str {
        self.types[self.root].named().map_or("", |named| &named.name.simple)
    }
}

#[cfg(test)]
impl Schema {
    fn decode(&self, payload: &[u8]) -> Result<String, Error> {
        self.decode_as(payload, View::Lossless)
    }

    fn validate(&self, payload: &[u8]) -> Result<(), Error> {
        self.validate_within(payload, &Allowance::default())
    }

    fn encode_as(&self, json: &str, decimals: DecimalStrings) -> Result<Vec<u8>, Error> {
        self.encode_within(json, decimals, &Allowance::default())
    }

    fn encode(&self, json: &str) -> Result<Vec<u8>, Error> {
        self.encode_as(json, DecimalStrings::Numerals)
    }
}

fn put_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    put_long(bytes.len() as i64, out);
    out.extend_from_slice(bytes);
}

fn put_long(value: i64, out: &mut Vec<u8>) {
    prost::encoding::encode_varint(((value << 1) ^ (value >> 63)).cast_unsigned(), out);
}

/// The beginning of a user's text, for a message.
fn excerpt(text: &str) -> String {
    match text.char_indices().nth(100) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

/// The first few of `words`, for a message.
fn some_of(mut words: impl Iterator<Item = impl AsRef<str>>) -> String {
    let first: Vec<String> = words.by_ref().take(8).map(|word| excerpt(word.as_ref())).collect();
    first.join(", ") + if words.next().is_some() { ", ..." } else { "" }
}
