//! Lookups in a segment's time index. The index has no checksum and may be cut short, so an entry counts only if its batch says the same,
//! and the last one only together with the batches behind it. Otherwise retention would delete records too early, and a search by time
//! would skip some.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::{Offset, Timestamp};

use super::Segment;
use super::indexes::TimeCheck;
use crate::disk::Disk;
use crate::environment::LogEnvironment;
use crate::formats::batch_walk::{BatchWalk, LOOKUP_CHUNK, LocatedBatch, SCAN_CHUNK};
use crate::formats::file_names::TIME_INDEX;
use crate::index::TimeEntry;
use crate::segment::cache::SegmentCache;
use crate::{Error, Result};

/// The most bytes that a start or an append reads to check a time index. Where timestamps ascend, hardly any follow the last entry.
const QUICK_CHECK_BYTES: usize = 64 * LOOKUP_CHUNK;

impl Segment {
    /// Returns the offset of the newest time index entry whose timestamp is at most `timestamp`. No record up to that offset is newer.
    pub(crate) fn time_floor(
        self: &Arc<Segment>,
        environment: &LogEnvironment,
        timestamp: Timestamp,
    ) -> Result<Option<Offset>> {
        let floor = self.sound_floor(environment, |entry| entry.timestamp <= timestamp.0)?;
        Ok(floor.map(|(_, offset)| offset))
    }

    /// Returns the newest time index entry of a batch that ends before `offset`.
    pub(crate) fn largest_timestamp_before(
        self: &Arc<Segment>,
        environment: &LogEnvironment,
        offset: Offset,
    ) -> Result<Option<(Timestamp, Offset)>> {
        self.sound_floor(environment, |entry| self.absolute(*entry).1 < offset)
    }

    /// Returns the largest timestamp in the segment, with the last offset of its batch; `None` if there are no records. The first call
    /// reads the headers of the batches behind the last index entry.
    pub(crate) fn largest_timestamp(
        self: &Arc<Segment>,
        environment: &LogEnvironment,
    ) -> Result<Option<(Timestamp, Offset)>> {
        let LogEnvironment { disk, segment_cache, .. } = environment;
        let largest = self.check_largest(&**disk, segment_cache, self.published().size, usize::MAX)?;
        Ok(largest.map(|entry| self.absolute(entry)))
    }

    /// True if the segment may have newer records than [`Segment::largest_timestamp`] has found.
    pub(crate) fn has_unknown_times(&self) -> bool {
        self.has_unknown_times.load(Ordering::SeqCst)
    }

    /// Has the largest timestamp determined anew, because it may come from headers that were corrupt.
    pub(crate) fn forget_largest_timestamp(&self) {
        let mut indexes = self.indexes.lock();
        (indexes.largest, indexes.time_check) = (None, TimeCheck::Due);
    }

    /// Prepares [`Segment::index_batch`] for the batches from the file position `position` on. If the time index cannot be checked quickly,
    /// it gets no entries until [`Segment::largest_timestamp`] has done that.
    pub(crate) fn prepare_time_index(
        self: &Arc<Segment>,
        disk: &dyn Disk,
        cache: &SegmentCache,
        position: u64,
    ) -> Result<()> {
        let mut indexes = self.indexes.lock();
        indexes.times.last(disk, || self.path(TIME_INDEX))?;
        if indexes.time_check == TimeCheck::Due {
            indexes.time_check = TimeCheck::Postponed;
            drop(indexes);
            // An error comes again in the postponed check.
            let _ = self.check_largest(disk, cache, position, QUICK_CHECK_BYTES);
        }
        Ok(())
    }

    /// Returns the largest timestamp of the batches before the file position `end`, and of those that were indexed since the segment was
    /// opened. The result is kept, unless it takes more than `budget` bytes of reads or the disk has lost some batches.
    fn check_largest(
        self: &Arc<Segment>,
        disk: &dyn Disk,
        cache: &SegmentCache,
        end: u64,
        budget: usize,
    ) -> Result<Option<TimeEntry>> {
        let mut largest = match &mut *self.indexes.lock() {
            indexes if indexes.time_check == TimeCheck::Done => return Ok(indexes.largest),
            indexes => indexes.times.last(disk, || self.path(TIME_INDEX))?,
        };
        let is_complete = match self.scan_times(disk, cache, end, budget, &mut largest) {
            Ok(is_complete) => is_complete,
            Err(error) if error.needs_new_copy() => {
                self.has_unknown_times.store(true, Ordering::SeqCst);
                false
            }
            Err(error) => return Err(error),
        };
        let mut indexes = self.indexes.lock();
        let largest = larger(largest, indexes.largest);
        if is_complete {
            (indexes.largest, indexes.time_check) = (largest, TimeCheck::Done);
        }
        Ok(largest)
    }

    /// Corrects `largest`, the last index entry, by its batch and those behind it. Returns false if `budget` is used up before `end`.
    fn scan_times(
        self: &Arc<Segment>,
        disk: &dyn Disk,
        cache: &SegmentCache,
        end: u64,
        mut budget: usize,
        largest: &mut Option<TimeEntry>,
    ) -> Result<bool> {
        let file = self.file(disk, cache)?;
        let indexed = match *largest {
            Some(entry) => self.find(disk, &file, self.absolute(entry).1)?.filter(|found| self.confirms(found, entry)),
            None => None,
        };
        // If the entry and its batch differ, either may be the corrupt one.
        let checks_crcs = largest.is_some() && indexed.is_none();
        let mut is_intact = true;
        *largest = largest.filter(|_| indexed.is_some());
        let chunk = if budget == usize::MAX { SCAN_CHUNK } else { LOOKUP_CHUNK };
        let mut walk = BatchWalk::new(file, indexed.map_or(0, |found| found.end_position()), end, chunk);
        while let Some(Ok(batch @ LocatedBatch { header, .. })) = walk.next()? {
            is_intact &= !checks_crcs || walk.has_valid_crc(&batch)?;
            let timestamp = header.max_record_timestamp().0;
            let entry =
                self.relative(header.last_offset()).map(|relative_offset| TimeEntry { timestamp, relative_offset });
            *largest = larger(*largest, entry);
            let Some(left) = budget.checked_sub(header.size_in_bytes().min(chunk)) else { return Ok(false) };
            budget = left;
        }
        self.has_unknown_times.store(!is_intact || walk.position() < end, Ordering::SeqCst);
        Ok(true)
    }

    /// The newest entry for which `is_at_most` is true, unless it is damaged.
    fn sound_floor(
        self: &Arc<Segment>,
        environment: &LogEnvironment,
        is_at_most: impl Fn(&TimeEntry) -> bool,
    ) -> Result<Option<(Timestamp, Offset)>> {
        let floor = self.indexes.lock().times.floor(&*environment.disk, || self.path(TIME_INDEX), is_at_most)?;
        Ok(floor.filter(|entry| !self.is_damaged(environment, *entry)).map(|entry| self.absolute(entry)))
    }

    /// True if the batch of `entry` contradicts it. A batch that cannot be read does not.
    fn is_damaged(self: &Arc<Segment>, environment: &LogEnvironment, entry: TimeEntry) -> bool {
        let (disk, (_, offset)) = (&*environment.disk, self.absolute(entry));
        let file = self.file(disk, &environment.segment_cache).map_err(Error::from);
        match file.and_then(|file| self.find(disk, &file, offset)) {
            Ok(Some(found)) => !self.confirms(&found, entry),
            Ok(None) | Err(_) => offset >= self.published().end_offset,
        }
    }

    /// True if `batch` is the one that `entry` describes. Logs a warning if not.
    fn confirms(&self, batch: &LocatedBatch, entry: TimeEntry) -> bool {
        let (timestamp, offset) = self.absolute(entry);
        let is_same = (batch.header.max_record_timestamp(), batch.header.last_offset()) == (timestamp, offset);
        if !is_same {
            tracing::warn!(
                code = "index-corrupt",
                index = %self.path(TIME_INDEX).display(),
                offset = offset.0,
                "ignored corrupt time index entry"
            );
        }
        is_same
    }

    fn absolute(&self, entry: TimeEntry) -> (Timestamp, Offset) {
        (Timestamp(entry.timestamp), self.base_offset + i64::from(entry.relative_offset))
    }
}

/// The entry with the larger timestamp; the earlier one if they are equal.
fn larger(earlier: Option<TimeEntry>, later: Option<TimeEntry>) -> Option<TimeEntry> {
    later.filter(|later| earlier.is_none_or(|earlier| later.timestamp > earlier.timestamp)).or(earlier)
}
