//! The aborted transactions among the records of a read.
//!
//! A `.txnindex` from an earlier run is compared with the batch headers before it is believed (`segment/aborted.rs`). That happens when
//! transactional records need it, from the nearest producer snapshot on, so that neither a start nor a topic without transactions waits
//! for it.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::Offset;

use super::{Access, LogReader, Read, ReadRequest};
use crate::LogEnvironment;
use crate::error::{Error, Result};
use crate::index::txn::AbortedTxn;
use crate::producers::replay::Replay;
use crate::segment::batch_walk::{LOOKUP_CHUNK, LocatedBatch};
use crate::segment::{Segment, segments_from};

impl LogReader {
    /// Like [`LogReader::read`], and also returns the aborted transactions that have records among the batches. Both come from the same
    /// segments: a deletion between two calls would make aborted records look committed.
    pub fn read_with_aborted(&self, request: ReadRequest) -> Result<(Read, Vec<AbortedTxn>)> {
        let may_block = !matches!(request.access, Access::Map { may_block: false, .. });
        self.noting_damage(request.from, |segments| {
            let is_unchecked =
                || segments_from(segments, request.from)[0].unchecked_markers_end(request.from).is_some();
            if !may_block && request.from < request.up_to && is_unchecked() {
                return Err(Error::NotInMemory);
            }
            let read = self.read_batches(segments, &request)?;
            if read.bytes.is_empty() {
                return Ok((read, Vec::new()));
            }
            let offsets = request.from..read.end_offset;
            let aborted = match self.find_aborted(segments, &offsets, false) {
                Err(Error::NotInMemory) if may_block => match self.has_transactions(segments, &read)? {
                    true => self.find_aborted(segments, &offsets, true)?,
                    false => Vec::new(),
                },
                aborted => aborted?,
            };
            Ok((read, aborted))
        })
    }

    /// Returns the aborted transactions that have records in `offsets`, ordered by the offset of their marker. For checks of a log;
    /// whoever passes records on uses [`LogReader::read_with_aborted`].
    ///
    /// Errors: `InvalidFile` for a damaged index, `Disk`.
    pub fn aborted_transactions(&self, offsets: Range<Offset>) -> Result<Vec<AbortedTxn>> {
        self.noting_damage(offsets.start, |segments| self.find_aborted(segments, &offsets, true))
    }

    /// A marker follows its transaction's records, so segments are searched from `offsets.start` on until no older transaction is open.
    /// Source: Kafka `LocalLog.collectAbortedTransactions`.
    ///
    /// Errors: `NotInMemory` if an index needs a check and `may_check` is false, `InvalidFile`, `Disk`.
    pub(super) fn find_aborted(
        &self,
        segments: &[Arc<Segment>],
        offsets: &Range<Offset>,
        may_check: bool,
    ) -> Result<Vec<AbortedTxn>> {
        let environment = &*self.shared.environment;
        let disk = &*environment.disk;
        let mut found = Vec::new();
        for segment in segments_from(segments, offsets.start) {
            if let Some(end) = segment.unchecked_markers_end(offsets.start) {
                let is_behind = segment.base_offset() >= offsets.end;
                if is_behind && segment.follows_transactions_before(disk, offsets.end, may_check)? {
                    break;
                }
                if !may_check {
                    return Err(Error::NotInMemory);
                }
                check_index(environment, segments, segment, offsets.start.max(segment.base_offset())..end)?;
            }
            if segment.collect_aborted(disk, offsets, &mut found)? {
                break;
            }
        }
        Ok(found)
    }

    /// False if no batch of `read` belongs to a transaction.
    fn has_transactions(&self, segments: &[Arc<Segment>], read: &Read) -> Result<bool> {
        let LogEnvironment { disk, segment_cache, .. } = &*self.shared.environment;
        let segment = &segments_from(segments, read.base_offset)[0];
        let file = segment.file(&**disk, segment_cache)?;
        let mut walk = segment.walk_before(&**disk, &file, read.base_offset, LOOKUP_CHUNK)?;
        while let Ok(Some(Ok(LocatedBatch { header, .. }))) = walk.next() {
            if header.attributes.is_transactional() && header.base_offset >= read.base_offset {
                break;
            }
            if header.next_offset() >= read.end_offset {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Checks the entries of the markers at `markers` in `segment`, which is one of `segments`. Behind a damaged batch only the index knows
/// which transactions were aborted, so it is believed from there on.
fn check_index(
    environment: &LogEnvironment,
    segments: &[Arc<Segment>],
    segment: &Segment,
    markers: Range<Offset>,
) -> Result<()> {
    let disk = &*environment.disk;
    let mut replay = Replay::from_snapshot(disk, segment.directory(), segments[0].base_offset(), markers.start)?;
    let start = replay.end_offset.max(segment.base_offset());
    let end = match replay.advance(environment, segments, markers.end) {
        Ok(()) => markers.end,
        // The file may only be gone because a compaction or a deletion has overtaken the reader.
        Err(Error::Disk(error)) if error.is_not_found() => return Err(error.into()),
        Err(error) if error.needs_new_copy() => replay.end_offset,
        Err(error) => return Err(error),
    };
    replay.aborted.retain(|aborted| aborted.last_offset >= start);
    segment.correct_aborted(disk, start..end, &replay.aborted)
}
