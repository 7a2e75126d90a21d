//! [`Format`]: the form of records on standard output.

use bytes::Bytes;
use clap::ValueEnum;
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
    /// Appends `record` to `out`.
    pub(super) fn write(
        self,
        out: &mut Vec<u8>,
        topic: &str,
        partition: i32,
        record: &Record,
        key_separator: &str,
    ) -> anyhow::Result<()> {
        match self {
            Format::Value => write_nullable(out, record.value.as_ref()),
            Format::KeyValue => {
                write_nullable(out, record.key.as_ref());
                out.extend_from_slice(key_separator.as_bytes());
                write_nullable(out, record.value.as_ref());
            }
            Format::Json => {
                serde_json::to_writer(&mut *out, &ConsumedRecord { topic, partition, record: RecordJson::of(record) })?;
            }
        }
        out.push(b'\n');
        Ok(())
    }
}

/// Appends `bytes`, or `null` if there are none, as Kafka's console consumer does.
fn write_nullable(out: &mut Vec<u8>, bytes: Option<&Bytes>) {
    out.extend_from_slice(bytes.map_or(b"null", |bytes| bytes));
}
