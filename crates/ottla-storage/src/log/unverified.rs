//! Segments that may be another log's: they differ from their fingerprint, or have none and fill a gap or extend the log.
//!
//! Their offsets count as lost. A replicated log fetches them again. Any other serves the records, but is neither compacted nor
//! replicated until the right file is back or an operator acknowledges the loss: foreign records would replace those with the same keys.

use std::sync::Arc;

use ottla_base::{Offset, Timestamp};

use super::{Condition, Log, LogHistory, Redundancy};
use crate::SetAsideReason;
use crate::error::Result;
use crate::formats::file_names::LOG;
use crate::formats::fingerprint::Fingerprints;
use crate::formats::loss_marker::{Loss, LossState};
use crate::segment::{Segment, segments_from};

impl Log {
    /// True if a follower that fetches from `offset` on would copy records that may be another log's.
    pub fn has_unverified_records_from(&self, offset: Offset) -> bool {
        !self.losses.is_empty() && self.unverified_segments().iter().any(|it| it.published().end_offset > offset)
    }

    /// Marks the unverified segments, and records their losses durably.
    pub(super) fn find_unverified_segments(&mut self, redundancy: Redundancy) -> Result<()> {
        let (known, gaps, segments) = (self.read_true_fingerprints()?, self.final_gaps(), self.segments());
        for segment in segments_from(&segments, self.log_start_offset()) {
            let is_unverified = match known.of(segment.base_offset()) {
                [] => gaps.iter().any(|gap| segment.overlaps(gap) && segment.has_records_in(self.disk(), gap.clone())),
                _ => segment.contradicts(self.disk(), &known),
            };
            if is_unverified {
                self.report_unverified(segment, redundancy)?;
            }
        }
        if known.are_current { Ok(()) } else { self.make_fingerprints_current() }
    }

    /// Deals with the segments above the recovery point that lack a fingerprint, although the one before has its own. Either
    /// somebody has added them, or a power failure has interrupted the flush of their first batches, so that none was durable.
    pub(super) fn check_added_segments(&mut self, history: LogHistory, now: Timestamp) -> Result<()> {
        let segments = self.segments();
        let flushed = segments.partition_point(|segment| segment.base_offset() < self.durable_offset()).max(1);
        if segments[flushed..].iter().all(|it| it.published().size == 0) || history.has_lost_recovery_point {
            return Ok(());
        }

        let known = Fingerprints::read(self.disk(), &self.directory)?;
        let lacks_fingerprint = |it: &Segment| {
            known.of(it.base_offset()).is_empty() && it.has_records_in(self.disk(), it.base_offset()..Offset::MAX)
        };
        // Compaction may leave nothing but markers in an older segment.
        let has_only_unknown_markers = |it: &Segment| {
            !history.was_clean
                && known.of(it.base_offset()).is_empty()
                && it.begins_with_unknown_marker(self.disk(), &known)
        };
        let first = (flushed - 1..segments.len())
            .find(|at| lacks_fingerprint(&segments[*at]))
            .or(Some(segments.len() - 1).filter(|last| has_only_unknown_markers(&segments[*last])));
        let Some(first) = first.filter(|first| *first >= flushed && known.are_current) else { return Ok(()) };

        let mut start = segments[first].base_offset();
        let known_ends = [history.durable_offset, history.high_watermark, self.flush_markers.highest()];
        let mut known_ends = self.losses.iter().map(|loss| loss.offsets.end).chain(known_ends);
        if known_ends.any(|end| end > start) || self.log_start_offset() > start {
            // The log has had these offsets.
            return Ok(());
        }
        if history.was_clean {
            let added = Vec::from_iter(segments[first..].iter().filter(|it| lacks_fingerprint(it)));
            return added.into_iter().try_for_each(|segment| self.report_unverified(segment, history.redundancy));
        }

        // The log's own markers before the first records may be durable, and nobody would write them again.
        if !segments[first].begins_with_unknown_marker(self.disk(), &known) {
            let Some(records) = segments[first].first_records_in(self.disk(), start..Offset::MAX) else {
                return Ok(());
            };
            start = records.base_offset;
        }
        tracing::warn!(
            code = "log-truncated",
            segment = %segments[first].path(LOG).display(),
            "truncated a segment that was never flushed or is another log's; its records are in a .cut file"
        );
        self.mark(Condition::Suspect)?;
        let truncate = |log: &mut Log, reason| log.truncate_to(start, reason, now).map(drop);
        self.preserving(start, start, SetAsideReason::Unverified, truncate).map(drop)
    }

    pub(super) fn unverified_segments(&self) -> Vec<Arc<Segment>> {
        self.segments().iter().filter(|segment| segment.is_unverified()).cloned().collect()
    }

    /// Makes the unverified segments the log's own. The next sync of the directory makes that durable.
    pub(super) fn accept_unverified_segments(&self) -> Result<()> {
        let (disk, known) = (self.disk(), Fingerprints::read(self.disk(), &self.directory)?);
        for segment in self.unverified_segments() {
            known.of(segment.base_offset()).iter().try_for_each(|old| old.remove(disk, &self.directory))?;
            segment.take_fingerprint(disk)?;
            segment.set_unverified(false);
        }
        Ok(())
    }

    pub(super) fn report_unverified(&mut self, segment: &Arc<Segment>, redundancy: Redundancy) -> Result<()> {
        let end = self.end_of_batches(segment).unwrap_or(Offset::MAX).min(segment.published().end_offset);
        let offsets = segment.base_offset().max(self.log_start_offset())..end;
        if offsets.is_empty() {
            return Ok(());
        }
        let path = segment.path(LOG);
        tracing::error!(code = "segment-unverified", segment = %path.display(), "segment may be another log's");
        segment.set_unverified(true);

        if redundancy == Redundancy::Replicas && !self.is_in_reported_gap(offsets.start) {
            self.mark(Condition::Lacking)?;
            let loss = Loss { offsets, state: LossState::Salvaged };
            loss.create(self.disk(), &self.directory)?;
            self.losses.retain(|known| *known != loss);
            self.losses.push(loss);
        } else {
            // The operator has accepted that the records were missing, but not these in their place.
            self.update_losses(|_, loss| Some(if loss.explains(&offsets) { LossState::Gap } else { loss.state }))?;
            self.add_loss(offsets, LossState::Gap)?;
        }
        Ok(self.disk().sync_dir(&self.directory)?)
    }
}
