//! Parses the input of `--from-json`. Fields that describe a record's origin, such as its offset, are ignored.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use ottla_admin::text::fields;
use ottla_base::Timestamp;
use ottla_client::ProducerRecord;
use ottla_protocol::plain_json;
use serde_json::Value;
use serde_json::value::RawValue;

use super::encoding::Encoders;
use super::lines::Line;

const RECORD_FIELDS: &[&str] = &["key", "value", "key_base64", "value_base64", "timestamp", "headers"];
const HEADER_FIELDS: &[&str] = &["key", "value", "value_base64"];

/// The fields that `ottla consume --decode` adds. They are no misspellings, and are not suggested for one.
const DECODED_FIELDS: &[&str] = &["key_json", "key_schema_id", "value_json", "value_schema_id"];

/// The record of `line`, with the time `now` unless it has a timestamp.
pub(super) fn parse(
    line: &Line,
    encoders: &Encoders,
    partition: Option<i32>,
    now: Timestamp,
) -> anyhow::Result<ProducerRecord> {
    let record = plain_json::parse(&line.text)?;
    check_names(&record, RECORD_FIELDS)?;
    // The console's downloads mark the records that they do not have in full.
    ensure!(!record["truncated"].is_object(), "it has the field `truncated`, so a part of it is missing");
    let is_placeholder = record["error"].is_string() && record.get("value") == Some(&Value::Null);
    ensure!(!is_placeholder, "it has the field `error` in place of a value");
    // Any other object would become a tombstone.
    let has_value = ["value", "value_base64", "value_json"].iter().any(|name| record.get(name).is_some());
    ensure!(has_value, "it has neither value nor value_base64");
    ensure!(encoders.key.is_some() || record.get("key_json").is_none(), "it has key_json, which needs --encode-key");
    ensure!(encoders.value.is_some() || record.get("value_json").is_none(), "it has value_json, which needs --encode");
    let timestamp = match &record["timestamp"] {
        Value::Null => now,
        timestamp => Timestamp(timestamp.as_i64().context("timestamp is not an integer")?),
    };
    let headers = match &record["headers"] {
        Value::Null => &[][..],
        headers => headers.as_array().context("headers is not an array")?,
    };
    Ok(ProducerRecord {
        id: line.number,
        partition,
        timestamp,
        key: part(line, &record, "key")?,
        value: part(line, &record, "value")?,
        headers: headers.iter().map(header).collect::<anyhow::Result<_>>()?,
    })
}

/// The key or value. Decoded JSON is taken from the line's text, so that its numbers keep their digits.
fn part(line: &Line, record: &Value, name: &str) -> anyhow::Result<Option<Bytes>> {
    let (plain, decoded) = (bytes(record, name)?, format!("{name}_json"));
    if record.get(&decoded).is_none() {
        return Ok(plain);
    }
    ensure!(plain.is_none(), "it has both {decoded} and another {name}");
    let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(&line.text)?;
    Ok(fields.get(&decoded).map(|json| json.get().to_owned().into()))
}

fn header(header: &Value) -> anyhow::Result<(String, Option<Bytes>)> {
    check_names(header, HEADER_FIELDS)?;
    let key = header["key"].as_str().context("the key of a header is not a string")?;
    Ok((key.to_owned(), bytes(header, "value")?))
}

fn check_names(object: &Value, known: &[&'static str]) -> Result<(), fields::Misspelt> {
    let names = object.as_object().into_iter().flat_map(|object| object.keys());
    fields::check(&Vec::from_iter(names.filter(|name| !DECODED_FIELDS.contains(&name.as_str()))), known)
}

fn bytes(object: &Value, name: &str) -> anyhow::Result<Option<Bytes>> {
    match (&object[name], &object[format!("{name}_base64")]) {
        (Value::Null, Value::Null) => Ok(None),
        (Value::String(text), Value::Null) => Ok(Some(text.clone().into())),
        (Value::Null, Value::String(text)) => Ok(Some(BASE64.decode(text).context("decode base64")?.into())),
        _ => bail!("expected a string in either {name} or {name}_base64"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(text: &'static str) -> anyhow::Result<ProducerRecord> {
        parse(&Line { number: 1, text: text.into() }, &Encoders::default(), None, Timestamp(0))
    }

    #[test]
    fn escapes_and_fields_about_the_origin_change_nothing() {
        let read =
            record(r#"{"topic":"t","offset":1,"timestamp":2,"timestampType":0,"k\u0065y":"\u00fc","value":null}"#);
        assert_eq!(read.map(|it| (it.key, it.value)).unwrap(), (Some("ü".into()), None));
    }

    #[test]
    fn a_record_that_would_be_misread_is_rejected() {
        for (text, expected) in [
            (r#"{"Key":"k","value":"v"}"#, "`Key` (did you mean `key`?)"),
            (r#"{"value":"v","header":[]}"#, "did you mean `headers`?"),
            (r#"{"value":"v","headers":[{"key":"k","val":"v"}]}"#, "did you mean `value`?"),
            (r#"{"value":"v","truncated":{"value_bytes":9000000}}"#, "`truncated`"),
            (r#"{"key_json":7,"value":"v"}"#, "needs --encode-key"),
            (r#"{"value":null,"error":"corrupt batch"}"#, "`error`"),
        ] {
            assert!(record(text).is_err_and(|error| error.to_string().contains(expected)), "{text}");
        }
    }
}
