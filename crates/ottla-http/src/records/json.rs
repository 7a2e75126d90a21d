//! [`RecordJson`]: a record as JSON, with the fields of `ottla consume --format json`.

use bytes::Bytes;
use ottla_admin::records::{Decoded, FieldJson, KeyAndValue, Part, Record, Visibility};
use ottla_client::AcquiredRecord;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::value::RawValue;

use crate::json;

/// The most control characters of a field that is returned as text. JSON takes six bytes for each.
const CONTROLS_MAX: usize = 1 << 20;

/// A record. A key or a value that is not UTF-8, or has over a million control characters, is in `key_base64` or `value_base64` instead.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Record")]
pub(crate) struct RecordJson {
    partition: i32,
    offset: i64,
    /// Milliseconds since 1970.
    timestamp: i64,
    #[serde(flatten)]
    fields: KeyAndValue<'static>,
    headers: Vec<KeyAndValue<'static>>,
    /// Present with `decode=true` if the key has a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_key: Option<DecodedJson>,
    /// Present with `decode=true` if the value has a schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    decoded_value: Option<DecodedJson>,
    /// Present if the record's transaction is known to be aborted.
    #[serde(skip_serializing_if = "Option::is_none")]
    aborted: Option<bool>,
    /// Present if the record is too large to be returned whole.
    #[serde(skip_serializing_if = "Option::is_none")]
    truncated: Option<Truncation>,
    /// Present if this is no record, but says why records from `offset` on, at most to the end of their batch, were not read or searched.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// A key or a value that has a schema. It has either `json` or `error`.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Decoded")]
struct DecodedJson {
    /// Null if the registry has not returned the schema.
    schema_id: Option<i32>,
    /// The content.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    json: Option<Box<RawValue>>,
    /// The reason why it was not decoded.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// The whole lengths of a truncated record's fields.
#[derive(Debug, Serialize, JsonSchema)]
struct Truncation {
    key_bytes: Option<usize>,
    value_bytes: Option<usize>,
}

impl From<Record> for RecordJson {
    fn from(record: Record) -> RecordJson {
        let len = |part: &Option<Part>| part.as_ref().map(|part| part.len);
        RecordJson {
            partition: record.partition,
            offset: record.offset,
            timestamp: record.timestamp,
            fields: key_and_value(record.key.as_ref(), record.value.as_ref()),
            headers: record.headers.iter().map(|(key, value)| key_and_value(Some(key), value.as_ref())).collect(),
            decoded_key: record.decoded_key.map(DecodedJson::from),
            decoded_value: record.decoded_value.map(DecodedJson::from),
            aborted: (record.visibility == Visibility::Aborted).then_some(true),
            truncated: record
                .is_truncated
                .then(|| Truncation { key_bytes: len(&record.key), value_bytes: len(&record.value) }),
            error: record.fault,
        }
    }
}

impl From<AcquiredRecord> for RecordJson {
    fn from(AcquiredRecord { partition, record, .. }: AcquiredRecord) -> RecordJson {
        let fields = |key: Option<Bytes>, value: Option<Bytes>| {
            key_and_value(key.map(Part::from).as_ref(), value.map(Part::from).as_ref())
        };
        RecordJson {
            partition,
            offset: record.offset.0,
            timestamp: record.timestamp.0,
            fields: fields(record.key, record.value),
            headers: record.headers.into_iter().map(|header| fields(Some(header.key), header.value)).collect(),
            decoded_key: None,
            decoded_value: None,
            aborted: None,
            truncated: None,
            error: None,
        }
    }
}

impl From<Decoded> for DecodedJson {
    fn from(Decoded { id, json }: Decoded) -> DecodedJson {
        let json = json.and_then(|json| {
            let text =
                as_text(&json).filter(|_| !json.is_truncated()).ok_or("its JSON is too large for this response")?;
            // Events and downloads have a record on each line, and the payload of a JSON Schema may have line breaks.
            RawValue::from_string(json::tokens(text).collect()).map_err(|error| error.to_string())
        });
        DecodedJson { schema_id: id.map(|id| id.0), error: json.as_ref().err().cloned(), json: json.ok() }
    }
}

fn key_and_value(key: Option<&Part>, value: Option<&Part>) -> KeyAndValue<'static> {
    KeyAndValue::new(field(key), field(value))
}

fn field(part: Option<&Part>) -> FieldJson<'static> {
    let Some(part) = part else { return FieldJson::text(None) };

    if let Some(text) = as_text(part)
        && text.bytes().filter(u8::is_ascii_control).count() <= CONTROLS_MAX
    {
        return FieldJson::text(Some(text.to_owned().into()));
    }
    FieldJson::binary(&part.bytes)
}

/// `part` as text if it is UTF-8. A truncated one may end within a character, which is left out.
pub(crate) fn as_text(part: &Part) -> Option<&str> {
    match str::from_utf8(&part.bytes) {
        Err(error) if part.is_truncated() && error.error_len().is_none() => {
            str::from_utf8(&part.bytes[..error.valid_up_to()]).ok()
        }
        text => text.ok(),
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::registry::SchemaId;

    use super::*;

    fn line(decoded_value: Option<Decoded>) -> String {
        let mut record = Record::default();
        record.decoded_value = decoded_value;
        serde_json::to_string(&RecordJson::from(record)).unwrap()
    }

    #[test]
    fn decoded_json_is_an_added_field_on_one_line_with_all_its_digits() {
        let plain = r#"{"partition":0,"offset":0,"timestamp":0,"key":null,"value":null,"headers":[]"#;
        assert_eq!(line(None), format!("{plain}}}"));
        let mut json = Part::from(Bytes::from("[\n12345678901234567890123]"));
        let decoded = |json: &Part| line(Some(Decoded { id: Some(SchemaId(7)), json: Ok(json.clone()) }));
        assert_eq!(
            decoded(&json),
            plain.to_owned() + r#","decoded_value":{"schema_id":7,"json":[12345678901234567890123]}}"#
        );
        json.bytes.truncate(4);
        assert!(decoded(&json).ends_with(r#""schema_id":7,"error":"its JSON is too large for this response"}}"#));
    }
}
