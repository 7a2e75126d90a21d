//! Produce as in v2 of Confluent's REST proxy. `schemas.rs` has the embedded formats that use the schema registry.

mod request;
mod schemas;

use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use ottla_admin::text::escapes;
use ottla_client::ProducerRecord;
use ottla_protocol::registry;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::value::RawValue;

use self::request::NewRecord;
pub(crate) use self::request::ProduceRequest;
use self::schemas::Encoders;
use super::Written;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::json;

const JSON_TYPE: &str = "application/vnd.kafka.json.v2+json";
const BINARY_TYPE: &str = "application/vnd.kafka.binary.v2+json";
pub(crate) const RESPONSE_TYPE: &str = "application/vnd.kafka.v2+json";

/// The embedded formats by their media types.
pub(crate) const FORMATS: [(&str, Format); 5] = [
    (JSON_TYPE, Format::Plain(Plain::Json)),
    (BINARY_TYPE, Format::Plain(Plain::Binary)),
    ("application/vnd.kafka.avro.v2+json", Format::Schema(registry::Format::Avro)),
    ("application/vnd.kafka.protobuf.v2+json", Format::Schema(registry::Format::Protobuf)),
    ("application/vnd.kafka.jsonschema.v2+json", Format::Schema(registry::Format::Json)),
];

/// Confluent's code for a request that is JSON, and is not valid.
const INVALID_PAYLOAD: u32 = 42205;

/// Confluent's codes for a record that has failed for good, and for one that may be retried.
const KAFKA_ERROR: u32 = 50002;
const RETRIABLE_KAFKA_ERROR: u32 = 50003;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The outcome of each record, in order.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ProduceResponse {
    offsets: Vec<RecordOutcome>,
    /// The id of the keys' schema, if the format and the request have one.
    key_schema_id: Option<i32>,
    /// The same for the values.
    value_schema_id: Option<i32>,
}

/// The place of a record, or the cause of its failure.
#[derive(Serialize, JsonSchema)]
struct RecordOutcome {
    partition: Option<i32>,
    offset: Option<i64>,
    /// 50003 if a retry may succeed, 40301 if the ACLs deny it, else 50002.
    error_code: Option<u32>,
    error: Option<String>,
}

pub(crate) async fn produce(call: Call) -> Result<Response> {
    let format = Format::of(call.header(CONTENT_TYPE).unwrap_or_default())?;
    let in_path = call.optional_param("partition").map(|_| call.number("partition")).transpose()?;
    let request = ProduceRequest::parse(call.query_string(), &call.body)?;
    let timestamp = call.console.now();
    if request.records.is_empty() {
        return Err(unprocessable("records must not be empty"));
    }
    let (fields, [key_schema_id, value_schema_id]) = match format {
        Format::Plain(plain) => (request.records.iter().map(|it| plain.fields(it)).collect::<Result<_>>()?, [None; 2]),
        Format::Schema(format) => {
            let encoders = Encoders::new(&call, format, &request).await?;
            (encoders.encode(&call, &request.records).await?, encoders.ids())
        }
    };
    let headers = std::sync::Arc::<[_]>::from([]);
    let record = |(record, [key, value]): (&NewRecord<'_>, Fields)| ProducerRecord {
        id: 0,
        partition: in_path.or(record.partition),
        timestamp,
        key,
        value,
        headers: headers.clone(),
    };
    let records = request.records.iter().zip(fields).map(record).collect();
    let outcomes = super::send(&call, call.param("topic"), records).await?;
    let is_denied =
        outcomes.iter().any(|outcome| outcome.as_ref().is_err_and(|error| error.status == StatusCode::FORBIDDEN));
    let offsets = outcomes.into_iter().map(RecordOutcome::from).collect();
    let body = json::to_line(&ProduceResponse { offsets, key_schema_id, value_schema_id });
    let status = if is_denied { StatusCode::FORBIDDEN } else { StatusCode::OK };
    Ok((status, [(CONTENT_TYPE, HeaderValue::from_static(RESPONSE_TYPE))], body).into_response())
}

/// The key and the value of a record.
type Fields = [Option<Bytes>; 2];

/// The way in which keys and values become bytes.
#[derive(Clone, Copy)]
pub(crate) enum Format {
    Plain(Plain),
    Schema(registry::Format),
}

/// A format without a schema.
#[derive(Clone, Copy)]
pub(crate) enum Plain {
    Json,
    Binary,
}

impl Format {
    fn of(content_type: &str) -> Result<Format> {
        let media_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
        let media_type = if media_type == RESPONSE_TYPE { BINARY_TYPE } else { &media_type };
        FORMATS.into_iter().find(|(name, _)| *name == media_type).map(|(_, format)| format).ok_or_else(|| {
            let names = FORMATS.map(|(name, _)| name).join(", ");
            Error::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, format_args!("Content-Type must be one of {names}"))
        })
    }
}

impl Plain {
    fn fields(self, NewRecord { key, value, .. }: &NewRecord<'_>) -> Result<Fields> {
        Ok([key.map(|key| self.key(key)).transpose()?, value.map(|value| self.value(value.get())).transpose()?])
    }

    /// Partitioning and compaction compare the bytes of keys, so those must not depend on the client's escapes.
    fn key(self, key: &RawValue) -> Result<Bytes> {
        self.value(&escapes::normalize(key.get()))
    }

    fn value(self, value: &str) -> Result<Bytes> {
        match self {
            Plain::Json => Ok(String::from_iter(json::tokens(value)).into()),
            Plain::Binary => {
                let bytes = serde_json::from_str::<String>(value).ok().and_then(|text| BASE64.decode(text).ok());
                bytes.map(Bytes::from).ok_or_else(|| {
                    unprocessable(format_args!("a key or value is not base64; for JSON, send {JSON_TYPE}"))
                })
            }
        }
    }
}

fn unprocessable(message: impl ToString) -> Error {
    Error::new(StatusCode::UNPROCESSABLE_ENTITY, message).with_code(INVALID_PAYLOAD)
}

impl From<Result<Written>> for RecordOutcome {
    fn from(outcome: Result<Written>) -> RecordOutcome {
        match outcome {
            Ok(Written { partition, offset }) => {
                RecordOutcome { partition: Some(partition), offset, error_code: None, error: None }
            }
            Err(error) => {
                let error_code = match error.status {
                    StatusCode::FORBIDDEN => error.error_code,
                    StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS => RETRIABLE_KAFKA_ERROR,
                    _ => KAFKA_ERROR,
                };
                RecordOutcome {
                    partition: None,
                    offset: None,
                    error_code: Some(error_code),
                    error: Some(error.message),
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(content_type: &str, value: &str) -> Result<Bytes, u16> {
        let encoded = Format::of(content_type).and_then(|format| match format {
            Format::Plain(plain) => plain.value(value),
            Format::Schema(format) => Ok(format.name().into()),
        });
        encoded.map_err(|error| error.status.as_u16())
    }

    #[test]
    fn the_media_type_chooses_the_encoding() {
        let with_charset = "Application/vnd.kafka.json.v2+json; charset=utf-8";
        assert_eq!(
            encode(with_charset, r#"{ "id": 12345678901234567890123 }"#).unwrap(),
            r#"{"id":12345678901234567890123}"#
        );
        assert_eq!(
            [encode(BINARY_TYPE, r#""aGk=""#), encode(BINARY_TYPE, r#""aGk""#)],
            [Ok("hi".into()), Ok("hi".into())]
        );
        assert_eq!(
            [
                encode(BINARY_TYPE, "{}"),
                encode("text/plain", "1"),
                encode("application/vnd.kafka.jsonschema.v2+json", "1")
            ],
            [Err(422), Err(415), Ok("JSON".into())]
        );
    }

    #[test]
    fn escapes_change_neither_a_key_nor_base64() {
        let key = serde_json::from_str(r#"{"\u00fc": "\/\ud83d\ude00\u000A"}"#).unwrap();
        assert_eq!(Plain::Json.key(key).unwrap(), r#"{"ü":"/😀\n"}"#);
        assert_eq!(encode(BINARY_TYPE, r#""\/wA\u003d""#).unwrap(), b"\xff\0"[..]);
    }
}
