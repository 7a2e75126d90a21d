//! [`Evidence`]: decides the outcome of the transactions that were open where a log has lost offsets.
//!
//! Such a transaction may have lost its marker, and would then end like its producer's next one. Unless it is known to
//! continue, it gets a new marker at the lost offsets, because followers and clients understand nothing else.
//!
//! | evidence | outcome |
//! |---|---|
//! | It is open in a snapshot or an index entry behind the gap. | continues |
//! | An index lists it as aborted in the gap. | aborted |
//! | It ended before the last entry of the index in which the gap begins, and is not listed. | committed |
//! | none | aborted, and *in doubt* |
//!
//! An index proves nothing behind its last entry, and neither does a missing one: it has no checksum, and no file tells
//! where a lost segment ended.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Batch, EndTxnMarker, TransactionResult};

use super::{Producers, snapshot_file};
use crate::disk::{self, Disk, File, Open};
use crate::formats::batch_walk::{BatchWalk, LocatedBatch, SCAN_CHUNK};
use crate::formats::file_names::{self, LOG, SNAPSHOT, TXN_INDEX};
use crate::index::txn::{self, AbortedTxn};

/// The coordinator epoch that identifies a restored marker on disk. No coordinator has it, and it fences none.
pub(crate) const RESTORED_EPOCH: i32 = -2;

/// A transaction without a marker so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenTransaction {
    pub(crate) producer_id: ProducerId,
    pub(crate) producer_epoch: ProducerEpoch,
    pub(crate) first_offset: Offset,
    pub(crate) last_timestamp: Timestamp,
}

/// The content of the transaction indexes and producer snapshots in and behind a gap.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    /// The entries of the markers from the gap's start on.
    aborted: Vec<AbortedTxn>,
    /// All abort markers from the gap's start to this offset are listed.
    indexed_end: Offset,
    snapshots: Vec<(Offset, Producers)>,
    /// The first marker of each producer behind the gap.
    next_markers: BTreeMap<ProducerId, Offset>,
}

/// The transactions that end in a gap.
#[derive(Debug, Default)]
pub(crate) struct Endings {
    /// In the order of their markers, which take the gap's first offsets.
    pub(crate) results: Vec<(OpenTransaction, TransactionResult)>,
    /// The first offset of the earliest transaction that may not get its true outcome.
    pub(crate) in_doubt_from: Option<Offset>,
}

impl Producers {
    /// The open transactions, by producer id.
    pub(crate) fn open_transactions(&self) -> Vec<OpenTransaction> {
        let open = self.producers.iter().filter_map(|(producer_id, producer)| {
            Some(OpenTransaction {
                producer_id: *producer_id,
                producer_epoch: producer.epoch,
                first_offset: producer.transaction?,
                last_timestamp: producer.last_timestamp,
            })
        });
        open.collect()
    }
}

impl Evidence {
    /// Reads the files up to the first snapshot behind `gap`. One that the disk has lost counts as missing.
    pub(crate) fn read(disk: &dyn Disk, directory: &Path, gap: &Range<Offset>) -> disk::Result<Evidence> {
        let entries = disk.list(directory)?;
        let offsets_of = |suffix| entries.iter().filter_map(move |entry| file_names::offset_of(&entry.name, suffix));
        let mut evidence = Evidence::default();
        let mut end = Offset::MAX;
        for offset in offsets_of(SNAPSHOT).filter(|offset| *offset > gap.start) {
            let Some(producers) = snapshot_file::read_unless_lost(disk, directory, offset)? else { continue };
            evidence.snapshots.push((offset, producers));
            if offset >= gap.end {
                end = offset;
                break;
            }
        }

        let first = offsets_of(TXN_INDEX).rfind(|offset| *offset <= gap.start).unwrap_or(gap.start);
        for base_offset in offsets_of(TXN_INDEX).filter(|offset| (first..end).contains(offset)) {
            let listed = match txn::read(disk, &file_names::path(directory, base_offset, TXN_INDEX)) {
                Err(error) if error.is_loss() => continue,
                listed => listed?,
            };
            if let Some(last) = listed.last().filter(|_| base_offset == first) {
                evidence.indexed_end = Offset(last.last_offset.0.saturating_add(1));
            }
            evidence.aborted.extend(listed.into_iter().filter(|entry| entry.last_offset >= gap.start));
        }

        for base_offset in offsets_of(LOG).filter(|offset| (gap.end..end).contains(offset)) {
            evidence.read_markers(&disk.open(&file_names::path(directory, base_offset, LOG), Open::Read)?, 0)?;
        }
        Ok(evidence)
    }

    /// Notes the markers in a segment's `file` from `position` on, which lies behind the gap.
    pub(crate) fn read_markers(&mut self, file: &Arc<dyn File>, position: u64) -> disk::Result<()> {
        let mut walk = BatchWalk::new(file.clone(), position, file.len()?, SCAN_CHUNK);
        while let Some(Ok(LocatedBatch { header, .. })) = walk.next()? {
            if header.attributes.is_control() {
                let next = self.next_markers.entry(header.producer_id).or_insert(header.base_offset);
                *next = header.base_offset.min(*next);
            }
        }
        Ok(())
    }

    /// Decides on the transactions that are `open` at the start of `gap`.
    pub(crate) fn decide(&self, mut open: Vec<OpenTransaction>, gap: &Range<Offset>) -> Endings {
        open.retain(|transaction| !self.continues(transaction, gap));
        open.sort_by_cached_key(|transaction| self.deadline(transaction, gap));

        let mut endings = Endings::default();
        let mut in_doubt = Vec::new();
        for (offset, transaction) in (gap.start.0..).map(Offset).zip(open) {
            let result = self.result_of(&transaction, gap);
            if offset < gap.end {
                endings.results.push((transaction, result.unwrap_or(TransactionResult::Abort)));
            }
            if result.is_none() || offset >= gap.end {
                in_doubt.push(transaction.first_offset);
            }
        }
        Endings { in_doubt_from: in_doubt.into_iter().min(), ..endings }
    }

    /// The offset before which a transaction needs its marker. In this order, no marker lies within its producer's
    /// next transaction, and a narrow gap goes to the transactions that no surviving marker can have ended.
    fn deadline(&self, transaction: &OpenTransaction, gap: &Range<Offset>) -> Offset {
        let ended_before = self.ended_before(transaction, gap);
        let next_marker = self.next_markers.get(&transaction.producer_id);
        if ended_before == Offset::MAX || next_marker.is_some_and(|marker| *marker < ended_before) {
            return ended_before;
        }
        ended_before.min(gap.end)
    }

    /// The result of a transaction; `None` if it is unknown.
    fn result_of(&self, transaction: &OpenTransaction, gap: &Range<Offset>) -> Option<TransactionResult> {
        if self.aborted.iter().any(|entry| entry.last_offset < gap.end && transaction.is_aborted_by(entry, gap)) {
            return Some(TransactionResult::Abort);
        }
        (self.ended_before(transaction, gap) <= self.indexed_end).then_some(TransactionResult::Commit)
    }

    fn continues(&self, transaction: &OpenTransaction, gap: &Range<Offset>) -> bool {
        // The index of a later segment may have been rebuilt without the lost markers.
        let mut entries = self.aborted.iter().filter(|entry| (gap.end..self.indexed_end).contains(&entry.last_offset));
        let mut snapshots = self.snapshots.iter().filter(|(offset, _)| *offset >= gap.end);
        entries.any(|it| transaction.is_aborted_by(it, gap) || it.last_stable_offset == transaction.first_offset)
            || snapshots.any(|(_, producers)| transaction.open_in(producers).is_some_and(|first| first < gap.start))
    }

    /// The lowest offset that is known to lie behind the transaction's marker.
    fn ended_before(&self, transaction: &OpenTransaction, gap: &Range<Offset>) -> Offset {
        let by_entries = self.aborted.iter().filter_map(|entry| {
            if transaction.is_aborted_by(entry, gap) {
                return Some(Offset(entry.last_offset.0.saturating_add(1)));
            }
            if entry.producer_id == transaction.producer_id {
                return Some(entry.first_offset);
            }
            (entry.last_stable_offset > transaction.first_offset).then_some(entry.last_offset)
        });
        let by_snapshots = self.snapshots.iter().map(|(offset, it)| transaction.open_in(it).unwrap_or(*offset));
        by_entries.chain(by_snapshots).filter(|offset| *offset > gap.start).min().unwrap_or(Offset::MAX)
    }
}

impl Endings {
    /// The markers for a gap at `start`. `epoch_at` returns the leader epoch of an offset.
    pub(crate) fn markers(&self, start: Offset, epoch_at: impl Fn(Offset) -> LeaderEpoch) -> Vec<Batch> {
        let markers = (start.0..).map(Offset).zip(&self.results).map(|(offset, (transaction, result))| {
            EndTxnMarker { result: *result, coordinator_epoch: RESTORED_EPOCH }
                .to_batch(transaction.producer_id, transaction.producer_epoch, transaction.last_timestamp)
                .with_position(offset, epoch_at(offset))
        });
        markers.collect()
    }
}

impl OpenTransaction {
    /// First offsets are not compared with each other, because compaction changes them.
    fn is_aborted_by(&self, entry: &AbortedTxn, gap: &Range<Offset>) -> bool {
        entry.producer_id == self.producer_id && entry.first_offset < gap.start
    }

    /// The first offset of the transaction that the same producer has open in `producers`.
    fn open_in(&self, producers: &Producers) -> Option<Offset> {
        producers.find(self.producer_id)?.transaction
    }
}
