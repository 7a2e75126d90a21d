//! Checks of a segment's indexes, for tests.

use std::sync::Arc;

use super::Segment;
use crate::disk;
use crate::formats::batch_walk::{BatchWalk, LOOKUP_CHUNK};
use crate::formats::file_names::{OFFSET_INDEX, TIME_INDEX};
use crate::index::{OffsetEntry, TimeEntry};

impl Segment {
    /// Checks that every index entry matches a batch, and that the entries ascend.
    pub(crate) fn check_indexes(self: &Arc<Segment>, environment: &crate::LogEnvironment) -> Result<(), String> {
        let disk = &*environment.disk;
        let to_text = |error: disk::Error| error.to_string();
        let file = self.file(disk, &environment.segment_cache).map_err(to_text)?;
        let mut walk = BatchWalk::new(file, 0, self.published().size, LOOKUP_CHUNK);
        let (mut batches, mut largest) = (Vec::new(), Vec::new());
        while let Some(found) = walk.next().map_err(to_text)? {
            let header = found.map_err(|malformed| malformed.to_string())?.header;
            let relative_offset = self.relative(header.last_offset()).expect("it lies in the segment");
            let position = (walk.position() - header.size_in_bytes() as u64) as u32;
            batches.push(OffsetEntry { relative_offset, position });
            let so_far = largest.last().map_or(i64::MIN, |entry: &TimeEntry| entry.timestamp);
            if header.max_record_timestamp().0 > so_far {
                largest.push(TimeEntry { timestamp: header.max_record_timestamp().0, relative_offset });
            }
        }
        let indexes = self.indexes.lock();
        let offsets = indexes.offsets.entries(disk, &self.path(OFFSET_INDEX)).map_err(to_text)?;
        let times = indexes.times.entries(disk, &self.path(TIME_INDEX)).map_err(to_text)?;
        if let Some(entry) = offsets.iter().find(|entry| !batches.contains(entry)) {
            return Err(format!("{entry:?} in {} points to no batch", self.path(OFFSET_INDEX).display()));
        }
        if let Some(entry) = times.iter().find(|entry| !largest.contains(entry)) {
            return Err(format!("{entry:?} in {} is not the largest timestamp", self.path(TIME_INDEX).display()));
        }
        let ascend = offsets.windows(2).all(|pair| pair[1].position > pair[0].position);
        if ascend { Ok(()) } else { Err(format!("{} does not ascend", self.path(OFFSET_INDEX).display())) }
    }
}
