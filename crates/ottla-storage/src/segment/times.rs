//! Lookups in a segment's time index. The index has no checksum, so an entry counts only if its batch says the same: by a damaged one,
//! retention would delete records too early, and a search by time would skip some.

use std::sync::Arc;

use ottla_base::{Offset, Timestamp};

use super::Segment;
use crate::batch_walk::{BatchWalk, SCAN_CHUNK};
use crate::environment::LogEnvironment;
use crate::file_names::TIME_INDEX;
use crate::index::TimeEntry;
use crate::{Error, Result};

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

    /// Returns the largest timestamp in the segment, with the last offset of its batch; `None` if there are no records.
    pub(crate) fn largest_timestamp(
        self: &Arc<Segment>,
        environment: &LogEnvironment,
    ) -> Result<Option<(Timestamp, Offset)>> {
        let (mut largest, is_checked) = {
            let mut indexes = self.indexes.lock();
            self.load_newest_times(&*environment.disk, &mut indexes)?;
            (indexes.largest, indexes.is_largest_checked)
        };
        if let Some(indexed) = largest.filter(|_| !is_checked) {
            if self.is_damaged(environment, indexed) {
                largest = self.largest_of_batches(environment)?;
            }
            let mut indexes = self.indexes.lock();
            // A batch with a larger timestamp may have been appended meanwhile.
            if indexes.largest == Some(indexed) {
                (indexes.largest, indexes.is_largest_checked) = (largest, true);
            }
        }
        Ok(largest.map(|entry| self.absolute(entry)))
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

    /// True if the batch of `entry` contradicts it. A batch that cannot be read does not, so that retention gets rid of it in time.
    fn is_damaged(self: &Arc<Segment>, environment: &LogEnvironment, entry: TimeEntry) -> bool {
        let (disk, (timestamp, offset)) = (&*environment.disk, self.absolute(entry));
        let file = self.file(disk, &environment.segment_cache).map_err(Error::from);
        let Ok(Some(found)) = file.and_then(|file| self.find(disk, &file, offset)) else {
            return offset >= self.published().end_offset;
        };
        let is_damaged = (found.header.max_record_timestamp(), found.header.last_offset()) != (timestamp, offset);
        if is_damaged {
            tracing::warn!(index = %self.path(TIME_INDEX).display(), %offset, "a damaged index entry is passed over");
        }
        is_damaged
    }

    /// Finds the largest timestamp in the headers of all batches.
    fn largest_of_batches(self: &Arc<Segment>, environment: &LogEnvironment) -> Result<Option<TimeEntry>> {
        let file = self.file(&*environment.disk, &environment.segment_cache)?;
        let mut walk = BatchWalk::new(file, 0, self.published().size, SCAN_CHUNK);
        let mut largest: Option<TimeEntry> = None;
        while let Some(Ok(found)) = walk.next()? {
            let timestamp = found.header.max_record_timestamp().0;
            if let Some(relative_offset) = self.relative(found.header.last_offset())
                && largest.is_none_or(|largest| timestamp > largest.timestamp)
            {
                largest = Some(TimeEntry { timestamp, relative_offset });
            }
        }
        Ok(largest)
    }

    fn absolute(&self, entry: TimeEntry) -> (Timestamp, Offset) {
        (Timestamp(entry.timestamp), self.base_offset + i64::from(entry.relative_offset))
    }
}
