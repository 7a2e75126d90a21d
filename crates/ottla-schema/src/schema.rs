//! [`Schema`]: a parsed schema of any format.

use ottla_protocol::registry::{Format, Resolved};

use crate::limits::{IMPORT_BYTES_MAX, IMPORTS_MAX, PARSED_BYTES_PER_BYTE, TEXT_BYTES_MAX};
use crate::wire::Framed;
use crate::{Allowance, avro, json, protobuf};

/// A parsed schema with all that it imports. Its methods can take milliseconds, so they belong on a worker.
#[derive(Debug)]
pub struct Schema(Parsed);

#[derive(Debug)]
enum Parsed {
    Avro(avro::Schema),
    Protobuf(protobuf::Schema),
    Json(json::Schema),
}

/// A schema or a record that is malformed or exceeds a limit. The text names the place and the cause.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub(crate) String);

/// A reason why one schema, the *reader*, cannot read the data of another, the *writer*.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{path}: {problem} ({rule}); {remedy}")]
pub struct Incompatibility {
    /// The place, such as `User.address.zip`.
    pub path: String,
    /// The name of the rule, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub rule: &'static str,
    /// The difference, in terms of reader and writer.
    pub problem: String,
    /// A change that would make them compatible.
    pub remedy: String,
}

/// The purpose of a record's JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// [`Schema::encode`] turns it into the same record again.
    Lossless,
    /// It has the values as a program sees them, for comparisons: numbers are numbers, Protobuf's defaults are filled in,
    /// and nothing names a branch or a message.
    Values,
}

/// The meaning of a string such as `"17"` for an Avro decimal. Avro's own JSON has the bytes of a decimal in a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecimalStrings {
    /// It is the number 17. Bytes must not look like text.
    Numerals,
    /// It is the bytes 0x31 and 0x37.
    Bytes,
    /// It is an error that names both readings. Any string that is no numeral is bytes.
    Reject,
}

impl Schema {
    /// Parses `text`. `imports` has the name and text of each schema that it uses, each after those that it uses
    /// itself. A byte order mark and CRLF are accepted.
    pub fn parse(format: Format, text: &str, imports: &[(String, String)]) -> Result<Schema, Error> {
        check_sizes(text, imports)?;
        let text = text.trim_start_matches('\u{feff}');
        Ok(Schema(match format {
            Format::Avro => Parsed::Avro(avro::Schema::parse(text, imports)?),
            Format::Protobuf => Parsed::Protobuf(protobuf::Schema::parse(text, imports)?),
            Format::Json => Parsed::Json(json::Schema::parse(text, imports)?),
        }))
    }

    /// An estimate of the memory that [`Schema::parse`] and the first check of a record take, in bytes.
    pub fn bytes_to_parse(format: Format, text: &str, imports: &[(String, String)]) -> usize {
        let texts = imports.iter().map(|(_, text)| text.as_str()).chain([text]);
        match format {
            Format::Protobuf => texts.map(protobuf::bytes_to_parse).sum(),
            Format::Avro | Format::Json => texts.map(|text| text.len() * PARSED_BYTES_PER_BYTE).sum(),
        }
    }

    /// Parses a schema as the registry returns it.
    pub fn of(resolved: &Resolved) -> Result<Schema, Error> {
        let definition = &resolved.schema.definition;
        Schema::parse(definition.format, &definition.text, &resolved.imports)
    }

    /// Its language.
    pub fn format(&self) -> Format {
        match self.0 {
            Parsed::Avro(_) => Format::Avro,
            Parsed::Protobuf(_) => Format::Protobuf,
            Parsed::Json(_) => Format::Json,
        }
    }

    /// The text that the registry stores and returns. Parsing it gives the same text and the same identity.
    pub fn text(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.text(),
            Parsed::Protobuf(schema) => schema.text(),
            Parsed::Json(schema) => schema.text(),
        }
    }

    /// The same for a registration with `normalize`: also keys, imports and options are sorted.
    pub fn normalized_text(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.normalized_text(),
            Parsed::Protobuf(schema) => schema.normalized_text(),
            Parsed::Json(schema) => schema.normalized_text(),
        }
    }

    /// A text that is equal for two schemas if they differ only in spelling: whitespace, the order of keys, qualified
    /// names, or Protobuf's two forms. `doc`, defaults and options count. **Its hash is stored, so it never changes.**
    pub fn identity(&self) -> String {
        match &self.0 {
            Parsed::Avro(schema) => schema.identity(),
            Parsed::Protobuf(schema) => schema.identity(),
            Parsed::Json(schema) => schema.identity(),
        }
    }

    /// The base64 of its FileDescriptorProto; `None` unless it is Protobuf.
    pub fn serialized(&self) -> Option<String> {
        match &self.0 {
            Parsed::Protobuf(schema) => Some(schema.serialized()),
            Parsed::Avro(_) | Parsed::Json(_) => None,
        }
    }

    /// The reasons why this schema cannot read all data of `writer`. A check that exceeds a limit is such a reason.
    pub fn check_reads(&self, writer: &Schema) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.check_reads(writer),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => reader.check_reads(writer),
            (Parsed::Json(reader), Parsed::Json(writer)) => reader.check_reads(writer),
            _ => vec![Incompatibility {
                path: "the schema".to_owned(),
                rule: "SCHEMA_TYPE_CHANGED",
                problem: format!("the reader is {}, and the writer {}", self.format(), writer.format()),
                remedy: "use another subject, or the level NONE".to_owned(),
            }],
        }
    }

    /// The differences that [`Schema::check_reads`] allows, although readers then fail or see other values.
    pub fn warnings(&self, writer: &Schema) -> Vec<Incompatibility> {
        match (&self.0, &writer.0) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => reader.warnings(writer),
            _ => Vec::new(),
        }
    }

    /// A sentence for each part of the schema that does not do what it says, such as an invalid logical type.
    pub fn flaws(&self) -> Vec<String> {
        match &self.0 {
            Parsed::Avro(schema) => schema.ignored_logical_types(),
            Parsed::Protobuf(_) | Parsed::Json(_) => Vec::from_iter(self.check_usable().err().map(|error| error.0)),
        }
    }

    /// Fails if the schema can check no record, as with an invalid pattern.
    pub fn check_usable(&self) -> Result<(), Error> {
        if let Parsed::Json(schema) = &self.0 { schema.check_usable() } else { Ok(()) }
    }

    /// The memory of its compiled patterns, in bytes. Unlike the rest of a schema, it does not follow the size of the text.
    pub fn pattern_bytes(&self) -> usize {
        if let Parsed::Json(schema) = &self.0 { schema.pattern_bytes() } else { 0 }
    }

    /// Converts the payload of a record to [lossless](View::Lossless) JSON.
    pub fn decode(&self, framed: &Framed<'_>) -> Result<String, Error> {
        self.decode_as(framed, View::Lossless)
    }

    /// Converts the payload of a record to JSON.
    pub fn decode_as(&self, framed: &Framed<'_>, view: View) -> Result<String, Error> {
        match &self.0 {
            Parsed::Avro(schema) => schema.decode_as(framed.payload, view),
            Parsed::Protobuf(schema) => {
                let (indexes, payload) = framed.message()?;
                schema.decode_as(&indexes, payload, view)
            }
            Parsed::Json(schema) => schema.decode(framed.payload),
        }
    }

    /// Checks that the whole payload of a record decodes. For a JSON Schema it only has to be JSON.
    pub fn validate(&self, framed: &Framed<'_>, allowance: &Allowance) -> Result<(), Error> {
        allowance.admit(framed.payload.len())?;
        match &self.0 {
            Parsed::Avro(schema) => schema.validate_within(framed.payload, allowance),
            Parsed::Protobuf(schema) => {
                let (indexes, payload) = framed.message()?;
                schema.validate(&indexes, payload)
            }
            Parsed::Json(schema) => schema.validate(framed.payload),
        }
    }

    /// Like [`Schema::validate`], but JSON has to satisfy its schema.
    pub fn enforce(&self, framed: &Framed<'_>, allowance: &Allowance) -> Result<(), Error> {
        let Parsed::Json(schema) = &self.0 else { return self.validate(framed, allowance) };
        allowance.admit(framed.payload.len())?;
        schema.enforce(framed.payload, allowance).map(drop)
    }

    /// Converts `json` to the bytes that follow a record's [`prefix`](crate::wire::prefix). For Protobuf, `message` is
    /// the name of a message, by default the one that the JSON selects; the bytes begin with its indexes.
    pub fn encode(&self, json: &str, message: Option<&str>) -> Result<Vec<u8>, Error> {
        self.encode_as(json, message, DecimalStrings::Numerals, &Allowance::default())
    }

    /// Like [`Schema::encode`], within `allowance`, and for JSON in which a decimal's string may mean something else.
    pub fn encode_as(
        &self,
        json: &str,
        message: Option<&str>,
        decimals: DecimalStrings,
        allowance: &Allowance,
    ) -> Result<Vec<u8>, Error> {
        allowance.admit(json.len())?;
        match &self.0 {
            Parsed::Avro(schema) => schema.encode_within(json, decimals, allowance),
            Parsed::Protobuf(schema) => schema.encode(json, message),
            Parsed::Json(schema) => schema.encode_within(json, allowance),
        }
    }
}

fn check_sizes(text: &str, imports: &[(String, String)]) -> Result<(), Error> {
    let import_bytes: usize = imports.iter().map(|(_, text)| text.len()).sum();
    let sizes = [
        (text.len(), TEXT_BYTES_MAX, "bytes"),
        (imports.len(), IMPORTS_MAX, "references"),
        (import_bytes, IMPORT_BYTES_MAX, "bytes in its references"),
    ];
    match sizes.into_iter().find(|(size, limit, _)| size > limit) {
        Some((size, limit, unit)) => Err(Error(format!("the schema has {size} {unit}, and the limit is {limit}"))),
        None => Ok(()),
    }
}
