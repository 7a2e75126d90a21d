//! [`Repair`]: overwrites corrupt batches in place with those of another replica, so that nothing behind them is copied again.
//!
//! ```text
//!   index entry            corrupt
//!        ▼                ┌───────┐
//!   here [ same ][ same ][ ?????? ][ same ]
//!   peer [ same ][ same ][ sound  ][ same ]
//! ```
//!
//! The other replica's batches are laid over the segment, from an index entry on. Those that differ are written only if an identical batch
//! or the segment's exact end follows them, which proves that they belong there. So a wrong index, another history and another state of
//! compaction all end as [`Comparison::Mismatch`] with nothing written. A crash during the write leaves the batch corrupt, and no other.
//!
//! The log derives state from headers without checking their CRC: aborted and open transactions, and the time index of the active segment.
//! A corrupt header is a mismatch where it may have misled those, because only a new copy of the segment rebuilds them.

use std::io::IoSlice;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_records::{Batch, HEADER_LEN, Header, batches};

use super::Log;
use crate::disk::{File, file_len};
use crate::error::{Error, Result};
use crate::formats::batch_walk::read_range;
use crate::formats::file_names::TXN_INDEX;
use crate::formats::fingerprint::Fingerprints;
use crate::formats::survey::Survey;
use crate::log::epochs::LeaderEpochs;
use crate::reader::LogReader;
use crate::segment::fingerprint::{first_batch_position, has_records};
use crate::segment::{Published, Segment, segments_from};

/// The size of the corrupt batches, in bytes, above which a repair gives up. It holds them in memory.
const PATCH_BYTES_MAX: usize = 32 << 20;

/// The repair of one place in a segment.
#[derive(Debug)]
pub struct Repair {
    segment: Arc<Segment>,
    file: Arc<dyn File>,
    end: Published,
    epochs: Arc<LeaderEpochs>,
    fingerprints: Fingerprints,
    first_batch_position: u64,
    generation: u64,
    damaged_from: Offset,
    /// True in a sealed segment without aborted transactions in it or behind it.
    may_replace_headers: bool,
    has_corrupt_headers: bool,
    /// The first offset that was compared.
    first_offset: Offset,
    /// The position and an offset of the next batch to compare.
    position: u64,
    next_offset: Offset,
    /// The batches that differ, each with its position.
    patches: Vec<(u64, Bytes)>,
}

/// The state of a [`Repair`] after a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// It needs further batches, from [`Repair::next_offset`] on.
    Incomplete,
    /// It is ready for [`Repair::apply`].
    Complete,
    /// The batches do not fit into the segment, or the corruption is not in its batches.
    Mismatch,
}

impl LogReader {
    /// Begins the repair of the corruption that a read has found. `None` if there is none, or if the leader epochs are corrupt. Blocks.
    /// Errors: `Disk`.
    pub fn begin_repair(&self) -> Result<Option<Repair>> {
        let (shared, generation) = (&self.shared, self.generation());
        let Some(damaged_from) = self.damaged_from().filter(|_| !self.has_damaged_epochs()) else { return Ok(None) };
        let (disk, segments) = (&*shared.environment.disk, shared.segments.load_full());
        let segments = segments_from(&segments, damaged_from);
        let segment = segments[0].clone();
        let mut has_aborts = false;
        for segment in segments {
            has_aborts = has_aborts || file_len(disk, &segment.path(TXN_INDEX))?.is_some_and(|len| len > 0);
        }
        // The failed read has begun there too.
        let (position, next_offset) = segment.indexed_batch(disk, damaged_from + -1)?;
        let file = segment.file(disk, &shared.environment.segment_cache)?;
        Ok(Some(Repair {
            first_batch_position: first_batch_position(&*file),
            file,
            end: segment.published(),
            epochs: shared.checks.epochs.load_full(),
            fingerprints: Survey::read(disk, segment.directory())?.fingerprints,
            segment,
            generation,
            damaged_from,
            may_replace_headers: segments.len() > 1 && !has_aborts,
            has_corrupt_headers: false,
            first_offset: damaged_from,
            position,
            next_offset,
            patches: Vec::new(),
        }))
    }
}

impl Repair {
    /// The offset from which on the other replica's batches are needed.
    pub fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// The size of the batches that differ, in bytes.
    pub fn size_in_bytes(&self) -> usize {
        self.patches.iter().map(|(_, bytes)| bytes.len()).sum()
    }

    /// Compares the segment with `records`, which another replica has from [`Repair::next_offset`] on. Blocks. Errors: `Disk`.
    pub fn compare(&mut self, records: Bytes) -> Result<Comparison> {
        let mut comparison = Comparison::Mismatch;
        for batch in batches(records) {
            comparison = match batch {
                Ok(batch) if self.is_next(&batch) => self.compare_batch(&batch)?,
                _ => Comparison::Mismatch,
            };
            if comparison != Comparison::Incomplete {
                break;
            }
        }
        Ok(comparison)
    }

    /// True if `batch` is sound, is from this log's history, and has room in the segment.
    fn is_next(&self, batch: &Batch) -> bool {
        let header = batch.header();
        header.last_offset() >= self.next_offset
            && header.base_offset >= self.segment.base_offset()
            && self.position + batch.size_in_bytes() as u64 <= self.end.size
            && self.epochs.epoch_at(header.last_offset()) == Some(header.leader_epoch)
            && !self.would_change_fingerprint(header)
            && self.size_in_bytes() <= PATCH_BYTES_MAX
            && batch.crc_is_valid()
    }

    /// The other replica may have compacted the segment's first batch differently.
    fn would_change_fingerprint(&self, header: &Header) -> bool {
        self.position == self.first_batch_position
            && has_records(header)
            && self.fingerprints.rule_out(self.segment.base_offset(), header.crc)
    }

    fn compare_batch(&mut self, batch: &Batch) -> Result<Comparison> {
        let (position, sound) = (self.position, batch.bytes());
        (self.position, self.next_offset) = (position + sound.len() as u64, batch.header().next_offset());
        self.first_offset = self.first_offset.min(batch.header().base_offset);
        let found = read_range(&*self.file, position..self.position)?;
        if found[..HEADER_LEN] != sound[..HEADER_LEN] {
            let is_transactional =
                |header: &Header| header.attributes.is_transactional() || header.attributes.is_control();
            let concerns_transactions =
                is_transactional(batch.header()) || Header::read(&found).is_ok_and(|found| is_transactional(&found));
            if concerns_transactions || !self.may_replace_headers {
                return Ok(Comparison::Mismatch);
            }
            self.has_corrupt_headers = true;
        }
        let is_same = found == sound;
        if !is_same {
            self.patches.push((position, sound));
        }
        let is_at_end = self.position == self.end.size;
        // A read that fails has also looked at the header behind its batch.
        let is_past = is_same && batch.header().base_offset > self.damaged_from;
        let is_anchored = is_past || (is_at_end && self.next_offset == self.end.end_offset);
        Ok(match (is_anchored, self.patches.is_empty()) {
            (true, false) => Comparison::Complete,
            (false, _) if !is_at_end => Comparison::Incomplete,
            _ => Comparison::Mismatch,
        })
    }

    /// Writes a [complete](Comparison::Complete) repair, after which the log no longer counts as damaged there. Returns
    /// false if a truncation, a compaction or a deletion has come first. Errors: `Disk`.
    pub fn apply(&self, log: &mut Log) -> Result<bool> {
        let is_current = log.generation() == self.generation
            && log.segments().iter().any(|segment| Arc::ptr_eq(segment, &self.segment));
        if is_current {
            for (position, bytes) in &self.patches {
                self.file.write_all_at(&[IoSlice::new(bytes)], *position)?;
            }
            if self.has_corrupt_headers {
                self.segment.forget_largest_timestamp();
            }
            let _noting = log.shared.checks.noting.lock();
            log.shared.swaps.fetch_add(1, Ordering::SeqCst);
            log.forget_damage(self.first_offset..self.next_offset);
        }
        Ok(is_current)
    }

    /// Makes an applied repair durable. Blocks. Errors: `Sync`.
    pub fn sync(&self) -> Result<()> {
        self.file.sync_data().map_err(Error::Sync)
    }
}
