//! The empty files `compacted-<first offset>-<end offset>-<bytes>-<records>`, one for each segment that compaction has written.

use std::ops::Range;
use std::path::Path;

use ottla_base::Offset;

use crate::disk::{self, Disk, Open, remove_if_there};

/// An empty file that exists once compaction has removed a tombstone or a transaction marker from the log.
pub(crate) const TOMBSTONES_EXPIRED: &str = "tombstones-expired";

const PREFIX: &str = "compacted-";

/// All that compaction has left of some offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompactionMarker {
    pub(crate) offsets: Range<Offset>,
    pub(crate) size: u64,
    /// Without control records.
    pub(crate) records: u64,
}

impl CompactionMarker {
    pub(crate) fn parse(name: &str) -> Option<CompactionMarker> {
        let [first, end, size, records] = Vec::from_iter(name.strip_prefix(PREFIX)?.split('-'))[..] else {
            return None;
        };
        let offsets = Offset(first.parse().ok()?)..Offset(end.parse().ok()?);
        Some(CompactionMarker { offsets, size: size.parse().ok()?, records: records.parse().ok()? })
    }

    pub(crate) fn list(disk: &dyn Disk, directory: &Path) -> disk::Result<Vec<CompactionMarker>> {
        Ok(disk.list(directory)?.iter().filter_map(|entry| CompactionMarker::parse(&entry.name)).collect())
    }

    /// Needs no sync: a segment without a marker is trusted.
    pub(crate) fn create(&self, disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
        disk.open(&directory.join(self.name()), Open::CreateIfMissing).map(drop)
    }

    /// Removes the markers whose offsets meet `is_void`, durably.
    pub(crate) fn remove(
        disk: &dyn Disk,
        directory: &Path,
        is_void: impl Fn(&Range<Offset>) -> bool,
    ) -> disk::Result<()> {
        let mut void = CompactionMarker::list(disk, directory)?;
        void.retain(|marker| is_void(&marker.offsets));
        void.iter().try_for_each(|marker| remove_if_there(disk, &directory.join(marker.name())))?;
        if void.is_empty() { Ok(()) } else { disk.sync_dir(directory) }
    }

    fn name(&self) -> String {
        format!("{PREFIX}{}-{}-{}-{}", self.offsets.start, self.offsets.end, self.size, self.records)
    }
}
