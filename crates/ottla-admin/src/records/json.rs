//! [`KeyAndValue`]: the key and the value of a record or a header, as the command line and the HTTP API print them.
//!
//! The two differ for a record with a schema, and users rely on both forms. The command line prints `value_json` in
//! place of the bytes. The HTTP API keeps the bytes and adds `decoded_value`, so its schema omits the former.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_protocol::registry::SchemaId;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::value::RawValue;

/// A key and a value. Each is in exactly one of its two fields.
#[derive(Debug, Serialize, JsonSchema)]
pub struct KeyAndValue<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Option<Cow<'a, str>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    key_json: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    key_schema_id: Option<SchemaId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Option<Cow<'a, str>>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_base64: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    value_json: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    value_schema_id: Option<SchemaId>,
}

/// A key or a value, in one of its forms.
#[derive(Debug)]
pub struct FieldJson<'a> {
    text: Option<Option<Cow<'a, str>>>,
    base64: Option<String>,
    json: Option<&'a RawValue>,
    schema_id: Option<SchemaId>,
}

impl<'a> KeyAndValue<'a> {
    /// Puts `key` and `value` into the fields for their forms.
    pub fn new(key: FieldJson<'a>, value: FieldJson<'a>) -> KeyAndValue<'a> {
        KeyAndValue {
            key: key.text,
            key_base64: key.base64,
            key_json: key.json,
            key_schema_id: key.schema_id,
            value: value.text,
            value_base64: value.base64,
            value_json: value.json,
            value_schema_id: value.schema_id,
        }
    }
}

impl<'a> FieldJson<'a> {
    /// A string, or null.
    pub fn text(text: Option<Cow<'a, str>>) -> FieldJson<'a> {
        FieldJson { text: Some(text), base64: None, json: None, schema_id: None }
    }

    /// Bytes, in base64.
    pub fn binary(bytes: &[u8]) -> FieldJson<'a> {
        FieldJson { text: None, base64: Some(BASE64_STANDARD.encode(bytes)), json: None, schema_id: None }
    }

    /// The JSON that was decoded with a schema.
    pub fn decoded(json: &'a RawValue, schema_id: SchemaId) -> FieldJson<'a> {
        FieldJson { text: None, base64: None, json: Some(json), schema_id: Some(schema_id) }
    }
}
