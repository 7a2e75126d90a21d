//! [`Pieces`]: the bytes in a segment's [write buffer](super::write_buffer), cut at the boundaries of its file's pieces.
//!
//! A full piece waits for a worker, because new pages in the page cache can cost more than all the rest of an append. If the worker is
//! late, the append that fills the next piece writes it instead.

use std::io::IoSlice;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;

use super::buffer_pool::{FullPieceLease, Lease};
use crate::disk::{Cause, Error, File, Result};

/// The piece that is being filled, and perhaps the full one before it.
#[derive(Debug)]
pub(super) struct Pieces {
    target: Arc<Target>,
    full: Option<Arc<FullPiece>>,
    /// The position of `open` in the file.
    open_start: u64,
    open: Vec<u8>,
    lease: Lease,
}

/// Bytes that end at a boundary, and are not known to be in the file yet.
#[derive(Debug)]
pub(super) struct FullPiece {
    target: Arc<Target>,
    start: u64,
    bytes: Vec<u8>,
    /// Held during the write, so that no second one lands after a later change of the file.
    is_written: Mutex<bool>,
    _lease: FullPieceLease,
}

#[derive(Debug)]
struct Target {
    file: Arc<dyn File>,
    path: PathBuf,
}

impl Pieces {
    /// Begins at the position `start` of `file`.
    pub(super) fn new(file: Arc<dyn File>, path: PathBuf, start: u64, lease: Lease) -> Pieces {
        let open = Vec::with_capacity(lease.piece_len);
        Pieces { target: Arc::new(Target { file, path }), full: None, open_start: start, open, lease }
    }

    /// The positions of the bytes in the file.
    pub(super) fn range(&self) -> Range<u64> {
        let start = self.full.as_ref().map_or(self.open_start, |full| full.start);
        start..self.open_start + self.open.len() as u64
    }

    pub(super) fn full(&self) -> Option<Arc<FullPiece>> {
        self.full.clone()
    }

    /// Appends `slices`. Returns true if they have filled a piece. After an error none of them is here.
    pub(super) fn push(&mut self, slices: &[IoSlice<'_>]) -> Result<bool> {
        let position = self.range().end;
        let end = position + slices.iter().map(|slice| slice.len() as u64).sum::<u64>();
        let boundary = end - end % self.lease.piece_len as u64;
        if boundary <= position {
            slices.iter().for_each(|slice| self.open.extend_from_slice(slice));
            return Ok(false);
        }

        let (head, rest) = split(slices, (boundary - position) as usize);
        self.write_full()?;
        self.close_open(&head, boundary)?;

        self.lease.shrink(rest.iter().map(|slice| slice.len()).sum());
        self.open.shrink_to(self.lease.piece_len);
        self.open.reserve_exact(self.lease.piece_len);
        rest.iter().for_each(|slice| self.open.extend_from_slice(slice));
        Ok(true)
    }

    /// Ends the open piece with `head`, at `boundary`. It is written at once if too many full pieces wait.
    fn close_open(&mut self, head: &[IoSlice<'_>], boundary: u64) -> Result<()> {
        if let Some(lease) = self.lease.for_full_piece((boundary - self.open_start) as usize) {
            let mut bytes = std::mem::take(&mut self.open);
            head.iter().for_each(|slice| bytes.extend_from_slice(slice));

            let target = self.target.clone();
            let full =
                FullPiece { target, start: self.open_start, bytes, is_written: Mutex::new(false), _lease: lease };
            self.full = Some(Arc::new(full));
        } else {
            self.target.write(&[&[IoSlice::new(&self.open)], head].concat(), self.open_start)?;
            self.open.clear();
        }

        self.open_start = boundary;
        Ok(())
    }

    /// Writes all bytes to the file.
    pub(super) fn write_all(&mut self) -> Result<()> {
        self.write_full()?;
        if self.open.is_empty() { Ok(()) } else { self.target.write(&[IoSlice::new(&self.open)], self.open_start) }
    }

    fn write_full(&mut self) -> Result<()> {
        self.full.iter().try_for_each(|full| full.write())?;
        self.full = None;
        Ok(())
    }

    /// Frees `written`, unless an append or a drain has done that.
    pub(super) fn forget(&mut self, written: &Arc<FullPiece>) {
        self.full.take_if(|full| Arc::ptr_eq(full, written));
    }

    /// Copies those of the bytes at `position` that are here to their places in `buffer`, and returns these places.
    pub(super) fn copy(&self, buffer: &mut [u8], position: u64) -> Range<usize> {
        let wanted = position..position + buffer.len() as u64;
        let places = |found: Range<u64>| (found.start - position) as usize..(found.end - position) as usize;

        let full = self.full.iter().map(|full| (full.start, &full.bytes));
        for (start, bytes) in full.chain([(self.open_start, &self.open)]) {
            if let Some(found) = overlap(&wanted, &(start..start + bytes.len() as u64)) {
                let found_bytes = &bytes[(found.start - start) as usize..(found.end - start) as usize];
                buffer[places(found)].copy_from_slice(found_bytes);
            }
        }
        overlap(&wanted, &self.range()).map_or(0..0, places)
    }
}

impl FullPiece {
    /// Writes the piece to its file, unless that is done.
    pub(super) fn write(&self) -> Result<()> {
        let mut is_written = self.is_written.lock();
        if !*is_written {
            self.target.write(&[IoSlice::new(&self.bytes)], self.start)?;
            *is_written = true;
        }
        Ok(())
    }
}

impl Target {
    fn write(&self, slices: &[IoSlice<'_>], position: u64) -> Result<()> {
        if self.file.len()? < position {
            // Another program has shortened the file. The write would hide that behind a gap of zeros.
            return Err(Error::new("append to", &self.path, Cause::UnexpectedEnd));
        }
        self.file.write_all_at(slices, position)
    }
}

fn overlap(one: &Range<u64>, other: &Range<u64>) -> Option<Range<u64>> {
    Some(one.start.max(other.start)..one.end.min(other.end)).filter(|overlap| !overlap.is_empty())
}

/// Divides `slices` into their first `len` bytes and the rest.
fn split<'a>(slices: &'a [IoSlice<'_>], mut len: usize) -> (Vec<IoSlice<'a>>, Vec<&'a [u8]>) {
    let split_one = |slice: &'a IoSlice<'_>| {
        let (head, rest) = slice.split_at(len.min(slice.len()));
        len -= head.len();
        (IoSlice::new(head), rest)
    };
    slices.iter().map(split_one).unzip()
}
