//! Sets aside segments that an operator has copied in from before a compaction.
//!
//! Once their tombstones and abort markers have expired, they would bring deleted keys back, and their aborted records would count
//! as committed and replace the real values.

use std::sync::Arc;

use ottla_base::Offset;

use super::Log;
use crate::SetAsideReason;
use crate::error::Result;
use crate::formats::compaction_marker::{CompactionMarker, TOMBSTONES_EXPIRED};
use crate::formats::file_names::LOG;
use crate::segment::Segment;
use crate::segment::batch_walk::{BatchWalk, SCAN_CHUNK};

impl Log {
    /// Returns true if there were any. The next opening finds their offsets missing.
    pub(super) fn set_outdated_segments_aside(&self) -> Result<bool> {
        self.remove_compaction_markers_above(self.active.base_offset())?;
        if self.disk().entry(&self.directory.join(TOMBSTONES_EXPIRED))?.is_none() {
            return Ok(false);
        }

        let markers = CompactionMarker::list(self.disk(), &self.directory)?;
        let outdated = Vec::from_iter(markers.iter().flat_map(|marker| self.segments_older_than(marker)));
        let Some(aside) = self.set_segments_aside(&outdated, SetAsideReason::Outdated)? else { return Ok(false) };
        let path = aside.path().display();
        tracing::error!(code = "records-set-aside", %path, "set aside segments from before a compaction");

        outdated.iter().try_for_each(|segment| self.disk().remove_file(&segment.path(LOG)))?;
        self.disk().sync_dir(&self.directory)?;
        Ok(true)
    }

    /// Lets the offsets from `offset` on be fetched from a replica that has compacted less.
    pub(super) fn remove_compaction_markers_above(&self, offset: Offset) -> Result<()> {
        Ok(CompactionMarker::remove(self.disk(), &self.directory, |offsets| offsets.end > offset)?)
    }

    /// A salvage, or a compaction by an older version, also changes a segment, but adds no record and fills no gap.
    fn segments_older_than(&self, marker: &CompactionMarker) -> Vec<Arc<Segment>> {
        let segments = self.segments();
        let changed = segments
            .iter()
            .filter(|it| marker.offsets.contains(&it.base_offset()) && it.published().size != marker.size);
        let counted = changed.map(|it| (it.clone(), self.count_records(it, marker.offsets.end).unwrap_or(0)));
        let counted = Vec::from_iter(counted.filter(|(_, records)| *records > 0));

        let has_grown = counted.iter().map(|(_, records)| records).sum::<u64>() > marker.records;
        let segments = counted.into_iter().map(|(segment, _)| segment);
        segments.filter(|it| has_grown || self.is_in_reported_gap(it.base_offset())).collect()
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
