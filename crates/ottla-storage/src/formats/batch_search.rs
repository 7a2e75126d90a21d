//! Searches damaged bytes for a whole batch.

use std::ops::Range;

use ottla_base::Offset;
use ottla_records::{Batch, HEADER_LEN, Header};

use super::batch_walk::read_range;
use crate::disk::File;
use crate::error::Result;

/// Bytes that are read at once.
pub(crate) const WINDOW: u64 = 1 << 20;

/// Limit for the CRC checks of one search, as a multiple of the range's length. Record values can contain any number of plausible headers.
const CHECKED_TIMES_MAX: u64 = 4;

/// Returns true if `range` of the file contains a whole batch, at any position, with a valid CRC and a base offset of at least `from`. Also
/// returns true if [`CHECKED_TIMES_MAX`] is reached before that is known.
pub(crate) fn has_whole_batch(file: &dyn File, range: Range<u64>, from: Offset) -> Result<bool> {
    Ok(find_whole_batch(file, range, from)?.is_some())
}

/// The position at which [`has_whole_batch`] has found a batch, or has reached its limit.
pub(crate) fn find_whole_batch(file: &dyn File, range: Range<u64>, from: Offset) -> Result<Option<u64>> {
    let mut start = range.start;
    let mut checkable = CHECKED_TIMES_MAX * (range.end - range.start);
    while start + HEADER_LEN as u64 <= range.end {
        let end = range.end.min(start + WINDOW);
        let bytes = read_range(file, start..end)?;
        for at in 0..=bytes.len() - HEADER_LEN {
            let position = start + at as u64;
            let header = plausible_header(&bytes[at..], from);
            let Some(header) = header.filter(|header| position + header.size_in_bytes() as u64 <= range.end) else {
                continue;
            };
            let Some(rest) = checkable.checked_sub(header.size_in_bytes() as u64) else { return Ok(Some(position)) };
            checkable = rest;
            if is_whole(file, position, &header)? {
                return Ok(Some(position));
            }
        }
        if end == range.end {
            break;
        }
        // The next window starts with the bytes that were too short for a header in this one.
        start = end - HEADER_LEN as u64 + 1;
    }
    Ok(None)
}

/// Parses the header at the beginning of `bytes`; `None` if it cannot be a batch's. The magic byte rules out nearly all positions.
fn plausible_header(bytes: &[u8], from: Offset) -> Option<Header> {
    let header = Header::read(bytes).ok()?;
    let is_near = header.base_offset >= from && header.base_offset - from <= i64::from(i32::MAX);
    (is_near && header.last_offset_delta >= 0 && header.record_count >= 0).then_some(header)
}

pub(crate) fn is_whole(file: &dyn File, position: u64, header: &Header) -> Result<bool> {
    let bytes = read_range(file, position..position + header.size_in_bytes() as u64)?;
    Ok(Batch::parse(bytes).is_ok_and(|batch| batch.crc_is_valid()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{Disk, Open};
    use std::io::IoSlice;
    use std::path::Path;

    /// Returns as many headers as fit into `len` bytes, each of a batch that would reach to the end.
    fn headers(len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        for at in (0..len - HEADER_LEN).step_by(HEADER_LEN) {
            let batch_length = (len - at - 12) as i32;
            bytes[at + 8..at + 12].copy_from_slice(&batch_length.to_be_bytes());
            bytes[at + 16] = 2;
        }
        bytes
    }

    #[test]
    fn the_search_for_a_whole_batch_is_bounded() {
        let disk = SimDisk::new(SimOptions::default());
        let file = disk.open(Path::new("/log"), Open::CreateNew).unwrap();
        let bytes = headers(64 << 10);
        file.write_all_at(&[IoSlice::new(&bytes)], 0).unwrap();
        let io_count = disk.io_count();
        assert!(has_whole_batch(&*file, 0..bytes.len() as u64, Offset(0)).unwrap(), "who knows");
        assert!(disk.io_count() - io_count < 10);
        // A few headers are checked, and none belongs to a whole batch.
        assert!(!has_whole_batch(&*file, 0..3 * HEADER_LEN as u64, Offset(0)).unwrap());
    }
}
