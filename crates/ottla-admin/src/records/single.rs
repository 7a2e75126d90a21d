//! Records by their offsets, and the pieces of a value that is too large to hold.

use std::ops::Range;

use bytes::Bytes;
use ottla_protocol::FetchWindow;
use ottla_records::{Compression, HEADER_LEN, Header, decoded_range};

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
        let query =
            Query { filter: None, limit: 1, record_bytes_max: bytes_max, isolation: Isolation::ReadUncommitted };
        let found = match self.read_chunk(partition, offset..offset.saturating_add(1), &query).await {
            Err(Error::OffsetBeyondEnd { .. }) => None,
            chunk => chunk?.records.pop(),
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
        let query = Query { filter: None, limit: usize::MAX, record_bytes_max: bytes_max, isolation };
        offsets.sort_unstable();
        let mut rest = &offsets[..];
        let mut records = Vec::new();
        while let Some(run) = first_run(rest) {
            let chunk = self.read_chunk(partition, run, &query).await?;
            // The first offset is passed in any case: without progress, the log does not have it.
            let (examined, later) = rest.split_at(rest.partition_point(|offset| *offset < chunk.next_offset).max(1));
            records.extend(examined.iter().filter_map(|offset| record_at(&chunk.records, *offset)));
            rest = later;
        }
        Ok(records)
    }

    /// The bytes `range` of `part`, which is a field of `record`. Errors: [`Error::UnknownRecord`] if a compaction has rewritten the batch
    /// since, [`Error::RecordTooLarge`] if the batch is compressed and exceeds the limits.
    pub async fn piece(&self, record: &Record, part: &Part, range: Range<usize>) -> Result<Bytes> {
        let Record { partition, offset, batch_crc, .. } = *record;
        let fetch = |skip, len| async move {
            let data = self.fetch(partition, offset, Isolation::ReadUncommitted, 1, FetchWindow { skip, len }).await?;
            Ok::<_, Error>(data.records.unwrap_or_default())
        };
        let gone = || Error::UnknownRecord { partition: TopicPartition::new(self.topic, partition), offset };
        let same_header =
            |bytes: &[u8]| Header::read(bytes).ok().filter(|header| header.crc == batch_crc).ok_or_else(gone);
        let (header, range) =
            (same_header(&fetch(0, HEADER_LEN).await?)?, part.position + range.start..part.position + range.end);
        let turn = self.limits.large_turn(&self.admin.pace).await;
        if header.attributes.compression() == Ok(Compression::None) {
            let piece = fetch(HEADER_LEN + range.start, range.len()).await?;
            drop(turn);
            same_header(&fetch(0, HEADER_LEN).await?)?;
            return if piece.len() == range.len() { Ok(piece) } else { Err(gone()) };
        }
        if header.size_in_bytes() > self.limits.batch_bytes_max {
            let reason = format!("its compressed batch has more than {}", size(self.limits.batch_bytes_max as u64));
            return Err(Error::RecordTooLarge { offset, reason });
        }
        let batch = fetch(0, header.size_in_bytes()).await?;
        same_header(&batch)?;
        let piece = self.limits.run(turn, move || decoded_range(&header, &batch[HEADER_LEN..], range));
        piece.await.map(Bytes::from).map_err(|error| Error::RecordTooLarge { offset, reason: with_causes(&error) })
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
