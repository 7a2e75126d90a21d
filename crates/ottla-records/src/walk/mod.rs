//! Checks of encoded records that do not decode them into [`Record`](crate::Record)s: over a slice for uncompressed records, and over a
//! decoder's stream for compressed ones. This module knows the layout of a record and nothing of batches.
//!
//! ```text
//! length  attributes  timestampDelta  offsetDelta  keyLength key  valueLength value  count (keyLength key valueLength value)*
//! varint  1 byte      varlong         varint       varint         varint             varint  headers
//! ```

mod common;
mod similar;
mod slice;
mod stream;

use thiserror::Error;

pub(crate) use self::common::CommonRun;
pub(crate) use self::slice::SliceCursor;
pub(crate) use self::stream::StreamCursor;
use crate::DecompressError;

/// An error in encoded records.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecordFault {
    /// The records end within a record.
    #[error("the last record is truncated")]
    Truncated,
    /// A variable-length integer has more bytes than its type can take.
    #[error("variable-length integer is too long")]
    VarintTooLong,
    /// The record's length is negative.
    #[error("record length {0} is negative")]
    NegativeLength(i32),
    /// The record's fields take more or fewer bytes than its length says.
    #[error("record of length {declared} has fields of {read} bytes")]
    LengthMismatch {
        /// The length field of the record.
        declared: usize,
        /// The bytes that its fields take.
        read: usize,
    },
    /// The number of headers is negative.
    #[error("header count {0} is negative")]
    NegativeHeaderCount(i32),
    /// A header has no key.
    #[error("header key length {0} is negative")]
    NegativeHeaderKeyLength(i32),
    /// More bytes follow after the batch's last record.
    #[error("bytes follow the last record")]
    TrailingBytes,
    /// The batch's record count is negative.
    #[error("record count {0} is negative")]
    NegativeRecordCount(i32),
    /// The records could not be decompressed.
    #[error("decompress records")]
    Decompress(#[from] DecompressError),
}

/// A source of encoded records, which are walked one after the other.
pub(crate) trait RecordSource {
    /// Walks one record. Checks every length in it, and that its fields take exactly the bytes of its length.
    fn walk_record(&mut self) -> Result<RecordShape, RecordFault>;

    /// Walks records as long as they are common ones and begin before `until`, a position as [`RecordSource::consumed`] counts it. An
    /// implementation may do nothing, as [`RecordSource::walk_record`] takes common records too.
    fn walk_common(&mut self, _run: &mut CommonRun, _until: usize) {}

    /// The number of bytes walked so far.
    fn consumed(&self) -> usize;

    /// True if no bytes are left.
    fn is_at_end(&mut self) -> Result<bool, RecordFault>;
}

/// Reads the fields of a record.
pub(crate) trait Cursor {
    /// The next byte.
    fn byte(&mut self) -> Result<u8, RecordFault>;
    /// The next zigzag integer of 32 bits.
    fn varint(&mut self) -> Result<i32, RecordFault>;
    /// The next zigzag integer of 64 bits.
    fn varlong(&mut self) -> Result<i64, RecordFault>;
    /// Skips `count` bytes.
    fn skip(&mut self, count: usize) -> Result<(), RecordFault>;
    /// Appends the next `count` bytes to `out`. If the records end before, `out` gets those that there are.
    fn copy(&mut self, count: usize, out: &mut Vec<u8>) -> Result<(), RecordFault>;
}

/// The fields of a record that a walk returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordShape {
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: i32,
    pub(crate) has_key: bool,
}

/// Walks the fields after a record's length. A negative key or value length means null, as in Kafka.
fn walk_fields<C: Cursor>(cursor: &mut C) -> Result<RecordShape, RecordFault> {
    cursor.byte()?;
    let timestamp_delta = cursor.varlong()?;
    let offset_delta = cursor.varint()?;
    let key_length = cursor.varint()?;
    skip_nullable(cursor, key_length)?;
    let value_length = cursor.varint()?;
    skip_nullable(cursor, value_length)?;
    let header_count = cursor.varint()?;
    if header_count != 0 {
        walk_headers(cursor, header_count)?;
    }
    Ok(RecordShape { timestamp_delta, offset_delta, has_key: key_length >= 0 })
}

/// Converts a length that must not be negative; `fault` makes the error if it is.
fn length(declared: i32, fault: fn(i32) -> RecordFault) -> Result<usize, RecordFault> {
    usize::try_from(declared).map_err(|_| fault(declared))
}

/// Checks that a record's fields take exactly the bytes of its length.
pub(crate) fn check_length(declared: usize, read: usize) -> Result<(), RecordFault> {
    if read == declared { Ok(()) } else { Err(RecordFault::LengthMismatch { declared, read }) }
}

fn walk_headers<C: Cursor>(cursor: &mut C, header_count: i32) -> Result<(), RecordFault> {
    if header_count < 0 {
        return Err(RecordFault::NegativeHeaderCount(header_count));
    }
    for _ in 0..header_count {
        let key_length = length(cursor.varint()?, RecordFault::NegativeHeaderKeyLength)?;
        cursor.skip(key_length)?;
        let value_length = cursor.varint()?;
        skip_nullable(cursor, value_length)?;
    }
    Ok(())
}

fn skip_nullable<C: Cursor>(cursor: &mut C, length: i32) -> Result<(), RecordFault> {
    if length > 0 { cursor.skip(length as usize) } else { Ok(()) }
}

/// Decodes a variable-length integer of up to `length_max` bytes. Returns its raw value and the bytes that it takes.
pub(crate) fn decode_raw(bytes: &[u8], length_max: usize) -> Result<(u64, usize), RecordFault> {
    let mut raw = 0;
    for (n, byte) in bytes.iter().take(length_max).enumerate() {
        raw |= u64::from(byte & 0x7f) << (7 * n);
        if *byte < 0x80 {
            return Ok((raw, n + 1));
        }
    }
    Err(if bytes.len() < length_max { RecordFault::Truncated } else { RecordFault::VarintTooLong })
}
