//! The empty file `unfinished-<offset>` in the copy of a move: its original had reached that offset when the move began.
//!
//! It goes before the copy takes the original's place. Each change is durable after the next sync of the directory.

use std::path::Path;

use ottla_base::Offset;

use crate::disk::{Disk, Open, Result};

const PREFIX: &str = "unfinished-";

/// The offset in the name of such a file.
pub(crate) fn offset_of(name: &str) -> Option<Offset> {
    name.strip_prefix(PREFIX)?.parse().ok().map(Offset)
}

pub(crate) fn create(disk: &dyn Disk, directory: &Path, original_end: Offset) -> Result<()> {
    disk.open(&directory.join(format!("{PREFIX}{original_end}")), Open::CreateIfMissing).map(drop)
}

/// The end of the original; `None` if `directory` is no unfinished copy.
pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Offset>> {
    Ok(disk.list(directory)?.iter().find_map(|entry| offset_of(&entry.name)))
}

pub(crate) fn remove(disk: &dyn Disk, directory: &Path) -> Result<()> {
    let mut found = disk.list(directory)?.into_iter().filter(|entry| offset_of(&entry.name).is_some());
    found.try_for_each(|entry| disk.remove_file(&directory.join(entry.name)))
}
