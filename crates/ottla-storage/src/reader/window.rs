//! [`Window`]: the part of a segment's file that one read returns, by a map or as a copy.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_records::HEADER_LEN;

use super::Access;
use crate::disk::{self, File, Map};
use crate::error::{Error, Result};
use crate::formats::batch_walk::{BatchEnd, BatchWalk, LocatedBatch, read_range};

/// Fewer bytes than this are copied out of the file: that is cheaper than a slice of its map, and whoever gets them may read them.
const MAPPED_BYTES_MIN: usize = 4 * 1024;

/// The most bytes that are copied for a reader that asked for a map, but for a first batch that is larger.
const COPIED_BYTES_MAX: usize = 1024 * 1024;

/// The most bytes that are copied out of the file, although it has a map, because buffered ones follow them.
const COPIED_WITH_BUFFERED_MAX: u64 = 64 * 1024;

/// The number of bytes that are read at once to have them in memory.
const LOAD_CHUNK: usize = 256 * 1024;

/// The unit in which a disk fails to read.
const PAGE_BYTES: u64 = 4096;

/// The most bytes that [`Window::prefetch`] waits for.
const PREFETCHED_BYTES_MAX: u64 = 8 << 20;

/// The file of a segment as one read sees it.
pub(super) struct Window<'a> {
    file: &'a Arc<dyn File>,
    /// The map to return a slice of; `None` for a copy.
    map: Option<Map>,
    access: Access,
    /// The published bytes that are in the file. Those behind them are in the segment's write buffer.
    size: u64,
    /// True if the segment is the one that is appended to.
    is_active: bool,
    /// Bytes that were in memory a moment ago.
    resident: Range<u64>,
}

impl<'a> Window<'a> {
    pub(super) fn new(
        file: &'a Arc<dyn File>,
        map: Option<Map>,
        access: Access,
        size: u64,
        is_active: bool,
    ) -> Window<'a> {
        Window { file, map, access, size, is_active, resident: 0..0 }
    }

    /// The most bytes to return, but for a first batch that is larger.
    pub(super) fn bytes_max(&self) -> usize {
        match self.access {
            Access::Map { loaded_bytes, .. } if self.map.is_none() => loaded_bytes.min(COPIED_BYTES_MAX),
            Access::Map { .. } | Access::Copy => usize::MAX,
        }
    }

    /// If a read returns `bytes` bytes, the number of them that must be in memory.
    pub(super) fn loaded_bytes(&self, bytes: usize) -> usize {
        match self.access {
            Access::Map { loaded_bytes, .. } => loaded_bytes.min(bytes),
            Access::Copy => 0,
        }
    }

    /// Checks that reading `range` does not wait for the disk, if the read may not wait. Without a map the disk cannot tell which pages are
    /// in memory; those of the active segment probably are.
    pub(super) fn require(&mut self, range: Range<u64>) -> Result<()> {
        if !matches!(self.access, Access::Map { may_block: false, .. }) {
            return Ok(());
        }
        let is_in_memory = if self.map.is_some() { self.is_resident(range) } else { self.is_active };
        if is_in_memory { Ok(()) } else { Err(Error::NotInMemory) }
    }

    /// True if `range` was in the page cache a moment ago; false if there is no map to tell.
    pub(super) fn is_resident(&mut self, range: Range<u64>) -> bool {
        let Some(map) = &self.map else { return false };
        let start = if self.resident.contains(&range.start) { self.resident.end } else { range.start };
        let end = range.end.min(self.size);
        if start >= end {
            return true;
        }
        if !map.is_resident(start..end) {
            return false;
        }
        if self.resident.is_empty() {
            self.resident = start..end;
        } else if self.resident.end == start {
            self.resident.end = end;
        }
        true
    }

    /// Loads `range` in order, if the read may wait and begins a response. The search for its last batch would otherwise jump ahead of the
    /// kernel's readahead, which halves the rate from the disk. An error is left to the reads that follow.
    pub(super) fn prefetch(&self, range: Range<u64>) {
        let range = range.start.min(self.size)..range.end.min(self.size);
        let is_worthwhile = (MAPPED_BYTES_MIN as u64..=PREFETCHED_BYTES_MAX).contains(&(range.end - range.start));
        if is_worthwhile
            && self.map.is_some()
            && matches!(self.access, Access::Map { may_block: true, loaded_bytes: 1.. })
        {
            self.file.prefetch(range);
        }
    }

    /// Checks that the read may look at all of `bytes` bytes: it may wait, or they are among those that must be in memory.
    pub(super) fn require_loaded(&self, bytes: usize) -> Result<()> {
        match self.access {
            Access::Map { may_block: false, loaded_bytes } if bytes > loaded_bytes => Err(Error::NotInMemory),
            Access::Map { .. } | Access::Copy => Ok(()),
        }
    }

    /// The position by which a read from `first` to `end` should stop instead, so that it need not copy much to reach buffered bytes.
    pub(super) fn mapped_end(&self, first: &LocatedBatch, end: BatchEnd) -> Option<u64> {
        let has_much_in_file = first.end_position() + COPIED_WITH_BUFFERED_MAX <= self.size;
        (self.map.is_some() && has_much_in_file && end.position > self.size).then_some(self.size)
    }

    /// Returns the bytes from the batch `first` up to `end`, and their end. If the disk cannot read all of them, the end is before the
    /// batch that it cannot read.
    pub(super) fn read(&mut self, first: &LocatedBatch, end: BatchEnd) -> Result<(Bytes, BatchEnd)> {
        let range = first.position..end.position;
        let loaded = range.start..range.start + self.loaded_bytes((range.end - range.start) as usize) as u64;
        self.require(loaded.clone())?;
        match self.bytes(range.clone(), loaded) {
            Ok(bytes) => Ok((bytes, end)),
            Err(error) => {
                let end = self.end_before_error(first, range.end)?.ok_or(error)?;
                let range = range.start..end.position;
                Ok((self.bytes(range.clone(), range)?, end))
            }
        }
    }

    /// Returns the bytes of `range`. Those of `loaded` are in memory then, if the read may wait.
    fn bytes(&self, range: Range<u64>, loaded: Range<u64>) -> disk::Result<Bytes> {
        match &self.map {
            Some(map) if range.end <= self.size && range.end - range.start >= MAPPED_BYTES_MIN as u64 => {
                if matches!(self.access, Access::Map { may_block: true, .. }) {
                    load(&**self.file, loaded)?;
                }
                Ok(map.slice(range))
            }
            _ => read_range(&**self.file, range),
        }
    }

    /// Finds the end of the last whole batch that the disk can read; `None` if it cannot read the first.
    fn end_before_error(&self, first: &LocatedBatch, end: u64) -> Result<Option<BatchEnd>> {
        let readable_end = readable_end(&**self.file, first.position..end);
        let mut walk = BatchWalk::new(self.file.clone(), first.position, readable_end, HEADER_LEN);
        let mut last = None;
        while let Some(Ok(found)) = walk.next()? {
            last = Some(found.end());
        }
        Ok(last)
    }
}

/// Reads `range`, so that it is in memory. A map of it could not tell an error without killing the process.
fn load(file: &dyn File, range: Range<u64>) -> disk::Result<()> {
    if file.prefetch(range.clone()) {
        return Ok(());
    }
    let mut buffer = vec![0; LOAD_CHUNK.min((range.end - range.start) as usize)];
    for position in range.clone().step_by(LOAD_CHUNK) {
        let len = (range.end - position).min(LOAD_CHUNK as u64) as usize;
        file.read_exact_at(&mut buffer[..len], position)?;
    }
    Ok(())
}

/// Returns the position of the first page in `range` that cannot be read, or the end of the range.
fn readable_end(file: &dyn File, range: Range<u64>) -> u64 {
    let mut position = range.start;
    let mut buffer = [0; PAGE_BYTES as usize];
    while position < range.end {
        let next = (position + 1).next_multiple_of(PAGE_BYTES).min(range.end);
        if file.read_exact_at(&mut buffer[..(next - position) as usize], position).is_err() {
            return position;
        }
        position = next;
    }
    range.end
}
