//! `.cut` files: bytes from the end of a log that were not known to be acknowledged when they were truncated.
//!
//! Crashes and leader changes leave such bytes all the time, so nobody is alarmed. They are kept because a replica
//! learns of an acknowledgement only later, and they expire with the records that took their offsets.

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::{Entropy, Offset, TopicPartition};

use crate::directory::stray_listing;
use crate::disk::file_copy::append_to_file;
use crate::disk::{self, Disk, File, Open, ensure_dir, remove_if_there};
use crate::formats::batch_search::find_whole_batch;
use crate::formats::file_names::{self, CUT};
use crate::{LogDirectory, PartitionFolder};

/// Saves `range` of `file`, which began at offset `at` of the log in `directory`, durably. Bytes of an earlier
/// truncation at that offset stay before them.
pub(crate) fn save(
    disk: &dyn Disk,
    directory: &Path,
    at: Offset,
    file: &dyn File,
    range: Range<u64>,
) -> disk::Result<PathBuf> {
    let path = file_names::path(directory, at, CUT);
    append_to_file(disk, file, range, &path)?;
    disk.sync_dir(directory)?;
    Ok(path)
}

/// Copies the files of the log in `from` to the log in `to`, durably.
pub(crate) fn copy_all(disk: &dyn Disk, from: &Path, to: &Path) -> disk::Result<()> {
    for entry in disk.list(from)? {
        if let Some(at) = file_names::offset_of(&entry.name, CUT) {
            let file = disk.open(&from.join(entry.name), Open::Read)?;
            save(disk, to, at, &*file, 0..file.len()?)?;
        }
    }
    Ok(())
}

impl LogDirectory {
    /// Copies the files of a replica that leaves this broker to a stray directory, durably, if they have an intact
    /// batch. The new replica gets only the log.
    pub fn keep_cut_files(&self, partition: &TopicPartition, entropy: &dyn Entropy) -> crate::Result<()> {
        let disk = &**self.disk();
        let directory = self.partition_path(partition);
        if have_intact_batch(disk, &directory)? {
            let stray = self.path().join(PartitionFolder::stray_name(partition, entropy));
            ensure_dir(disk, &stray)?;
            copy_all(disk, &directory, &stray)?;
        }
        Ok(())
    }
}

/// True if one of the files in `directory` has an intact batch.
pub(super) fn have_intact_batch(disk: &dyn Disk, directory: &Path) -> crate::Result<bool> {
    for path in stray_listing::files(disk, directory)?.iter().filter(|path| stray_listing::is_cut_file(path)) {
        let file = disk.open(path, Open::Read)?;
        let at = stray_listing::base_offset(path).unwrap_or_default();
        if find_whole_batch(&*file, 0..file.len()?, at)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes the files that began below `offset`.
pub(crate) fn remove_below(disk: &dyn Disk, directory: &Path, offset: Offset) -> disk::Result<()> {
    for entry in disk.list(directory)? {
        if file_names::offset_of(&entry.name, CUT).is_some_and(|at| at < offset) {
            remove_if_there(disk, &directory.join(entry.name))?;
        }
    }
    Ok(())
}
