//! Opens the segments of a folder, and rebuilds the indexes that are missing or damaged.
//!
//! An index that is half rebuilt looks sound, and one that lacks aborted transactions makes their records pass for committed. So an empty
//! file [`REBUILDING`] lies beside the segment meanwhile, and a start that finds it begins again. It stays if the rebuild meets corruption.

use std::sync::Arc;

use ottla_base::Offset;

use super::Recovery;
use super::folder::Folder;
use crate::disk::{Open, file_len, remove_if_there};
use crate::error::Result;
use crate::formats::file_names;
use crate::formats::file_names::{LOG, OFFSET_INDEX, REBUILDING, TIME_INDEX, TXN_INDEX};
use crate::index::{OFFSET_ENTRY_LEN, TIME_ENTRY_LEN};
use crate::log::epochs::LeaderEpochs;
use crate::segment::{Published, Segment, segments_from};

impl Recovery<'_> {
    /// Opens all segments of the folder, each up to the base offset of the next one, the last one up to the end of its file.
    pub(super) fn open_all(&self, folder: &Folder, was_clean: bool) -> Result<Vec<Arc<Segment>>> {
        let mut segments = Vec::with_capacity(folder.segments.len());
        for (at, base_offset) in folder.segments.iter().copied().enumerate() {
            let next = folder.segments.get(at + 1).copied();
            let segment = self.open_segment(base_offset, next.unwrap_or(base_offset))?;
            // A crash may lose indexes that no snapshot vouches for. The replay writes them again.
            let is_indexed =
                (was_clean && next.is_some()) || folder.snapshots.last().is_some_and(|last| *last > base_offset);
            let needs_rebuild = self.disk().entry(&segment.path(REBUILDING))?.is_some()
                || segment.has_damaged_txn_index(self.disk())?
                || (next.is_some() && segment.lists_foreign_marker())
                || (is_indexed && self.lacks_index(&segment)?);
            segments.push(Arc::new(segment));
            if needs_rebuild {
                self.rebuild_indexes(folder, &segments)?;
            }
        }
        Ok(segments)
    }

    /// Opens a segment. If the disk cannot read its `.txnindex`, that is given up for a rebuild.
    fn open_segment(&self, base_offset: Offset, end_offset: Offset) -> Result<Segment> {
        let path = |suffix| file_names::path(self.directory, base_offset, suffix);
        let size = file_len(self.disk(), &path(LOG))?.unwrap_or(0).min(u64::from(u32::MAX));
        let open = || Segment::open(self.disk(), self.directory.clone(), base_offset, Published { end_offset, size });
        match open() {
            Err(error) if error.is_loss() => {
                self.begin_rebuild(base_offset)?;
                remove_if_there(self.disk(), &path(TXN_INDEX))?;
                Ok(open()?)
            }
            opened => Ok(opened?),
        }
    }

    /// True if an index file is missing or its length is not a multiple of its entries' size. Source: Kafka `LogLoader.recoverSegment`,
    /// `OffsetIndex.sanityCheck`.
    fn lacks_index(&self, segment: &Segment) -> Result<bool> {
        for (suffix, entry_len) in [(OFFSET_INDEX, OFFSET_ENTRY_LEN), (TIME_INDEX, TIME_ENTRY_LEN)] {
            let len = file_len(self.disk(), &segment.path(suffix))?;
            if len.is_none_or(|len| len % entry_len as u64 != 0) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn begin_rebuild(&self, base_offset: Offset) -> Result<()> {
        self.disk().open(&file_names::path(self.directory, base_offset, REBUILDING), Open::CreateIfMissing)?;
        Ok(self.disk().sync_dir(self.directory)?)
    }

    /// Rebuilds the indexes of the last of `segments` from its batch headers. Transactions that were open at its start come from a
    /// snapshot, or from the headers of the segments since the newest one. Indexing stops at a damaged batch without an error; whoever
    /// reads that batch gets it.
    fn rebuild_indexes(&self, folder: &Folder, segments: &[Arc<Segment>]) -> Result<()> {
        let (segment, older) = segments.split_last().expect("a segment to index");
        tracing::warn!(
            code = "index-corrupt",
            segment = %segment.path(LOG).display(),
            "index is missing or corrupt; rebuilding it"
        );
        self.begin_rebuild(segment.base_offset())?;
        segment.truncate_indexes(self.disk(), segment.base_offset())?;
        let (from, epochs) = (segments[0].base_offset(), Some(LeaderEpochs::default()));
        let mut replay = self.start_replay(folder, segment.base_offset(), from, epochs)?;
        let mut is_complete = true;
        for older in segments_from(older, replay.snapshot_offset()) {
            is_complete &= replay.replay_segment(older, false, Offset::MAX)?.is_none();
        }
        if !is_complete {
            // The transactions that were open at its start are unknown, so its file gets no entry.
            segment.mark_aborted_incomplete(self.disk())?;
        }
        if replay.replay_segment(segment, true, Offset::MAX)?.is_some() {
            // Newer records may lie behind the damage, so retention must not trust the timestamps before it.
            segment.forget_largest_timestamp();
            segment.mark_aborted_incomplete(self.disk())?;
            is_complete = false;
        }

        segment.write_indexes(self.disk(), true)?;
        segment.sync_indexes(self.disk())?;
        self.disk().sync_dir(self.directory)?;
        if is_complete {
            // If a crash brings the file back, the next start only does this work again.
            self.disk().remove_file(&segment.path(REBUILDING))?;
        }
        Ok(())
    }
}
