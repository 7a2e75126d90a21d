//! [`Folder`]: the segments and snapshots in a partition's folder. Reading it also removes files that a crash left behind.

use std::path::Path;

use ottla_base::Offset;

use crate::disk::{Disk, TEMPORARY_SUFFIX, file_len, remove_if_there};
use crate::error::{Error, Result};
use crate::formats::file_names;
use crate::formats::file_names::{
    CLEANED, DELETED, LOG, OF_SEGMENT, OFFSET_INDEX, REBUILDING, SNAPSHOT, TIME_INDEX, TXN_INDEX, offset_of,
};
use crate::formats::log_start_marker;
use crate::formats::loss_marker::Loss;
use crate::formats::{fingerprint, own_files, unconfirmed_start};
use crate::log::Head;
use crate::log::flush_marker::FlushMarkers;

/// The files in a partition's folder, each list in ascending order.
pub(super) struct Folder {
    /// The base offsets of the segments.
    pub(super) segments: Vec<Offset>,
    /// The offsets of the producer snapshots.
    pub(super) snapshots: Vec<Offset>,
    pub(super) head: Head,
    /// True if the marker shows a deletion that a crash has interrupted.
    pub(super) is_deleting: bool,
    pub(super) losses: Vec<Loss>,
    unconfirmed_starts: Vec<Offset>,
}

impl Folder {
    /// Lists the folder. Removes files that were marked for deletion, unfinished files, and indexes without a segment.
    ///
    /// Errors: `InvalidFile` if a segment's base offset is further from the one before it than a log can roll (32 bits), in which case
    /// nothing is removed; `Disk`.
    pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Result<Folder> {
        let entries = disk.list(directory)?;
        let of = |suffix| entries.iter().filter_map(move |entry| offset_of(&entry.name, suffix));
        let was_deleting = entries.iter().any(|entry| entry.name.ends_with(DELETED));
        let has_early_index = of(OFFSET_INDEX).next().is_some_and(|index| Some(index) < of(LOG).next());
        let marker = entries.iter().filter_map(|entry| log_start_marker::offset_of(&entry.name)).max();
        let folder = Folder {
            segments: of(LOG).collect(),
            snapshots: of(SNAPSHOT).collect(),
            head: marker.map_or(Head::Unmarked { was_deleting, has_early_index }, Head::Marked),
            is_deleting: entries.iter().any(|entry| log_start_marker::is_deleting(&entry.name)),
            losses: entries.iter().filter_map(|entry| Loss::parse(&entry.name)).collect(),
            unconfirmed_starts: entries.iter().filter_map(|it| unconfirmed_start::offset_of(&it.name)).collect(),
        };
        if let Some(pair) = folder.segments.windows(2).find(|pair| u32::try_from(pair[1] - pair[0]).is_err()) {
            let problem = format!("it cannot follow the segment at {}", pair[0]);
            return Err(Error::invalid_file(&file_names::path(directory, pair[1], LOG), problem));
        }
        for entry in &entries {
            let is_rubbish = [DELETED, CLEANED, TEMPORARY_SUFFIX].iter().any(|suffix| entry.name.ends_with(suffix))
                && own_files::is_of_partition(&entry.name)
                && entry.name != fingerprint::CURRENT
                && FlushMarkers::parse(&entry.name).is_none();
            let is_orphan = [OFFSET_INDEX, TIME_INDEX, TXN_INDEX, REBUILDING]
                .iter()
                .filter_map(|suffix| offset_of(&entry.name, suffix))
                .any(|base_offset| folder.segments.binary_search(&base_offset).is_err());
            // `Log::correct_gaps` needs the aborted transactions of a partition's lost segment.
            let is_needed = marker.is_some()
                && folder.segments.first().is_some_and(|first| offset_of(&entry.name, TXN_INDEX) > Some(*first));
            if !entry.is_dir
                && (is_rubbish || is_orphan)
                && !is_needed
                && !folder.is_parked(disk, directory, &entry.name)?
            {
                disk.remove_file(&directory.join(&entry.name))?;
            }
        }
        Ok(folder)
    }

    /// True if somebody has renamed a segment to `name`. A log's own leftover is below its marker, or a part of another file.
    fn is_parked(&self, disk: &dyn Disk, directory: &Path, name: &str) -> Result<bool> {
        let base_offset = offset_of(name.strip_suffix(DELETED).unwrap_or_default(), LOG).or(offset_of(name, CLEANED));
        let (Some(base_offset), Head::Marked(first)) = (base_offset, self.head) else { return Ok(false) };
        if base_offset < first {
            return Ok(false);
        }

        let segment_len = file_len(disk, &file_names::path(directory, base_offset, LOG))?.unwrap_or(0);
        Ok(file_len(disk, &directory.join(name))? > Some(segment_len))
    }

    /// Removes the empty segments that stand in for lost ones and are not needed. An operator may have put back a file
    /// that begins before such a segment, and that would seem to end there.
    pub(super) fn remove_stand_ins(&mut self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        for at in (1..self.segments.len().saturating_sub(1)).rev() {
            let base_offset = self.segments[at];
            let path = |suffix| file_names::path(directory, base_offset, suffix);
            if self.losses.iter().any(|loss| loss.offsets.contains(&base_offset))
                && i32::try_from(self.segments[at + 1] - self.segments[at - 1]).is_ok()
                && file_len(disk, &path(LOG))? == Some(0)
            {
                OF_SEGMENT.into_iter().try_for_each(|suffix| remove_if_there(disk, &path(suffix)))?;
                self.segments.remove(at);
            }
        }
        Ok(())
    }

    /// True if the checkpointed `log_start` may be another log's. Otherwise removes the marks of earlier ones.
    pub(super) fn settle_unconfirmed_start(
        &self,
        disk: &dyn Disk,
        directory: &Path,
        log_start: Offset,
    ) -> Result<bool> {
        // A log start offset beyond the log's end was lowered to that end.
        let is_unconfirmed = self.unconfirmed_starts.last().is_some_and(|marked| *marked >= log_start)
            && self.segments.first().is_some_and(|first| *first < log_start);
        if !is_unconfirmed && !self.unconfirmed_starts.is_empty() {
            unconfirmed_start::remove(disk, directory)?;
        }
        Ok(is_unconfirmed)
    }

    /// True if a segment that ends at `end` may be followed by one at `next`. The records below `log_start` do not count.
    pub(super) fn may_follow(&self, end: Offset, next: Offset, log_start: Offset) -> bool {
        end == next || (end < next && self.losses.iter().any(|loss| loss.explains(&(end.max(log_start)..next))))
    }
}
