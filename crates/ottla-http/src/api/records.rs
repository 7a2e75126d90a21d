//! The routes that return records as JSON.

use ottla_admin::offsets::OffsetSpec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::error::Result;
use crate::records::json::RecordJson;
use crate::records::query::{self, Parameters, RECORD_BYTES_MAX, Step};

/// The next records of a topic.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Records {
    /// In order within each partition, and roughly by timestamp between partitions.
    records: Vec<RecordJson>,
    /// The next offset in each partition.
    cursor: String,
}

/// One step of a search.
#[derive(Serialize, JsonSchema)]
pub(crate) struct SearchStep {
    /// The matches. There may be none although the search is not over.
    records: Vec<RecordJson>,
    /// The offsets that are left to search; null at the end.
    cursor: Option<String>,
    /// The number of records that this step has examined.
    scanned_records: u64,
    /// The number of offsets in `cursor`.
    remaining_offsets: i64,
    /// The partitions that the search leaves out because they have no leader. Only its first step names them.
    offline_partitions: Vec<i32>,
}

/// The form of one record.
#[derive(Deserialize, JsonSchema)]
pub(crate) struct OfRecord {
    /// True to decode a key or a value that has a schema in the registry.
    decode: Option<bool>,
}

pub(crate) async fn poll(call: Call) -> Result<Records> {
    let parameters: Parameters = call.query()?;
    let (wait, query) = (query::wait(parameters.wait)?, parameters.query(&call, RECORD_BYTES_MAX).await?);
    let cursor = parameters.open_cursor(&call, OffsetSpec::Earliest).await?;
    let page = parameters.reader(&call).tail(cursor, query).await?.next(wait).await?;
    call.check_session()?;
    Ok(Records { records: page.records.into_iter().map(RecordJson::from).collect(), cursor: page.cursor.to_string() })
}

pub(crate) async fn search(call: Call) -> Result<SearchStep> {
    let Step { page, offline_partitions, .. } = call.query::<Parameters>()?.step(&call, RECORD_BYTES_MAX).await?;
    Ok(SearchStep {
        records: page.records.into_iter().map(RecordJson::from).collect(),
        cursor: (!page.cursor.is_finished()).then(|| page.cursor.to_string()),
        scanned_records: page.scanned_records,
        remaining_offsets: page.cursor.remaining(),
        offline_partitions,
    })
}

pub(crate) async fn record(call: Call) -> Result<RecordJson> {
    let reader = call.reader_with(call.query::<OfRecord>()?.decode == Some(true));
    Ok(reader.record(call.number("partition")?, call.number("offset")?, RECORD_BYTES_MAX).await?.into())
}
