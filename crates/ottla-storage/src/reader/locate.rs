//! Looks up the time and the place of a record by its offset, from batch headers alone.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{Offset, Timestamp};
use ottla_records::{Header, TimestampType};

use super::{LogReader, segments_from};
use crate::error::{Error, Result};
use crate::formats::batch_walk::{LOOKUP_CHUNK, LocatedBatch};
use crate::index::txn::AbortedTxn;
use crate::segment::Segment;

/// The most batches that a lookup skips. The batch after them is taken whatever it is.
const SKIPPED_MAX: usize = 100_000;

/// The number of offsets whose aborted transactions are looked up at a time.
const ABORTED_WINDOW: i64 = 1024;

/// The time and the place of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordLocation {
    /// The record's timestamp, interpolated between the first and the largest one of its batch.
    pub timestamp: Timestamp,
    /// The size of the log from the record's batch on, in bytes.
    pub bytes_to_end: u64,
}

impl LogReader {
    /// Finds the first record within `offsets` that is not a transaction marker. May block for cold data.
    pub fn locate(&self, offsets: Range<Offset>) -> Result<Option<RecordLocation>> {
        self.consistently(|segments| self.locate_unless(segments, &offsets, |_| Ok(false)))
    }

    /// Like [`LogReader::locate`], but also skips the records of aborted transactions.
    pub fn locate_committed(&self, offsets: Range<Offset>) -> Result<Option<RecordLocation>> {
        self.consistently(|segments| {
            let mut aborted = Vec::new();
            let mut known_end = Offset(0);
            self.locate_unless(segments, &offsets, |header| {
                if !header.attributes.is_transactional() {
                    return Ok(false);
                }
                if header.base_offset >= known_end && !is_aborted(header, &aborted) {
                    known_end = header.base_offset + ABORTED_WINDOW;
                    aborted = self.find_aborted(segments, &(header.base_offset..known_end), true)?;
                }
                Ok(is_aborted(header, &aborted))
            })
        })
    }

    fn locate_unless(
        &self,
        segments: &[Arc<Segment>],
        offsets: &Range<Offset>,
        mut is_hidden: impl FnMut(&Header) -> Result<bool>,
    ) -> Result<Option<RecordLocation>> {
        let environment = &*self.shared.environment;
        let mut from = offsets.start.max(self.log_start_offset());
        let mut skipped = 0;
        let mut segments = segments_from(segments, from);
        while let Some(segment) = segments.first().filter(|_| from < offsets.end) {
            let file = segment.file(&*environment.disk, &environment.segment_cache)?;
            let mut walk = segment.walk_before(&*environment.disk, &file, from, LOOKUP_CHUNK)?;
            while let Some(batch) = walk.next()? {
                let LocatedBatch { header, position } = batch.map_err(|_| Error::CorruptBatch { offset: from })?;
                if header.base_offset >= offsets.end {
                    return Ok(None);
                }
                if header.next_offset() <= from {
                    continue;
                }
                let has_records = !header.attributes.is_control() && header.record_count > 0;
                if skipped == SKIPPED_MAX || (has_records && !is_hidden(&header)?) {
                    let size: u64 = segments.iter().map(|segment| segment.published().size).sum();
                    let bytes_to_end = size.saturating_sub(position);
                    return Ok(Some(RecordLocation { timestamp: timestamp_at(&header, from), bytes_to_end }));
                }
                from = header.next_offset();
                skipped += 1;
            }
            segments = &segments[1..];
        }
        Ok(None)
    }
}

fn is_aborted(header: &Header, aborted: &[AbortedTxn]) -> bool {
    let mut of_producer = aborted.iter().filter(|txn| txn.producer_id == header.producer_id);
    of_producer.any(|txn| (txn.first_offset..=txn.last_offset).contains(&header.base_offset))
}

fn timestamp_at(header: &Header, offset: Offset) -> Timestamp {
    // After a compaction, the base timestamp may be the delete horizon.
    let is_append_time = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
    if is_append_time || header.delete_horizon().is_some() || header.last_offset_delta <= 0 {
        return header.max_timestamp;
    }
    let share = (offset.0 - header.base_offset.0).max(0) as f64 / f64::from(header.last_offset_delta);
    let span = header.max_timestamp.0.saturating_sub(header.base_timestamp.0);
    Timestamp(header.base_timestamp.0.saturating_add((span as f64 * share) as i64))
}
