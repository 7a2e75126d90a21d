//! Checks that each segment ends where the next one begins. Consumers would silently skip a gap, and get the records of
//! another log at an overlap, as after a directory was copied over an older copy of itself.

use std::sync::Arc;

use ottla_base::Offset;

use super::Recovery;
use super::replay::is_in_order;
use crate::error::Result;
use crate::formats::batch_walk::{BatchWalk, LOOKUP_CHUNK};
use crate::recovery::report::RecoveryReport;
use crate::segment::Segment;

impl Recovery<'_> {
    /// Adds the gaps and the covered segments to `report`. A segment that cannot be read does not stop the others.
    pub(super) fn check_boundaries(
        &self,
        segments: &[Arc<Segment>],
        recovery_point: Offset,
        report: &mut RecoveryReport,
    ) {
        let mut overlaps = Vec::new();
        for (at, pair) in segments.windows(2).enumerate() {
            let (segment, next) = (&pair[0], pair[1].base_offset());
            match self.find_end_offset(segment).or_else(|_| self.find_end_offset(segment)) {
                Ok(end) if end < next => report.missing.push(end..next),
                Ok(end) if end > next => overlaps.push((at, end)),
                Ok(_) => {}
                Err(error) => tracing::error!(code = "disk-read-failed", %error, "failed to read the end of a segment"),
            }
        }

        let lost_end =
            segments.last().map(|last| last.published().end_offset..recovery_point).filter(|_| report.ends_early);
        for (at, end) in overlaps {
            let segment = &segments[at];
            let later = Vec::from_iter(segments[at + 1..].iter().map(|it| it.base_offset()));
            let has_successor = later.contains(&end);
            let fills_gap = report.missing.iter().any(|gap| segment.base_offset() < gap.start && gap.end <= end);
            let ends_in_gap = report.missing.iter().chain(&lost_end).any(|gap| gap.start < end && end <= gap.end);

            // No CRC covers a base offset, so a flipped bit looks like an overlap too. That is left to a repair.
            let is_real =
                (has_successor && fills_gap) || ends_in_gap || self.has_every_offset(segment).unwrap_or(false);
            if !is_real || report.covered.contains(&segment.base_offset()) {
                continue;
            }
            let is_last = !has_successor && segment.base_offset() < recovery_point && recovery_point <= end;
            report.covered.extend(later.into_iter().filter(|base_offset| is_last || *base_offset < end));
        }
    }

    /// The offset after the last batch that can be read.
    pub(super) fn find_end_offset(&self, segment: &Arc<Segment>) -> Result<Offset> {
        let file = segment.file(self.disk(), &self.environment.segment_cache)?;
        let mut walk = segment.walk_before(self.disk(), &file, Offset::MAX, LOOKUP_CHUNK)?;
        let mut end = segment.base_offset();
        while let Some(Ok(found)) = walk.next()?
            && is_in_order(segment, &found.header, end)
        {
            end = found.header.next_offset();
        }
        Ok(end)
    }

    /// True if the batches are intact, and skip no offset from the segment's base offset on.
    fn has_every_offset(&self, segment: &Arc<Segment>) -> Result<bool> {
        let file = segment.file(self.disk(), &self.environment.segment_cache)?;
        let mut walk = BatchWalk::new(file, 0, segment.published().size, LOOKUP_CHUNK);
        let mut end = segment.base_offset();
        while let Some(found) = walk.next()? {
            let Ok(found) = found else { return Ok(false) };
            if found.header.base_offset != end || !walk.has_valid_crc(&found)? {
                return Ok(false);
            }
            end = found.header.next_offset();
        }
        Ok(true)
    }
}
