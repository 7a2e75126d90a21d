//! [`Scan`]: finds the intact batches of a file, also those behind corrupt bytes.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_records::{Batch, HEADER_LEN, Header};
use ottla_storage::disk::{self, Disk as _, File, Open, OsDisk};

/// The least number of bytes that are read at once.
const WINDOW_BYTES: usize = 1 << 20;

/// A part of a file.
pub(super) enum Piece {
    /// A batch with a valid CRC.
    Intact(Batch),
    /// The positions of bytes that belong to no such batch.
    Corrupt(Range<u64>),
}

/// Steps through the pieces of a file.
pub(super) struct Scan {
    file: Arc<dyn File>,
    base_offset: Offset,
    unread: Range<u64>,
    /// The first of the unread bytes.
    window: Bytes,
}

impl Scan {
    pub(super) fn open(path: &Path, base_offset: Offset) -> disk::Result<Scan> {
        let file = OsDisk.open(path, Open::Read)?;
        Ok(Scan { unread: 0..file.len()?, file, base_offset, window: Bytes::new() })
    }

    /// The next piece; `None` at the end of the file.
    pub(super) fn next_piece(&mut self) -> disk::Result<Option<Piece>> {
        if self.unread.is_empty() {
            return Ok(None);
        }
        if let Some(batch) = self.batch(u64::MAX)? {
            self.advance(batch.size_in_bytes());
            return Ok(Some(Piece::Intact(batch)));
        }
        let start = self.unread.start;
        // A segment's offsets are close to its name. Without that test, random bytes would cause many long reads.
        while !self.unread.is_empty() && self.batch(u32::MAX.into())?.is_none() {
            self.advance(1);
        }
        Ok(Some(Piece::Corrupt(start..self.unread.start)))
    }

    /// The intact batch that begins here, if its offset is within `distance_max` of the file's.
    fn batch(&mut self, distance_max: u64) -> disk::Result<Option<Batch>> {
        let Some(header) = self.peek(HEADER_LEN)?.and_then(|bytes| Header::read(&bytes).ok()) else { return Ok(None) };
        if header.base_offset.0.abs_diff(self.base_offset.0) > distance_max {
            return Ok(None);
        }
        Ok(self.peek(header.size_in_bytes())?.and_then(|bytes| Batch::parse(bytes).ok()).filter(Batch::crc_is_valid))
    }

    /// The next `len` bytes; `None` if the file ends before.
    fn peek(&mut self, len: usize) -> disk::Result<Option<Bytes>> {
        let left = usize::try_from(self.unread.end - self.unread.start).unwrap_or(usize::MAX);
        if len > left {
            return Ok(None);
        }
        if len > self.window.len() {
            let mut bytes = vec![0; len.max(WINDOW_BYTES).min(left)];
            self.file.read_exact_at(&mut bytes, self.unread.start)?;
            self.window = bytes.into();
        }
        Ok(Some(self.window.slice(..len)))
    }

    fn advance(&mut self, len: usize) {
        self.unread.start += len as u64;
        self.window = self.window.slice(len.min(self.window.len())..);
    }
}
