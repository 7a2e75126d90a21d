//! The aborted transactions among the records of a read.
//!
//! A `.txnindex` from an earlier run is compared with the batch headers before it is believed (`segment/aborted.rs`). That happens when
//! transactional records need it, from the nearest producer snapshot on, so that neither a start nor a topic without transactions waits
//! for it. Behind a corrupt batch nothing confirms the index, so the transactions that end there are unreadable until a repair.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::Offset;

use super::{Access, LogReader, Read, ReadRequest};
use crate::LogEnvironment;
use crate::error::{Error, Result};
use crate::formats::batch_walk::{LOOKUP_CHUNK, LocatedBatch};
use crate::index::txn::{self, AbortedTxn};
use crate::producers::replay::Replay;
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
    /// Errors: `InvalidFile` for a damaged index, `CorruptBatch` and `Malformed` for a batch that may hide a marker, `Disk`.
    pub fn aborted_transactions(&self, offsets: Range<Offset>) -> Result<Vec<AbortedTxn>> {
        self.noting_damage(offsets.start, |segments| self.find_aborted(segments, &offsets, true))
    }

    /// A marker follows its transaction's records, so segments are searched from `offsets.start` on until no older transaction is open.
    /// Source: Kafka `LocalLog.collectAbortedTransactions`.
    ///
    /// Errors: `NotInMemory` if an index needs a check and `may_check` is false, and those of [`LogReader::aborted_transactions`].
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
                if let Some(aborted) = check_index(environment, segments, segment, offsets.clone(), end)? {
                    txn::select(&aborted, offsets, &mut found);
                    break;
                }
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

/// Checks the entries of `segment`, which is one of `segments`, for the markers from `offsets.start` to `markers_end`.
///
/// Corruption leaves them unchecked. If all transactions in `offsets` have ended before it, the result is the entries up to there.
fn check_index(
    environment: &LogEnvironment,
    segments: &[Arc<Segment>],
    segment: &Segment,
    offsets: Range<Offset>,
    markers_end: Offset,
) -> Result<Option<Vec<AbortedTxn>>> {
    let disk = &*environment.disk;
    let from = offsets.start.max(segment.base_offset());
    let mut replay = Replay::from_snapshot(disk, segment.directory(), segments[0].base_offset(), from)?;
    let markers = replay.end_offset.max(segment.base_offset())..markers_end;

    // No batch may end at `markers_end` after a compaction.
    let replayed = replay.advance(environment, segments, segment.published().end_offset);
    replay.aborted.retain(|aborted| markers.contains(&aborted.last_offset));
    match replayed {
        Ok(()) => {}
        // The file may only be gone because a compaction or a deletion has overtaken the reader.
        Err(Error::Disk(error)) if error.is_not_found() => return Err(error.into()),
        Err(error) if !error.needs_new_copy() => return Err(error),
        Err(_) if replay.end_offset >= markers_end => {}
        // The snapshot may lie within the offsets of an empty batch that a salvage has written.
        Err(_) if replay.end_offset == markers.start && markers.start > segment.base_offset() => {
            return check_index(environment, segments, segment, segment.base_offset()..offsets.end, markers_end);
        }
        Err(_) if replay.producers.last_stable_offset(replay.end_offset) >= offsets.end => {
            return Ok(Some(replay.aborted));
        }
        Err(error) => return Err(error),
    }
    segment.correct_aborted(disk, markers, &replay.aborted)?;
    Ok(None)
}
