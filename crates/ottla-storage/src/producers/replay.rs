//! [`Replay`]: the producers' state at an earlier offset of an open log. Unlike recovery, it writes no file.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_records::{Batch, EndTxnMarker, Header};

use super::{Producers, snapshot_file};
use crate::LogEnvironment;
use crate::disk::Disk;
use crate::error::{Error, Result};
use crate::formats::batch_walk::SCAN_CHUNK;
use crate::formats::file_names::{SNAPSHOT, offset_of};
use crate::index::txn::AbortedTxn;
use crate::segment::{Segment, segments_from};

/// Finds the aborted transactions in the batches behind a producer snapshot.
pub(crate) struct Replay {
    pub(crate) producers: Producers,
    /// The offset after the last batch that was replayed.
    pub(crate) end_offset: Offset,
    pub(crate) aborted: Vec<AbortedTxn>,
}

impl Replay {
    pub(crate) fn new(producers: Producers, end_offset: Offset) -> Replay {
        Replay { producers, end_offset, aborted: Vec::new() }
    }

    /// Starts at the newest snapshot in `first..=last`, or without one at `first`.
    pub(crate) fn from_snapshot(disk: &dyn Disk, directory: &Path, first: Offset, last: Offset) -> Result<Replay> {
        let entries = disk.list(directory)?;
        let snapshots = entries.iter().rev().filter_map(|entry| offset_of(&entry.name, SNAPSHOT));
        for end_offset in snapshots.filter(|offset| (first..=last).contains(offset)) {
            if let Some(producers) = snapshot_file::read_unless_lost(disk, directory, end_offset)? {
                return Ok(Replay::new(producers, end_offset));
            }
        }
        Ok(Replay::new(Producers::default(), first))
    }

    /// Replays the batches that begin before `end`. Errors: `CorruptBatch`, `Malformed`, `Disk`.
    pub(crate) fn advance(
        &mut self,
        environment: &LogEnvironment,
        segments: &[Arc<Segment>],
        end: Offset,
    ) -> Result<()> {
        let mut replayed = segments_from(segments, self.end_offset).iter().take_while(|it| it.base_offset() < end);
        replayed.try_for_each(|segment| self.replay_segment(environment, segment, end))
    }

    fn replay_segment(&mut self, environment: &LogEnvironment, segment: &Arc<Segment>, end: Offset) -> Result<()> {
        let (disk, from) = (&*environment.disk, self.end_offset);
        let file = segment.file(disk, &environment.segment_cache)?;
        let mut walk = segment.walk_before(disk, &file, from, SCAN_CHUNK)?;
        let (mut walked_to, mut confirmed_end) = (segment.base_offset(), from);
        loop {
            // The CRC of a batch is not read, so only the next batch confirms its offsets.
            let next = walk.next();
            if matches!(&next, Ok(Some(Ok(found))) if found.header.base_offset < walked_to) {
                self.end_offset = confirmed_end;
                return Err(Error::CorruptBatch { offset: confirmed_end });
            }
            if self.end_offset >= end {
                return Ok(());
            }

            let Some(found) = next? else { return Ok(()) };
            let found = found?;
            let header = &found.header;
            (walked_to, confirmed_end) = (header.next_offset(), self.end_offset);
            if self.end_offset == from && header.next_offset() <= from {
                continue;
            }

            let corrupt = Error::CorruptBatch { offset: self.end_offset };
            if header.base_offset < self.end_offset || header.next_offset() > end {
                return Err(corrupt);
            }
            if found.may_be_marker() && !walk.has_valid_crc(&found)? {
                return Err(corrupt);
            }

            let mut marker = None;
            if header.attributes.is_control() {
                marker = EndTxnMarker::of(&Batch::parse(Bytes::copy_from_slice(walk.read(&found)?))?).ok();
            }
            self.on_batch(header, marker);
        }
    }

    pub(crate) fn on_batch(&mut self, header: &Header, marker: Option<EndTxnMarker>) {
        self.aborted.extend(marker.and_then(|marker| self.producers.would_abort(header, &marker)));
        self.producers.on_appended(header, marker);
        // This forgets the transactions that have ended, of which a segment may have millions.
        self.producers.last_stable_offset(Offset::MAX);
        self.end_offset = header.next_offset();
    }
}
