//! Restores the transaction markers of missing files and of unclean elections, as `producers/interrupted.rs` decides.
//!
//! A start reads the evidence. The markers are written only once the loss is final: at once without other replicas, and
//! otherwise by the replica that leads in spite of the loss. Followers copy them like any batch. They get a segment of
//! their own, so that the missing files can still take its place (`returned_files.rs`).

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::{Batch, EndTxnMarker};

use super::Log;
use crate::AbortedTxn;
use crate::disk::{Open, atomic_write};
use crate::error::Result;
use crate::formats::batch_walk::read_range;
use crate::formats::file_names::{self, LOG, REBUILDING};
use crate::formats::loss_marker::{Loss, LossState};
use crate::producers::interrupted::{Endings, Evidence, RESTORED_EPOCH};
use crate::producers::replay::Replay;
use crate::producers::{Producers, snapshot_file};
use crate::segment::{Published, Segment, segments_from};

/// The findings of a start, until the losses are final or repaired.
#[derive(Debug, Default)]
pub(super) struct LostMarkers {
    gaps: Vec<GapPlan>,
    /// The log end offset, and the evidence behind it.
    end: Option<(Offset, Evidence)>,
}

/// A gap between two segments at whose start transactions are open.
#[derive(Debug)]
struct GapPlan {
    offsets: Range<Offset>,
    endings: Endings,
    markers: Vec<Batch>,
    aborted: Vec<AbortedTxn>,
    /// The state behind the markers.
    producers: Producers,
}

impl Log {
    /// Aborts the open transactions and reports them as a loss, durably, because this replica is about to lead after the
    /// unclean election of `epoch`. Its predecessor may have ended them, and their producers may have begun others.
    ///
    /// Errors: those of an append.
    pub fn abort_open_transactions(&mut self, epoch: LeaderEpoch, now: Timestamp) -> Result<()> {
        // A transaction that has ended in a gap is not open.
        self.end_transactions_in_gaps()?;
        if self.producers.open_transactions().is_empty() {
            return Ok(());
        }

        self.restore_markers(&Evidence::default(), self.log_end_offset()..Offset::MAX, epoch, now)?;
        self.sync_now()
    }

    /// Appends the markers that may be lost in `gap`, which begins at the log end offset, and reports any doubt.
    pub(crate) fn restore_markers(
        &mut self,
        evidence: &Evidence,
        gap: Range<Offset>,
        epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<()> {
        let endings = evidence.decide(self.producers.open_transactions(), &gap);
        self.report_doubt(&endings, gap.start)?;
        for marker in endings.markers(gap.start, |_| epoch) {
            self.append_replicated(marker.bytes(), now)?;
        }
        Ok(())
    }

    /// Reads the evidence about the `missing` offsets and a lost end. Writes nothing.
    pub(super) fn find_lost_markers(&self, missing: &[Range<Offset>]) -> Result<LostMarkers> {
        let mut found = LostMarkers::default();
        for adjacent in missing.chunk_by(|gap, next| gap.end == next.start) {
            let gap = adjacent[0].start..adjacent[adjacent.len() - 1].end;
            if !self.may_lack_markers(&gap) {
                continue;
            }
            match self.plan_gap(gap, found.gaps.last()) {
                // The start after a repair or a salvage tries again.
                Err(error) if error.needs_new_copy() => {}
                plan => found.gaps.extend(plan?),
            }
        }

        let end = self.log_end_offset();
        if self.losses.iter().any(|loss| loss.offsets.end > end) {
            found.end = Some((end, Evidence::read(self.disk(), &self.directory, &(end..Offset::MAX))?));
        }
        Ok(found)
    }

    /// Writes the markers of the gaps that replication has not closed, durably.
    pub(super) fn end_transactions_in_gaps(&mut self) -> Result<()> {
        for plan in std::mem::take(&mut self.lost_markers.gaps) {
            if self.integrity.first_gap().is_some() && self.has_gap(&plan.offsets) {
                self.end_transactions_in(&plan)?;
            }
        }
        Ok(())
    }

    /// Appends the markers of a lost end that reaches to `end`. They all go to the active segment.
    pub(super) fn end_transactions_before(&mut self, end: Offset, leader_epoch: LeaderEpoch) -> Result<()> {
        let start = self.log_end_offset();
        let (_, evidence) = self.lost_markers.end.take().filter(|(at, _)| *at == start).unwrap_or_default();
        let endings = evidence.decide(self.producers.open_transactions(), &(start..end));
        self.report_doubt(&endings, start)?;
        endings.markers(start, |_| leader_epoch).iter().try_for_each(|marker| self.append_to_active(marker))
    }

    /// True if the batch at `offset` is a restored marker. False after an error too.
    pub(super) fn has_restored_marker_at(&self, offset: Offset) -> bool {
        let read_marker = || {
            let (file, found) = self.batch_at(offset).filter(|(_, found)| found.header.attributes.is_control())?;
            EndTxnMarker::of(&Batch::parse(read_range(&*file, found.position..found.end_position()).ok()?).ok()?).ok()
        };
        read_marker().is_some_and(|marker| marker.coordinator_epoch == RESTORED_EPOCH)
    }

    /// The producers' state at `offset`. `known` is the state at a lower offset, which counts like a snapshot.
    pub(super) fn replay_to(&self, offset: Offset, known: Option<Replay>) -> Result<Replay> {
        let segments = self.segments();
        let stored = Replay::from_snapshot(self.disk(), &self.directory, segments[0].base_offset(), offset)?;
        let mut replay = known.filter(|known| known.end_offset > stored.end_offset).unwrap_or(stored);
        replay.advance(&self.environment, &segments, offset)?;
        Ok(replay)
    }

    fn may_lack_markers(&self, gap: &Range<Offset>) -> bool {
        let is_accepted = self.losses.contains(&Loss { offsets: gap.clone(), state: LossState::Acknowledged });
        gap.start > self.log_start_offset() && !is_accepted && self.has_gap(gap)
    }

    /// True if a file ends at the start of `gap`, and another one begins at its end. Corruption is no gap.
    fn has_gap(&self, gap: &Range<Offset>) -> bool {
        let segments = self.segments();
        let Some((before, later)) = segments_from(&segments, gap.start + -1).split_first() else { return false };
        let next = later.iter().find(|it| it.published().size > 0 || it.base_offset() >= gap.end);
        next.is_some_and(|next| next.base_offset() == gap.end) && self.end_of_batches(before) == Some(gap.start)
    }

    fn plan_gap(&self, offsets: Range<Offset>, previous: Option<&GapPlan>) -> Result<Option<GapPlan>> {
        let known = previous.map(|plan| Replay::new(plan.producers.clone(), plan.offsets.end));
        let producers = self.replay_to(offsets.start, known)?.producers;
        let open = producers.open_transactions();
        if open.is_empty() {
            return Ok(None);
        }

        let endings = Evidence::read(self.disk(), &self.directory, &offsets)?.decide(open, &offsets);
        let markers = endings.markers(offsets.start, |offset| self.epochs.epoch_at(offset).unwrap_or(LeaderEpoch(0)));
        let mut replay = Replay::new(producers, offsets.start);
        for marker in &markers {
            replay.on_batch(marker.header(), EndTxnMarker::of(marker).ok());
        }
        Ok(Some(GapPlan { offsets, endings, markers, aborted: replay.aborted, producers: replay.producers }))
    }

    fn end_transactions_in(&mut self, plan: &GapPlan) -> Result<()> {
        let Range { start, end } = plan.offsets;
        if !plan.markers.is_empty() {
            self.add_loss(start..end, LossState::Pending)?;
            self.report_doubt(&plan.endings, start)?;
            self.insert_markers(plan)?;
        }

        // This snapshot tells later starts that the other transactions continue.
        if snapshot_file::read_unless_lost(self.disk(), &self.directory, end)?.is_none() {
            self.write_snapshot_at(end, &plan.producers)?;
        }
        if self.snapshot_offset < end {
            self.producers = self.replay_to(self.log_end_offset(), None)?.producers;
        }
        Ok(())
    }

    /// Writes or replaces the snapshot at `offset`, durably.
    pub(super) fn write_snapshot_at(&self, offset: Offset, producers: &Producers) -> Result<()> {
        let path = file_names::path(&self.directory, offset, file_names::SNAPSHOT);
        Ok(atomic_write(self.disk(), &path, &producers.to_snapshot())?)
    }

    /// Reports the offsets from the first transaction in doubt to the gap at `gap_start` as a loss, durably.
    fn report_doubt(&mut self, endings: &Endings, gap_start: Offset) -> Result<()> {
        let Some(from) = endings.in_doubt_from else { return Ok(()) };
        let loss = Loss { offsets: from.max(self.log_start_offset())..gap_start, state: LossState::Truncated };
        if loss.offsets.is_empty() || self.losses.contains(&loss) {
            return Ok(());
        }
        tracing::error!(
            code = "transaction-outcome-unknown",
            directory = %self.directory.display(),
            from = loss.offsets.start.0,
            to = gap_start.0,
            "transactions may have lost their markers; aborting them and keeping their records"
        );
        loss.create(self.disk(), &self.directory)?;
        self.losses.push(loss);
        Ok(self.disk().sync_dir(&self.directory)?)
    }

    /// Begins the gap with a segment of markers. It takes the place of an empty one.
    fn insert_markers(&mut self, plan: &GapPlan) -> Result<()> {
        let start = plan.offsets.start;
        let mut segments = self.segments().to_vec();
        let at = segments.partition_point(|segment| segment.base_offset() < start);
        let next = segments.partition_point(|segment| segment.base_offset() <= start);
        let restored = self.write_markers(plan, segments[next].base_offset())?;

        // This start may have rebuilt their indexes without the markers.
        segments[next..].iter().for_each(|segment| segment.distrust_aborted());
        let before = &segments[at - 1];
        before.publish(Published { end_offset: start, ..before.published() });
        segments.splice(at..next, [Arc::new(restored)]);
        self.publish_segments(segments);
        self.check_invariants();
        Ok(())
    }

    fn write_markers(&self, plan: &GapPlan, end_offset: Offset) -> Result<Segment> {
        let (disk, base_offset) = (self.disk(), plan.offsets.start);
        let path = |suffix| file_names::path(&self.directory, base_offset, suffix);
        let bytes: Vec<u8> = plan.markers.iter().flat_map(|marker| marker.bytes().to_vec()).collect();
        disk.open(&path(REBUILDING), Open::CreateIfMissing)?;
        disk.sync_dir(&self.directory)?;
        atomic_write(disk, &path(LOG), &bytes)?;

        let published = Published { end_offset, size: bytes.len() as u64 };
        let segment = Segment::open(disk, self.directory.clone(), base_offset, published)?;
        segment.truncate_indexes(disk, base_offset)?;
        let mut position = 0;
        for marker in &plan.markers {
            segment.index_batch(disk, &self.config, position, marker.header());
            position += marker.size_in_bytes() as u64;
        }
        plan.aborted.iter().try_for_each(|aborted| segment.index_aborted(disk, *aborted))?;
        segment.write_indexes(disk, true)?;
        segment.sync_indexes(disk)?;
        disk.sync_dir(&self.directory)?;
        disk.remove_file(&path(REBUILDING))?;
        Ok(segment)
    }
}
