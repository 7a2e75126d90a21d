//! The embedded formats with a schema: finds or registers the schemas of a request, and encodes its records.

use bytes::Bytes;
use hyper::StatusCode;
use ottla_admin::schemas::FromReply as _;
use ottla_admin::schemas::{Encoder, Part, Selector};
use ottla_admin::text::escapes;
use ottla_protocol::registry::{self, Candidate, Definition, ErrorKind, Format, Imported, SchemaId, Version};
use ottla_schema::Allowance;

use super::request::{NewRecord, ProduceRequest};
use super::{Fields, unprocessable};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::json;

/// Confluent's codes: keys, or values, without a schema; JSON that does not fit it; a failed registration or look-up.
const KEY_SCHEMA_MISSING: u32 = 42201;
const VALUE_SCHEMA_MISSING: u32 = 42202;
const CONVERSION_FAILED: u32 = 42203;
const REGISTRY_FAILED: u32 = 40801;

/// The most bytes that the records of a request are encoded to. Defaults can make them far larger than their JSON.
const ENCODED_BYTES_MAX: usize = 16 << 20;

/// The encoders of a request's keys and values. Each is `None` if the request names no schema for that part.
#[derive(Clone, Default)]
pub(super) struct Encoders {
    key: Option<Encoder>,
    value: Option<Encoder>,
}

impl Encoders {
    /// Looks up the schemas that `request` has by id, and registers those that it has as text.
    pub(super) async fn new(call: &Call, format: Format, request: &ProduceRequest<'_>) -> Result<Encoders> {
        let key = Source::of(request, Part::Key)?;
        let value = Source::of(request, Part::Value)?;
        Ok(Encoders {
            key: encoder(call, format, Part::Key, key).await?,
            value: encoder(call, format, Part::Value, value).await?,
        })
    }

    /// The ids of the keys' and the values' schemas.
    pub(super) fn ids(&self) -> [Option<i32>; 2] {
        [&self.key, &self.value].map(|encoder| encoder.as_ref().map(|encoder| encoder.id().0))
    }

    /// Encodes `records` on a worker.
    pub(super) async fn encode(&self, call: &Call, records: &[NewRecord<'_>]) -> Result<Vec<Fields>> {
        let texts = |record: &NewRecord<'_>| [record.key, record.value].map(|json| json.map(|it| it.get().to_owned()));
        let texts = Vec::from_iter(records.iter().map(texts));
        let encoders = self.clone();
        call.encode(move |allowance| encoders.encode_all(texts, allowance)).await
    }

    fn encode_all(&self, records: Vec<[Option<String>; 2]>, allowance: &Allowance) -> Result<Vec<Fields>> {
        let mut total_bytes = 0;
        let encode_record = |(index, [key, value]): (usize, [Option<String>; 2])| {
            // Partitioning compares the bytes of keys, and those of a JSON Schema are the JSON itself.
            let key = key.map(|key| escapes::normalize(&key));
            let key = encode(&self.key, key, index, "key", allowance)?;
            let fields = [key, encode(&self.value, value, index, "value", allowance)?];
            total_bytes += fields.iter().flatten().map(Bytes::len).sum::<usize>();
            if total_bytes > ENCODED_BYTES_MAX {
                let message =
                    format!("the encoded records have more than {ENCODED_BYTES_MAX} bytes: send fewer at a time");
                return Err(Error::new(StatusCode::PAYLOAD_TOO_LARGE, message));
            }
            Ok(fields)
        };
        records.into_iter().enumerate().map(encode_record).collect()
    }
}

/// The way in which a request names a schema.
#[derive(Debug, PartialEq)]
enum Source {
    Id(SchemaId),
    Text(String),
}

impl Source {
    /// The schema of `part`. The id wins over the text. Errors: a record has that part, and there is neither.
    fn of(request: &ProduceRequest<'_>, part: Part) -> Result<Option<Source>> {
        let records = &request.records;
        let (name, id, text, is_used, code) = match part {
            Part::Key => (
                "key",
                request.key_schema_id,
                request.key_schema,
                records.iter().any(|it| it.key.is_some()),
                KEY_SCHEMA_MISSING,
            ),
            Part::Value => (
                "value",
                request.value_schema_id,
                request.value_schema,
                records.iter().any(|it| it.value.is_some()),
                VALUE_SCHEMA_MISSING,
            ),
        };
        let source = match (id, text) {
            (Some(id), _) => serde_json::from_str(id.get())
                .map(Source::Id)
                .map_err(|_| unprocessable(format_args!("`{name}_schema_id` is not the id of a schema"))),
            (None, Some(text)) => serde_json::from_str(text.get())
                .map(Source::Text)
                .map_err(|_| unprocessable(format_args!("`{name}_schema` must be a string with the schema's text"))),
            (None, None) if is_used => {
                let message = format!("the request has {name}s, and neither `{name}_schema` nor `{name}_schema_id`");
                Err(unprocessable(message).with_code(code))
            }
            (None, None) => return Ok(None),
        };
        source.map(Some)
    }
}

async fn encoder(call: &Call, format: Format, part: Part, source: Option<Source>) -> Result<Option<Encoder>> {
    let id = match source {
        None => return Ok(None),
        Some(Source::Id(id)) => id,
        Some(Source::Text(text)) => {
            let definition = Definition { format, text, ..Definition::default() };
            register(call, part.subject(call.param("topic")), definition).await.map_err(registry_failure)?
        }
    };
    let registry = call.schemas();
    let encoder = registry.codec().encoder(registry, Selector::Id(id), None).await.map_err(registry_failure)?;
    if encoder.format() != format {
        return Err(unprocessable(format_args!(
            "schema {id} is {}, and the Content-Type is for {format}",
            encoder.format()
        )));
    }
    Ok(Some(encoder.with_decimals(call.console.options.decimal_strings)))
}

/// A registration is a change, so it gets the time of one.
async fn register(call: &Call, subject: String, definition: Definition) -> Result<SchemaId, registry::Error> {
    let candidate = Candidate { subject, definition, normalize: None };
    let register = registry::Call::Register { candidate, imported: Imported::default() };
    let reply = call.schemas().registry_within(call.changes().timeout(), register).await?;
    Ok(Version::from_reply(reply)?.schema.id)
}

fn encode(
    encoder: &Option<Encoder>,
    text: Option<String>,
    index: usize,
    name: &str,
    allowance: &Allowance,
) -> Result<Option<Bytes>> {
    let Some((encoder, text)) = encoder.as_ref().zip(text) else { return Ok(None) };
    match encoder.encode_within(&String::from_iter(json::tokens(&text)), allowance) {
        Ok(bytes) => Ok(Some(bytes.into())),
        Err(error) => Err(unprocessable(format_args!("records[{index}].{name}: {error}")).with_code(CONVERSION_FAILED)),
    }
}

fn registry_failure(error: registry::Error) -> Error {
    match error.kind {
        ErrorKind::Forbidden | ErrorKind::Unavailable => error.into(),
        ErrorKind::InvalidSchema | ErrorKind::TooLarge => unprocessable(error),
        _ => Error::new(StatusCode::REQUEST_TIMEOUT, error).with_code(REGISTRY_FAILED),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(body: &str, part: Part) -> Result<Option<Source>, u32> {
        Source::of(&ProduceRequest::parse("", body.as_bytes()).unwrap(), part).map_err(|error| error.error_code)
    }

    #[test]
    fn only_a_part_that_is_used_needs_a_schema() {
        let tombstone = r#"{"records": [{"key": 1, "value": null}]}"#;
        assert_eq!([source(tombstone, Part::Key), source(tombstone, Part::Value)], [Err(42201), Ok(None)]);
        assert_eq!(source(r#"{"value_schema": null, "records": [{"value": 1}]}"#, Part::Value), Err(42202));
    }

    #[test]
    fn the_id_wins_and_both_have_a_type() {
        let of = |fields: &str| source(&format!(r#"{{{fields}, "records": []}}"#), Part::Value);
        assert_eq!(of(r#""value_schema": "\"int\"""#), Ok(Some(Source::Text("\"int\"".to_owned()))));
        assert_eq!(of(r#""value_schema": "x", "value_schema_id": 7"#), Ok(Some(Source::Id(SchemaId(7)))));
        assert_eq!([of(r#""value_schema": {}"#), of(r#""value_schema_id": 1e99"#)], [Err(42205), Err(42205)]);
    }
}
