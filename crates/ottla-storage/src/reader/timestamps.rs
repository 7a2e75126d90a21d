//! Offset lookups by timestamp (ListOffsets). Timestamps may be in any order, both within a segment and across segments.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::{Batch, Compression, Excerpt, HEADER_LEN, excerpts};

use super::{LogReader, segments_from};
use crate::clean::is_older;
use crate::disk::{Disk, File};
use crate::error::{Error, Result};
use crate::formats::batch_walk::{LocatedBatch, SCAN_CHUNK, read_range};
use crate::formats::file_names::LOG;
use crate::segment::Segment;

/// Limit in bytes for the decompressed records of one batch, whose timestamps are read. Appending a batch has decompressed it before.
const DECODED_BYTES_MAX: usize = 1 << 30;

/// The bytes of a large or compressed batch that are searched as a stream, before the whole is decoded in memory.
const BATCH_START_BYTES: u64 = 2 << 20;

/// A record found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampOffset {
    /// The record's timestamp.
    pub timestamp: Timestamp,
    /// The record's offset.
    pub offset: Offset,
    /// The epoch of the leader that appended the record.
    pub leader_epoch: LeaderEpoch,
}

impl LogReader {
    /// Returns the first record, by offset, whose timestamp is `timestamp` or later, from the log start offset up to `up_to` (exclusive).
    /// May block for cold data.
    ///
    /// Source: Kafka `UnifiedLog.fetchOffsetByTimestamp`, `LogSegment.findOffsetByTimestamp`.
    pub fn offset_for_timestamp(&self, timestamp: Timestamp, up_to: Offset) -> Result<Option<TimestampOffset>> {
        self.consistently(|segments| {
            let offsets = self.log_start_offset()..up_to.min(self.log_end_offset());
            for segment in segments_within(segments, &offsets) {
                let environment = &*self.shared.environment;
                let largest = segment.largest_timestamp(environment)?;
                if largest.is_none_or(|(largest, _)| largest < timestamp) {
                    continue;
                }
                let walk_from = segment.time_floor(environment, timestamp)?.unwrap_or(offsets.start);
                if let Some(found) = self.first_at_or_after(segment, timestamp, walk_from, &offsets)? {
                    return Ok(Some(found));
                }
            }
            Ok(None)
        })
    }

    /// Returns the first record, by offset, that has the largest timestamp from the log start offset up to `up_to` (exclusive); `None` if
    /// no record has a timestamp. May block for cold data.
    pub fn offset_of_max_timestamp(&self, up_to: Offset) -> Result<Option<TimestampOffset>> {
        self.consistently(|segments| {
            let offsets = self.log_start_offset()..up_to.min(self.log_end_offset());
            let mut found = None;
            let mut largest = Timestamp::NONE;
            for segment in segments_within(segments, &offsets) {
                let (timestamp, last_offset) = self.largest_timestamp_within(segment, &offsets)?;
                if timestamp > largest {
                    (largest, found) = (timestamp, Some((segment, last_offset)));
                }
            }
            let Some((segment, last_offset)) = found else {
                return Ok(None);
            };
            self.first_at_or_after(segment, largest, last_offset, &offsets)
        })
    }

    /// The largest timestamp in the last segment that has one, or [`Timestamp::NONE`]. May block for cold data.
    pub fn newest_timestamp(&self) -> Result<Timestamp> {
        self.consistently(|segments| {
            for segment in segments.iter().rev() {
                if let Some((timestamp, _)) = segment.largest_timestamp(&self.shared.environment)? {
                    return Ok(timestamp);
                }
            }
            Ok(Timestamp::NONE)
        })
    }

    /// The time from which `retention` allows the deletion of the oldest segment as it is now; `None` if that is unknown. Blocks.
    pub fn first_expiry(&self, retention: Duration) -> Option<Timestamp> {
        let (environment, segment) = (&self.shared.environment, self.shared.segments.load()[0].clone());
        let (newest, _) = segment.largest_timestamp(environment).ok()??;
        let written_at = environment.disk.modified_at(&segment.path(LOG)).ok()??;

        let expiry = Timestamp(newest.0.saturating_add(retention.as_millis() as i64));
        (newest >= Timestamp(0) && !segment.has_unknown_times()).then(|| expiry.max(written_at))
    }

    /// Checks the time indexes of the oldest segments, up to the first with a record that is at most `age_ms` old. The check can take
    /// long, so the owner calls this before it takes the log's lock for retention or compaction. Those meet any error again.
    pub fn check_time_indexes(&self, age_ms: u64, now: Timestamp) {
        for segment in self.shared.segments.load_full().iter() {
            let Ok(largest) = segment.largest_timestamp(&self.shared.environment) else { return };
            if largest.is_some_and(|(newest, _)| !is_older(newest, now, age_ms)) {
                return;
            }
        }
    }

    /// Returns the largest timestamp of the segment's records in `offsets`, and the last offset of the first batch that has it;
    /// [`Timestamp::NONE`] if no record has a timestamp.
    fn largest_timestamp_within(&self, segment: &Arc<Segment>, offsets: &Range<Offset>) -> Result<(Timestamp, Offset)> {
        let none = (Timestamp::NONE, offsets.start);
        let environment = &*self.shared.environment;
        let end_offset = segment.published().end_offset;
        if offsets.start <= segment.base_offset() && end_offset <= offsets.end {
            return Ok(segment.largest_timestamp(environment)?.unwrap_or(none));
        }
        // The time index covers all batches before the end. It cannot be used if the segment's first records are below the log start,
        // because its largest timestamp may be one of theirs.
        let known = segment.largest_timestamp_before(environment, offsets.end)?;
        let mut largest = known.filter(|_| offsets.start <= segment.base_offset()).unwrap_or(none);
        self.each_batch(segment, largest.1..offsets.end, |file, found| {
            let mut timestamp = found.header.max_record_timestamp();
            if timestamp > largest.0 && found.header.base_offset < offsets.start {
                // The header's timestamp may be that of a deleted record.
                timestamp = Timestamp::NONE;
                first_record(file, found, |record| {
                    if record.offset >= offsets.start {
                        timestamp = timestamp.max(record.timestamp);
                    }
                    false
                })?;
            }
            if timestamp > largest.0 {
                largest = (timestamp, found.header.last_offset());
            }
            Ok(None::<()>)
        })?;
        Ok(largest)
    }

    /// Returns the segment's first record in `offsets` whose timestamp is `timestamp` or later. The caller knows that no batch that ends
    /// before `walk_from` has one.
    fn first_at_or_after(
        &self,
        segment: &Arc<Segment>,
        timestamp: Timestamp,
        walk_from: Offset,
        offsets: &Range<Offset>,
    ) -> Result<Option<TimestampOffset>> {
        let start = offsets.start;
        self.each_batch(segment, walk_from.max(start)..offsets.end, |file, found| {
            if found.header.max_record_timestamp() < timestamp {
                return Ok(None);
            }
            first_record(file, found, |record| record.timestamp >= timestamp && record.offset >= start)
        })
    }

    /// Calls `visit` for the segment's batches that have records in `offsets` and end before `offsets.end`, until it returns a value.
    fn each_batch<T>(
        &self,
        segment: &Arc<Segment>,
        offsets: Range<Offset>,
        mut visit: impl FnMut(&Arc<dyn File>, &LocatedBatch) -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let environment = &*self.shared.environment;
        let disk: &dyn Disk = &*environment.disk;
        let file = segment.file(disk, &environment.segment_cache)?;
        self.shared.checks.before_read(segment, offsets.start);
        let mut walk = segment.walk_before(disk, &file, offsets.start, SCAN_CHUNK)?;
        while let Some(found) = walk.next()? {
            let found = found.map_err(|_| Error::CorruptBatch { offset: offsets.start })?;
            if found.header.last_offset() >= offsets.end {
                break;
            }
            if found.header.last_offset() < offsets.start {
                continue;
            }
            if let Some(result) = visit(&file, &found)? {
                return Ok(Some(result));
            }
        }
        Ok(None)
    }
}

/// Returns the segments that may have records in `offsets`.
fn segments_within<'a>(
    segments: &'a [Arc<Segment>],
    offsets: &Range<Offset>,
) -> impl Iterator<Item = &'a Arc<Segment>> {
    let end = offsets.end;
    segments_from(segments, offsets.start).iter().take_while(move |segment| segment.base_offset() < end)
}

fn first_record(
    file: &Arc<dyn File>,
    found: &LocatedBatch,
    mut matches: impl FnMut(&TimestampOffset) -> bool,
) -> Result<Option<TimestampOffset>> {
    let leader_epoch = found.header.leader_epoch;
    let mut matching =
        |timestamp, offset| Some(TimestampOffset { timestamp, offset, leader_epoch }).filter(&mut matches);
    let start_end = found.end_position().min(found.position + BATCH_START_BYTES);
    if start_end < found.end_position() || found.header.attributes.compression() != Ok(Compression::None) {
        let start = read_range(&**file, found.position + HEADER_LEN as u64..start_end)?;
        let mut first = None;
        let visit = |record: &Excerpt<'_>| {
            first = matching(record.timestamp, record.offset);
            if first.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        // This fails if the batch is longer than `start`, or corrupt.
        let _ = excerpts(&found.header, &start, 0, visit);
        if first.is_some() {
            return Ok(first);
        }
    }
    let bytes = read_range(&**file, found.position..found.end_position())?;
    for record in Batch::parse(bytes)?.records(DECODED_BYTES_MAX) {
        let record = record.map_err(|_| Error::CorruptBatch { offset: found.header.base_offset })?;
        if let Some(first) = matching(record.timestamp, record.offset) {
            return Ok(Some(first));
        }
    }
    Ok(None)
}
