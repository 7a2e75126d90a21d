//! Browses, searches and follows the records of a topic in bounded memory. It joins no group and commits nothing.
//!
//! - `fetch.rs`: [`TopicReader`], which fetches and decodes one chunk of a partition. `limits.rs`: the [`ReadLimits`] on that.
//! - `read.rs`: tells the end of a partition from records that have not arrived yet, and waits for those.
//! - `pages.rs`: pages of records over many partitions, forward and backward. `tail.rs`: [`Tail`], which waits for new ones.
//! - `cursor.rs`: [`Cursor`], the offsets that are left to read. It is all the state of a search, so the caller can stop at any page.
//! - `filter.rs`, `json_path.rs`: [`Filter`], which runs in linear time.
//! - `columns.rs`: [`Columns`], chosen fields of each value. `document.rs`: the JSON in which they and a filter's path are looked up.
//! - `single.rs`: one record, and its value in pieces. `decoded.rs`: keys and values that have a schema, as JSON.
//! - `json.rs`: [`KeyAndValue`], the JSON that the command line and the HTTP API share.

mod columns;
mod cursor;
mod decoded;
mod document;
mod fetch;
mod filter;
mod json;
mod json_path;
mod limits;
mod pages;
mod read;
mod single;
mod tail;

use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Timestamp;
pub use ottla_client::Isolation;
use ottla_client::ProducerRecord;
use ottla_records::{Excerpt, Field};

pub use self::columns::Columns;
pub use self::cursor::{Cursor, InvalidCursor};
pub use self::decoded::Decoded;
pub use self::fetch::TopicReader;
pub use self::filter::{Filter, FilterKind, InvalidFilter};
pub use self::json::{FieldJson, KeyAndValue};
pub(crate) use self::limits::Pace;
pub use self::limits::ReadLimits;
pub use self::pages::Page;
pub use self::read::Delay;
pub use self::tail::Tail;

/// The most bytes that are kept of a record that cannot be kept whole.
const TRUNCATED_BYTES_MAX: usize = 256 << 10;

/// The records to read.
#[derive(Clone, Debug)]
pub struct Query {
    /// The condition that they meet.
    pub filter: Option<Arc<Filter>>,
    /// The fields of each value that are extracted.
    pub columns: Option<Arc<Columns>>,
    /// The most records of a page. At least 1.
    pub limit: usize,
    /// The most bytes that are kept of each record.
    pub record_bytes_max: usize,
    /// Kafka's `isolation.level`.
    pub isolation: Isolation,
}

impl Query {
    /// The query for all records, without columns.
    pub fn new(limit: usize, record_bytes_max: usize, isolation: Isolation) -> Query {
        Query { filter: None, columns: None, limit, record_bytes_max, isolation }
    }
}

/// A record, whose fields may be truncated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The partition's number.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The record's timestamp.
    pub timestamp: i64,
    /// The key, if it has one.
    pub key: Option<Part>,
    /// The value; `None` for a tombstone.
    pub value: Option<Part>,
    /// The key and the value of each header.
    pub headers: Vec<(Part, Option<Part>)>,
    /// The key as JSON, if it has a schema and the reader is [decoding](TopicReader::decoding).
    pub decoded_key: Option<Decoded>,
    /// The same for the value.
    pub decoded_value: Option<Decoded>,
    /// The JSON for each of the query's columns; `None` where the value lacks the field.
    pub cells: Vec<Option<Part>>,
    /// True if a field is truncated, or headers are missing.
    pub is_truncated: bool,
    /// If set, this is no record: it says why records from `offset` on, at most to the end of their batch, were not read or searched.
    pub fault: Option<String>,
    /// The way in which `read_committed` consumers treat the record.
    pub visibility: Visibility,
    /// The checksum of the record's batch.
    batch_crc: u32,
}

/// The way in which `read_committed` consumers treat a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Visibility {
    /// They get it: it is in no transaction, or in a committed one.
    #[default]
    Committed,
    /// They skip it.
    Aborted,
    /// It is transactional and not below the last stable offset, so the leader does not tell yet.
    Unstable,
}

/// The start of a key or a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    /// The first bytes.
    pub bytes: Bytes,
    /// The length of the whole.
    pub len: usize,
    /// The position in the decompressed records of the batch.
    position: usize,
}

impl Record {
    /// Copies about `bytes_max` of `excerpt`. The key and the headers come first, because they are mostly short.
    fn new(partition: i32, batch_crc: u32, excerpt: &Excerpt<'_>, bytes_max: usize) -> Record {
        let bytes_max = if excerpt.is_whole { bytes_max } else { bytes_max.min(TRUNCATED_BYTES_MAX) };
        let mut budget = bytes_max;
        let key = excerpt.key.map(|key| Part::new(key, &mut budget));
        let mut headers = Vec::new();
        for (key, value) in &excerpt.headers {
            let Some(left) = budget.checked_sub(size_of::<(Part, Part)>()) else { break };
            budget = left;
            headers.push((Part::new(*key, &mut budget), value.map(|value| Part::new(value, &mut budget))));
        }
        let value = excerpt.value.map(|value| Part::new(value, &mut budget.max(bytes_max / 2)));
        let is_truncated = !excerpt.is_whole || headers.len() < excerpt.headers.len();
        let (offset, timestamp) = (excerpt.offset.0, excerpt.timestamp.0);
        let record =
            Record { partition, offset, timestamp, key, value, headers, is_truncated, batch_crc, ..Record::default() };
        Record { is_truncated: is_truncated || record.parts().any(Part::is_truncated), ..record }
    }

    /// A new record with the same key, value and headers.
    pub fn to_producer_record(&self, timestamp: Timestamp) -> ProducerRecord {
        let bytes = |part: &Option<Part>| part.as_ref().map(|part| part.bytes.clone());
        let headers =
            self.headers.iter().map(|(key, value)| (String::from_utf8_lossy(&key.bytes).into_owned(), bytes(value)));
        ProducerRecord {
            id: 0,
            partition: None,
            timestamp,
            key: bytes(&self.key),
            value: bytes(&self.value),
            headers: headers.collect(),
        }
    }

    /// The memory that the record takes, in bytes.
    fn size(&self) -> usize {
        let parts = self.parts().chain(self.cells.iter().flatten()).map(|part| size_of::<Part>() + part.bytes.len());
        let decoded = self.decoded_key.iter().chain(&self.decoded_value).map(Decoded::size);
        size_of::<Record>() + parts.chain(decoded).sum::<usize>()
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        let headers = self.headers.iter().flat_map(|(key, value)| [key].into_iter().chain(value));
        self.key.iter().chain(&self.value).chain(headers)
    }
}

impl Part {
    fn new(field: Field<'_>, budget: &mut usize) -> Part {
        let kept = &field.bytes[..field.bytes.len().min(*budget)];
        *budget -= kept.len();
        Part { bytes: Bytes::copy_from_slice(kept), len: field.len, position: field.position }
    }

    /// Returns true if `bytes` is not the whole.
    pub fn is_truncated(&self) -> bool {
        self.bytes.len() < self.len
    }
}

impl From<Bytes> for Part {
    fn from(bytes: Bytes) -> Part {
        Part { len: bytes.len(), bytes, position: 0 }
    }
}
