//! [`Decoded`]: the keys and values that have a schema, as JSON.
//!
//! The thread that reads a chunk cannot wait for the registry. So a first pass notes the schemas that the records name
//! ([`Named`]), they are looked up ([`Schemas`]), and a second pass decodes. A chunk that names none is read once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_protocol::registry::{Error, ErrorKind, Format, SchemaId, SchemaKey};
use ottla_records::{Excerpt, Field};
use ottla_schema::View;
use ottla_schema::wire::{self, Framed};

use super::Part;
use crate::Admin;
use crate::schemas::{Parsed, foreign_reason};

/// The most schemas that are looked up for one chunk.
const NAMED_MAX: usize = 1024;

/// The number of schemas that are looked up at a time.
const ROUND_LEN: usize = 8;

const PARTS: [wire::Part; 2] = [wire::Part::Key, wire::Part::Value];

/// A key or a value that names a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decoded {
    /// The id of the schema; `None` if the registry has not returned it.
    pub id: Option<SchemaId>,
    /// The JSON, which may be truncated, or the reason why there is none.
    pub json: Result<Part, String>,
}

/// The schemas that the records of a chunk name.
#[derive(Debug, Default)]
pub(super) struct Named {
    /// The number of uses of each.
    uses: BTreeMap<SchemaKey, usize>,
    /// Those that a header names, which is no accident.
    in_headers: BTreeSet<SchemaKey>,
}

/// The result of each look-up, except where a prefix has turned out to be ordinary bytes.
#[derive(Debug, Default)]
pub(super) struct Schemas(BTreeMap<SchemaKey, Result<Found, Error>>);

/// A schema for the records of one partition.
#[derive(Debug)]
struct Found {
    parsed: Arc<Parsed>,
    /// The offset below which its id may mean another schema.
    foreign_end: i64,
}

impl Named {
    /// Notes the schemas of `record`.
    pub(super) fn add(&mut self, record: &Excerpt<'_>) {
        for part in PARTS {
            let Some((_, Framed { key, .. })) = frame(record, part) else { continue };
            if self.uses.len() < NAMED_MAX || self.uses.contains_key(&key) {
                *self.uses.entry(key).or_default() += 1;
                self.in_headers.extend(header(record, part).map(|_| key));
            }
        }
    }

    /// Looks the schemas up, the most used first.
    ///
    /// Binary data can look like a prefix by chance, each record with another id. So a round that finds no schema is
    /// the last. So is one that finds the registry unavailable.
    pub(super) async fn look_up(&self, admin: &Admin, topic: &str, partition: i32) -> Schemas {
        let mut keys = Vec::from_iter(self.uses.keys().copied());
        keys.sort_by_key(|key| Reverse(self.uses[key]));
        let mut schemas = BTreeMap::new();
        let mut rounds = keys.chunks(ROUND_LEN);
        while let Some(round) = rounds.next() {
            let results = join_all(round.iter().map(|key| find(admin, topic, partition, *key))).await;
            let finds_none = results.iter().all(|result| matches!(result, Ok(None)));
            let mut errors = results.iter().filter_map(|result| result.as_ref().err());
            if let Some(outage) = errors.find(|error| error.kind == ErrorKind::Unavailable) {
                schemas.extend(rounds.by_ref().flatten().map(|key| (*key, Err(outage.clone()))));
            }
            schemas.extend(round.iter().zip(results).filter_map(|(key, result)| Some((*key, result.transpose()?))));
            if finds_none {
                break;
            }
        }
        let unknown = Vec::from_iter(self.in_headers.iter().copied().filter(|key| !schemas.contains_key(key)));
        if !unknown.is_empty() && admin.is_registry_in_use().await == Ok(true) {
            let not_found = Error::new(ErrorKind::SchemaNotFound, "the registry does not have it");
            schemas.extend(unknown.into_iter().map(|key| (key, Err(not_found.clone()))));
        }
        Schemas(schemas)
    }
}

impl Schemas {
    /// Returns true if no record has a schema.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The key and the value of `record` with all their JSON. Each is `None` if it has no schema.
    pub(super) fn decode(&self, record: &Excerpt<'_>) -> [Option<Decoded>; 2] {
        PARTS.map(|part| {
            let (field, framed) = frame(record, part)?;
            Some(match self.0.get(&framed.key)? {
                Err(error) => Decoded { id: None, json: Err(reason(framed.key, error)) },
                Ok(found) if record.offset.0 < found.foreign_end => {
                    Decoded { id: None, json: Err(foreign_reason(framed.key)) }
                }
                Ok(Found { parsed, .. }) => Decoded { id: Some(parsed.id), json: to_json(parsed, field, &framed) },
            })
        })
    }

    /// The value of `record` as a program sees it, with the format of its schema. `None` if it has none, or does not decode.
    pub(super) fn values(&self, record: &Excerpt<'_>) -> Option<(String, Format)> {
        let (_, framed) = frame(record, wire::Part::Value)?;
        let schema = &self.0.get(&framed.key)?.as_ref().ok()?.parsed.schema;
        Some((schema.decode_as(&framed, View::Values).ok()?, schema.format()))
    }
}

impl Decoded {
    /// The same with at most `bytes_max` of its JSON.
    pub(super) fn truncated(mut self, bytes_max: usize) -> Decoded {
        if let Some(json) = self.json.as_mut().ok().filter(|json| json.bytes.len() > bytes_max) {
            json.bytes = Bytes::copy_from_slice(&json.bytes[..bytes_max]);
        }
        self
    }

    /// The memory that it takes besides its own size, in bytes.
    pub(super) fn size(&self) -> usize {
        self.json.as_ref().map_or_else(String::len, |json| json.bytes.len())
    }

    /// The reason why its schema is missing, if it is.
    pub(super) fn look_up_failure(&self) -> Option<&str> {
        self.json.as_ref().err().filter(|_| self.id.is_none()).map(String::as_str)
    }
}

async fn find(admin: &Admin, topic: &str, partition: i32, key: SchemaKey) -> Result<Option<Found>, Error> {
    let Some(parsed) = admin.codec().parsed(admin, key).await? else { return Ok(None) };
    Ok(Some(Found { parsed, foreign_end: admin.codec().foreign_end(admin, topic, partition, key).await? }))
}

/// The `part` of `record`, if it names a schema. Small big-endian integers begin like the id 0, which no schema has.
fn frame<'a>(record: &Excerpt<'a>, part: wire::Part) -> Option<(Field<'a>, Framed<'a>)> {
    let field = match part {
        wire::Part::Key => record.key?,
        wire::Part::Value => record.value?,
    };
    let framed = Framed::parse(field.bytes, header(record, part))?;
    (!matches!(framed.key, SchemaKey::Id(SchemaId(..=0)))).then_some((field, framed))
}

/// The value of the last header that can name the schema of `part`.
fn header<'a>(record: &Excerpt<'a>, part: wire::Part) -> Option<&'a [u8]> {
    let (_, value) = record.headers.iter().rfind(|(name, _)| name.bytes == part.header().as_bytes())?;
    value.map(|value| value.bytes)
}

fn to_json(parsed: &Parsed, field: Field<'_>, framed: &Framed<'_>) -> Result<Part, String> {
    if field.bytes.len() < field.len {
        return Err("the record is too large to decode".to_owned());
    }
    let json = parsed.schema.decode(framed).map_err(|error| format!("it does not fit schema {}: {error}", parsed.id));
    json.map(|json| Bytes::from(json).into())
}

fn reason(key: SchemaKey, error: &Error) -> String {
    match error.kind {
        ErrorKind::Forbidden => format!("the ACLs deny reading schema {key}"),
        ErrorKind::Unavailable => "the schema registry is unavailable".to_owned(),
        _ => format!("schema {key}: {error}"),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_base::{Offset, Timestamp};
    use ottla_schema::Schema;

    use super::*;

    /// Schema 7 is a record with the string `name`, and the user may not read schema 8.
    pub(in crate::records) fn schemas() -> Schemas {
        let text = r#"{"type": "record", "name": "User", "fields": [{"name": "name", "type": "string"}]}"#;
        let parsed = Parsed { id: SchemaId(7), schema: Schema::parse(Format::Avro, text, &[]).unwrap() };
        let found = Found { parsed: Arc::new(parsed), foreign_end: 0 };
        let results = [(7, Ok(found)), (8, Err(Error::new(ErrorKind::Forbidden, "denied")))];
        Schemas(results.map(|(id, result)| (SchemaKey::Id(SchemaId(id)), result)).into())
    }

    fn record(value: &'static [u8], header: Option<&'static [u8]>) -> Excerpt<'static> {
        let field = |bytes: &'static [u8]| Field { bytes, len: bytes.len(), position: 0 };
        Excerpt {
            offset: Offset(0),
            timestamp: Timestamp(0),
            key: Some(field(&[0, 0, 0, 0, 0, 0, 0, 42])),
            value: Some(field(value)),
            headers: Vec::from_iter(header.map(|header| (field(b"__value_schema_id"), Some(field(header))))),
            is_whole: true,
        }
    }

    fn decode(record: &Excerpt<'_>) -> Option<Result<Bytes, String>> {
        let [key, value] = schemas().decode(record);
        assert_eq!(key, None);
        value.map(|value| value.json.map(|json| json.bytes))
    }

    #[test]
    fn prefix_or_header_names_the_schema() {
        for record in [record(b"\0\0\0\0\x07\x06Ada", None), record(b"\x06Ada", Some(b"\0\0\0\0\x07"))] {
            assert_eq!(decode(&record), Some(Ok(r#"{"name":"Ada"}"#.into())));
        }
    }

    #[test]
    fn an_unknown_id_is_bytes_and_other_failures_have_a_reason() {
        assert_eq!(decode(&record(b"\0\0\0\0\x09\x06Ada", None)), None);
        let reason = |record| decode(&record).unwrap().unwrap_err();
        assert_eq!(reason(record(b"\0\0\0\0\x08\x06Ada", None)), "the ACLs deny reading schema 8");
        assert!(reason(record(b"\0\0\0\0\x07\x06A", None)).starts_with("it does not fit schema 7: "));
        let mut truncated = record(b"\0\0\0\0\x07\x06Ada", None);
        truncated.value.as_mut().unwrap().len += 1;
        assert_eq!(reason(truncated), "the record is too large to decode");
    }

    #[test]
    fn a_small_integer_names_no_schema() {
        let mut named = Named::default();
        named.add(&record(b"\0\0\0\0\x07", None));
        assert_eq!(named.uses, [(SchemaKey::Id(SchemaId(7)), 1)].into());
    }
}
