//! [`RecordJson`]: a record as JSON. Bytes that are no UTF-8 stand in a field of their own, in base64, and so does
//! the JSON that was decoded with a schema.

use ottla_admin::records::{FieldJson, KeyAndValue};
use ottla_admin::schemas::Decoded;
use ottla_records::{Record, RecordHeader};
use serde::Serialize;

/// All fields of a record.
#[derive(Debug, Serialize)]
pub(in crate::cli) struct RecordJson<'a> {
    offset: i64,
    timestamp: i64,
    #[serde(flatten)]
    fields: KeyAndValue<'a>,
    headers: Vec<KeyAndValue<'a>>,
}

impl<'a> RecordJson<'a> {
    /// Shows `record`, whose text is borrowed.
    pub(in crate::cli) fn of(record: &'a Record) -> RecordJson<'a> {
        RecordJson::new(record, KeyAndValue::new(field(record.key.as_deref()), field(record.value.as_deref())))
    }

    /// Shows the JSON of those parts that were decoded, in place of their bytes.
    pub(in crate::cli) fn decoded(
        record: &'a Record,
        key: Option<&'a Decoded>,
        value: Option<&'a Decoded>,
    ) -> serde_json::Result<Self> {
        let key = decoded_field(record.key.as_deref(), key)?;
        let value = decoded_field(record.value.as_deref(), value)?;
        Ok(RecordJson::new(record, KeyAndValue::new(key, value)))
    }

    fn new(record: &'a Record, fields: KeyAndValue<'a>) -> RecordJson<'a> {
        let headers = record.headers.iter().map(header).collect();
        RecordJson { offset: record.offset.0, timestamp: record.timestamp.0, fields, headers }
    }
}

fn header(header: &RecordHeader) -> KeyAndValue<'_> {
    KeyAndValue::new(field(Some(&header.key)), field(header.value.as_deref()))
}

fn decoded_field<'a>(bytes: Option<&'a [u8]>, decoded: Option<&'a Decoded>) -> serde_json::Result<FieldJson<'a>> {
    let Some(decoded) = decoded else { return Ok(field(bytes)) };
    Ok(FieldJson::decoded(serde_json::from_str(&decoded.json)?, decoded.id))
}

fn field(bytes: Option<&[u8]>) -> FieldJson<'_> {
    let Some(bytes) = bytes else { return FieldJson::text(None) };
    match str::from_utf8(bytes) {
        Ok(text) => FieldJson::text(Some(text.into())),
        Err(_) => FieldJson::binary(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use ottla_base::{Offset, Timestamp};

    fn json(key: Option<&'static [u8]>, value: Option<&'static [u8]>) -> String {
        let headers = vec![RecordHeader { key: "source".into(), value: Some(Bytes::from_static(b"\xff\x00")) }];
        let (key, value) = (key.map(Bytes::from_static), value.map(Bytes::from_static));
        let record = Record { offset: Offset(3), timestamp: Timestamp(9), key, value, headers };
        serde_json::to_string(&RecordJson::of(&record)).unwrap()
    }

    #[test]
    fn a_record_is_one_json_object() {
        assert_eq!(
            json(Some(b"k"), Some("größte\n".as_bytes())),
            concat!(
                r#"{"offset":3,"timestamp":9,"key":"k","value":"größte\n","#,
                r#""headers":[{"key":"source","value_base64":"/wA="}]}"#
            )
        );
    }

    #[test]
    fn missing_fields_are_null_and_binary_ones_are_base64() {
        let shown = json(None, Some(b"\xfe"));
        assert!(shown.contains(r#""key":null,"value_base64":"/g==""#), "{shown}");
        let tombstone = json(Some(b"\xfe"), None);
        assert!(tombstone.contains(r#""key_base64":"/g==","value":null"#), "{tombstone}");
    }
}
