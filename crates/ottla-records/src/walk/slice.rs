//! [`SliceCursor`]: a walk over uncompressed records in memory. [`CommonRun`] walks the common records, which is the hot path of Produce;
//! this module walks the others.

use super::{CommonRun, Cursor, RecordFault, RecordShape, RecordSource, check_length, decode_raw, length, walk_fields};
use crate::varint::{VARINT_LEN_MAX, VARLONG_LEN_MAX, unzigzag_32, unzigzag_64};

/// A cursor over uncompressed records in memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SliceCursor<'a> {
    bytes: &'a [u8],
    position: usize,
}

impl<'a> SliceCursor<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> SliceCursor<'a> {
        SliceCursor { bytes, position: 0 }
    }

    /// A cursor over `bytes` that begins at `position`.
    pub(crate) fn at(bytes: &'a [u8], position: usize) -> SliceCursor<'a> {
        SliceCursor { bytes, position }
    }

    /// The number of bytes read or skipped.
    pub(crate) fn consumed(&self) -> usize {
        self.position
    }

    /// Reads the length of the next record and skips the record. Returns a cursor over its fields.
    pub(crate) fn take_record(&mut self) -> Result<SliceCursor<'a>, RecordFault> {
        let declared = length(self.varint()?, RecordFault::NegativeLength)?;
        let start = self.position;
        self.skip(declared)?;
        Ok(SliceCursor { bytes: &self.bytes[..self.position], position: start })
    }

    #[inline]
    fn raw(&mut self, length_max: usize) -> Result<u64, RecordFault> {
        let (raw, length) = decode_raw(&self.bytes[self.position..], length_max)?;
        self.position += length;
        Ok(raw)
    }
}

impl RecordSource for SliceCursor<'_> {
    fn walk_record(&mut self) -> Result<RecordShape, RecordFault> {
        let mut record = self.take_record()?;
        let start = record.position;
        let shape = walk_fields(&mut record)?;
        check_length(record.bytes.len() - start, record.position - start)?;
        Ok(shape)
    }

    fn walk_common(&mut self, run: &mut CommonRun, until: usize) {
        self.position = run.walk(self.bytes, self.position, until);
    }

    fn consumed(&self) -> usize {
        self.position
    }

    fn is_at_end(&mut self) -> Result<bool, RecordFault> {
        Ok(self.position == self.bytes.len())
    }
}

impl Cursor for SliceCursor<'_> {
    fn byte(&mut self) -> Result<u8, RecordFault> {
        let byte = *self.bytes.get(self.position).ok_or(RecordFault::Truncated)?;
        self.position += 1;
        Ok(byte)
    }

    fn varint(&mut self) -> Result<i32, RecordFault> {
        Ok(unzigzag_32(self.raw(VARINT_LEN_MAX)? as u32))
    }

    fn varlong(&mut self) -> Result<i64, RecordFault> {
        Ok(unzigzag_64(self.raw(VARLONG_LEN_MAX)?))
    }

    fn skip(&mut self, count: usize) -> Result<(), RecordFault> {
        if count > self.bytes.len() - self.position {
            return Err(RecordFault::Truncated);
        }
        self.position += count;
        Ok(())
    }

    fn copy(&mut self, count: usize, out: &mut Vec<u8>) -> Result<(), RecordFault> {
        let rest = &self.bytes[self.position..];
        out.extend_from_slice(&rest[..count.min(rest.len())]);
        self.skip(count)
    }
}
