//! Records by their offsets, and the pieces of a value that is too large to hold.

use std::ops::Range;

use bytes::Bytes;
use ottla_protocol::FetchWindow;
use ottla_records::{Compression, HEADER_LEN, Header, decoded_range};

use super::read::{Delay, Read};
use super::{Isolation, Part, Query, Record, TopicReader};
use crate::text::{size, with_causes};
use crate::{Error, Result, TopicPartition};

/// The most unwanted records between two wanted ones that are decoded to save a fetch.
const GAP_MAX: i64 = 64;

impl TopicReader<'_> {
    /// The record at `offset`, with about `bytes_max` of its fields. Errors: [`Error::UnknownRecord`].
    pub async fn record(&self, partition: i32, offset: i64, bytes_max: usize) -> Result<Record> {
        self.admin.pace.ready().await;
        self.admin.topic(self.topic).await?.partition(partition)?;
        let query = Query::new(1, bytes_max, Isolation::ReadUncommitted);
        let found = match self.read_chunk(partition, offset..offset.saturating_add(1), &query).await {
            Err(Error::OffsetBeyondEnd { .. }) => None,
            chunk => chunk?.and_then(|mut chunk| chunk.records.pop()),
        };
        found.ok_or_else(|| Error::UnknownRecord { partition: TopicPartition::new(self.topic, partition), offset })
    }

    /// The same, but with nothing truncated. Errors: also [`Error::RecordTooLarge`].
    pub async fn whole_record(&self, partition: i32, offset: i64) -> Result<Record> {
        let record = self.record(partition, offset, self.limits.batch_bytes_max).await?;
        if record.is_truncated {
            let reason = record
                .fault
                .unwrap_or_else(|| format!("it has more than {}", size(self.limits.batch_bytes_max as u64)));
            return Err(Error::RecordTooLarge { offset, reason });
        }
        Ok(record)
    }

    /// The records at those of `offsets` that have one, with about `bytes_max` of each. The topic's metadata was just
    /// fetched. An offset that may be in a batch that cannot be read gets a record with the fault.
    pub(crate) async fn records(&self, partition: i32, mut offsets: Vec<i64>, bytes_max: usize) -> Result<Vec<Record>> {
        let isolation = Isolation::ReadUncommitted;
        let query = Query::new(usize::MAX, bytes_max, isolation);
        offsets.sort_unstable();
        let mut rest = &offsets[..];
        let mut records = Vec::new();
        while let Some(run) = first_run(rest) {
            let Some(chunk) = self.read_chunk(partition, run, &query).await? else { break };
            let (examined, later) = rest.split_at(rest.partition_point(|offset| *offset < chunk.next_offset));
            records.extend(examined.iter().filter_map(|offset| record_at(&chunk.records, *offset)));
            rest = later;
        }
        Ok(records)
    }

    /// The bytes `range` of `part`, which is a field of `record`. Errors: [`Error::UnknownRecord`] if a compaction has rewritten the batch
    /// since, [`Error::RecordTooLarge`] if the batch is compressed and exceeds the limits.
    pub async fn piece(&self, record: &Record, part: &Part, range: Range<usize>) -> Result<Bytes> {
        let range = part.position + range.start..part.position + range.end;
        let piece = self.wait_for(record.partition, record.offset, || self.try_piece(record, range.clone())).await?;
        piece.ok_or_else(|| self.gone(record))
    }

    /// The bytes `range` of the decompressed records of the batch of `record`.
    async fn try_piece(&self, record: &Record, range: Range<usize>) -> Result<Read<Bytes>> {
        let Record { partition, offset, .. } = *record;
        let header = self.header_of(record).await?;
        let is_compressed = header.attributes.compression() != Ok(Compression::None);
        if is_compressed && header.size_in_bytes() > self.limits.batch_bytes_max {
            let reason = format!("its compressed batch has more than {}", size(self.limits.batch_bytes_max as u64));
            return Err(Error::RecordTooLarge { offset, reason });
        }

        let window = match is_compressed {
            true => FetchWindow { skip: HEADER_LEN, len: header.size_in_bytes() - HEADER_LEN },
            false => FetchWindow { skip: HEADER_LEN + range.start, len: range.len() },
        };
        let turn = self.limits.large_turn(&self.admin.pace).await;
        let data = self.fetch(partition, offset, Isolation::ReadUncommitted, 1, window).await?;
        let bytes = data.records.unwrap_or_default();

        // If the batch is still the same, missing bytes have only left the leader's cache of the bucket.
        self.header_of(record).await?;
        if bytes.len() < window.len {
            return Ok(Read::Wait(Delay::Bucket));
        }
        if !is_compressed {
            return Ok(Read::Records(bytes));
        }

        let piece = self.limits.run(turn, move || decoded_range(&header, &bytes, range)).await;
        let piece = piece.map_err(|error| Error::RecordTooLarge { offset, reason: with_causes(&error) })?;
        Ok(Read::Records(piece.into()))
    }

    /// The header of the batch of `record`. Errors: [`Error::UnknownRecord`] if that has changed.
    async fn header_of(&self, record: &Record) -> Result<Header> {
        let read = || self.read(record.partition, record.offset, Isolation::ReadUncommitted, 1, HEADER_LEN);
        let data = self.wait_for(record.partition, record.offset, read).await?;
        let header = data.and_then(|data| Header::read(&data.records?).ok());
        header.filter(|header| header.crc == record.batch_crc).ok_or_else(|| self.gone(record))
    }

    fn gone(&self, record: &Record) -> Error {
        Error::UnknownRecord { partition: TopicPartition::new(self.topic, record.partition), offset: record.offset }
    }
}

/// The range from the first of the sorted `offsets` up to their first wide gap.
fn first_run(offsets: &[i64]) -> Option<Range<i64>> {
    let run = offsets.chunk_by(|one, next| next - one <= GAP_MAX).next()?;
    Some(*run.first()?..run.last()?.saturating_add(1))
}

/// The one of the sorted `records` that is at `offset`, or the fault that hides it.
fn record_at(records: &[Record], offset: i64) -> Option<Record> {
    let record = records[..records.partition_point(|record| record.offset <= offset)].last()?;
    (record.offset == offset || record.fault.is_some()).then(|| Record { offset, ..record.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_that_are_close_are_read_together() {
        assert_eq!(first_run(&[3, 4, 60, 200, 201]), Some(3..61));
        assert_eq!(first_run(&[]), None);
    }

    #[test]
    fn a_gap_has_no_record_unless_it_follows_a_fault() {
        let record =
            |offset, fault: Option<&str>| Record { offset, fault: fault.map(str::to_owned), ..Record::default() };
        let records = [record(1, None), record(3, Some("too large")), record(5, None)];
        let found = (0..7).filter_map(|offset| record_at(&records, offset));
        assert_eq!(Vec::from_iter(found.map(|record| record.offset)), [1, 3, 4, 5]);
    }
}
