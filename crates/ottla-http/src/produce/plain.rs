//! The POST whose body is the value of one record.

use std::borrow::Cow;

use bytes::Bytes;
use ottla_admin::text::fields;
use ottla_base::Timestamp;
use ottla_client::ProducerRecord;
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;

use super::Written;
use crate::call::Call;
use crate::error::{Error, Result};

/// The fields of [`Parameters`].
const NAMES: [&str; 5] = ["key", "header", "partition", "timestamp", "tombstone"];

/// The rest of the record.
#[derive(Debug, Default, PartialEq, JsonSchema)]
pub(crate) struct Parameters {
    /// The key. Percent-encode any bytes.
    #[schemars(with = "Option<String>")]
    key: Option<Bytes>,
    /// The partition. By default a key chooses it as in Kafka's Java producer, and records without one take turns.
    partition: Option<i32>,
    /// A header, as `NAME:VALUE`. May be repeated.
    #[schemars(with = "Option<Vec<String>>")]
    header: Vec<(String, Option<Bytes>)>,
    /// The timestamp in milliseconds since 1970. By default the time of the request.
    timestamp: Option<i64>,
    /// True for a record without a value. The body must be empty.
    tombstone: Option<bool>,
}

pub(crate) async fn produce(call: Call) -> Result<Written> {
    let Parameters { key, partition, header, timestamp, tombstone } = Parameters::parse(call.query_string())?;
    let value = (tombstone != Some(true)).then(|| call.body.clone());
    if value.is_none() && !call.body.is_empty() {
        return Err(Error::invalid("a tombstone has no body"));
    }
    let timestamp = timestamp.map_or_else(|| call.console.now(), Timestamp);
    super::send_one(
        &call,
        call.param("topic"),
        ProducerRecord { id: 0, partition, timestamp, key, value, headers: header.into() },
    )
    .await
}

impl Parameters {
    /// Reads the query by hand, because keys and headers are bytes and not text.
    fn parse(query: &str) -> Result<Parameters> {
        let mut parameters = Parameters::default();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = Bytes::from(Cow::from(percent_decode_str(&value.replace('+', " "))).into_owned());
            match name {
                "key" => parameters.key = Some(value),
                "header" => parameters.header.push(header(value)?),
                "partition" => parameters.partition = Some(parse(name, &value)?),
                "timestamp" => {
                    parameters.timestamp = Some(parse::<u64>(name, &value)?.try_into().map_err(Error::invalid)?)
                }
                "tombstone" => parameters.tombstone = Some(parse(name, &value)?),
                _ => {
                    let advice = fields::near(name, &NAMES).map_or_else(
                        || format!("use one of {}", NAMES.join(", ")),
                        |meant| format!("did you mean {meant}?"),
                    );
                    return Err(Error::invalid(format_args!("unknown parameter {name:?}: {advice}")));
                }
            }
        }
        Ok(parameters)
    }
}

fn parse<T: std::str::FromStr>(name: &str, value: &[u8]) -> Result<T> {
    let text = String::from_utf8_lossy(value);
    text.parse().map_err(|_| Error::invalid(format_args!("invalid parameter: {name}: {text:?}")))
}

/// Splits `NAME:VALUE`.
pub(crate) fn header(text: Bytes) -> Result<(String, Option<Bytes>)> {
    let colon = text.iter().position(|byte| *byte == b':');
    let name = colon.and_then(|colon| str::from_utf8(&text[..colon]).ok());
    let name = name.ok_or_else(|| Error::invalid("a header is NAME:VALUE, with a name in UTF-8"))?;
    Ok((name.to_owned(), Some(text.slice(name.len() + 1..))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_headers_are_bytes_and_mistakes_are_named() {
        let parsed = Parameters::parse("key=%FF+a&header=a:b:c&header=a:&partition=2").unwrap();
        let header = vec![("a".to_owned(), Some("b:c".into())), ("a".to_owned(), Some("".into()))];
        assert_eq!(
            parsed,
            Parameters { key: Some(b"\xff a"[..].into()), partition: Some(2), header, ..Parameters::default() }
        );
        for wrong in ["kye=a", "partition=x", "header=a", "timestamp=-1", "tombstone=1"] {
            assert!(Parameters::parse(wrong).is_err(), "{wrong}");
        }
    }
}
