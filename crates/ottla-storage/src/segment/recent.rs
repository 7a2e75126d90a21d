//! [`RecentBatches`]: copies of a segment's last small batches.
//!
//! The journal, the followers and the consumers at the tail all read a batch within moments of its append. From the file, that takes each
//! of them a search and several system calls. The copies are in a [`Ring`] that many logs share and overwrite, so nothing is ever evicted
//! and the memory does not grow with the partitions. A reader that comes too late reads the file.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use ottla_base::Offset;
use ottla_records::Header;
use parking_lot::Mutex;

use crate::{Read, ReadRequest};

/// The size of a ring. This crate's own tests use a tiny one, so that short histories wrap around.
const RING_BYTES: usize = if cfg!(test) { 2 << 10 } else { 256 << 10 };

/// The size of the largest batch that is copied.
const BATCH_BYTES_MAX: usize = if cfg!(test) { 512 } else { 8 << 10 };

/// The most batches that are kept of one segment.
const BATCHES_MAX: usize = 8;

/// The last bytes that some logs have appended. It takes memory only as it fills.
#[derive(Debug, Default)]
pub(crate) struct Ring {
    bytes: Vec<u8>,
    /// The address of the next byte. Addresses only grow, and wrap around in `bytes`.
    end: u64,
}

/// Consecutive batches of one segment, oldest first.
#[derive(Debug)]
pub(crate) struct RecentBatches {
    ring: Arc<Mutex<Ring>>,
    batches: VecDeque<CopiedBatch>,
}

#[derive(Debug)]
struct CopiedBatch {
    offsets: Range<Offset>,
    position: u32,
    len: u32,
    address: u64,
}

impl Ring {
    /// Stores the `len` bytes of `slices` in one piece, and returns their address.
    fn push(&mut self, slices: &[IoSlice<'_>], len: usize) -> u64 {
        if index_of(self.end) + len > RING_BYTES {
            self.end = self.end.next_multiple_of(RING_BYTES as u64);
        }
        let address = self.end;
        self.bytes.resize(self.bytes.len().max(index_of(address) + len), 0);
        for slice in slices {
            self.bytes[index_of(self.end)..][..slice.len()].copy_from_slice(slice);
            self.end += slice.len() as u64;
        }
        address
    }

    /// The bytes of `batch`; `None` if they have been overwritten.
    fn get(&self, batch: &CopiedBatch) -> Option<&[u8]> {
        let is_intact = self.end - batch.address <= RING_BYTES as u64;
        is_intact.then(|| &self.bytes[index_of(batch.address)..][..batch.len as usize])
    }
}

fn index_of(address: u64) -> usize {
    (address % RING_BYTES as u64) as usize
}

impl RecentBatches {
    pub(crate) fn new(ring: Arc<Mutex<Ring>>) -> RecentBatches {
        RecentBatches { ring, batches: VecDeque::new() }
    }

    /// Copies the batch of `header`, which was written at `position`, unless it is large or has no records.
    pub(crate) fn push(&mut self, header: &Header, position: u64, slices: &[IoSlice<'_>]) {
        let len = header.size_in_bytes();
        if len > BATCH_BYTES_MAX || header.record_count == 0 {
            return;
        }
        if self.batches.back().is_some_and(|last| u64::from(last.position + last.len) != position) {
            self.batches.clear();
        } else if self.batches.len() == BATCHES_MAX {
            self.batches.pop_front();
        }
        let (offsets, address) = (header.base_offset..header.next_offset(), self.ring.lock().push(slices, len));
        self.batches.push_back(CopiedBatch { offsets, position: position as u32, len: len as u32, address });
    }

    /// Fills `buffer` with the batches from `position` on. Returns false if not all of them are here.
    pub(crate) fn read_exact_at(&self, mut buffer: &mut [u8], position: u64) -> bool {
        let Some(first) = self.batches.iter().rposition(|batch| u64::from(batch.position) == position) else {
            return false;
        };
        let ring = self.ring.lock();
        for bytes in self.batches.range(first..).map_while(|batch| ring.get(batch)) {
            let Some(part) = buffer.split_off_mut(..bytes.len()) else { break };
            part.copy_from_slice(bytes);
        }
        buffer.is_empty()
    }

    /// Returns all batches within the offsets of `request`; `None` unless they are all here and fit into its size.
    pub(crate) fn read(&self, request: &ReadRequest) -> Option<Read> {
        let first = self.batches.iter().rposition(|batch| batch.offsets.contains(&request.from))?;
        let last = self.batches.iter().rposition(|batch| batch.offsets.end == request.up_to)?;
        let (first, last) = (&self.batches[first], &self.batches[last]);
        let len = (last.position.checked_sub(first.position)? + last.len) as usize;
        if len > request.bytes_max {
            return None;
        }
        let (mut bytes, base_offset) = (vec![0; len], first.offsets.start);
        self.read_exact_at(&mut bytes, first.position.into()).then(|| Read {
            bytes: bytes.into(),
            base_offset,
            end_offset: request.up_to,
            is_hollow: false,
        })
    }
}
