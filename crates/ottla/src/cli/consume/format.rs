//! [`Format`]: the form of records on standard output.

use bytes::Bytes;
use clap::ValueEnum;
use ottla_admin::schemas::Decoded;
use ottla_records::Record;
use serde::Serialize;

use crate::cli::terminal::record_json::RecordJson;

/// The form of records on standard output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    /// The raw value and a newline
    Value,
    /// Key, separator, value, and a newline
    KeyValue,
    /// One JSON object per line, with all fields of the record
    Json,
}

/// A record, with its topic and partition.
#[derive(Debug, Serialize)]
struct ConsumedRecord<'a> {
    topic: &'a str,
    partition: i32,
    #[serde(flatten)]
    record: RecordJson<'a>,
}

impl Format {
    /// Appends `record` to `out`, with the JSON of its key and value if they were decoded.
    pub(super) fn write(
        self,
        out: &mut Vec<u8>,
        topic: &str,
        partition: i32,
        record: &Record,
        [key, value]: [Option<&Decoded>; 2],
        key_separator: &str,
    ) -> anyhow::Result<()> {
        match self {
            Format::Value => write_part(out, record.value.as_ref(), value),
            Format::KeyValue => {
                write_part(out, record.key.as_ref(), key);
                out.extend_from_slice(key_separator.as_bytes());
                write_part(out, record.value.as_ref(), value);
            }
            Format::Json => {
                let record = RecordJson::decoded(record, key, value)?;
                serde_json::to_writer(&mut *out, &ConsumedRecord { topic, partition, record })?;
            }
        }
        out.push(b'\n');
        Ok(())
    }
}

/// Appends the JSON, or else `bytes`, or `null` if there are none, as Kafka's console consumer does.
fn write_part(out: &mut Vec<u8>, bytes: Option<&Bytes>, decoded: Option<&Decoded>) {
    let json = decoded.map(|decoded| decoded.json.as_bytes());
    out.extend_from_slice(json.or(bytes.map(|bytes| &bytes[..])).unwrap_or(b"null"));
}
