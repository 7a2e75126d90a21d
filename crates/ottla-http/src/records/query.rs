//! [`Parameters`]: the query that selects records of a topic.

use std::sync::Arc;
use std::time::Duration;

use ottla_admin::offsets::OffsetSpec;
use ottla_admin::records::{Columns, Cursor, FilterKind, Isolation, Page, Query, TopicReader};
use ottla_admin::text::parse_position;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::call::Call;
use crate::error::{Error, Result};

/// The value of `from` that reads backward from the end.
pub(crate) const NEWEST: &str = "newest";

/// The most bytes of a record in JSON. The rest of a larger one is left out.
pub(crate) const RECORD_BYTES_MAX: usize = 8 << 20;

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1000;
const WAIT_SECONDS_MAX: f64 = 60.0;

/// The records to read.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub(crate) struct Parameters {
    /// The start: `beginning`, `end`, an offset, or a time such as `2026-11-24T10:00:00Z`, `15m` (ago) or `@1797545431445`. A search also
    /// takes `newest`, and then pages backward. The default is `end` for events, and else `beginning`.
    pub(crate) from: Option<String>,
    /// The partition. By default all.
    pub(crate) partition: Option<i32>,
    /// The cursor of an earlier response, which replaces `from` and `partition`: `PARTITION:OFFSET,...`.
    pub(crate) cursor: Option<String>,
    /// The text, regular expression or JSON path that records must match.
    pub(crate) q: Option<String>,
    /// The syntax of `q`.
    #[serde(rename = "match")]
    pub(crate) kind: Option<FilterKind>,
    /// The most records of a response: 100 by default, 1000 at most. Downloads and events have no limit.
    pub(crate) limit: Option<usize>,
    /// The seconds to wait if there are no records: 0 by default, 60 at most. Only for `records`.
    pub(crate) wait: Option<f64>,
    /// Kafka's `isolation.level`.
    pub(crate) isolation: Option<IsolationLevel>,
    /// The format of a download.
    pub(crate) format: Option<Format>,
    /// True to decode keys and values that have a schema in the registry. `q` then searches their JSON too.
    pub(crate) decode: Option<bool>,
    /// Only the console has them.
    #[serde(skip)]
    pub(crate) columns: Option<Arc<Columns>>,
}

/// Kafka's `isolation.level`. The default is `read_uncommitted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
}

/// The format of a download. The default is `jsonl`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Format {
    Jsonl,
    Csv,
}

/// One step of a search.
pub(crate) struct Step {
    pub(crate) page: Page,
    /// The number of offsets that were left before it.
    pub(crate) offsets_before: i64,
    /// The partitions that are left out. Only the first step has any.
    pub(crate) offline_partitions: Vec<i32>,
}

impl Parameters {
    pub(crate) fn is_newest(&self) -> bool {
        self.from.as_deref() == Some(NEWEST)
    }

    /// The reader of the topic in the path.
    pub(crate) fn reader<'a>(&self, call: &'a Call) -> TopicReader<'a> {
        call.reader_with(self.decode == Some(true))
    }

    /// The query for records of which `record_bytes_max` are kept.
    pub(crate) async fn query(&self, call: &Call, record_bytes_max: usize) -> Result<Query> {
        let limit = limit(self.limit)?;
        let filter = match self.q.clone() {
            Some(text) => Some(
                call.console.read_limits.compile(self.kind.unwrap_or_default(), text).await.map_err(Error::invalid)?,
            ),
            None => None,
        };
        let is_committed = self.isolation == Some(IsolationLevel::ReadCommitted);
        let isolation = if is_committed { Isolation::ReadCommitted } else { Isolation::ReadUncommitted };
        Ok(Query { filter, columns: self.columns.clone(), ..Query::new(limit, record_bytes_max, isolation) })
    }

    /// The cursor for following the topic, which begins at `default` unless the parameters say where.
    pub(crate) async fn open_cursor(&self, call: &Call, default: OffsetSpec) -> Result<Cursor> {
        match &self.cursor {
            Some(cursor) => cursor.parse().map_err(Error::invalid),
            None => Ok(call.reader().open_cursor(self.partition.as_slice(), self.start(call, default)?).await?),
        }
    }

    /// The cursor up to the current end, and the partitions that are offline. Errors: also if the user may not read the topic.
    pub(crate) async fn bounded_cursor(&self, call: &Call) -> Result<(Cursor, Vec<i32>)> {
        let reader = call.reader();
        let from = if self.is_newest() { OffsetSpec::Earliest } else { self.start(call, OffsetSpec::Earliest)? };
        reader.check_access(0).await?;
        let Some(cursor) = &self.cursor else {
            return Ok(reader.cursor_to_end(self.partition.as_slice(), from).await?);
        };
        let cursor: Cursor = cursor.parse().map_err(Error::invalid)?;
        call.views().topic(call.param("topic")).await?.select(&cursor.partitions())?;
        match cursor.is_open() {
            true => Err(Error::invalid("this cursor needs an end in each partition, as in 0:120-500")),
            false => Ok((cursor, Vec::new())),
        }
    }

    /// Runs one step of a search, or reads one page. A search always goes forward.
    pub(crate) async fn step(&self, call: &Call, record_bytes_max: usize) -> Result<Step> {
        let query = self.query(call, record_bytes_max).await?;
        let (cursor, offline_partitions) = self.bounded_cursor(call).await?;
        let offsets_before = cursor.remaining();
        let page = match self.is_newest() && query.filter.is_none() {
            true => self.reader(call).newest(cursor, &query).await?,
            false => self.reader(call).oldest(cursor, &query).await?,
        };
        Ok(Step { page, offsets_before, offline_partitions })
    }

    fn start(&self, call: &Call, default: OffsetSpec) -> Result<OffsetSpec> {
        self.from.as_deref().map_or(Ok(default), |from| position(call, "from", from))
    }
}

/// Checks the parameter `wait`.
pub(crate) fn wait(seconds: Option<f64>) -> Result<Duration> {
    let seconds = Some(seconds.unwrap_or(0.0)).filter(|seconds| (0.0..=WAIT_SECONDS_MAX).contains(seconds));
    seconds
        .map(Duration::from_secs_f64)
        .ok_or_else(|| Error::invalid(format_args!("wait must be 0 to {WAIT_SECONDS_MAX} seconds")))
}

/// Checks the parameter `limit`.
pub(crate) fn limit(limit: Option<usize>) -> Result<usize> {
    let limit = Some(limit.unwrap_or(LIMIT_DEFAULT)).filter(|limit| (1..=LIMIT_MAX).contains(limit));
    limit.ok_or_else(|| Error::invalid(format_args!("limit must be 1 to {LIMIT_MAX}")))
}

/// Parses the parameter `name` as a position in a partition.
pub(crate) fn position(call: &Call, name: &str, text: &str) -> Result<OffsetSpec> {
    parse_position(text, call.console.now()).map_err(|error| Error::invalid(format_args!("{name}: {error}")))
}
