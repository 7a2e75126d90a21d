//! Picks the acquired records out of a ShareFetch response, whose batches may hold others.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

use bytes::Bytes;
use ottla_base::{TopicId, queue_headers};
use ottla_protocol::messages::share_fetch_response::{AcquiredRecords, PartitionData};
use ottla_protocol::messages::{ShareFetchResponse, Uuid};
use ottla_protocol::tags;
use ottla_records::{
    Batch, Compression, Excerpt, Field, HEADER_LEN, Malformed, Record, RecordHeader, batches, excerpts,
};

use super::acknowledge::{Leftover, Leftovers};
use crate::{Error, Rejection, Result};

/// The default of `share.delivery.count.limit`, for a broker that does not send the group's.
const DELIVERY_LIMIT: u16 = 5;

/// A record that the consumer holds until it acknowledges it, or until its lock ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcquiredRecord {
    /// The record's topic.
    pub topic: String,
    /// The id of that topic.
    pub topic_id: TopicId,
    /// The record's partition.
    pub partition: i32,
    /// The number of this delivery, beginning with 1.
    pub delivery_count: u16,
    /// The number of the last delivery that the group allows.
    pub delivery_limit: u16,
    /// True if the broker knows that the previous delivery has ended with an acknowledgement.
    pub was_acknowledged: bool,
    /// The record.
    pub record: Record,
}

/// The identity of a record. It has the topic's id, because a recreated topic reuses both the name and the offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId {
    /// The id of the record's topic.
    pub topic_id: TopicId,
    /// The record's partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
}

impl AcquiredRecord {
    /// The id by which the record is acknowledged.
    pub fn id(&self) -> RecordId {
        RecordId { topic_id: self.topic_id, partition: self.partition, offset: self.record.offset.0 }
    }

    /// Returns true if the caller should acquire nothing more until it has processed this record, which is running out
    /// of attempts and whose last consumer has vanished. A record that crashes its consumers would otherwise use up
    /// the attempts of all records beside it.
    pub fn needs_isolation(&self) -> bool {
        !self.was_acknowledged
            && first_isolated_delivery(self.attempts_max()).is_some_and(|first| self.delivery_count >= first)
    }

    /// The number of the record's last delivery: that in its header `ottla-attempts`, or else the group's. The consumer
    /// cannot tell whether the topic ignores such headers.
    pub fn attempts_max(&self) -> u16 {
        let header = self.record.headers.iter().rfind(|it| it.key == queue_headers::ATTEMPTS.as_bytes());
        let attempts = header.and_then(|it| str::from_utf8(it.value.as_deref()?).ok()?.parse::<u16>().ok());
        attempts.filter(|it| (1..=queue_headers::ATTEMPTS_MAX).contains(it)).unwrap_or(self.delivery_limit)
    }
}

/// The last delivery but one is isolated too, which spares the records that are one attempt ahead of the culprit. A
/// single failure is too common to pay for with concurrency, unless only one attempt is left.
fn first_isolated_delivery(limit: u16) -> Option<u16> {
    match limit {
        // Every delivery is the last, so the records would only ever run one at a time.
        0 | 1 => None,
        2 | 3 => Some(limit),
        _ => Some(limit - 1),
    }
}

/// The bounds on reading one response. They count decompressed bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    /// The memory of all records, unless there is only one.
    pub(super) bytes_max: usize,
    /// The size of one record.
    pub(super) record_bytes_max: usize,
}

/// The content of a response.
#[derive(Debug, Default)]
pub(super) struct Acquired {
    pub(super) records: Vec<AcquiredRecord>,
    /// The other acquired offsets, which must be acknowledged.
    pub(super) others: Leftovers,
    /// The error of a partition.
    pub(super) failure: Option<Error>,
    /// The memory of `records`, in bytes.
    size: usize,
    delivery_limit: u16,
}

/// One partition of a response.
struct Source<'a> {
    topic: &'a str,
    topic_id: TopicId,
    data: &'a PartitionData,
}

/// The reason for which a partition is not read to its end.
enum Stop {
    /// The record at this offset does not fit.
    NoRoom(i64),
    Unreadable(RangeInclusive<i64>, Box<Error>),
}

/// Reads the partitions of `topics` in `response`.
pub(super) fn read(response: ShareFetchResponse, topics: &BTreeMap<Uuid, String>, room: Room) -> Acquired {
    let limit =
        response.unknown_tagged_fields.get(&tags::DELIVERY_LIMIT).and_then(|field| field.first_chunk().copied());
    let mut acquired =
        Acquired { delivery_limit: limit.map_or(DELIVERY_LIMIT, u16::from_be_bytes), ..Acquired::default() };
    for fetched in response.responses {
        let Some(topic) = topics.get(&fetched.topic_id) else { continue };
        let topic_id = TopicId(ottla_base::Uuid(fetched.topic_id.into_bytes()));
        for data in &fetched.partitions {
            let before = acquired.records.len();
            let stop = acquired.read(&Source { topic, topic_id, data }, room).err();

            let offsets = acquired.records[before..].iter().map(|it| it.record.offset.0);
            let others = leftovers(&gaps(&data.acquired_records, offsets), stop.as_ref());
            if !others.is_empty() {
                acquired.others.insert((fetched.topic_id, data.partition_index), others);
            }
            if let Some(Stop::Unreadable(_, error)) = stop {
                acquired.failure = Some(*error);
            }
        }
    }
    acquired
}

/// Returns true if [`read`] has to decompress, which can take long.
pub(super) fn is_compressed(response: &ShareFetchResponse) -> bool {
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let mut all = partitions.flat_map(|data| batches(data.records.clone().unwrap_or_default()).map_while(Result::ok));
    all.any(|batch| !is_plain(&batch))
}

impl Acquired {
    /// Adds the acquired records of one partition, whose batches and ranges ascend.
    fn read(&mut self, source: &Source<'_>, room: Room) -> Result<(), Stop> {
        let Source { topic, data, .. } = *source;
        let (partition, ranges) = (data.partition_index, &data.acquired_records);
        let rejected = |source| Error::Partition { topic: topic.to_owned(), partition, source };
        Rejection::check(data.error_code, data.error_message.as_ref())
            .map_err(|rejection| Stop::Unreadable(0..=i64::MAX, rejected(rejection).into()))?;

        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { return Ok(()) };
        let mut next_offset = first.first_offset;
        for batch in batches(data.records.clone().unwrap_or_default()) {
            let batch = match batch {
                Ok(batch) => batch,
                // Kafka may end a response within a batch, of which it has acquired nothing.
                Err(Malformed::Truncated { .. }) if next_offset > last.last_offset => break,
                Err(malformed) => return Err(source.corrupt(next_offset..=i64::MAX, malformed)),
            };
            next_offset = batch.header().next_offset().0;
            if !batch.crc_is_valid() {
                return Err(source.corrupt(offsets_of(&batch), "CRC mismatch"));
            }

            match batch.header().attributes.is_control() {
                true => (),
                false if is_plain(&batch) => self.read_plain(source, &batch, room)?,
                false => self.read_compressed(source, &batch, room)?,
            }
        }
        Ok(())
    }

    fn read_plain(&mut self, source: &Source<'_>, batch: &Batch, room: Room) -> Result<(), Stop> {
        for record in batch.records(usize::MAX) {
            let record = record.map_err(|error| source.corrupt(offsets_of(batch), error))?;
            if source.has_none_from(record.offset.0) {
                break;
            }
            if let Some(range) = source.range_of(record.offset.0) {
                self.add(source, range, detached(record), room)?;
            }
        }
        Ok(())
    }

    /// Decompresses one record at a time, because a small batch may hold far more than there is room for.
    fn read_compressed(&mut self, source: &Source<'_>, batch: &Batch, room: Room) -> Result<(), Stop> {
        let (partition, limit) = (source.data.partition_index, room.record_bytes_max);
        let mut outcome = Ok(());
        let read = excerpts(batch.header(), &batch.bytes()[HEADER_LEN..], limit, |excerpt| {
            let offset = excerpt.offset.0;
            if outcome.is_err() || source.has_none_from(offset) {
                return ControlFlow::Break(());
            }
            outcome = match source.range_of(offset) {
                None => Ok(()),
                Some(range) if excerpt.is_whole => self.add(source, range, record_of(excerpt), room),
                Some(_) => {
                    Err(Stop::Unreadable(offset..=offset, Error::RecordTooLarge { partition, offset, limit }.into()))
                }
            };
            // A record may also be incomplete because its batch is corrupt, which shows in the next step.
            if matches!(outcome, Err(Stop::NoRoom(_))) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        read.map_err(|error| source.corrupt(offsets_of(batch), error)).and(outcome)
    }

    fn add(&mut self, source: &Source<'_>, range: &AcquiredRecords, record: Record, room: Room) -> Result<(), Stop> {
        self.size += size(&record);
        if self.size > room.bytes_max && !self.records.is_empty() {
            return Err(Stop::NoRoom(record.offset.0));
        }
        self.records.push(AcquiredRecord {
            topic: source.topic.to_owned(),
            topic_id: source.topic_id,
            partition: source.data.partition_index,
            delivery_count: range.delivery_count.unsigned_abs(),
            delivery_limit: self.delivery_limit,
            was_acknowledged: range.unknown_tagged_fields.contains_key(&tags::WAS_ACKNOWLEDGED),
            record,
        });
        Ok(())
    }
}

impl Source<'_> {
    /// The acquired range that has `offset`.
    fn range_of(&self, offset: i64) -> Option<&AcquiredRecords> {
        let ranges = &self.data.acquired_records;
        let next = ranges.get(ranges.partition_point(|range| range.last_offset < offset));
        next.filter(|range| range.first_offset <= offset)
    }

    fn has_none_from(&self, offset: i64) -> bool {
        self.data.acquired_records.last().is_none_or(|last| last.last_offset < offset)
    }

    fn corrupt(&self, offsets: RangeInclusive<i64>, reason: impl ToString) -> Stop {
        let (partition, offset) = (self.data.partition_index, *offsets.start());
        Stop::Unreadable(offsets, Error::CorruptBatch { partition, offset, reason: reason.to_string() }.into())
    }
}

/// Divides the offsets that have yielded no record into those before, at and after `stop`.
fn leftovers(gaps: &[RangeInclusive<i64>], stop: Option<&Stop>) -> Vec<(RangeInclusive<i64>, Leftover)> {
    let zones = match stop {
        None => vec![(0..=i64::MAX, Leftover::Gap)],
        Some(Stop::NoRoom(offset)) => {
            vec![(0..=offset.saturating_sub(1), Leftover::Gap), (*offset..=i64::MAX, Leftover::Unseen)]
        }
        Some(Stop::Unreadable(offsets, error)) => vec![
            (0..=offsets.start().saturating_sub(1), Leftover::Gap),
            (offsets.clone(), Leftover::Unreadable(error.to_string())),
            (offsets.end().saturating_add(1)..=i64::MAX, Leftover::Unseen),
        ],
    };

    let mut parts = Vec::new();
    for (zone, leftover) in zones {
        let clipped = gaps.iter().map(|gap| *gap.start().max(zone.start())..=*gap.end().min(zone.end()));
        parts.extend(clipped.filter(|part| !part.is_empty()).map(|part| (part, leftover.clone())));
    }
    parts
}

fn is_plain(batch: &Batch) -> bool {
    batch.header().attributes.compression() == Ok(Compression::None)
}

fn offsets_of(batch: &Batch) -> RangeInclusive<i64> {
    batch.header().base_offset.0..=batch.header().next_offset().0.saturating_sub(1)
}

fn record_of(excerpt: &Excerpt<'_>) -> Record {
    let copy = |field: Field<'_>| Bytes::copy_from_slice(field.bytes);
    let headers = excerpt.headers.iter().map(|(key, value)| RecordHeader { key: copy(*key), value: value.map(copy) });
    Record {
        offset: excerpt.offset,
        timestamp: excerpt.timestamp,
        key: excerpt.key.map(copy),
        value: excerpt.value.map(copy),
        headers: headers.collect(),
    }
}

fn size(record: &Record) -> usize {
    let len = |field: &Option<Bytes>| field.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|it| size_of::<RecordHeader>() + it.key.len() + len(&it.value));
    size_of::<AcquiredRecord>() + len(&record.key) + len(&record.value) + headers.sum::<usize>()
}

/// Copies the fields of `record`, which would keep its whole batch in memory for as long as the job runs.
fn detached(mut record: Record) -> Record {
    let headers = record.headers.iter_mut().flat_map(|it| [&mut it.key].into_iter().chain(&mut it.value));
    for field in record.key.iter_mut().chain(&mut record.value).chain(headers) {
        *field = Bytes::copy_from_slice(field);
    }
    record
}

/// The parts of `ranges` that are not among the ascending `offsets`.
fn gaps(ranges: &[AcquiredRecords], offsets: impl Iterator<Item = i64>) -> Vec<RangeInclusive<i64>> {
    let (mut offsets, mut gaps) = (offsets.peekable(), Vec::new());
    for range in ranges {
        let mut next = range.first_offset;
        while let Some(offset) = offsets.next_if(|offset| *offset <= range.last_offset) {
            gaps.push(next..=offset.saturating_sub(1));
            next = offset.saturating_add(1);
        }
        gaps.push(next..=range.last_offset);
    }
    gaps.retain(|gap| !gap.is_empty());
    gaps
}

#[cfg(test)]
mod tests {
    use ottla_base::{Offset, Timestamp};
    use ottla_protocol::messages::share_fetch_response::ShareFetchableTopicResponse;
    use ottla_records::BatchBuilder;

    use super::*;

    const AMPLE: Room = Room { bytes_max: 1 << 20, record_bytes_max: 1 << 20 };

    type Read = (Vec<i64>, Vec<(RangeInclusive<i64>, Leftover)>);

    /// Reads a batch with values of `sizes` at the offsets 0 to 4, of which 1, 3 and 4 are acquired, as is 5.
    fn read_within(compression: Compression, sizes: [usize; 5], room: Room) -> Read {
        let mut batch = BatchBuilder::new(compression);
        sizes.into_iter().for_each(|size| batch.append(Timestamp(1), None, Some(&vec![7; size])));
        let range = |(first, last)| AcquiredRecords::default().with_first_offset(first).with_last_offset(last);
        let data = PartitionData::default()
            .with_records(Some(batch.build().bytes().clone()))
            .with_acquired_records([(1, 1), (3, 5)].map(range).into());
        let response = ShareFetchResponse::default()
            .with_responses(vec![ShareFetchableTopicResponse::default().with_partitions(vec![data])]);
        let topics = BTreeMap::from([(Uuid::nil(), "jobs".to_owned())]);
        let Acquired { records, others, .. } = read(response, &topics, room);
        (records.iter().map(|it| it.record.offset.0).collect(), others.into_values().flatten().collect())
    }

    #[test]
    fn only_acquired_records_are_returned() {
        for compression in [Compression::None, Compression::Zstd] {
            assert_eq!(read_within(compression, [1000; 5], AMPLE), (vec![1, 3, 4], vec![(5..=5, Leftover::Gap)]));
        }
    }

    #[test]
    fn the_last_delivery_is_always_isolated_and_the_first_never() {
        assert_eq!([2, 3, 4, 5, 10].map(first_isolated_delivery), [2, 3, 3, 4, 9].map(Some));
        assert_eq!(first_isolated_delivery(1), None);
    }

    #[test]
    fn a_valid_header_replaces_the_attempts_of_the_group() {
        let second_delivery = |attempts: &'static str| {
            let headers = vec![RecordHeader { key: queue_headers::ATTEMPTS.into(), value: Some(attempts.into()) }];
            let record = Record { offset: Offset(0), timestamp: Timestamp(1), key: None, value: None, headers };
            let acquired = AcquiredRecord {
                topic: "jobs".to_owned(),
                topic_id: TopicId(ottla_base::Uuid([0; 16])),
                partition: 0,
                delivery_count: 2,
                delivery_limit: 5,
                was_acknowledged: false,
                record,
            };
            (acquired.attempts_max(), acquired.needs_isolation())
        };
        assert_eq!(["1", "2", "1000"].map(second_delivery), [(1, false), (2, true), (1000, false)]);
        assert_eq!(["0", "1001", "two"].map(second_delivery), [(5, false); 3]);
    }

    #[test]
    fn records_without_room_lose_no_attempt() {
        for compression in [Compression::None, Compression::Zstd] {
            let read = |bytes_max| read_within(compression, [1000; 5], Room { bytes_max, ..AMPLE });
            assert_eq!(read(2500), (vec![1, 3], vec![(4..=5, Leftover::Unseen)]));
            assert_eq!(read(1), (vec![1], vec![(3..=5, Leftover::Unseen)]));
        }
    }

    #[test]
    fn the_size_of_a_batch_does_not_count_and_only_a_record_that_is_too_large_fails() {
        let read = |sizes| read_within(Compression::Zstd, sizes, Room { record_bytes_max: 2000, ..AMPLE });
        assert_eq!(read([1 << 20, 1000, 1 << 20, 1000, 1000]).0, [1, 3, 4]);

        let reason = Error::RecordTooLarge { partition: 0, offset: 3, limit: 2000 }.to_string();
        let others = vec![(3..=3, Leftover::Unreadable(reason)), (4..=5, Leftover::Unseen)];
        assert_eq!(read([1000, 1000, 1000, 3000, 1000]), (vec![1], others));
    }

    #[test]
    fn acquired_offsets_without_a_record_are_gaps() {
        let range = |(first, last)| AcquiredRecords::default().with_first_offset(first).with_last_offset(last);
        let ranges = [(0, 1), (5, 12), (20, 21)].map(range);
        assert_eq!(gaps(&ranges, [0, 1, 7, 8, 11].into_iter()), [5..=6, 9..=10, 12..=12, 20..=21]);
        assert!(gaps(&ranges[..1], 0..2).is_empty());
    }
}
