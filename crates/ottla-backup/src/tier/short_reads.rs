//! [`ShortReads`]: the reads in a chunk that may have nothing for a consumer, such as a gap, an empty batch or the marker of a promotion.
//!
//! A Fetch then needs the next span in the same call, and a small cache cannot hold both.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_storage::{Read, ReadRequest};
use parking_lot::Mutex;

/// The most reads that are kept, and the size up to which one may be only markers.
const READS_MAX: usize = 8;
const MARKER_BYTES_MAX: usize = 256;

/// The reads by their first offset.
#[derive(Default)]
pub(super) struct ShortReads(Mutex<BTreeMap<Offset, Read>>);

impl ShortReads {
    pub(super) fn get(&self, request: &ReadRequest) -> Option<Read> {
        let fits = |read: &&Read| read.end_offset <= request.up_to && read.bytes.len() <= request.bytes_max;
        self.0.lock().get(&request.from).filter(fits).cloned()
    }

    /// Keeps `read` if it is short. `rest` is the part of its span from the requested offset on.
    pub(super) fn note(&self, rest: Range<Offset>, read: &Read) {
        if read.is_hollow || (read.end_offset == rest.end && read.bytes.len() <= MARKER_BYTES_MAX) {
            let mut reads = self.0.lock();
            if reads.len() >= READS_MAX {
                reads.clear();
            }
            // The buffer of a read is as large as its request.
            reads.insert(rest.start, Read { bytes: Bytes::copy_from_slice(&read.bytes), ..*read });
        }
    }
}
