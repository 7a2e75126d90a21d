//! Parses the input of `--from-json`. Fields that describe a record's origin, such as its offset, are ignored.

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_client::ProducerRecord;
use serde_json::Value;

use super::lines::Line;

/// The record of `line`, with the time `now` unless it has a timestamp.
pub(super) fn parse(line: &Line, partition: Option<i32>, now: Timestamp) -> anyhow::Result<ProducerRecord> {
    let record: Value = serde_json::from_slice(&line.text)?;
    // Any other object would become a tombstone.
    ensure!(record.get("value").or(record.get("value_base64")).is_some(), "it has neither value nor value_base64");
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
        key: bytes(&record, "key")?,
        value: bytes(&record, "value")?,
        headers: headers.iter().map(header).collect::<anyhow::Result<_>>()?,
    })
}

fn header(header: &Value) -> anyhow::Result<(String, Option<Bytes>)> {
    let key = header["key"].as_str().context("the key of a header is not a string")?;
    Ok((key.to_owned(), bytes(header, "value")?))
}

fn bytes(object: &Value, name: &str) -> anyhow::Result<Option<Bytes>> {
    match (&object[name], &object[format!("{name}_base64")]) {
        (Value::Null, Value::Null) => Ok(None),
        (Value::String(text), Value::Null) => Ok(Some(text.clone().into())),
        (Value::Null, Value::String(text)) => Ok(Some(BASE64.decode(text).context("decode base64")?.into())),
        _ => bail!("expected a string in either {name} or {name}_base64"),
    }
}
