//! [`TopicReader`]: fetches and decodes one chunk of a partition.

use std::cell::LazyCell;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::{AbortedTransactions, SessionlessFetch, Topics};
use ottla_net::timer::{self, Instant};
use ottla_protocol::messages::FetchRequest;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_protocol::{ApiKey, ErrorCode, FetchWindow};
use ottla_records::{Batch, Excerpt, HEADER_LEN, Header, excerpts};

use super::decoded::{Named, Schemas};
use super::document::Document;
use super::read::Read;
use super::{Decoded, Isolation, Query, ReadLimits, Record, Visibility};
use crate::offsets::OffsetSpec;
use crate::text::{size, with_causes};
use crate::{Admin, Error, Rejection, Result, TopicPartition};

/// The only version that both has tagged fields and names topics.
pub(super) const VERSIONS: RangeInclusive<i16> = 12..=12;

/// The most bytes of an ordinary fetch. A batch of the default `max.message.bytes` fits.
const CHUNK_BYTES: usize = (1 << 20) + 1024;

/// The bytes that are fetched for a page without a filter, which needs few records of each partition.
const BROWSE_BYTES: usize = 128 << 10;

/// The most memory of the records of a page, unless it has only one.
pub(super) const PAGE_BYTES_MAX: usize = 2 << 20;

/// The time after which a chunk ends if its records have schemas. A few bytes can decode to megabytes of JSON.
const DECODING_TIME: Duration = Duration::from_millis(100);

/// Reads the records of one topic.
#[derive(Clone, Copy, Debug)]
pub struct TopicReader<'a> {
    pub(super) admin: &'a Admin,
    pub(super) limits: &'a ReadLimits,
    pub(super) topic: &'a str,
    /// The client that looks schemas up; `None` if records stay bytes.
    registry: Option<&'a Admin>,
    /// The longest wait for records that are on their way.
    pub(super) patience: Duration,
}

/// The result of one fetch.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    /// The records that match, in order.
    pub(super) records: Vec<Record>,
    /// The offset up to which the partition was examined.
    pub(super) next_offset: i64,
    pub(super) scanned_records: u64,
    named: Named,
    /// True once a record has been searched without its schema, which a fault reports.
    lacks_schema: bool,
}

impl Admin {
    /// A reader of `topic`.
    pub fn reader<'a>(&'a self, topic: &'a str, limits: &'a ReadLimits) -> TopicReader<'a> {
        TopicReader { admin: self, limits, topic, registry: None, patience: self.timeout() }
    }
}

impl<'a> TopicReader<'a> {
    /// Also decodes keys and values that have a schema, and searches their JSON. `registry` looks the schemas up. Give
    /// it a short timeout and connections of its own, so that an unavailable registry holds up no fetch.
    pub fn decoding(self, registry: &'a Admin) -> TopicReader<'a> {
        TopicReader { registry: Some(registry), ..self }
    }

    /// Waits for the bucket for `patience` at a time, instead of the client's timeout.
    pub fn waiting(self, patience: Duration) -> TopicReader<'a> {
        TopicReader { patience, ..self }
    }

    /// Reads from the start of `offsets` on, up to a page of records; `None` at the end of the partition. Deleted offsets are skipped.
    /// Errors: [`Error::OffsetBeyondEnd`], [`Error::RecordsDelayed`].
    pub(super) async fn read_chunk(&self, partition: i32, offsets: Range<i64>, query: &Query) -> Result<Option<Chunk>> {
        let attempt = || self.try_read_chunk(partition, offsets.clone(), query);
        let chunk = match self.wait_for(partition, offsets.start, attempt).await {
            Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                Some(self.skip_deleted(partition, offsets.start).await?)
            }
            chunk => chunk?,
        };
        // The log may have been truncated, so that every loop over chunks would stand still.
        Ok(chunk.filter(|chunk| chunk.next_offset > offsets.start))
    }

    /// Takes its turn anew each time, so that a reader that waits for the bucket lets others pass.
    async fn try_read_chunk(&self, partition: i32, offsets: Range<i64>, query: &Query) -> Result<Read<Chunk>> {
        let turn = self.limits.turn(&self.admin.pace).await;
        let wanted_bytes = if query.filter.is_some() { CHUNK_BYTES } else { BROWSE_BYTES };
        let read = |isolation, len| self.read(partition, offsets.start, isolation, wanted_bytes, len);

        let mut first = read(query.isolation, CHUNK_BYTES).await?;
        let mut large_turn = None;
        if matches!(&first, Read::Records(data) if begins_with_large_batch(data)) {
            drop(first);
            large_turn = Some(self.limits.large_turn(&self.admin.pace).await);
            first = read(query.isolation, self.limits.batch_bytes_max).await?;
        }
        let mut data = match first {
            Read::Records(data) => data,
            Read::End => return Ok(Read::End),
            Read::Wait(delay) => return Ok(Read::Wait(delay)),
        };

        // Only a response for read_committed lists the aborted transactions. One byte of its records shows that it has.
        if query.isolation == Isolation::ReadUncommitted && data.records.as_deref().is_some_and(has_transactions) {
            match read(Isolation::ReadCommitted, 1).await? {
                Read::Records(stable) => {
                    data.aborted_transactions = stable.aborted_transactions;
                    data.last_stable_offset = stable.last_stable_offset;
                }
                // None of the records is stable.
                Read::End => data.last_stable_offset = 0,
                Read::Wait(delay) => return Ok(Read::Wait(delay)),
            }
        }

        let bytes_max = self.limits.batch_bytes_max;
        let decoder = Decoder { partition, offsets, query: query.clone(), bytes_max, pass: Pass::Plain };
        Ok(Read::Records(self.decode(decoder, data, Arc::new((turn, large_turn))).await))
    }

    /// Fetches the first `len` bytes of the batches from `offset` on.
    pub(super) async fn read(
        &self,
        partition: i32,
        offset: i64,
        isolation: Isolation,
        wanted_bytes: usize,
        len: usize,
    ) -> Result<Read<PartitionData>> {
        let data = self.fetch(partition, offset, isolation, wanted_bytes, FetchWindow { skip: 0, len }).await?;
        self.interpret(data, offset, isolation).await
    }

    /// Decodes `data`, and does so again if its records turn out to have schemas.
    async fn decode(&self, decoder: Decoder, data: PartitionData, turn: impl Clone + Send + 'static) -> Chunk {
        let Some(registry) = self.registry else { return self.limits.run(turn, move || decoder.decode(data)).await };
        let first = Decoder { pass: Pass::First, ..decoder };
        let (chunk, first, data) =
            self.limits.run(turn.clone(), move || (first.decode(data.clone()), first, data)).await;
        let schemas = chunk.named.look_up(registry, self.topic, first.partition).await;
        if schemas.is_empty() {
            return chunk;
        }
        // Later records may name other schemas.
        let offsets = first.offsets.start..chunk.next_offset;
        let second = move || {
            let pass = Pass::Second { schemas, deadline: timer::now() + DECODING_TIME };
            Decoder { offsets, pass, ..first }.decode(data)
        };
        self.limits.run(turn, second).await
    }

    /// Fetches from `offset` on without waiting for records, and retries while the leader changes.
    pub(super) async fn fetch(
        &self,
        partition: i32,
        offset: i64,
        isolation: Isolation,
        wanted_bytes: usize,
        window: FetchWindow,
    ) -> Result<PartitionData> {
        let request =
            window.add_to(request(self.topic, &[(partition, offset)], isolation, wanted_bytes, Duration::ZERO));
        self.admin.pace.ready().await;
        let cluster = &self.admin.cluster;
        let attempt = || async {
            let leader = cluster.leader_connection(cluster.leader(self.topic, partition)).await?;
            let response = leader.call(VERSIONS, &request).await?;
            self.admin.pace.throttle(response.throttle_time_ms);
            let mut data = response.responses.into_iter().flat_map(|topic| topic.partitions);
            let data = data.next().ok_or(Error::InvalidResponse(ApiKey::Fetch))?;
            Rejection::check(data.error_code, None)?;
            Ok(data)
        };
        self.admin
            .retrying(|| async {
                let outcome: Result<_> = attempt().await;
                if outcome.as_ref().is_err_and(Error::is_transient) {
                    cluster.metadata(Topics::Named(&[self.topic])).await?;
                }
                outcome
            })
            .await
    }

    pub(super) async fn find(&self, partition: i32, spec: OffsetSpec) -> Result<i64> {
        Ok(self.admin.list_offsets(self.topic, &[partition], spec).await?.into_values().sum())
    }

    async fn skip_deleted(&self, partition: i32, offset: i64) -> Result<Chunk> {
        let (start, end) =
            (self.find(partition, OffsetSpec::Earliest).await?, self.find(partition, OffsetSpec::Latest).await?);
        match offset <= end {
            true => Ok(Chunk { next_offset: offset.max(start), ..Chunk::default() }),
            false => Err(Error::OffsetBeyondEnd { partition: TopicPartition::new(self.topic, partition), offset, end }),
        }
    }
}

/// A Fetch without a session for each partition and offset in `positions`.
pub(super) fn request(
    topic: &str,
    positions: &[(i32, i64)],
    isolation: Isolation,
    bytes: usize,
    wait: Duration,
) -> FetchRequest {
    let bytes = i32::try_from(bytes).unwrap_or(i32::MAX);
    let fetch = SessionlessFetch {
        isolation,
        wait_max: wait,
        bytes_max: bytes,
        partition_bytes_max: bytes,
        leader_epoch: None,
    };
    fetch.request(topic, positions)
}

fn begins_with_large_batch(data: &PartitionData) -> bool {
    let records = data.records.as_deref().unwrap_or_default();
    Header::read(records).is_ok_and(|first| first.size_in_bytes() > records.len())
}

fn has_transactions(mut records: &[u8]) -> bool {
    while let Ok(header) = Header::read(records) {
        if header.attributes.is_transactional() {
            return true;
        }
        records = records.get(header.size_in_bytes()..).unwrap_or_default();
    }
    false
}

/// Turns the data of a fetch into a [`Chunk`].
struct Decoder {
    partition: i32,
    offsets: Range<i64>,
    query: Query,
    bytes_max: usize,
    pass: Pass,
}

/// The treatment of schemas.
enum Pass {
    /// They are ignored.
    Plain,
    /// Their names are noted.
    First,
    /// They are applied.
    Second { schemas: Schemas, deadline: Instant },
}

impl Decoder {
    fn decode(&self, data: PartitionData) -> Chunk {
        let mut aborted = AbortedTransactions::new(data.aborted_transactions.as_deref().unwrap_or_default());
        let (mut rest, mut is_first) = (data.records.unwrap_or_default(), true);
        let (mut chunk, mut page_bytes) = (Chunk { next_offset: self.offsets.start, ..Chunk::default() }, 0);
        // Only the first batch is read in part. Any other is the first of the next fetch.
        while let Some(header) = Header::read(&rest).ok().filter(|it| is_first || it.size_in_bytes() <= rest.len()) {
            let batch = rest.split_to(header.size_in_bytes().min(rest.len()));
            let is_aborted = aborted.hides(&header, &batch[HEADER_LEN..]);
            let is_unstable = header.attributes.is_transactional() && header.base_offset.0 >= data.last_stable_offset;
            let visibility = match (is_aborted, is_unstable) {
                (true, _) => Visibility::Aborted,
                (false, true) => Visibility::Unstable,
                (false, false) => Visibility::Committed,
            };
            let is_hidden =
                header.attributes.is_control() || (is_aborted && self.query.isolation == Isolation::ReadCommitted);
            if !is_hidden && self.decode_batch(&header, batch, visibility, &mut chunk, &mut page_bytes).is_break() {
                break;
            }
            chunk.next_offset = header.next_offset().0.clamp(chunk.next_offset, self.offsets.end);
            if chunk.next_offset == self.offsets.end || self.is_full(&chunk, page_bytes) {
                break;
            }
            is_first = false;
        }
        chunk
    }

    /// Breaks if the chunk is full before the end of the batch.
    fn decode_batch(
        &self,
        header: &Header,
        batch: Bytes,
        visibility: Visibility,
        chunk: &mut Chunk,
        page_bytes: &mut usize,
    ) -> ControlFlow<()> {
        let Query { filter, columns, record_bytes_max, .. } = &self.query;
        let (is_whole, mut flow) = (batch.len() == header.size_in_bytes(), ControlFlow::Continue(()));
        let visit = |excerpt: &Excerpt<'_>| {
            if self.is_full(chunk, *page_bytes) {
                flow = ControlFlow::Break(());
            } else if self.offsets.contains(&excerpt.offset.0) {
                (chunk.next_offset, chunk.scanned_records) = (excerpt.offset.0 + 1, chunk.scanned_records + 1);
                if let Some(record) = self.select(header, excerpt, chunk) {
                    *page_bytes += record.size();
                    chunk.records.push(if record.fault.is_some() { record } else { Record { visibility, ..record } });
                }
            }
            if excerpt.offset.0 >= self.offsets.end { ControlFlow::Break(()) } else { flow }
        };
        let needs_whole = filter.is_some() || columns.is_some() || !matches!(self.pass, Pass::Plain);
        let kept_bytes = if needs_whole { self.bytes_max } else { *record_bytes_max };
        let fault = match is_whole && !Batch::parse(batch.clone()).is_ok_and(|batch| batch.crc_is_valid()) {
            true => Some("the batch is corrupt: CRC mismatch".to_owned()),
            false => excerpts(header, &batch[HEADER_LEN..], kept_bytes, visit).err().map(|error| match is_whole {
                true => with_causes(&error),
                false => format!(
                    "only the first {} of a batch are read, and this one has {}",
                    size(batch.len() as u64),
                    size(header.size_in_bytes() as u64)
                ),
            }),
        };
        let offset = chunk.next_offset.max(header.base_offset.0);
        let fault = fault.filter(|_| offset < header.next_offset().0.min(self.offsets.end));
        chunk.records.extend(fault.map(|fault| self.fault(header, offset, fault)));
        flow
    }

    /// The record if it matches, or a fault if it might.
    fn select(&self, header: &Header, excerpt: &Excerpt<'_>, chunk: &mut Chunk) -> Option<Record> {
        let schemas = match &self.pass {
            Pass::Plain => &Schemas::default(),
            Pass::First => {
                chunk.named.add(excerpt);
                &Schemas::default()
            }
            Pass::Second { schemas, .. } => schemas,
        };
        let decoded = if schemas.is_empty() { [None, None] } else { schemas.decode(excerpt) };

        let Query { filter, columns, record_bytes_max, .. } = &self.query;
        let cells = {
            let document = LazyCell::new(|| Document::new(excerpt, decoded[1].as_ref(), schemas));
            let is_match = filter.as_ref().is_none_or(|filter| filter.matches(excerpt, &decoded, || &*document));
            is_match.then(|| columns.as_ref().map_or_else(Vec::new, |columns| columns.cells(&document)))
        };
        if let Some(cells) = cells {
            let [decoded_key, decoded_value] = decoded.map(|it| it.map(|it| it.truncated(*record_bytes_max)));
            let record = Record::new(self.partition, header.crc, excerpt, *record_bytes_max);
            return Some(Record { decoded_key, decoded_value, cells, ..record });
        }

        let fault = match decoded.iter().flatten().find_map(Decoded::look_up_failure) {
            _ if !excerpt.is_whole => {
                format!("only the first {} of this record were searched", size(self.bytes_max as u64))
            }
            Some(reason) if !chunk.lacks_schema => {
                chunk.lacks_schema = true;
                format!("this record and others like it were searched as bytes: {reason}")
            }
            _ => return None,
        };
        Some(self.fault(header, excerpt.offset.0, fault))
    }

    fn fault(&self, header: &Header, offset: i64, fault: String) -> Record {
        let (partition, timestamp) = (self.partition, header.max_timestamp.0);
        Record { partition, offset, timestamp, is_truncated: true, fault: Some(fault), ..Record::default() }
    }

    fn is_full(&self, chunk: &Chunk, page_bytes: usize) -> bool {
        let is_late =
            matches!(self.pass, Pass::Second { deadline, .. } if chunk.scanned_records > 0 && timer::now() >= deadline);
        chunk.records.len() >= self.query.limit || page_bytes >= PAGE_BYTES_MAX || is_late
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{LeaderEpoch, Offset, Timestamp};
    use ottla_records::{BatchBuilder, Compression};

    use super::*;
    use crate::records::decoded::tests::schemas;
    use crate::records::{Filter, FilterKind};

    /// A batch from `base` on, with a record for each of `values`.
    fn batch(base: i64, values: &[&[u8]]) -> Vec<u8> {
        let mut batch = BatchBuilder::new(Compression::None).position(Offset(base), LeaderEpoch(0));
        values.iter().for_each(|value| batch.append(Timestamp(0), None, Some(value)));
        batch.build().bytes().to_vec()
    }

    /// The offsets of the records, negative for a fault, and the next offset.
    fn decode(data: &[u8], offsets: Range<i64>, text: Option<&str>, limit: usize) -> (Vec<i64>, i64) {
        let filter = text.map(|text| Arc::new(Filter::new(FilterKind::Text, text).unwrap()));
        let query = Query { filter, ..Query::new(limit, 100, Isolation::ReadUncommitted) };
        let data = PartitionData::default().with_records(Some(Bytes::copy_from_slice(data)));
        let chunk = Decoder { partition: 0, offsets, query, bytes_max: 10_000, pass: Pass::Plain }.decode(data);
        (
            chunk.records.iter().map(|it| if it.fault.is_some() { -it.offset } else { it.offset }).collect(),
            chunk.next_offset,
        )
    }

    #[test]
    fn a_chunk_ends_at_the_limit_or_the_end_and_skips_gaps() {
        let data = [batch(10, &[b"a", b"b", b"a"]), batch(20, &[b"a", b"b"])].concat();
        assert_eq!(decode(&data, 11..99, None, 9), (vec![11, 12, 20, 21], 22));
        assert_eq!(decode(&data, 10..99, None, 2), (vec![10, 11], 12));
        assert_eq!(decode(&data, 10..15, None, 9), (vec![10, 11, 12], 15));
        assert_eq!(decode(&data, 10..21, Some("a"), 9), (vec![10, 12, 20], 21));
        assert_eq!(decode(&data[..data.len() - 1], 10..99, None, 9), (vec![10, 11, 12], 13));
        assert_eq!(decode(&[], 10..99, None, 9), (vec![], 10));
    }

    /// The second pass over Ada, Bob, and two records whose schema the user may not read.
    fn decode_users(filter: Option<(FilterKind, &str)>, time: Duration) -> Chunk {
        let data = batch(0, &[b"\0\0\0\0\x07\x06Ada", b"\0\0\0\0\x07\x06Bob", b"\0\0\0\0\x08", b"\0\0\0\0\x08"]);
        let filter = filter.map(|(kind, text)| Arc::new(Filter::new(kind, text).unwrap()));
        let query = Query { filter, ..Query::new(9, 6, Isolation::ReadUncommitted) };
        let pass = Pass::Second { schemas: schemas(), deadline: timer::now() + time };
        let data = PartitionData::default().with_records(Some(data.into()));
        Decoder { partition: 0, offsets: 0..9, query, bytes_max: 10_000, pass }.decode(data)
    }

    #[test]
    fn a_search_sees_all_the_json_and_says_once_that_a_schema_is_missing() {
        for filter in [(FilterKind::JsonPath, r#"$.name == "Bob""#), (FilterKind::Text, r#""name":"Bob""#)] {
            let records = decode_users(Some(filter), Duration::from_secs(3600)).records;
            assert_eq!(
                Vec::from_iter(records.iter().map(|it| (it.offset, it.fault.is_some()))),
                [(1, false), (2, true)]
            );
            let json = records[0].decoded_value.clone().unwrap().json.unwrap();
            assert_eq!((&json.bytes[..], json.len), (&br#"{"name"#[..], 14));
        }
    }

    #[test]
    fn slow_decoding_ends_a_chunk_after_at_least_one_record() {
        let chunk = decode_users(None, Duration::ZERO);
        assert_eq!((chunk.records.len(), chunk.next_offset), (1, 1));
    }

    #[test]
    fn records_that_cannot_be_read_are_named_and_passed() {
        let mut data = batch(10, &[b"a", &[b'x'; 5000], b"c", b"d"]);
        assert_eq!(decode(&data[..1000], 10..99, None, 9), (vec![10, 11, -12], 14));
        assert_eq!(decode(&batch(10, &[&[b'x'; 20_000], b"y"]), 10..99, Some("y"), 9), (vec![-10, 11], 12));
        data[100] ^= 1;
        assert_eq!(decode(&data, 10..99, Some("nothing"), 9), (vec![-10], 14));
    }
}
