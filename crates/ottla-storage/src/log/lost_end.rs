//! Continues a log behind the end that it has lost. If new records took those offsets, groups would skip them.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Attributes, Batch, Header, NO_SEQUENCE};

use super::{Log, TruncationReason};
use crate::error::Result;
use crate::fate::{GAP_MAX, OFFSETS_SKIPPED};
use crate::formats::loss_marker::LossState;
use crate::segment::{Published, Segment};

/// The most offsets of one empty segment. Indexes hold offsets as 32-bit distances.
const SPAN_MAX: i64 = 1 << 30;

impl Log {
    /// Continues behind a lost end, durably, because this replica was the best in the election of `epoch`. Empty
    /// batches take the offsets, so followers replicate the skip like any records. Errors: those of an append.
    pub fn skip_lost_end(&mut self, epoch: LeaderEpoch, now: Timestamp) -> Result<()> {
        let end = self.log_end_offset();
        let Some(lost) = self.span_of_pending_losses().filter(|lost| lost.end > end) else { return Ok(()) };

        // Intact batches behind corruption wait for a salvage.
        if self.unreadable_end().is_some() && !self.set_torn_end_aside(now)? {
            return Ok(());
        }

        // A log that has lost all its files keeps its start. The records before that may be in the bucket, which a gap would hide.
        if self.log_start_offset() == end && lost.start > end {
            self.truncate_fully_and_start_at(lost.start, TruncationReason::NoRecords, now)?;
        }

        // The skip is needed even after a clean shutdown, because other replicas may have gone further.
        let end = self.log_end_offset();
        let skipped_end = lost.end.min(end + GAP_MAX) + OFFSETS_SKIPPED;
        if self.is_end_open {
            self.add_loss(end..skipped_end, LossState::Pending)?;
        }

        // With batches at its offsets, the loss would pass for repaired after a crash.
        self.keep_losses_beyond(end)?;
        self.truncate_to(end, TruncationReason::NoRecords, now)?;
        self.set_cut_end_aside()?;

        self.end_transactions_in_gaps()?;
        self.end_transactions_before(skipped_end, epoch)?;
        self.append_empty_batches(skipped_end, epoch, now)?;
        self.sync_now()
    }

    /// From the first offset of any pending loss to the end of the last.
    fn span_of_pending_losses(&self) -> Option<Range<Offset>> {
        let pending = || self.losses.iter().filter(|loss| loss.state == LossState::Pending);
        let start = pending().map(|loss| loss.offsets.start).min()?;
        let end = pending().map(|loss| loss.offsets.end).max()?;
        Some(start..end)
    }

    /// Continues the copy of a log that had reached `known_end` at least, and reports the offsets between as lost. The next
    /// flush makes that durable. Errors: those of an append.
    pub(crate) fn skip_uncopied_end(&mut self, known_end: Offset, epoch: LeaderEpoch, now: Timestamp) -> Result<()> {
        let end = self.log_end_offset();
        let skipped_end = known_end.clamp(end, end + GAP_MAX) + OFFSETS_SKIPPED;
        self.inherit_loss(end..skipped_end)?;
        self.abort_open_transactions(epoch, now)?;
        self.append_empty_batches(skipped_end, epoch, now)
    }

    /// Reports and skips what a mirrored log has lost of its end and not copied again, because its mirror ends. The next flush makes
    /// that durable. Errors: those of an append.
    pub fn skip_unmirrored_end(&mut self, epoch: LeaderEpoch, now: Timestamp) -> Result<()> {
        let losses = self.unreported_losses()?.into_iter().chain(self.losses());
        match losses.map(|offsets| offsets.end).max() {
            Some(known_end) if known_end > self.log_end_offset() => self.skip_uncopied_end(known_end, epoch, now),
            _ => Ok(()),
        }
    }

    /// Ends the losses that the mirror will copy again. Their offsets are remembered, in case that a failover comes first.
    pub(super) fn leave_end_to_mirror(&mut self) -> Result<()> {
        let end = self.log_end_offset();
        for loss in self.losses.iter().filter(|loss| loss.offsets.start >= end && !loss.offsets.is_empty()) {
            loss.mark_as_former(self.disk(), &self.directory)?;
        }
        self.update_losses(|_, loss| (loss.offsets.start < end).then_some(loss.state))
    }

    /// Appends an empty batch if the log ends with a loss. Only a batch takes consumers across that.
    pub(super) fn cross_gap_at_end(&mut self, now: Timestamp) -> Result<()> {
        let end = self.log_end_offset();
        if self.losses.iter().any(|loss| loss.state != LossState::Truncated && loss.offsets.end >= end) {
            self.append_empty_batches(end + 1, self.epochs.latest().unwrap_or(LeaderEpoch(0)), now)?;
        }
        Ok(())
    }

    /// Begins a segment at `offset`, so that the missing files fit in before it if they turn up.
    pub(super) fn skip_to(&mut self, offset: Offset, now: Timestamp) -> Result<()> {
        self.roll(now)?;
        self.end_transactions_before(offset, self.epochs.latest().unwrap_or(LeaderEpoch(0)))?;
        self.seal_active()?;
        self.write_indexes()?;
        self.sync_now()?;

        // The sealed segment spans the beginning of the gap, and empty ones the rest.
        let active_end = offset.min(self.log_end_offset() + SPAN_MAX);
        let mut segments = self.segments().to_vec();
        segments.extend(self.create_empty_segments(active_end..offset)?);
        segments.push(Arc::new(Segment::create(self.disk(), self.directory.clone(), offset)?));
        self.disk().sync_dir(&self.directory)?;

        self.active.publish(Published { end_offset: active_end, ..self.active.published() });
        self.publish_segments(segments);
        self.shared.log_end_offset.set(offset);
        self.shared.durable_offset.set(offset);

        self.take_snapshot()?;
        self.settle()
    }

    /// Creates segments without batches for `offsets`, durably.
    pub(super) fn create_empty_segments(&self, offsets: Range<Offset>) -> Result<Vec<Arc<Segment>>> {
        let mut segments = Vec::new();
        for base_offset in (offsets.start.0..offsets.end.0).step_by(SPAN_MAX as usize).map(Offset) {
            let segment = Segment::create(self.disk(), self.directory.clone(), base_offset)?;
            segment.publish(Published { end_offset: offsets.end.min(base_offset + SPAN_MAX), size: 0 });
            segment.write_indexes(self.disk(), true)?;
            segments.push(Arc::new(segment));
        }
        self.disk().sync_dir(&self.directory)?;
        Ok(segments)
    }

    /// Appends batches without records up to `end`. Only a batch takes consumers and followers across a gap.
    pub(crate) fn append_empty_batches(
        &mut self,
        end: Offset,
        leader_epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<()> {
        while self.log_end_offset() < end {
            let base_offset = self.log_end_offset();
            let span = (end - base_offset).min(SPAN_MAX);
            let batch = Batch::without_records(&Header {
                base_offset,
                batch_length: 0,
                leader_epoch,
                crc: 0,
                attributes: Attributes::default(),
                last_offset_delta: (span - 1) as i32,
                base_timestamp: Timestamp::NONE,
                max_timestamp: now,
                producer_id: ProducerId::NONE,
                producer_epoch: ProducerEpoch::NONE,
                base_sequence: NO_SEQUENCE,
                record_count: 0,
            });
            self.append_replicated(batch.with_position(base_offset, leader_epoch).bytes().clone(), now)?;
        }
        Ok(())
    }
}
