//! The file `unconfirmed-start-<offset>`: only `log-start-offset-checkpoint` says that the log starts at that offset.
//!
//! A start with a higher offset removes it. Each change is durable after the next sync of the directory.

use std::io::IoSlice;
use std::path::Path;

use ottla_base::Offset;

use super::file_names::{self, LOG};
use crate::disk::{Disk, Open, Result, remove_if_there};

const PREFIX: &str = "unconfirmed-start-";

/// The offset in the name of such a file.
pub(crate) fn offset_of(name: &str) -> Option<Offset> {
    file_names::offset_of(name.strip_prefix(PREFIX)?, "")
}

/// Creates the file if a segment begins below `offset`, and returns true if one does.
pub(crate) fn create(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<bool> {
    let first = disk.list(directory)?.iter().find_map(|entry| file_names::offset_of(&entry.name, LOG));
    if first.is_none_or(|first| first >= offset) {
        return Ok(false);
    }
    let file = disk.open(&directory.join(format!("{PREFIX}{offset:020}")), Open::CreateIfMissing)?;
    // The content only protects the file from a cleanup of empty ones.
    match file.write_all_at(&[IoSlice::new(b"\n")], 0) {
        Err(error) if !error.is_no_space() => Err(error),
        _ => Ok(true),
    }
}

/// Removes all such files.
pub(crate) fn remove(disk: &dyn Disk, directory: &Path) -> Result<()> {
    let mut found = disk.list(directory)?.into_iter().filter(|entry| offset_of(&entry.name).is_some());
    found.try_for_each(|entry| remove_if_there(disk, &directory.join(entry.name)))
}
