//! [`Replay`]: walks the batches of consecutive segments and rebuilds the producers' state, the leader epochs and the indexes from them. It
//! stops at the first batch that does not continue the log; its caller decides what to do then.

use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_records::{Batch, EndTxnMarker, Header};

use super::Replayed;
use crate::LogConfig;
use crate::disk::File;
use crate::environment::LogEnvironment;
use crate::error::Result;
use crate::formats::batch_walk::{BatchWalk, LocatedBatch, SCAN_CHUNK};
use crate::log::epochs::LeaderEpochs;
use crate::producers::{self, Producers};
use crate::segment::Segment;

pub(super) struct Replay<'a> {
    environment: &'a LogEnvironment,
    config: &'a LogConfig,
    producers: Producers,
    epochs: LeaderEpochs,
    epochs_on_file: LeaderEpochs,
    snapshot_offset: Offset,
    bytes_since_snapshot: u64,
    end_offset: Offset,
    end_position: u64,
}

/// The point at which the batches stop continuing the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fault {
    /// The expected next offset.
    pub(super) offset: Offset,
    /// The file position in the last segment at which that batch was expected.
    pub(super) position: u64,
}

impl<'a> Replay<'a> {
    /// Starts a replay with the state of `producers` at `snapshot_offset`.
    pub(super) fn new(
        environment: &'a LogEnvironment,
        config: &'a LogConfig,
        producers: Producers,
        snapshot_offset: Offset,
    ) -> Replay<'a> {
        Replay {
            environment,
            config,
            producers,
            epochs: LeaderEpochs::default(),
            epochs_on_file: LeaderEpochs::default(),
            snapshot_offset,
            bytes_since_snapshot: 0,
            end_offset: snapshot_offset,
            end_position: 0,
        }
    }

    /// Adds the epochs of `epochs_on_file` that lie below the snapshot's offset, where the file is complete. Entries above it may belong to
    /// batches that no longer exist.
    pub(super) fn with_epochs(self, epochs_on_file: LeaderEpochs) -> Replay<'a> {
        let mut epochs = epochs_on_file.clone();
        epochs.truncate_from_end(self.snapshot_offset);
        Replay { epochs, epochs_on_file, ..self }
    }

    /// The offset of the snapshot from which the replay started.
    pub(super) fn snapshot_offset(&self) -> Offset {
        self.snapshot_offset
    }

    /// The producers' state after the last good batch.
    pub(super) fn producers(&self) -> &Producers {
        &self.producers
    }

    /// Returns the leader epochs if the file has others for the batches so far. The caller writes them, so they count as
    /// written from here on. A file that agrees keeps its later entries, which later snapshots rely on.
    pub(super) fn take_changed_epochs(&mut self) -> Option<&LeaderEpochs> {
        let mut known = self.epochs_on_file.clone();
        known.truncate_from_end(self.end_offset());
        if self.epochs == known {
            return None;
        }

        self.epochs_on_file = self.epochs.clone();
        Some(&self.epochs)
    }

    /// The offset after the last good batch.
    pub(super) fn end_offset(&self) -> Offset {
        self.end_offset
    }

    /// The file position in the last segment at which the last good batch ends.
    pub(super) fn end_position(&self) -> u64 {
        self.end_position
    }

    /// The fault at the current end, for a caller that expected more records there.
    pub(super) fn fault_at_end(&self) -> Fault {
        Fault { offset: self.end_offset, position: self.end_position }
    }

    /// Replays the batches of `segment` from the snapshot's offset on. Checks the CRC of markers, and of batches that are not wholly below
    /// `durable`. With `index`, also indexes the batches from the last index entry on; existing entries are not added twice.
    pub(super) fn replay_segment(
        &mut self,
        segment: &Arc<Segment>,
        index: bool,
        durable: Offset,
    ) -> Result<Option<Fault>> {
        let disk = &*self.environment.disk;
        let file = segment.file(disk, &self.environment.segment_cache)?;
        let indexed_to = segment.floor_position(disk, Offset::MAX)?;
        if index {
            segment.prepare_time_index(disk, &self.environment.segment_cache, indexed_to)?;
        }
        let mut walk = segment.walk_before(disk, &file, self.snapshot_offset, SCAN_CHUNK)?;
        let start = walk.position();
        // The walk starts at the index entry before the snapshot, so it reads at most one index interval that the snapshot covers. Those
        // batches only count for the indexes and the epochs.
        self.end_offset = segment.base_offset();
        self.end_position = start;
        let is_damaged = loop {
            let Some(found) = walk.next()? else {
                break false;
            };
            let Ok(found) = found else {
                break true;
            };
            if !is_in_order(segment, &found.header, self.end_offset) || !self.is_whole(&mut walk, &found, durable)? {
                break true;
            }
            self.replay_batch(segment, &mut walk, &found, index && found.position >= indexed_to)?;
            self.end_after(&found);
        };
        if self.end_position == start && start > 0 {
            self.find_end_before(file, segment, start)?;
        }
        Ok(is_damaged.then(|| self.fault_at_end()))
    }

    fn end_after(&mut self, found: &LocatedBatch) {
        self.end_offset = found.header.next_offset();
        self.end_position = found.end_position();
    }

    /// Finds the log's end if the batch at the last index entry is damaged: the log then ends with the batch before it, which has no index
    /// entry.
    fn find_end_before(&mut self, file: Arc<dyn File>, segment: &Segment, position: u64) -> Result<()> {
        self.end_position = 0;
        let mut walk = BatchWalk::new(file, 0, position, SCAN_CHUNK);
        while let Some(Ok(found)) = walk.next()? {
            if !is_in_order(segment, &found.header, self.end_offset) {
                break;
            }
            self.end_after(&found);
        }
        Ok(())
    }

    fn is_whole(&self, walk: &mut BatchWalk, found: &LocatedBatch, durable: Offset) -> Result<bool> {
        // A corrupt offset can make a batch end at `durable`. The durable batches behind it would then be cut off like a torn write.
        let is_skipped = |next: Header| self.end_offset < next.base_offset && next.base_offset < durable;
        if found.header.next_offset() == durable && walk.peek()?.is_some_and(is_skipped) {
            return Ok(false);
        }

        if found.header.next_offset() <= durable {
            // The outcome of a transaction is not in the header, and a corrupt one could commit aborted records.
            let is_replayed_marker = found.may_be_marker() && found.header.base_offset >= self.snapshot_offset;
            return Ok(!is_replayed_marker || walk.has_valid_crc(found)?);
        }

        // A batch ended at `durable`, so none can skip that offset. The CRC does not cover the base offset.
        if self.end_offset < durable.min(found.header.base_offset) {
            return Ok(false);
        }
        Ok(walk.has_valid_crc(found)?)
    }

    fn replay_batch(
        &mut self,
        segment: &Arc<Segment>,
        walk: &mut BatchWalk,
        found: &LocatedBatch,
        index: bool,
    ) -> Result<()> {
        let disk = &*self.environment.disk;
        let header = &found.header;
        if index {
            segment.index_batch(disk, self.config, found.position, header);
        }
        self.epochs.assign(header.leader_epoch, header.base_offset);
        if header.base_offset < self.snapshot_offset {
            return Ok(());
        }
        let marker = if header.attributes.is_control() { read_marker(walk, found)? } else { None };
        if let Some(aborted) = marker.and_then(|marker| self.producers.would_abort(header, &marker)) {
            segment.index_aborted(disk, aborted)?;
        }
        self.producers.on_appended(header, marker);
        self.bytes_since_snapshot += header.size_in_bytes() as u64;
        Ok(())
    }

    pub(super) fn into_replayed(self) -> Replayed {
        self.into_parts().0
    }

    /// Returns the producers' state, the leader epochs, and the leader epochs on file.
    pub(super) fn into_parts(self) -> (Replayed, LeaderEpochs, LeaderEpochs) {
        let replayed = Replayed {
            producers: self.producers,
            snapshot_offset: self.snapshot_offset,
            bytes_since_snapshot: self.bytes_since_snapshot,
        };
        (replayed, self.epochs, self.epochs_on_file)
    }
}

/// The producers' state where a corrupt log ends. In a later snapshot, transactions have ended whose markers cannot be read.
pub(super) fn producers_at(environment: &LogEnvironment, segments: &[Arc<Segment>], end: Offset) -> Result<Producers> {
    let (directory, first) = (segments[0].directory(), segments[0].base_offset());
    let mut replay = producers::replay::Replay::from_snapshot(&*environment.disk, directory, first, end)?;
    match replay.advance(environment, segments, end) {
        Err(error) if !error.needs_new_copy() => Err(error),
        // Readers meet earlier corruption too, when they check the transaction index.
        _ => Ok(replay.producers),
    }
}

/// True if a batch may come next when the next offset is `expected`. Batches may skip offsets, because compaction removes records.
pub(super) fn is_in_order(segment: &Segment, header: &Header, expected: Offset) -> bool {
    header.base_offset >= expected && header.last_offset_delta >= 0 && segment.relative(header.next_offset()).is_some()
}

fn read_marker(walk: &mut BatchWalk, found: &LocatedBatch) -> Result<Option<EndTxnMarker>> {
    let batch = Batch::parse(Bytes::copy_from_slice(walk.read(found)?))?;
    Ok(EndTxnMarker::of(&batch).ok())
}
