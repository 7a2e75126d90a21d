//! Corrects the files around a gap that a start has found, where consumers would otherwise get the wrong records.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, Timestamp};
use ottla_records::{Batch, EndTxnMarker, TransactionResult};

use super::{Log, Redundancy};
use crate::disk::{Open, atomic_write, file_len, remove_if_there};
use crate::error::Result;
use crate::formats::file_names::{self, LOG, REBUILDING, TXN_INDEX};
use crate::formats::loss_marker::{Loss, LossState};
use crate::index::txn::{self, AbortedTxn};
use crate::segment::batch_walk::LOOKUP_CHUNK;
use crate::segment::{Segment, segments_from};
use crate::{RecoveryReport, SetAsideReason};

impl Log {
    /// Returns true if files have changed, so that the log must be opened again. The owner calls this before
    /// [`Log::find_losses`]. Errors: `Disk`, `Sync`.
    pub fn correct_gaps(&self, recovered: &RecoveryReport, redundancy: Redundancy, now: Timestamp) -> Result<bool> {
        if self.set_covered_segments_aside(&recovered.missing)? {
            return Ok(true);
        }
        if redundancy != Redundancy::None {
            return Ok(false);
        }
        let pending = self.losses.iter().filter(|loss| loss.state == LossState::Pending).map(|loss| &loss.offsets);
        let tail = pending.filter(|offsets| offsets.start == self.log_end_offset());
        let mut has_changed = false;
        for gap in recovered.missing.iter().chain(tail) {
            for base_offset in self.txn_index_offsets()?.into_iter().filter(|offset| gap.contains(offset)) {
                has_changed |= self.restore_abort_markers(base_offset, gap, now)?;
            }
        }
        Ok(has_changed)
    }

    /// Removes the transaction indexes without a segment, which recovery has left for [`Log::correct_gaps`].
    pub(super) fn remove_orphaned_txn_indexes(&self) -> Result<()> {
        for base_offset in self.txn_index_offsets()? {
            let path = |suffix| file_names::path(&self.directory, base_offset, suffix);
            if self.disk().entry(&path(LOG))?.is_none() {
                remove_if_there(self.disk(), &path(TXN_INDEX))?;
                self.disk().sync_dir(&self.directory)?;
            }
        }
        Ok(())
    }

    /// Takes out the segments that an operator has copied back beside the one that compaction has made of them. They
    /// hide the rest of that one, which looks like a gap.
    fn set_covered_segments_aside(&self, gaps: &[Range<Offset>]) -> Result<bool> {
        let Some(last_gap) = gaps.last() else { return Ok(false) };
        let segments = self.segments();
        let mut covered = Vec::new();
        for (at, segment) in segments.iter().enumerate().take_while(|(_, it)| it.base_offset() < last_gap.start) {
            let (Some(end), later) = (self.end_of_batches(segment), &segments[at + 1..]) else { continue };
            let Ok(count) = later.binary_search_by_key(&end, |it| it.base_offset()) else { continue };
            if gaps.iter().any(|gap| segment.base_offset() < gap.start && gap.end <= end) {
                covered.extend_from_slice(&later[..count]);
            }
        }
        covered.sort_by_key(|segment| segment.base_offset());
        covered.dedup_by_key(|segment| segment.base_offset());
        let Some(aside) = self.set_segments_aside(&covered, SetAsideReason::Overlapping)? else { return Ok(false) };
        let path = aside.path().display();
        tracing::error!(code = "records-set-aside", %path, "set aside segments that overlap another one");
        // With the newest first, a crash leaves a gap, so that the next start continues.
        for segment in covered.iter().rev() {
            self.disk().remove_file(&segment.path(LOG))?;
            self.disk().sync_dir(&self.directory)?;
        }
        Ok(true)
    }

    /// The offset after the last batch in the file of `segment`; `None` if it is empty or cannot be read.
    fn end_of_batches(&self, segment: &Arc<Segment>) -> Option<Offset> {
        let file = segment.file(self.disk(), &self.environment.segment_cache).ok()?;
        let mut walk = segment.walk_before(self.disk(), &file, Offset::MAX, LOOKUP_CHUNK).ok()?;
        let mut end = None;
        while let Some(found) = walk.next().ok()? {
            end = Some(found.ok()?.header.next_offset());
        }
        end
    }

    /// Writes the markers that abort records before `gap` in place of the lost segment at `base_offset`. Without them,
    /// the producer's next commit would cover those records. Returns false if there are none.
    fn restore_abort_markers(&self, base_offset: Offset, gap: &Range<Offset>, now: Timestamp) -> Result<bool> {
        let path = |suffix| file_names::path(&self.directory, base_offset, suffix);
        if file_len(self.disk(), &path(LOG))?.is_some_and(|len| len > 0) {
            return Ok(false);
        }
        let mut aborted = txn::read(self.disk(), &path(TXN_INDEX))?;
        aborted.retain(|it| it.first_offset < gap.start && (base_offset..gap.end).contains(&it.last_offset));
        let Some(last) = aborted.last() else { return Ok(false) };

        let mut loss = Loss { offsets: gap.clone(), state: LossState::Pending };
        if last.last_offset + 1 == gap.end && gap.end > self.log_end_offset() {
            // The log must continue in another file, because an operator may put this one back.
            loss.offsets.end = gap.end + 1;
        } else if last.last_offset + 1 == gap.end && aborted.len() > 1 && aborted[0].last_offset == gap.start {
            // With a batch at each end, the gap would pass for filled.
            loss.state = LossState::Truncated;
        }
        loss.create(self.disk(), &self.directory)?;
        self.disk().open(&path(REBUILDING), Open::CreateIfMissing)?;
        self.disk().sync_dir(&self.directory)?;
        let markers: Vec<_> = aborted.iter().flat_map(|it| self.abort_marker(it, now).bytes().to_vec()).collect();
        atomic_write(self.disk(), &path(LOG), &markers)?;
        Ok(true)
    }

    fn abort_marker(&self, aborted: &AbortedTxn, now: Timestamp) -> Batch {
        let (segments, from) = (self.segments(), aborted.first_offset.max(self.log_start_offset()));
        let segment = &segments_from(&segments, from)[0];
        let file = segment.file(self.disk(), &self.environment.segment_cache).ok();
        let first = file.and_then(|file| segment.find(self.disk(), &file, from).ok()?).map(|found| found.header);
        let own = first.filter(|header| header.producer_id == aborted.producer_id);
        let producer_epoch = own.map_or(ProducerEpoch(0), |header| header.producer_epoch);
        let leader_epoch = self.epochs_on_file.epoch_at(aborted.last_offset);
        let leader_epoch = leader_epoch.max(self.epochs.epoch_at(aborted.last_offset)).unwrap_or(LeaderEpoch(0));
        let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
        let marker = marker.to_batch(aborted.producer_id, producer_epoch, first.map_or(now, |it| it.max_timestamp));
        marker.with_position(aborted.last_offset, leader_epoch)
    }

    fn txn_index_offsets(&self) -> Result<Vec<Offset>> {
        let entries = self.disk().list(&self.directory)?;
        Ok(entries.iter().filter_map(|entry| file_names::offset_of(&entry.name, TXN_INDEX)).collect())
    }
}
