//! Segments that may be another log's: they differ from their fingerprint, or have filled a gap and have none.
//!
//! Their offsets count as lost. A replicated log fetches them again. Any other serves the records, but is not compacted until the
//! right file is back or an operator acknowledges the loss, because foreign records would replace older ones with the same keys.

use std::cmp::Ordering;
use std::sync::Arc;

use ottla_base::Offset;

use super::{Condition, Log, Redundancy};
use crate::error::Result;
use crate::formats::file_names::LOG;
use crate::formats::fingerprint::Fingerprints;
use crate::formats::loss_marker::{Loss, LossState};
use crate::segment::{Segment, segments_from};

impl Log {
    /// Marks the unverified segments, and records their losses durably.
    pub(super) fn find_unverified_segments(&mut self, redundancy: Redundancy) -> Result<()> {
        let (known, gaps, segments) = (self.current_fingerprints()?, self.final_gaps(), self.segments());
        for segment in segments_from(&segments, self.log_start_offset()) {
            let is_unverified = match known.of(segment.base_offset()) {
                [] => gaps.iter().any(|gap| segment.overlaps(gap) && segment.has_records_in(self.disk(), gap.clone())),
                _ => segment.contradicts(self.disk(), &known),
            };
            if is_unverified {
                self.report_unverified(segment, redundancy)?;
            }
        }
        Ok(())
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

    /// Lets other batches take the offsets from `end` on, except in the segments whose base offset `is_kept`.
    pub(super) fn void_fingerprints_from(&self, end: Offset, is_kept: impl Fn(Offset) -> bool) -> Result<()> {
        let segments = self.segments();
        let last = &segments_from(&segments, end)[0];
        let is_behind = |base_offset: Offset| match base_offset.cmp(&last.base_offset()) {
            Ordering::Less => false,
            Ordering::Equal => !last.has_records_in(self.disk(), base_offset..end),
            Ordering::Greater => true,
        };
        Ok(Fingerprints::void(self.disk(), &self.directory, |it| {
            is_behind(it.base_offset) && !is_kept(it.base_offset)
        })?)
    }

    /// Voids the fingerprints behind the log's end, except at the lost offsets that a sole replica will skip.
    pub(super) fn void_fingerprints_of_lost_end(&self, redundancy: Redundancy) -> Result<()> {
        self.void_fingerprints_from(self.log_end_offset(), |offset| {
            redundancy == Redundancy::None && self.losses.iter().any(|loss| loss.explains(&(offset..offset + 1)))
        })
    }

    /// Reads the fingerprints, after removing those that an older version may have outdated.
    fn current_fingerprints(&self) -> Result<Fingerprints> {
        let (disk, segments) = (self.disk(), self.segments());
        let known = Fingerprints::read(disk, &self.directory)?;
        if known.are_current {
            return Ok(known);
        }

        Fingerprints::void(disk, &self.directory, |known| {
            let segment =
                segments.binary_search_by_key(&known.base_offset, |it| it.base_offset()).map(|at| &segments[at]);
            segment.is_ok_and(|segment| segment.published().size > 0 && !segment.matches(disk, known))
        })?;
        Fingerprints::mark_as_current(disk, &self.directory);
        Ok(Fingerprints::read(disk, &self.directory)?)
    }

    fn report_unverified(&mut self, segment: &Arc<Segment>, redundancy: Redundancy) -> Result<()> {
        let end = self.end_of_batches(segment).unwrap_or(Offset::MAX).min(segment.published().end_offset);
        let offsets = segment.base_offset().max(self.log_start_offset())..end;
        if offsets.is_empty() {
            return Ok(());
        }
        let path = segment.path(LOG);
        tracing::error!(code = "segment-unverified", segment = %path.display(), "segment may be another log's");
        segment.set_unverified(true);

        if redundancy == Redundancy::Replicas {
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
