//! `kafka-delete-records.sh`: deletes the records before the offsets in a file. As Kafka's tool, it prints the errors of single partitions
//! and still exits with 0.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use ottla_admin::Rejection;
use ottla_protocol::ErrorCode;
use serde::Deserialize;

use super::exception::ApiException;
use super::partitions_file::read_json;
use super::server::Server;
use crate::cli::terminal::output::write_to_stdout;

/// Delete the records of partitions before an offset.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-delete-records", version, infer_long_args = true)]
pub(super) struct DeleteRecords {
    #[command(flatten)]
    server: Server,

    /// A JSON file with "partitions", each a "topic", a "partition" and an "offset"; -1 is the end
    #[arg(long, value_name = "FILE")]
    offset_json_file: PathBuf,
}

#[derive(Debug, Deserialize)]
struct OffsetsFile {
    version: Option<i32>,
    partitions: Vec<ListedOffset>,
}

#[derive(Debug, Deserialize)]
struct ListedOffset {
    topic: String,
    partition: i32,
    offset: i64,
}

pub(super) fn run(tool: &DeleteRecords) -> anyhow::Result<()> {
    let path = &tool.offset_json_file;
    let topics = offsets(read_json(path)?).with_context(|| path.display().to_string())?;
    tool.server.run(async |admin| {
        write_to_stdout(b"Executing records delete operation\nRecords delete operation completed:\n")?;
        for (topic, offsets) in &topics {
            for (partition, result) in admin.delete_records(topic, offsets).await? {
                let outcome = match result {
                    Ok(offset) => format!("low_watermark: {offset}"),
                    Err(rejection) => format!("error: {}", as_exception(&rejection)),
                };
                write_to_stdout(format!("partition: {topic}-{partition}\t{outcome}\n").as_bytes())?;
            }
        }
        Ok(())
    })
}

/// The response has only codes, for which Kafka's client has these messages.
fn as_exception(rejection: &Rejection) -> ApiException {
    let mut exception = ApiException::of(rejection);
    exception.message = match rejection.code() {
        Some(ErrorCode::OffsetOutOfRange) => {
            "The requested offset is not within the range of offsets maintained by the server.".to_owned()
        }
        Some(ErrorCode::PolicyViolation) => "Request parameters do not satisfy the configured policy.".to_owned(),
        _ => return exception,
    };
    exception
}

/// The offsets in the file, by topic and partition.
fn offsets(file: OffsetsFile) -> anyhow::Result<BTreeMap<String, BTreeMap<i32, i64>>> {
    let version = file.version.unwrap_or(1);
    ensure!(version == 1, "Not supported version field value {version}");
    let mut topics: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for ListedOffset { topic, partition, offset } in file.partitions {
        let is_new = topics.entry(topic.clone()).or_default().insert(partition, offset).is_none();
        ensure!(is_new, "Offset json file contains duplicate topic partitions: {topic}-{partition}");
    }
    Ok(topics)
}
