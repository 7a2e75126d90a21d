//! [`RecentBatches`]: copies of a segment's last batches.
//!
//! The journal, the followers and the consumers at the tail all read a batch within moments of its append. From the file, that takes each
//! of them a search and several system calls. The copies are in a [`Ring`] that many logs share and overwrite, so nothing is ever evicted
//! and the memory does not grow with the partitions. A reader that comes too late reads the file.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use ottla_base::{Offset, memory};
use ottla_records::Header;
use parking_lot::Mutex;

use crate::{Access, Read, ReadRequest};

/// The size of a ring of small batches. This crate's own tests use tiny sizes, so that short histories wrap around.
const SMALL_RING_BYTES: usize = if cfg!(test) { 2 << 10 } else { 256 << 10 };

/// The size of a ring once it has had a larger batch. All rings together then hold the requests that a producer has in flight.
const LARGE_RING_BYTES: usize = 4 * SMALL_RING_BYTES;

/// The size of the largest batch that is always copied.
const SMALL_BATCH_BYTES_MAX: usize = if cfg!(test) { 256 } else { 8 << 10 };

/// The size of the largest batch that is copied for the journal.
const BATCH_BYTES_MAX: usize = 8 * SMALL_BATCH_BYTES_MAX;

/// The most batches that are kept of one segment.
const BATCHES_MAX: usize = 8;

/// The last bytes that some logs have appended. It takes memory only as it fills.
#[derive(Debug, Default)]
pub(crate) struct Ring {
    bytes: Vec<u8>,
    /// The address of the next byte. Addresses only grow, and wrap around in `bytes`.
    end: u64,
    is_large: bool,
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
        if len > SMALL_BATCH_BYTES_MAX && !self.is_large && memory::scaled(LARGE_RING_BYTES) == LARGE_RING_BYTES {
            // Addresses have other places from now on, so all earlier ones must count as overwritten.
            self.is_large = true;
            self.end += LARGE_RING_BYTES as u64;
        }
        if self.index_of(self.end) + len > self.capacity() {
            self.end = self.end.next_multiple_of(self.capacity() as u64);
        }

        let (address, mut index) = (self.end, self.index_of(self.end));
        self.bytes.resize(self.bytes.len().max(index + len), 0);
        for slice in slices {
            self.bytes[index..][..slice.len()].copy_from_slice(slice);
            index += slice.len();
        }
        self.end += len as u64;
        address
    }

    /// The bytes of `batch`; `None` if they have been overwritten.
    fn get(&self, batch: &CopiedBatch) -> Option<&[u8]> {
        let is_intact = self.end - batch.address <= self.capacity() as u64;
        is_intact.then(|| &self.bytes[self.index_of(batch.address)..][..batch.len as usize])
    }

    fn capacity(&self) -> usize {
        if self.is_large { LARGE_RING_BYTES } else { SMALL_RING_BYTES }
    }

    fn index_of(&self, address: u64) -> usize {
        (address % self.capacity() as u64) as usize
    }
}

impl RecentBatches {
    pub(crate) fn new(ring: Arc<Mutex<Ring>>) -> RecentBatches {
        RecentBatches { ring, batches: VecDeque::new() }
    }

    /// Copies the batch of `header`, which was written at `position`, unless it is large or has no records. The limit is higher if the
    /// journal is expected to need it.
    pub(crate) fn push(&mut self, header: &Header, position: u64, slices: &[IoSlice<'_>], is_journaled: bool) {
        let len = header.size_in_bytes();
        let len_max = if is_journaled { BATCH_BYTES_MAX } else { SMALL_BATCH_BYTES_MAX };
        if len > len_max || header.record_count == 0 {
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
        // A map needs no copy at all.
        if len > request.bytes_max || (len > BATCH_BYTES_MAX && matches!(request.access, Access::Map { .. })) {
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_ring_returns_its_last_batch_and_never_the_bytes_of_another(
            lens in prop::collection::vec(prop_oneof![30 => 1..=SMALL_BATCH_BYTES_MAX, 1 => 1..=BATCH_BYTES_MAX], 1..100),
        ) {
            let (mut ring, mut copied) = (Ring::default(), Vec::new());
            for (byte, len) in (0..).zip(lens) {
                let bytes = vec![byte; len];
                let address = ring.push(&[IoSlice::new(&bytes)], len);
                let batch = CopiedBatch { offsets: Offset(0)..Offset(1), position: 0, len: len as u32, address };
                prop_assert!(ring.get(&batch).is_some());

                copied.push((batch, bytes));
                prop_assert!(copied.iter().all(|(batch, bytes)| ring.get(batch).is_none_or(|found| found == bytes)));
            }
        }
    }
}
