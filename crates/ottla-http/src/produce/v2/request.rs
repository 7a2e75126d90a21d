//! Reads a [`ProduceRequest`]. An unknown field is ignored only if the records are still those that were meant.

use std::fmt;

use ottla_admin::text::fields;
use schemars::JsonSchema;
use serde::de::{self, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::unprocessable;
use crate::error::{Error, Result};
use crate::{input, json};

/// The most records of a request, and the most fields of each. Both take far more memory than their JSON.
const RECORDS_MAX: usize = 50_000;
const FIELDS_MAX: usize = 64;

/// The proxy accepts the schemas in every format, and ignores them in `json` and `binary`.
const REQUEST_FIELDS: &[&str] = &["records", "key_schema", "key_schema_id", "value_schema", "value_schema_id"];
const RECORD_FIELDS: &[&str] = &["key", "value", "partition"];

/// Parts of a record that v2 cannot write.
const UNSUPPORTED: &[&str] = &["headers", "timestamp"];

/// Options of other routes, which must not seem to be obeyed in the query or beside `records`.
const MISPLACED: &[&str] = &["key", "partition", "headers", "tombstone", "dry_run"];

/// Records to produce.
#[derive(JsonSchema)]
pub(crate) struct ProduceRequest<'a> {
    /// At most 50,000.
    pub(super) records: Vec<NewRecord<'a>>,
    /// The text of the keys' schema, which is registered under `TOPIC-key`. The formats `json` and `binary` ignore all schemas.
    #[schemars(with = "Option<String>")]
    pub(super) key_schema: Option<&'a RawValue>,
    /// The id of a registered schema for the keys. It wins over `key_schema`.
    #[schemars(with = "Option<i32>")]
    pub(super) key_schema_id: Option<&'a RawValue>,
    /// The text of the values' schema, which is registered under `TOPIC-value`.
    #[schemars(with = "Option<String>")]
    pub(super) value_schema: Option<&'a RawValue>,
    /// The id of a registered schema for the values. It wins over `value_schema`.
    #[schemars(with = "Option<i32>")]
    pub(super) value_schema_id: Option<&'a RawValue>,
}

/// A record. Key and value are strings in base64 in the format `binary`, and JSON in the others.
#[derive(JsonSchema)]
pub(super) struct NewRecord<'a> {
    #[schemars(with = "Option<serde_json::Value>")]
    pub(super) key: Option<&'a RawValue>,
    #[schemars(with = "Option<serde_json::Value>")]
    pub(super) value: Option<&'a RawValue>,
    pub(super) partition: Option<i32>,
}

impl<'a> ProduceRequest<'a> {
    pub(super) fn parse(query: &str, body: &'a [u8]) -> Result<ProduceRequest<'a>> {
        let request: Object<'a> = input::from_json(body)?;
        form_urlencoded::parse(query.as_bytes()).try_for_each(|(name, _)| check_place(&name))?;
        request.unknown(REQUEST_FIELDS).try_for_each(check_place)?;
        let Some(records) = request.get("records") else {
            fields::check(&request.names(), &["records"]).map_err(unprocessable)?;
            return Err(Error::invalid("invalid body: missing field `records`"));
        };
        let records = records.deserialize_seq(Records);
        let records = records.map_err(|error| Error::invalid(format_args!("invalid body: records: {error}")))?;
        let record = |(index, json)| {
            NewRecord::parse(json)
                .map_err(|error| Error { message: format!("records[{index}]: {}", error.message), ..error })
        };
        Ok(ProduceRequest {
            records: records.into_iter().enumerate().map(record).collect::<Result<_>>()?,
            key_schema: request.get("key_schema"),
            key_schema_id: request.get("key_schema_id"),
            value_schema: request.get("value_schema"),
            value_schema_id: request.get("value_schema_id"),
        })
    }
}

impl<'a> NewRecord<'a> {
    fn parse(json: &'a RawValue) -> Result<NewRecord<'a>> {
        let record = Object::deserialize(json).map_err(Error::invalid)?;
        if let Some((unknown, _)) = record.0.iter().find(|(name, _)| !RECORD_FIELDS.contains(&name.as_str())) {
            fields::check(&record.names(), RECORD_FIELDS).map_err(unprocessable)?;
            if !record.has("value") {
                return Err(unprocessable(format_args!(
                    "unknown field `{unknown}`: put the data in `value`, or set that to null for a tombstone"
                )));
            }
        }
        if let Some(name) = record.unknown(RECORD_FIELDS).find(|name| fields::near(name, UNSUPPORTED).is_some()) {
            return Err(unprocessable(format_args!(
                "unknown field `{name}`: for headers and timestamps, post to /api/v1/topics/TOPIC/records"
            )));
        }
        let partition = record.get("partition").map(i32::deserialize).transpose();
        let partition = partition.map_err(|_| Error::invalid("`partition` is not the number of a partition"))?;
        Ok(NewRecord { key: record.get("key"), value: record.get("value"), partition })
    }
}

fn check_place(name: &str) -> Result<()> {
    match fields::near(name, MISPLACED) {
        Some(_) => Err(unprocessable(format_args!(
            "unknown field `{name}`: a request has only `records`, each with `key`, `value` and `partition`"
        ))),
        None => Ok(()),
    }
}

/// The fields of a JSON object, with their values as text.
struct Object<'a>(Vec<(String, &'a RawValue)>);

impl<'a> Object<'a> {
    fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(field, _)| field == name)
    }

    /// The value of the field `name`, unless it is null.
    fn get(&self, name: &str) -> Option<&'a RawValue> {
        self.0.iter().find(|(field, value)| field == name && value.get() != "null").map(|(_, value)| *value)
    }

    /// The names of the fields that are not null.
    fn names(&self) -> Vec<&str> {
        self.0.iter().filter(|(_, value)| value.get() != "null").map(|(name, _)| name.as_str()).collect()
    }

    /// The names of the fields that are neither `known` nor empty.
    fn unknown(&self, known: &'static [&'static str]) -> impl Iterator<Item = &str> {
        let is_empty = |value: &RawValue| {
            json::tokens(value.get()).all(|token| matches!(token, "null" | "false" | "[" | "]" | "{" | "}"))
        };
        let unknown = self.0.iter().filter(move |(name, value)| !known.contains(&name.as_str()) && !is_empty(value));
        unknown.map(|(name, _)| name.as_str())
    }
}

impl<'de> Deserialize<'de> for Object<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Object(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Object<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut members: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = members.next_entry::<String, _>()? {
            if self.has(&name) {
                return Err(de::Error::custom(format_args!("duplicate field `{name}`")));
            }
            if self.0.len() == FIELDS_MAX {
                return Err(de::Error::custom(format_args!("more than {FIELDS_MAX} fields: put the data in `value`")));
            }
            self.0.push((name, value));
        }
        Ok(self)
    }
}

/// Splits an array of up to [`RECORDS_MAX`] records.
struct Records;

impl<'de> Visitor<'de> for Records {
    type Value = Vec<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of records")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut records = Vec::new();
        while let Some(record) = elements.next_element()? {
            if records.len() == RECORDS_MAX {
                return Err(de::Error::custom(format_args!("a request has at most {RECORDS_MAX} records")));
            }
            records.push(record);
        }
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value_of(record: &str) -> Result<Option<String>> {
        let body = format!(r#"{{"value_schema_id": 7, "key_schema": null, "source": "a", "records": [{record}]}}"#);
        Ok(ProduceRequest::parse("_=17&timestamp=17", body.as_bytes())?.records[0].value.map(ToString::to_string))
    }

    #[test]
    fn tombstones_and_harmless_fields_are_accepted() {
        for record in [r#"{"key": 1}"#, r#"{"key": 1, "value": null, "offset": 3}"#] {
            assert_eq!(value_of(record).unwrap(), None, "{record}");
        }
        for record in [r#"{"v\u0061lue": 1}"#, r#"{"value": 1, "topic": "t", "partition": null, "headers": [ ]}"#] {
            assert_eq!(value_of(record).unwrap().as_deref(), Some("1"), "{record}");
        }
    }

    #[test]
    fn a_record_that_would_be_misread_is_rejected() {
        for (record, expected) in [
            (r#"{}, {"Value": 1}"#, "records[1]: unknown field `Value` (did you mean `value`?)"),
            (r#"{"value": null, "payload": {}}"#, "did you mean `value`?"),
            (r#"{"value": 1, "kye": 1}"#, "did you mean `key`?"),
            (r#"{"value": 1, "partition_id": 0}"#, "did you mean `partition`?"),
            (r#"{"name": "Bob"}"#, "`name`: put the data in `value`"),
            (r#"{"value": 1, "headers": {"a": "b"}}"#, "`headers`"),
            (r#"{"value": 1, "value": null}"#, "duplicate field `value`"),
            ("[1, null, 0]", "expected an object"),
        ] {
            let message = value_of(record).unwrap_err().message;
            assert!(message.contains(expected), "{message}");
        }
    }

    #[test]
    fn a_misplaced_option_is_rejected() {
        assert!(ProduceRequest::parse("dry_run=true", br#"{"records": [{}]}"#).is_err());
        assert!(ProduceRequest::parse("", br#"{"partition": 1, "records": [{}]}"#).is_err());
    }
}
