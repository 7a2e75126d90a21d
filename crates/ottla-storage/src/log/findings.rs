//! Reads what the table of `fate/` needs to know about the files of a log. Nothing here changes one.

use std::sync::Arc;

use ottla_base::Offset;

use super::Log;
use crate::RecoveryReport;
use crate::error::Result;
use crate::fate::facts::{Findings, LogHistory, Misplaced};
use crate::formats::batch_walk::{BatchWalk, SCAN_CHUNK};
use crate::formats::file_names::LOG;
use crate::formats::marker::CompactionMarker;
use crate::formats::survey::Survey;
use crate::segment::{Published, Segment};

impl Log {
    /// `survey` and `recovered` are from the opening of this log.
    pub(super) fn examine(
        &self,
        survey: &Survey,
        recovered: &RecoveryReport,
        history: &LogHistory,
    ) -> Result<Findings> {
        let flushed_end = survey.flushed.iter().max().copied();
        let is_compacted_by_us = self.journaling.has_marker() || self.compacted.first_dirty > Offset::ZERO;
        Ok(Findings {
            is_created: recovered.created,
            head: survey.head(),
            first_segment: self.segments()[0].base_offset(),
            offsets: self.log_start_offset()..self.log_end_offset(),
            latest_epoch: self.latest_epoch(),
            named_end: survey.named_end(),
            // An operator may have given the copy of an unfinished move the partition's name.
            marked_end: flushed_end.max(survey.original_end).unwrap_or_default(),
            closed: survey.closed,
            looks_closed: self.snapshot_offset == self.log_end_offset() && survey.original_end.is_none(),
            may_be_compacted_by_kafka: self.config.compaction.is_some() && !is_compacted_by_us,
            gaps: recovered.missing.clone(),
            unreadable: self.unreadable_end(),
            has_intact_cut: recovered.cut.as_ref().is_some_and(|cut| cut.suspect),
            losses: self.losses.clone(),
            misplaced: self.find_misplaced(survey, recovered, history)?,
            unproven: self.find_unproven(survey, history.epoch_jump),
            added: self.find_added(&survey.fingerprints),
        })
    }

    fn find_misplaced(
        &self,
        survey: &Survey,
        recovered: &RecoveryReport,
        history: &LogHistory,
    ) -> Result<Vec<(Misplaced, Offset)>> {
        let mut found = Vec::from_iter(self.find_overlapped_markers().map(|at| (Misplaced::RestoredMarkers, at)));
        let last = self.active.base_offset();
        let end = self.log_end_offset();
        if last < end.min(survey.deleted_end(history.was_clean).unwrap_or_default())
            && end == self.log_start_offset()
            && self.file_offsets(LOG)?.last() == Some(&last)
        {
            found.push((Misplaced::DeletedLast, last));
        }

        let segments = self.segments();
        let deleted = segments.iter().filter(|it| it.base_offset() < last && self.was_deleted(it, survey));
        found.extend(deleted.map(|segment| (Misplaced::Deleted, segment.base_offset())));

        if segments.iter().any(|it| recovered.covered.contains(&it.base_offset()) && it.published().size > 0) {
            found.extend(recovered.covered.iter().map(|base_offset| (Misplaced::Overlapping, *base_offset)));
        }

        // Older segments do no harm while their tombstones and abort markers are there.
        if survey.have_tombstones_expired {
            for marker in survey.compacted.iter().filter(|marker| marker.offsets.end <= last) {
                found.extend(self.segments_older_than(marker)?.into_iter().map(|at| (Misplaced::Outdated, at)));
            }
        }
        Ok(found)
    }

    /// True if `segment` was put back below the log start: from a backup after a mistaken deletion, or into a gap whose age a
    /// deletion by time could not see.
    fn was_deleted(&self, segment: &Segment, survey: &Survey) -> bool {
        let base_offset = segment.base_offset();
        let Published { end_offset, size } = segment.published();
        let is_below_marker = size > 0 && Some(base_offset) < survey.log_start();
        let was_missing = || self.is_in_reported_gap(base_offset) && self.has_original_batch_at(base_offset);
        end_offset <= self.log_start_offset() && (is_below_marker || was_missing())
    }

    /// A salvage, or a compaction that has left no marker, also changes a segment, but adds no record and fills no gap.
    fn segments_older_than(&self, marker: &CompactionMarker) -> Result<Vec<Offset>> {
        let mut changed = Vec::new();
        let mut records = 0;
        for segment in self.segments().iter() {
            if marker.offsets.contains(&segment.base_offset()) && segment.published().size != marker.size {
                let count = self.count_records(segment, marker.offsets.end)?;
                changed.extend((count > 0).then_some(segment.base_offset()));
                records += count;
            }
        }

        changed.retain(|base_offset| records > marker.records || self.is_in_reported_gap(*base_offset));
        Ok(changed)
    }

    /// The intact records of `segment` below `end`, without control records.
    fn count_records(&self, segment: &Arc<Segment>, end: Offset) -> Result<u64> {
        let file = segment.file(self.disk(), &self.environment.segment_cache)?;
        let mut walk = BatchWalk::new(file, 0, segment.published().size, SCAN_CHUNK);
        let mut records = 0;
        while let Some(Ok(found)) = walk.next()?
            && found.header.base_offset < end
            && walk.has_valid_crc(&found)?
        {
            if !found.header.attributes.is_control() {
                records += u64::from(found.header.record_count.unsigned_abs());
            }
        }
        Ok(records)
    }
}
