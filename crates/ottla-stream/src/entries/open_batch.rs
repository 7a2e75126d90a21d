//! [`OpenBatch`]: a decompressed batch, whose reading can begin at any record.

use std::ops::Range;

use ottla_base::Offset;
use ottla_records::{Batch, Header, Record, Records, RecordsError};

/// The number of records from one mark to the next.
const MARK_RECORDS: usize = 256;

#[derive(Debug)]
pub(super) struct OpenBatch {
    pub(super) offsets: Range<Offset>,
    pub(super) header: Header,
    records: Records,
    /// The records from some offsets on, as far as the batch has been read. They share their bytes with `records`.
    marks: Vec<(Offset, Records)>,
}

impl OpenBatch {
    pub(super) fn new(batch: &Batch, decoded_bytes_max: usize) -> OpenBatch {
        let header = batch.header();
        OpenBatch {
            offsets: header.base_offset..header.next_offset(),
            header: *header,
            records: batch.records(decoded_bytes_max),
            marks: Vec::new(),
        }
    }

    /// Returns true if a reading from `offset` need not begin at the first record.
    pub(super) fn has_mark_for(&self, offset: Offset) -> bool {
        self.marks.first().is_some_and(|(start, _)| *start <= offset)
    }

    /// The records from `offset` on, and some before it.
    pub(super) fn records_around(&mut self, offset: Offset) -> impl Iterator<Item = Result<Record, RecordsError>> {
        let passed = self.marks.partition_point(|(start, _)| *start <= offset);
        let mut records = self.marks[..passed].last().map_or(&self.records, |(_, records)| records).clone();
        let mut count = passed * MARK_RECORDS;
        std::iter::from_fn(move || {
            let record = records.next()?;
            count += 1;
            if count == (self.marks.len() + 1) * MARK_RECORDS
                && let Ok(record) = &record
            {
                self.marks.push((record.offset + 1, records.clone()));
            }
            Some(record)
        })
    }
}
