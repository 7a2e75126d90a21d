//! Looks up the time and the place of a record by its offset, from batch headers alone.

use std::ops::Range;

use ottla_base::{Offset, Timestamp};
use ottla_records::{Header, TimestampType};

use super::{LogReader, segments_from};
use crate::error::Result;

/// The most transaction markers and empty batches that a lookup skips. The batch after them is taken whatever it is.
const SKIPPED_MAX: usize = 64;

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
        let environment = &*self.shared.environment;
        self.consistently(|segments| {
            let (mut from, mut skipped) = (offsets.start.max(self.log_start_offset()), 0);
            let mut segments = segments_from(segments, from);
            while let Some(segment) = segments.first().filter(|_| from < offsets.end) {
                let file = segment.file(&*environment.disk, &environment.segment_cache)?;
                let Some(batch) = segment.find(&*environment.disk, &file, from)? else {
                    segments = &segments[1..];
                    continue;
                };
                let has_records = !batch.header.attributes.is_control() && batch.header.record_count > 0;
                if (has_records || skipped == SKIPPED_MAX) && batch.header.base_offset < offsets.end {
                    let size: u64 = segments.iter().map(|segment| segment.published().size).sum();
                    let bytes_to_end = size.saturating_sub(batch.position);
                    return Ok(Some(RecordLocation { timestamp: timestamp_at(&batch.header, from), bytes_to_end }));
                }
                (from, skipped) = (batch.header.next_offset(), skipped + 1);
            }
            Ok(None)
        })
    }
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
