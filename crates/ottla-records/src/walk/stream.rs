//! [`StreamCursor`]: a walk over compressed records while they are decompressed, so that they are never in memory as a whole.

use super::{CommonRun, Cursor, RecordFault, RecordShape, RecordSource, check_length, decode_raw, length, walk_fields};
use crate::compression::Decoder;
use crate::compression::spare::{BUFFER_LEN, Buffer};
use crate::varint::{VARINT_LEN_MAX, VARLONG_LEN_MAX, unzigzag_32, unzigzag_64};

/// A cursor over compressed records, which decompresses one buffer at a time.
pub(crate) struct StreamCursor<'a> {
    decoder: Decoder<'a>,
    buffer: Buffer,
    position: usize,
    filled: usize,
    /// The bytes consumed before the buffer's first byte.
    consumed_before: usize,
}

impl<'a> StreamCursor<'a> {
    pub(crate) fn new(decoder: Decoder<'a>) -> StreamCursor<'a> {
        let buffer = Buffer::new(BUFFER_LEN);
        StreamCursor { decoder, buffer, position: 0, filled: 0, consumed_before: 0 }
    }

    /// Moves the unread bytes to the front of the buffer and decompresses more. Returns false at the end of the stream.
    #[cold]
    fn refill(&mut self) -> Result<bool, RecordFault> {
        self.buffer.copy_within(self.position..self.filled, 0);
        self.consumed_before += self.position;
        self.filled -= self.position;
        self.position = 0;
        let read = self.decoder.read(&mut self.buffer[self.filled..])?;
        self.filled += read;
        Ok(read > 0)
    }

    /// Decodes a variable-length integer, after filling the buffer with as many bytes as it may take.
    #[inline]
    fn raw(&mut self, length_max: usize) -> Result<u64, RecordFault> {
        while self.filled - self.position < length_max && self.refill()? {}
        let (raw, length) = decode_raw(&self.buffer[self.position..self.filled], length_max)?;
        self.position += length;
        Ok(raw)
    }
}

impl RecordSource for StreamCursor<'_> {
    fn consumed(&self) -> usize {
        self.consumed_before + self.position
    }

    fn walk_record(&mut self) -> Result<RecordShape, RecordFault> {
        let declared = length(self.varint()?, RecordFault::NegativeLength)?;
        let start = self.consumed();
        let shape = walk_fields(self)?;
        check_length(declared, self.consumed() - start)?;
        Ok(shape)
    }

    /// The record that the buffer's end divides is no common one, so its walk refills the buffer.
    fn walk_common(&mut self, run: &mut CommonRun, until: usize) {
        let until = until.saturating_sub(self.consumed_before);
        self.position = run.walk(&self.buffer[..self.filled], self.position, until);
    }

    fn is_at_end(&mut self) -> Result<bool, RecordFault> {
        Ok(self.position == self.filled && !self.refill()?)
    }
}

impl Cursor for StreamCursor<'_> {
    fn byte(&mut self) -> Result<u8, RecordFault> {
        if self.is_at_end()? {
            return Err(RecordFault::Truncated);
        }
        self.position += 1;
        Ok(self.buffer[self.position - 1])
    }

    fn varint(&mut self) -> Result<i32, RecordFault> {
        Ok(unzigzag_32(self.raw(VARINT_LEN_MAX)? as u32))
    }

    fn varlong(&mut self) -> Result<i64, RecordFault> {
        Ok(unzigzag_64(self.raw(VARLONG_LEN_MAX)?))
    }

    fn skip(&mut self, count: usize) -> Result<(), RecordFault> {
        let mut left = count;
        loop {
            let here = left.min(self.filled - self.position);
            self.position += here;
            left -= here;
            if left == 0 {
                return Ok(());
            }
            if !self.refill()? {
                return Err(RecordFault::Truncated);
            }
        }
    }

    fn copy(&mut self, count: usize, out: &mut Vec<u8>) -> Result<(), RecordFault> {
        let mut left = count;
        while left > 0 {
            if self.is_at_end()? {
                return Err(RecordFault::Truncated);
            }
            let here = left.min(self.filled - self.position);
            out.extend_from_slice(&self.buffer[self.position..self.position + here]);
            self.position += here;
            left -= here;
        }
        Ok(())
    }
}
