//! [`BatchWalk`]: reads the headers of the batches in a segment's file, one after the other.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_records::{CRC_COVERED_FROM, HEADER_LEN, Header, Malformed};

use crate::disk::{self, File};

/// The number of bytes that a lookup of an offset reads at once: the default distance between two index entries.
pub(crate) const LOOKUP_CHUNK: usize = 4096;
/// The number of bytes that a scan of a larger part of a segment reads at once.
pub(crate) const SCAN_CHUNK: usize = 256 * 1024;

/// The end of a batch: the beginning of the next one, or the segment's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchEnd {
    /// The position in the file.
    pub(crate) position: u64,
    /// The offset after the batch's last record.
    pub(crate) offset: Offset,
}

/// Steps from batch to batch. Reads only the headers, except that records of small batches come along in the same read.
pub(crate) struct BatchWalk {
    file: Arc<dyn File>,
    position: u64,
    end: u64,
    chunk: usize,
    last_batch_size: usize,
    buffer: Vec<u8>,
    buffer_position: u64,
}

/// A batch's header and its position in the file, in bytes. The whole batch lies within the range of the walk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocatedBatch {
    pub(crate) position: u64,
    pub(crate) header: Header,
}

impl LocatedBatch {
    /// The position of the byte after the batch, at which the next one begins.
    pub(crate) fn end_position(&self) -> u64 {
        self.position + self.header.size_in_bytes() as u64
    }

    /// True for a marker, also if corruption has cleared its control flag: the records of a transaction have a sequence, and it has none.
    pub(crate) fn may_be_marker(&self) -> bool {
        let Header { attributes, base_sequence, .. } = self.header;
        attributes.is_control() || (attributes.is_transactional() && base_sequence < 0)
    }

    /// The end of the batch.
    pub(crate) fn end(&self) -> BatchEnd {
        BatchEnd { position: self.end_position(), offset: self.header.next_offset() }
    }
}

impl BatchWalk {
    /// Creates a walk over the batches from `position` up to `end`. It reads `chunk` bytes at once while batches are smaller than that.
    pub(crate) fn new(file: Arc<dyn File>, position: u64, end: u64, chunk: usize) -> BatchWalk {
        BatchWalk { file, position, end, chunk, last_batch_size: 0, buffer: Vec::new(), buffer_position: 0 }
    }

    /// The position of the next batch.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Reads the header of the next batch; `None` at the end. An invalid or incomplete batch is an inner error, and the walk stays there.
    pub(crate) fn next(&mut self) -> disk::Result<Option<Result<LocatedBatch, Malformed>>> {
        if self.position >= self.end {
            return Ok(None);
        }
        let position = self.position;
        let header = Header::read(self.bytes(HEADER_LEN)?);
        let left = usize::try_from(self.end - position).unwrap_or(usize::MAX);
        Ok(Some(match header {
            Ok(header) if header.size_in_bytes() <= left => {
                self.last_batch_size = header.size_in_bytes();
                self.position += self.last_batch_size as u64;
                Ok(LocatedBatch { position, header })
            }
            Ok(header) => Err(Malformed::Truncated { have: left, needed: header.size_in_bytes() }),
            Err(malformed) => Err(malformed),
        }))
    }

    /// Reads the header of the next batch without moving on; `None` if there is no valid one.
    pub(crate) fn peek(&mut self) -> disk::Result<Option<Header>> {
        let Some(Ok(found)) = self.next()? else { return Ok(None) };
        self.back_to(&found);
        Ok(Some(found.header))
    }

    /// Moves the walk back to `batch`, so that the next call of [`BatchWalk::next`] returns it again.
    pub(crate) fn back_to(&mut self, batch: &LocatedBatch) {
        self.position = batch.position;
    }

    /// Reads the whole of `batch`, which is the one that [`BatchWalk::next`] returned last.
    pub(crate) fn read(&mut self, batch: &LocatedBatch) -> disk::Result<&[u8]> {
        self.position = batch.position;
        let size = batch.header.size_in_bytes();
        self.last_batch_size = 0;
        self.bytes(size)?;
        self.position = batch.end_position();
        self.last_batch_size = size;
        let start = (batch.position - self.buffer_position) as usize;
        Ok(&self.buffer[start..start + size])
    }

    /// True if the CRC of `batch`, which [`BatchWalk::next`] returned last, is that of its bytes. Reads them in chunks, because a damaged
    /// length can claim the rest of the segment.
    pub(crate) fn has_valid_crc(&mut self, batch: &LocatedBatch) -> disk::Result<bool> {
        self.position = batch.position + CRC_COVERED_FROM as u64;
        let mut crc = 0;
        while self.position < batch.end_position() {
            let len = self.chunk.min((batch.end_position() - self.position) as usize);
            crc = crc32c::crc32c_append(crc, self.bytes(len)?);
            self.position += len as u64;
        }
        Ok(crc == batch.header.crc)
    }

    /// Returns the bytes of `range` if the walk has read them.
    pub(crate) fn buffered(&self, range: Range<u64>) -> Option<&[u8]> {
        let start = usize::try_from(range.start.checked_sub(self.buffer_position)?).ok()?;
        self.buffer.get(start..start + usize::try_from(range.end - range.start).ok()?)
    }

    /// Returns `len` bytes from the current position on, or fewer at the end of the range. Refills the buffer if it does not hold them.
    fn bytes(&mut self, len: usize) -> disk::Result<&[u8]> {
        let available = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        let len = len.min(available);
        let is_buffered = self.position >= self.buffer_position
            && self.position + len as u64 <= self.buffer_position + self.buffer.len() as u64;
        if !is_buffered {
            // If the last batch was large, the next one probably is too, and reading ahead would only fetch records that are skipped.
            let ahead = if self.last_batch_size >= self.chunk { len } else { self.chunk };
            let mut buffer = std::mem::take(&mut self.buffer);
            buffer.resize(ahead.max(len).min(available), 0);
            // After an error the walk holds no bytes, so that the next call reads them again.
            disk::retry_read(|| self.file.read_exact_at(&mut buffer, self.position))?;
            (self.buffer, self.buffer_position) = (buffer, self.position);
        }
        let start = (self.position - self.buffer_position) as usize;
        Ok(&self.buffer[start..start + len])
    }
}

/// False if `range` of a file has nothing but batches without records.
pub(crate) fn has_records(file: &Arc<dyn File>, range: Range<u64>) -> disk::Result<bool> {
    let mut walk = BatchWalk::new(file.clone(), range.start, range.end, LOOKUP_CHUNK);
    while let Some(found) = walk.next()? {
        if !found.is_ok_and(|found| found.header.record_count == 0) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads `range` of a file into a new buffer.
pub(crate) fn read_range(file: &dyn File, range: Range<u64>) -> disk::Result<Bytes> {
    let mut bytes = vec![0; usize::try_from(range.end - range.start).expect("a segment fits into memory")];
    file.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::path::Path;

    use super::*;
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{Cause, Disk, Open};

    #[test]
    fn a_disk_error_is_met_again_and_never_taken_for_a_damaged_batch() {
        let (disk, path) = (SimDisk::new(SimOptions::default()), Path::new("/log"));
        let file = disk.open(path, Open::CreateNew).expect("the name is free");
        file.write_all_at(&[IoSlice::new(&[1; 500])], 0).expect("there is room");
        disk.fail_reads(path, 0..500).expect("it is there");
        let mut walk = BatchWalk::new(file, 0, 500, LOOKUP_CHUNK);
        for _ in 0..2 {
            assert_eq!(walk.next().expect_err("a read fails").cause(), Cause::Os(libc::EIO));
        }
    }
}
