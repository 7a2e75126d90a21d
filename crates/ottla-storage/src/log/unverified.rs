//! Segments that may be another log's: they differ from their fingerprint, or have none and fill a gap or extend the log.
//!
//! Their offsets count as lost. A replicated log fetches them again. Any other serves the records, but is neither compacted nor
//! replicated until the right file is back or an operator acknowledges the loss: foreign records would replace those with the same keys.

use std::sync::Arc;

use ottla_base::{Offset, Timestamp};

use super::Log;
use crate::error::Result;
use crate::fate::facts::{Added, Unproven};
use crate::formats::file_names::LOG;
use crate::formats::fingerprint::Fingerprints;
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::marker::Marker;
use crate::formats::survey::Survey;
use crate::segment::{Segment, segments_from};
use crate::{EpochJump, SetAsideReason};

impl Log {
    /// True if a follower that fetches from `offset` on would copy records that may be another log's.
    pub fn has_unverified_records_from(&self, offset: Offset) -> bool {
        !self.losses.is_empty() && self.unverified_segments().iter().any(|it| it.published().end_offset > offset)
    }

    /// The segments that their fingerprints do not prove, or that contradict `jump`.
    pub(super) fn find_unproven(&self, survey: &Survey, jump: Option<EpochJump>) -> Vec<Unproven> {
        let gaps = self.final_gaps();
        let known = &survey.fingerprints;
        let mut found = Vec::new();
        for segment in segments_from(&self.segments(), self.log_start_offset()) {
            let is_unproven = if known.of(segment.base_offset()).iter().all(|it| self.is_outdated(it, known)) {
                gaps.iter().any(|gap| segment.overlaps(gap) && segment.has_records_in(self.disk(), gap.clone()))
            } else {
                known.are_current && segment.contradicts(self.disk(), known)
            };
            if is_unproven || jump.is_some_and(|jump| self.is_abandoned(segment, jump, &survey.former_losses)) {
                found.extend(self.unproven(segment, !is_unproven));
            }
        }
        found
    }

    /// See [`Added`]. A missing fingerprint proves something only if they are current.
    pub(super) fn find_added(&self, known: &Fingerprints) -> Option<Added> {
        let segments = self.segments();
        let flushed = segments.partition_point(|segment| segment.base_offset() < self.durable_offset()).max(1);
        if !known.are_current || segments[flushed..].iter().all(|it| it.published().size == 0) {
            return None;
        }

        let is_unknown = |it: &Segment| known.of(it.base_offset()).is_empty();
        let lacks_fingerprint =
            |it: &Segment| is_unknown(it) && it.has_records_in(self.disk(), it.base_offset()..Offset::MAX);
        let first = match (flushed - 1..segments.len()).find(|at| lacks_fingerprint(&segments[*at])) {
            Some(at) if at >= flushed => at,
            // Compaction may leave nothing but markers in an older segment.
            None if is_unknown(&self.active) && self.active.begins_with_unknown_marker(self.disk(), known) => {
                segments.len() - 1
            }
            _ => return None,
        };

        // The log's own markers before the first records may be durable, and nobody would write them again.
        let base_offset = segments[first].base_offset();
        let foreign_from = if segments[first].begins_with_unknown_marker(self.disk(), known) {
            Some(base_offset)
        } else {
            segments[first].first_records_in(self.disk(), base_offset..Offset::MAX).map(|it| it.base_offset)
        };
        let with_records = segments[first..].iter().filter(|it| lacks_fingerprint(it));
        let segments = with_records.filter_map(|segment| self.unproven(segment, false)).collect();
        Some(Added { base_offset, foreign_from, segments })
    }

    /// Moves the records from `offset` on to a `.cut` file, durably.
    pub(super) fn cut_unproven_end(&mut self, offset: Offset, now: Timestamp) -> Result<()> {
        tracing::warn!(
            code = "log-truncated",
            segment = %segments_from(&self.segments(), offset)[0].path(LOG).display(),
            "truncated a segment that was never flushed or is another log's; its records are in a .cut file"
        );
        let truncate = |log: &mut Log, reason| log.truncate_to(offset, reason, now).map(drop);
        self.preserving(offset, offset, SetAsideReason::Unverified, truncate).map(drop)
    }

    pub(super) fn unverified_segments(&self) -> Vec<Arc<Segment>> {
        self.segments().iter().filter(|segment| segment.is_unverified()).cloned().collect()
    }

    /// Makes the unverified segments the log's own. The next sync of the directory makes that durable.
    pub(super) fn accept_unverified_segments(&self) -> Result<()> {
        let disk = self.disk();
        let known = Survey::read(disk, &self.directory)?.fingerprints;
        for segment in self.unverified_segments() {
            for old in known.of(segment.base_offset()) {
                Marker::Fingerprint(*old).remove(disk, &self.directory)?;
            }
            segment.take_fingerprint(disk)?;
            segment.set_unverified(false);
        }
        Ok(())
    }

    /// Marks a segment as unverified, and records its loss in `state`, durably.
    pub(super) fn report_unverified(&mut self, unproven: &Unproven, state: LossState) -> Result<()> {
        let Unproven { base_offset, offsets, is_abandoned } = unproven.clone();
        let segment = segments_from(&self.segments(), base_offset)[0].clone();
        let path = segment.path(LOG);
        tracing::error!(code = "segment-unverified", segment = %path.display(), "segment may be another log's");
        segment.set_unverified(true);

        if state == LossState::Salvaged {
            let loss = Loss { offsets, state };
            loss.create(self.disk(), &self.directory)?;
            self.losses.retain(|known| *known != loss);
            self.losses.push(loss);
        } else {
            // The operator has accepted that the records were missing, but not these in their place.
            self.update_losses(|_, loss| Some(if loss.explains(&offsets) { state } else { loss.state }))?;
            self.add_loss(offsets, state)?;
        }
        self.disk().sync_dir(&self.directory)?;

        if is_abandoned {
            // It would end the loss once this run has replaced the note of the jump.
            Fingerprints::void(self.disk(), &self.directory, |it| it.base_offset == base_offset)?;
        }
        Ok(())
    }

    /// `None` if `segment` has no offsets above the log start.
    fn unproven(&self, segment: &Arc<Segment>, is_abandoned: bool) -> Option<Unproven> {
        let end = self.end_of_batches(segment).unwrap_or(Offset::MAX).min(segment.published().end_offset);
        let offsets = segment.base_offset().max(self.log_start_offset())..end;
        (!offsets.is_empty()).then_some(Unproven { base_offset: segment.base_offset(), offsets, is_abandoned })
    }
}
