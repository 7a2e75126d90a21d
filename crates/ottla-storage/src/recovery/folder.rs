//! [`Folder`]: the segments and snapshots in a partition's folder. Reading it also removes files that a crash left behind.

use std::path::Path;

use ottla_base::Offset;

use crate::disk::{Disk, TEMPORARY_SUFFIX};
use crate::error::{Error, Result};
use crate::formats::file_names;
use crate::formats::file_names::{
    CLEANED, DELETED, LOG, OFFSET_INDEX, REBUILDING, SNAPSHOT, TIME_INDEX, TXN_INDEX, offset_of,
};

/// The files in a partition's folder, each list in ascending order.
pub(super) struct Folder {
    /// The base offsets of the segments.
    pub(super) segments: Vec<Offset>,
    /// The offsets of the producer snapshots.
    pub(super) snapshots: Vec<Offset>,
    /// True if it had segments that retention has marked for deletion.
    pub(super) has_deleted_segments: bool,
    /// True if it had an offset index before its first segment.
    pub(super) has_early_index: bool,
}

impl Folder {
    /// Lists the folder. Removes files that were marked for deletion, unfinished files, and indexes without a segment.
    ///
    /// Errors: `InvalidFile` if a segment's base offset is further from the one before it than a log can roll (32 bits), in which case
    /// nothing is removed; `Disk`.
    pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Result<Folder> {
        let entries = disk.list(directory)?;
        let of = |suffix| entries.iter().filter_map(move |entry| offset_of(&entry.name, suffix));
        let has_deleted_segments = entries.iter().any(|entry| entry.name.ends_with(DELETED));
        let has_early_index = of(OFFSET_INDEX).next().is_some_and(|index| Some(index) < of(LOG).next());
        let folder = Folder {
            segments: of(LOG).collect(),
            snapshots: of(SNAPSHOT).collect(),
            has_deleted_segments,
            has_early_index,
        };
        if let Some(pair) = folder.segments.windows(2).find(|pair| u32::try_from(pair[1] - pair[0]).is_err()) {
            let problem = format!("it cannot follow the segment at {}", pair[0]);
            return Err(Error::invalid_file(&file_names::path(directory, pair[1], LOG), problem));
        }
        for entry in &entries {
            let is_rubbish = [DELETED, CLEANED, TEMPORARY_SUFFIX].iter().any(|suffix| entry.name.ends_with(suffix));
            let is_orphan = [OFFSET_INDEX, TIME_INDEX, TXN_INDEX, REBUILDING]
                .iter()
                .filter_map(|suffix| offset_of(&entry.name, suffix))
                .any(|base_offset| folder.segments.binary_search(&base_offset).is_err());
            if !entry.is_dir && (is_rubbish || is_orphan) {
                disk.remove_file(&directory.join(&entry.name))?;
            }
        }
        Ok(folder)
    }
}
