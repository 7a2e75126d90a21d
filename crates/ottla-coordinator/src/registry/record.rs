//! The records of `__schemas`. **This file shapes bytes on disk.**
//!
//! A key begins with its kind, and a value with its version 0, both as i16. Numbers are big endian, and a text is its
//! length as u32 and its UTF-8. Later versions may append fields to a value. A record without a value is a tombstone.
//!
//! | kind | record | rest of the key | rest of the value |
//! |--:|---|---|---|
//! | 0 | no-op | | always a tombstone |
//! | 1 | highest id | | id i32 |
//! | 2 | schema | id i32 | GUID, the fingerprint's version u8 and 32 bytes, format u8, text, metadata, rules, references |
//! | 3 | version | subject, version i32 | id i32, soft-deleted u8, and a 1 if it is local |
//! | 4 | highest version | subject | version i32 |
//! | 5 | config | subject, empty for the registry | level u8, normalize u8 |
//! | 6 | mode | the same | mode u8 |
//!
//! Metadata and rules are JSON, or empty. References are a count as u32, and for each its name, subject, version i32
//! and id i32. A u8 is an index into a table below.

use std::sync::Arc;

use bytes::BufMut;
use ottla_protocol::fields::{FieldError, Reader};
use ottla_protocol::plain_json;
use ottla_protocol::registry::{Config, Definition, Format, Guid, Level, Mode, Reference, SchemaId, Stored};
use serde_json::Value;

use super::fingerprint::Fingerprint;
use crate::record::{DecodeError, Encoded, decode_value};

const NO_OP: i16 = 0;
const MAX_ID: i16 = 1;
const SCHEMA: i16 = 2;
const VERSION: i16 = 3;
const MAX_VERSION: i16 = 4;
const CONFIG: i16 = 5;
const MODE: i16 = 6;

const VALUE_VERSION: i16 = 0;

const BOOLEANS: [bool; 2] = [false, true];
const SWITCHES: [Option<bool>; 3] = [None, Some(false), Some(true)];
const FORMATS: [Format; 3] = [Format::Avro, Format::Protobuf, Format::Json];
const MODES: [Mode; 3] = [Mode::ReadWrite, Mode::ReadOnly, Mode::Import];
const LEVELS: [Option<Level>; 8] = [
    None,
    Some(Level::None),
    Some(Level::Backward),
    Some(Level::BackwardTransitive),
    Some(Level::Forward),
    Some(Level::ForwardTransitive),
    Some(Level::Full),
    Some(Level::FullTransitive),
];

/// A change of the registry. `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    /// Changes nothing. Its replication shows that this node still leads.
    NoOp,
    /// It outlasts the schema with this id, which compaction forgets once it is deleted.
    MaxId(SchemaId),
    Schema(SchemaId, Option<Box<SchemaValue>>),
    Version(Arc<str>, i32, Option<VersionValue>),
    /// It lasts as long as the subject has a version.
    MaxVersion(Arc<str>, Option<i32>),
    Config(Arc<str>, Option<Config>),
    Mode(Arc<str>, Option<Mode>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SchemaValue {
    pub(super) stored: Stored,
    pub(super) fingerprint: Fingerprint,
    /// The id of each reference. Those schemas precede this one in the log; their versions may not, after compaction.
    pub(super) target_ids: Vec<SchemaId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VersionValue {
    pub(super) id: SchemaId,
    pub(super) is_deleted: bool,
    /// See [`Summary::is_local`](ottla_protocol::registry::Summary::is_local).
    pub(super) is_local: bool,
}

impl Record {
    pub(super) fn encode(&self) -> Encoded {
        let key = Writer::new;
        let value = || Writer::new(VALUE_VERSION);
        let (key, value) = match self {
            Record::NoOp => (key(NO_OP), None),
            Record::MaxId(id) => (key(MAX_ID), Some(value().i32(id.0))),
            Record::Schema(id, schema) => (key(SCHEMA).i32(id.0), schema.as_ref().map(|it| value().schema(it))),
            Record::Version(subject, number, version) => {
                (key(VERSION).text(subject).i32(*number), version.map(|it| value().version(it)))
            }
            Record::MaxVersion(subject, number) => (key(MAX_VERSION).text(subject), number.map(|it| value().i32(it))),
            Record::Config(subject, config) => (
                key(CONFIG).text(subject),
                config.as_ref().map(|it| value().code(&LEVELS, it.level).code(&SWITCHES, it.normalize)),
            ),
            Record::Mode(subject, mode) => (key(MODE).text(subject), mode.map(|it| value().code(&MODES, it))),
        };
        Encoded { key: key.0, value: value.map(|it| it.0) }
    }

    pub(super) fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Record, DecodeError> {
        let key = &mut Reader::new(key.ok_or(DecodeError::NoKey)?);
        Ok(match key.i16()? {
            NO_OP => Record::NoOp,
            MAX_ID => Record::MaxId(SchemaId(decode_value(value, Reader::i32)?.ok_or(FieldError::Truncated)?)),
            SCHEMA => {
                let id = SchemaId(key.i32()?);
                Record::Schema(id, decode_value(value, |it| schema(it, id))?.map(Box::new))
            }
            VERSION => Record::Version(text(key)?.into(), key.i32()?, decode_value(value, version)?),
            MAX_VERSION => Record::MaxVersion(text(key)?.into(), decode_value(value, Reader::i32)?),
            CONFIG => Record::Config(text(key)?.into(), decode_value(value, config)?),
            MODE => Record::Mode(text(key)?.into(), decode_value(value, |it| code(it, &MODES))?),
            version => return Err(DecodeError::UnknownKeyVersion { version }),
        })
    }
}

/// The subject in `key`, if that is the key of a version.
pub fn subject_of_version(key: &[u8]) -> Option<Arc<str>> {
    match Record::decode(Some(key), None) {
        Ok(Record::Version(subject, ..)) => Some(subject),
        _ => None,
    }
}

struct Writer(Vec<u8>);

impl Writer {
    fn new(first: i16) -> Writer {
        Writer(first.to_be_bytes().to_vec())
    }

    fn bytes(mut self, bytes: &[u8]) -> Writer {
        self.0.put_slice(bytes);
        self
    }

    fn i32(self, number: i32) -> Writer {
        self.bytes(&number.to_be_bytes())
    }

    fn count(self, count: usize) -> Writer {
        self.bytes(&u32::try_from(count).expect("a request is below 4 GiB").to_be_bytes())
    }

    fn text(self, text: &str) -> Writer {
        self.count(text.len()).bytes(text.as_bytes())
    }

    fn json(self, json: Option<&Value>) -> Writer {
        self.text(&json.map(Value::to_string).unwrap_or_default())
    }

    fn code<T: PartialEq>(self, table: &[T], value: T) -> Writer {
        self.bytes(&[table.iter().position(|it| *it == value).expect("the table has every value") as u8])
    }

    fn version(self, VersionValue { id, is_deleted, is_local }: VersionValue) -> Writer {
        self.i32(id.0).code(&BOOLEANS, is_deleted).bytes(if is_local { &[1] } else { &[] })
    }

    fn schema(self, schema: &SchemaValue) -> Writer {
        let SchemaValue { stored: Stored { guid, definition, .. }, fingerprint, target_ids } = schema;
        let names = self.bytes(&guid.0).bytes(&[fingerprint.version]).bytes(&fingerprint.hash);
        let content = names
            .code(&FORMATS, definition.format)
            .text(&definition.text)
            .json(definition.metadata.as_ref())
            .json(definition.rule_set.as_ref());
        definition.references.iter().zip(target_ids).fold(content.count(target_ids.len()), |out, (reference, id)| {
            out.text(&reference.name).text(&reference.subject).i32(reference.version).i32(id.0)
        })
    }
}

fn count(reader: &mut Reader<'_>) -> Result<usize, FieldError> {
    Ok(u32::from_be_bytes(reader.fixed()?) as usize)
}

fn text<'a>(reader: &mut Reader<'a>) -> Result<&'a str, FieldError> {
    let len = count(reader)?;
    reader.text(len)
}

fn json(reader: &mut Reader<'_>) -> Result<Option<Value>, DecodeError> {
    let text = Some(text(reader)?).filter(|text| !text.is_empty());
    text.map(|text| plain_json::parse(text.as_bytes())).transpose().map_err(|_| DecodeError::UnknownValue)
}

fn code<T: Copy>(reader: &mut Reader<'_>, table: &[T]) -> Result<T, DecodeError> {
    let [code] = reader.fixed()?;
    table.get(usize::from(code)).copied().ok_or(DecodeError::UnknownValue)
}

fn version(reader: &mut Reader<'_>) -> Result<VersionValue, DecodeError> {
    let (id, is_deleted) = (SchemaId(reader.i32()?), code(reader, &BOOLEANS)?);
    Ok(VersionValue { id, is_deleted, is_local: reader.rest().first() == Some(&1) })
}

fn config(reader: &mut Reader<'_>) -> Result<Config, DecodeError> {
    Ok(Config { level: code(reader, &LEVELS)?, normalize: code(reader, &SWITCHES)? })
}

fn schema(reader: &mut Reader<'_>, id: SchemaId) -> Result<SchemaValue, DecodeError> {
    let guid = Guid(reader.fixed()?);
    let fingerprint = Fingerprint { version: u8::from_be_bytes(reader.fixed()?), hash: reader.fixed()? };
    let mut definition = Definition {
        format: code(reader, &FORMATS)?,
        text: text(reader)?.to_owned(),
        metadata: json(reader)?,
        rule_set: json(reader)?,
        references: Vec::new(),
    };
    let mut target_ids = Vec::new();
    for _ in 0..count(reader)? {
        let reference = Reference { name: text(reader)?.into(), subject: text(reader)?.into(), version: reader.i32()? };
        definition.references.push(reference);
        target_ids.push(SchemaId(reader.i32()?));
    }
    Ok(SchemaValue { stored: Stored { id, guid, definition }, fingerprint, target_ids })
}
