//! Picks the acquired records out of a ShareFetch response, whose batches may hold others.

use std::ops::RangeInclusive;

use bytes::Bytes;
use ottla_protocol::messages::ShareFetchResponse;
use ottla_protocol::messages::share_fetch_response::{AcquiredRecords, PartitionData};
use ottla_records::{Malformed, Record, RecordHeader, batches};

use super::session::Ranges;
use super::{AcknowledgeType, AcquiredRecord, Topic};
use crate::{Error, Rejection, Result};

/// Kafka's code of the acknowledgement of an offset that has no record.
const GAP: i8 = 0;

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
}

/// Reads the partitions of `topics` in `response`. `bytes_max` bounds both a decompressed batch, and the records beyond the first.
pub(super) fn read(response: ShareFetchResponse, topics: &[Topic], bytes_max: usize) -> Acquired {
    let mut acquired = Acquired::default();
    for fetched in response.responses {
        let Some(topic) = topics.iter().find(|topic| topic.id == fetched.topic_id) else { continue };
        for data in fetched.partitions {
            let before = acquired.records.len();
            let is_complete = acquired.read(&topic.name, &data, bytes_max).unwrap_or_else(|error| {
                acquired.failure = Some(error);
                false
            });
            let offsets = acquired.records[before..].iter().map(|it| it.record.offset.0);
            let last = offsets.clone().next_back();
            for offsets in gaps(&data.acquired_records, offsets) {
                let was_read = is_complete || Some(*offsets.start()) < last;
                let code = if was_read { GAP } else { AcknowledgeType::Release.code() };
                acquired.others.entry((topic.id, data.partition_index)).or_default().push((offsets, code));
            }
        }
    }
    acquired
}

impl Acquired {
    /// Adds the acquired records of one partition, whose batches and ranges ascend. Returns false if there is no room for all.
    fn read(&mut self, topic: &str, data: &PartitionData, bytes_max: usize) -> Result<bool> {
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
                let (topic, delivery_count) = (topic.to_owned(), range.delivery_count.unsigned_abs());
                self.records.push(AcquiredRecord { topic, partition, delivery_count, record: detached(record) });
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
    use ottla_base::Timestamp;
    use ottla_protocol::messages::Uuid;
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
        let topic = Topic { name: "jobs".to_owned(), id: Uuid::nil(), partitions: vec![0] };
        let Acquired { records, others, .. } = read(response, &[topic], bytes_max);
        (records.iter().map(|it| it.record.offset.0).collect(), others.into_values().flatten().collect())
    }

    #[test]
    fn only_acquired_records_are_returned() {
        assert_eq!(read_within(1 << 20), (vec![1, 3, 4], vec![(5..=5, GAP)]));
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
