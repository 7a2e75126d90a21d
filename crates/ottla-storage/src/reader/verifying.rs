//! Reads of records that the node interprets itself: the state of coordinators, jobs, and the entries of streams.
//!
//! A consumer checks the CRC of what it fetches. These records reach it in another form or with a new CRC, so the node
//! checks them, also in a log without other replicas.

use std::sync::Arc;

use ottla_base::Offset;
use ottla_records::batches;

use super::{Access, LogReader, Read, ReadRequest, Scrutiny};
use crate::error::Result;
use crate::segment::Segment;

impl LogReader {
    /// Returns a handle that reads only intact batches, as copies.
    pub fn verifying(&self) -> LogReader {
        LogReader { shared: self.shared.clone(), scrutiny: Scrutiny::Verifying }
    }

    pub(super) fn read_verified(&self, segments: &[Arc<Segment>], request: &ReadRequest) -> Result<Read> {
        assert_eq!(request.access, Access::Copy, "only the kernel may read a map");
        // A strict read goes through the file twice, which a queue that keeps up need not pay for.
        if self.is_fresh(request.from) {
            let read = self.read_first_segment(segments, request)?;
            if is_intact(&read, request.from) {
                return Ok(read);
            }
        }
        self.strict().read_first_segment(segments, request)
    }
}

/// True if the batches have valid CRCs, and skip no offset from `from` on.
fn is_intact(read: &Read, from: Offset) -> bool {
    let end = batches(read.bytes.clone()).try_fold(read.base_offset.min(from), |expected, batch| {
        let intact = batch.ok().filter(|batch| batch.header().base_offset == expected && batch.crc_is_valid())?;
        Some(intact.header().next_offset())
    });
    end == Some(read.end_offset)
}
