//! [`DecodedRecord`]: a record whose key and value were decoded with their schemas, for `--decode`.

use anyhow::Context as _;
use ottla_admin::Admin;
use ottla_admin::schemas::{Decoded, Part, Place};
use ottla_client::Retry;
use ottla_protocol::registry::ErrorKind;
use ottla_records::Record;

use crate::cli::schema::advise;

/// A fetched record, and the JSON of those parts that could be decoded.
pub(super) struct DecodedRecord {
    pub(super) partition: i32,
    pub(super) record: Record,
    pub(super) key: Option<Decoded>,
    pub(super) value: Option<Decoded>,
    /// The reason for each part that should have been decoded, and was not.
    pub(super) failures: Vec<String>,
}

/// Decodes records, each with its partition. Errors: the registry stays unavailable, or denies access. Such a record must
/// not count as read.
pub(super) async fn decode_all(
    admin: &Admin,
    topic: &str,
    fetched: Vec<(i32, Record)>,
) -> anyhow::Result<Vec<DecodedRecord>> {
    let mut all = Vec::with_capacity(fetched.len());
    for (partition, record) in fetched {
        let mut failures = Vec::new();
        let place = Place { topic, partition, offset: record.offset.0 };
        let action = || format!("decode offset {} of partition {partition}", record.offset.0);
        let key = decode(admin, place, &record, Part::Key, &mut failures).await.with_context(action)?;
        let value = decode(admin, place, &record, Part::Value, &mut failures).await.with_context(action)?;
        all.push(DecodedRecord { partition, record, key, value, failures });
    }
    Ok(all)
}

async fn decode(
    admin: &Admin,
    place: Place<'_>,
    record: &Record,
    part: Part,
    failures: &mut Vec<String>,
) -> anyhow::Result<Option<Decoded>> {
    let (name, bytes) = match part {
        Part::Key => ("key", &record.key),
        Part::Value => ("value", &record.value),
    };
    let Some(bytes) = bytes else { return Ok(None) };
    let header = record.headers.iter().rfind(|header| header.key == part.header());
    let header = header.and_then(|header| header.value.as_deref());
    let mut retry = Retry::within(admin.timeout());
    let reason = loop {
        let decoded = match admin.codec().check_origin(admin, place, bytes, header).await {
            Ok(()) => admin.codec().decode(admin, part, bytes, header).await,
            Err(error) => Err(error),
        };
        match decoded {
            // Many topics have keys without a schema.
            Ok(None) if part == Part::Value => break "it does not name a schema of this registry".to_owned(),
            Ok(decoded) => return Ok(decoded.map(on_one_line)),
            Err(error) if error.kind == ErrorKind::Unavailable && retry.pause().await => {}
            Err(error) if matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Forbidden) => {
                return Err(advise(error.into()));
            }
            Err(error) => break error.message,
        }
    };
    failures.push(format!("the {name} is printed undecoded: {reason}"));
    Ok(None)
}

/// The producer of a record with a JSON Schema may have indented it. In JSON, a line break is never part of a string.
fn on_one_line(mut decoded: Decoded) -> Decoded {
    decoded.json.retain(|character| !matches!(character, '\r' | '\n'));
    decoded
}
