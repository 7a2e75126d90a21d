//! Picks the acquired records out of a ShareFetch response, whose batches may hold others.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use ottla_base::{TopicId, queue_headers};
use ottla_protocol::messages::share_fetch_response::{AcquiredRecords, PartitionData};
use ottla_protocol::messages::{ShareFetchResponse, Uuid};
use ottla_protocol::tags;
use ottla_records::{Malformed, Record, RecordHeader, batches};

use super::AcknowledgeType;
use super::acknowledge::Ranges;
use crate::{Error, Rejection, Result};

/// Kafka's code of the acknowledgement of an offset that has no record.
const GAP: i8 = 0;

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

/// The content of a response.
#[derive(Debug, Default)]
pub(super) struct Acquired {
    pub(super) records: Vec<AcquiredRecord>,
    /// The acknowledgements of the other acquired offsets. Those without a record, such as transaction markers, are gaps. Those that were
    /// not read, because of an error or for lack of room, are released.
    pub(super) others: Ranges,
    /// The error of a partition.
    pub(super) failure: Option<Error>,
    /// The memory of `records`, in bytes.
    size: usize,
    delivery_limit: u16,
}

/// Reads the partitions of `topics` in `response`. `bytes_max` bounds both a decompressed batch, and the records beyond the first.
pub(super) fn read(response: ShareFetchResponse, topics: &BTreeMap<Uuid, String>, bytes_max: usize) -> Acquired {
    let limit =
        response.unknown_tagged_fields.get(&tags::DELIVERY_LIMIT).and_then(|field| field.first_chunk().copied());
    let mut acquired =
        Acquired { delivery_limit: limit.map_or(DELIVERY_LIMIT, u16::from_be_bytes), ..Acquired::default() };
    for fetched in response.responses {
        let Some(topic) = topics.get(&fetched.topic_id) else { continue };
        let topic_id = TopicId(ottla_base::Uuid(fetched.topic_id.into_bytes()));
        for data in fetched.partitions {
            let before = acquired.records.len();
            let is_complete = acquired.read(topic, topic_id, &data, bytes_max).unwrap_or_else(|error| {
                acquired.failure = Some(error);
                false
            });
            let offsets = acquired.records[before..].iter().map(|it| it.record.offset.0);
            let last = offsets.clone().next_back();
            for offsets in gaps(&data.acquired_records, offsets) {
                let was_read = is_complete || Some(*offsets.start()) < last;
                let code = if was_read { GAP } else { AcknowledgeType::Release.code() };
                acquired.others.entry((fetched.topic_id, data.partition_index)).or_default().push((offsets, code));
            }
        }
    }
    acquired
}

impl Acquired {
    /// Adds the acquired records of one partition, whose batches and ranges ascend. Returns false if there is no room for all.
    fn read(&mut self, topic: &str, topic_id: TopicId, data: &PartitionData, bytes_max: usize) -> Result<bool> {
        let (partition, ranges) = (data.partition_index, &data.acquired_records);
        let rejected = |source| Error::Partition { topic: topic.to_owned(), partition, source };
        Rejection::check(data.error_code, data.error_message.as_ref()).map_err(rejected)?;
        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else { return Ok(true) };
        let mut next_offset = first.first_offset;
        for batch in batches(data.records.clone().unwrap_or_default()) {
            let batch = match batch {
                Ok(batch) => batch,
                // Kafka may end a response within a batch, of which it has acquired nothing.
                Err(Malformed::Truncated { .. }) if next_offset > last.last_offset => break,
                Err(malformed) => {
                    return Err(Error::CorruptBatch { partition, offset: next_offset, reason: malformed.to_string() });
                }
            };
            let header = batch.header();
            let corrupt = |reason| Error::CorruptBatch { partition, offset: header.base_offset.0, reason };
            next_offset = header.next_offset().0;
            if !batch.crc_is_valid() {
                return Err(corrupt("CRC mismatch".to_owned()));
            }
            if header.attributes.is_control() {
                continue;
            }
            for record in batch.records(bytes_max) {
                let record = record.map_err(|error| corrupt(error.to_string()))?;
                let offset = record.offset.0;
                let Some(range) = ranges.get(ranges.partition_point(|range| range.last_offset < offset)) else { break };
                if offset < range.first_offset {
                    continue;
                }
                self.size += size(&record);
                if self.size > bytes_max && !self.records.is_empty() {
                    return Ok(false);
                }
                self.records.push(AcquiredRecord {
                    topic: topic.to_owned(),
                    topic_id,
                    partition,
                    delivery_count: range.delivery_count.unsigned_abs(),
                    delivery_limit: self.delivery_limit,
                    was_acknowledged: range.unknown_tagged_fields.contains_key(&tags::WAS_ACKNOWLEDGED),
                    record: detached(record),
                });
            }
        }
        Ok(true)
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
    use ottla_records::{BatchBuilder, Compression};

    use super::*;

    /// Reads a batch with the offsets 0 to 4, of which 1, 3 and 4 are acquired, as is 5.
    fn read_within(bytes_max: usize) -> (Vec<i64>, Vec<(RangeInclusive<i64>, i8)>) {
        let mut batch = BatchBuilder::new(Compression::None);
        (0..5).for_each(|_| batch.append(Timestamp(1), None, Some(&[7; 1000])));
        let range = |(first, last)| AcquiredRecords::default().with_first_offset(first).with_last_offset(last);
        let data = PartitionData::default()
            .with_records(Some(batch.build().bytes().clone()))
            .with_acquired_records([(1, 1), (3, 5)].map(range).into());
        let response = ShareFetchResponse::default()
            .with_responses(vec![ShareFetchableTopicResponse::default().with_partitions(vec![data])]);
        let topics = BTreeMap::from([(Uuid::nil(), "jobs".to_owned())]);
        let Acquired { records, others, .. } = read(response, &topics, bytes_max);
        (records.iter().map(|it| it.record.offset.0).collect(), others.into_values().flatten().collect())
    }

    #[test]
    fn only_acquired_records_are_returned() {
        assert_eq!(read_within(1 << 20), (vec![1, 3, 4], vec![(5..=5, GAP)]));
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

    /// A gap would finish them.
    #[test]
    fn records_without_room_are_released() {
        assert_eq!(read_within(2500), (vec![1, 3], vec![(4..=5, AcknowledgeType::Release.code())]));
    }

    #[test]
    fn acquired_offsets_without_a_record_are_gaps() {
        let range = |(first, last)| AcquiredRecords::default().with_first_offset(first).with_last_offset(last);
        let ranges = [(0, 1), (5, 12), (20, 21)].map(range);
        assert_eq!(gaps(&ranges, [0, 1, 7, 8, 11].into_iter()), [5..=6, 9..=10, 12..=12, 20..=21]);
        assert!(gaps(&ranges[..1], 0..2).is_empty());
    }
}
