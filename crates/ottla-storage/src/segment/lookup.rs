//! Lookups in a segment: batches by offset.

use std::sync::Arc;

use ottla_base::{Offset, Timestamp};
use ottla_records::{HEADER_LEN, Header};

use super::Segment;
use crate::disk::{self, Disk, File};
use crate::error::{Error, Result};
use crate::formats::batch_walk::{BatchEnd, BatchWalk, LOOKUP_CHUNK, LocatedBatch};
use crate::formats::file_names::{LOG, OFFSET_INDEX};
use crate::index::OffsetEntry;
use crate::segment::cache::SegmentCache;

/// Returns the segment that may contain `offset` and all later ones.
pub(crate) fn segments_from(segments: &[Arc<Segment>], offset: Offset) -> &[Arc<Segment>] {
    let next = segments.partition_point(|segment| segment.base_offset() <= offset);
    &segments[next.saturating_sub(1)..]
}

impl Segment {
    /// Finds the first published batch whose last offset is `offset` or larger; `None` if there is none.
    pub(crate) fn find(&self, disk: &dyn Disk, file: &Arc<dyn File>, offset: Offset) -> Result<Option<LocatedBatch>> {
        Ok(self.find_with_walk(disk, file, offset)?.map(|(found, _)| found))
    }

    /// Does the same as [`Segment::find`], and also returns the walk that has found the batch, if there was one. It may have read the
    /// batch's records too.
    pub(crate) fn find_with_walk(
        &self,
        disk: &dyn Disk,
        file: &Arc<dyn File>,
        offset: Offset,
    ) -> Result<Option<(LocatedBatch, Option<BatchWalk>)>> {
        if let Some(found) = self.find_indexed(disk, file, offset)? {
            return Ok(Some((found, None)));
        }
        let mut walk = self.walk_before(disk, file, offset, LOOKUP_CHUNK)?;
        loop {
            match walk.next()? {
                None => return Ok(None),
                Some(Ok(found)) if found.header.last_offset() >= offset => return Ok(Some((found, Some(walk)))),
                Some(Ok(_)) => {}
                Some(Err(_)) => return Err(Error::CorruptBatch { offset }),
            }
        }
    }

    /// Finds the batch that contains `offset` if an index entry points to exactly that batch; `None` if a search is needed. Nearly every
    /// large batch has its own index entry, so this reads one header instead of two and the bytes around them.
    fn find_indexed(
        &self,
        disk: &dyn Disk,
        file: &Arc<dyn File>,
        offset: Offset,
    ) -> disk::Result<Option<LocatedBatch>> {
        let Some(entry) = self.search_entry(disk, offset)?.1 else { return Ok(None) };
        let position = u64::from(entry.position);
        let left = self.published().size.saturating_sub(position);
        if left < HEADER_LEN as u64 {
            return Ok(None);
        }
        let last_offset = self.base_offset + i64::from(entry.relative_offset);
        let mut bytes = [0; HEADER_LEN];
        file.read_exact_at(&mut bytes, position)?;
        Ok(Header::read(&bytes).ok().and_then(|header| {
            let is_it = header.base_offset <= offset && header.last_offset() == last_offset;
            (is_it && header.size_in_bytes() as u64 <= left).then_some(LocatedBatch { position, header })
        }))
    }

    /// The file position at which [`Segment::find`] begins to read. The batch that contains `offset` lies below the position `size`, so the
    /// index entries of batches that were appended there since do not count.
    pub(crate) fn search_position(&self, disk: &dyn Disk, offset: Offset, size: u64) -> disk::Result<u64> {
        let (before, own) = self.search_entry(disk, offset)?;
        let mut positions = [own, before].into_iter().flatten().map(|entry| u64::from(entry.position));
        Ok(positions.find(|position| *position < size).unwrap_or(0))
    }

    /// Returns a file position at which a batch begins that is at or before `position`, as close to it as the index allows.
    pub(crate) fn position_before(&self, disk: &dyn Disk, position: u64) -> disk::Result<u64> {
        Ok(self.entry_before(disk, position)?.map_or(0, |entry| u64::from(entry.position)))
    }

    fn entry_before(&self, disk: &dyn Disk, position: u64) -> disk::Result<Option<OffsetEntry>> {
        let path = || self.path(OFFSET_INDEX);
        self.indexes.lock().offsets.floor(disk, path, |entry| u64::from(entry.position) <= position)
    }

    /// Returns the end of the last batch that ends at the file position `position_max` or before. `first` is such a batch.
    pub(crate) fn last_end(
        &self,
        disk: &dyn Disk,
        file: &Arc<dyn File>,
        first: &LocatedBatch,
        position_max: u64,
    ) -> Result<BatchEnd> {
        let mut end = first.end();
        if end.position == position_max {
            return Ok(end);
        }
        let size = self.published().size;
        let search_from = match self.entry_before(disk, position_max)? {
            Some(entry) if u64::from(entry.position) > first.position => u64::from(entry.position),
            _ => first.position,
        };
        // No header that matters lies further ahead.
        let chunk = LOOKUP_CHUNK.min((position_max - search_from) as usize + HEADER_LEN);
        let mut walk = BatchWalk::new(file.clone(), search_from, size, chunk);
        while let Some(Ok(found)) = walk.next()? {
            if found.end_position() > position_max {
                let begin = BatchEnd { position: found.position, offset: found.header.base_offset };
                return Ok(if found.position > first.position { begin } else { end });
            }
            end = found.end();
        }
        Ok(end)
    }

    /// Returns the offset after the batches that lie before the file position `position`; `None` if no readable batch ends there.
    pub(crate) fn end_offset_at(&self, disk: &dyn Disk, file: &Arc<dyn File>, position: u64) -> Result<Option<Offset>> {
        let Some(last_byte) = position.checked_sub(1) else { return Ok(Some(self.base_offset)) };
        let mut walk = BatchWalk::new(file.clone(), self.position_before(disk, last_byte)?, position, LOOKUP_CHUNK);
        while let Some(Ok(found)) = walk.next()? {
            if found.end_position() == position {
                return Ok(Some(found.header.next_offset()).filter(|end| *end > self.base_offset));
            }
        }
        Ok(None)
    }

    /// Returns the last index entry at or before `offset`, and the entry of the batch that contains `offset`, if it probably has one.
    fn search_entry(
        &self,
        disk: &dyn Disk,
        offset: Offset,
    ) -> disk::Result<(Option<OffsetEntry>, Option<OffsetEntry>)> {
        let (relative, path) = (offset - self.base_offset, || self.path(OFFSET_INDEX));
        let (before, after) =
            self.indexes.lock().offsets.around(disk, path, |entry| i64::from(entry.relative_offset) <= relative)?;
        if before.is_some_and(|before| i64::from(before.relative_offset) == relative) {
            return Ok((before, before));
        }
        let before_position = before.map(|before| before.position);
        let are_large = |entry: &OffsetEntry| {
            before_position.is_some_and(|before| entry.position.saturating_sub(before) >= 2 * LOOKUP_CHUNK as u32)
        };
        Ok((before, after.filter(are_large)))
    }

    /// Returns a walk that begins at or before the first batch whose last offset is `offset` or larger, as close to it as the index allows.
    pub(crate) fn walk_before(
        &self,
        disk: &dyn Disk,
        file: &Arc<dyn File>,
        offset: Offset,
        chunk: usize,
    ) -> Result<BatchWalk> {
        let size = self.published().size;
        let floor = self.floor(disk, offset)?;
        let Some(entry) = floor.filter(|entry| u64::from(entry.position) < size) else {
            return Ok(BatchWalk::new(file.clone(), 0, size, chunk));
        };
        let mut walk = BatchWalk::new(file.clone(), u64::from(entry.position), size, chunk);
        let last_offset = self.base_offset + i64::from(entry.relative_offset);
        match walk.next()? {
            Some(Ok(found)) if found.header.last_offset() == last_offset => {
                walk.back_to(&found);
                Ok(walk)
            }
            _ => {
                tracing::warn!(
                    code = "index-corrupt",
                    segment = %self.path(LOG).display(),
                    offset = last_offset.0,
                    "ignored corrupt offset index entry"
                );
                Ok(BatchWalk::new(file.clone(), 0, size, chunk))
            }
        }
    }

    /// Returns a file position at or before the batch that contains `offset`, from the index alone.
    pub(crate) fn floor_position(&self, disk: &dyn Disk, offset: Offset) -> disk::Result<u64> {
        let position = self.floor(disk, offset)?.map_or(0, |entry| u64::from(entry.position));
        Ok(position.min(self.published().size))
    }

    /// The position and an offset of the last batch up to `offset` that the index knows, or else of the segment's start.
    pub(crate) fn indexed_batch(&self, disk: &dyn Disk, offset: Offset) -> disk::Result<(u64, Offset)> {
        let located = |entry: OffsetEntry| (entry.position.into(), self.base_offset + i64::from(entry.relative_offset));
        Ok(self.floor(disk, offset)?.map_or((0, self.base_offset), located))
    }

    fn floor(&self, disk: &dyn Disk, offset: Offset) -> disk::Result<Option<OffsetEntry>> {
        let (relative, path) = (offset - self.base_offset, || self.path(OFFSET_INDEX));
        self.indexes.lock().offsets.floor(disk, path, |entry| i64::from(entry.relative_offset) <= relative)
    }

    /// Returns the timestamp of the first batch, from which the segment's age is counted; `None` if there is no batch or it has no
    /// timestamp.
    pub(crate) fn first_timestamp(
        self: &Arc<Segment>,
        disk: &dyn Disk,
        cache: &SegmentCache,
    ) -> Result<Option<Timestamp>> {
        let size = self.published().size;
        let mut walk = BatchWalk::new(self.file(disk, cache)?, 0, size, ottla_records::HEADER_LEN);
        match walk.next()? {
            Some(Ok(found)) => Ok(Some(found.header.max_timestamp).filter(|timestamp| *timestamp >= Timestamp(0))),
            Some(Err(_)) => Err(Error::CorruptBatch { offset: self.base_offset }),
            None => Ok(None),
        }
    }
}
