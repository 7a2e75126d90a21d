//! `.cut` files: bytes from the end of a log that were not known to be acknowledged when they were truncated.
//!
//! Crashes and leader changes leave such bytes all the time, so nobody is alarmed. They are kept because a replica
//! learns of an acknowledgement only later, and they expire with the records that took their offsets.

use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_base::Offset;

use crate::disk::file_copy::append_to_file;
use crate::disk::{self, Disk, File, remove_if_there};
use crate::formats::file_names::{self, CUT};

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

/// Removes the files that began below `offset`.
pub(crate) fn remove_below(disk: &dyn Disk, directory: &Path, offset: Offset) -> disk::Result<()> {
    for entry in disk.list(directory)? {
        if file_names::offset_of(&entry.name, CUT).is_some_and(|at| at < offset) {
            remove_if_there(disk, &directory.join(entry.name))?;
        }
    }
    Ok(())
}
