//! The empty file `log-start-<offset>`: the segments below that offset were deleted on purpose.
//!
//! It is renamed, durably, before segments go. Unlike `log-start-offset-checkpoint`, that takes no disk space, and the
//! file stays with a directory that is moved by hand. It only explains missing files: nothing is deleted because of it.
//!
//! The metadata log has none. Nor has a log of Kafka or of an older version, until a partition has opened it.

use std::path::{Path, PathBuf};

use ottla_base::Offset;

use super::file_names;
use crate::disk::{Disk, Open, Result, remove_if_there};

const PREFIX: &str = "log-start-";

/// The offset in a marker's name.
pub(crate) fn offset_of(name: &str) -> Option<Offset> {
    file_names::offset_of(name.strip_prefix(PREFIX)?, "")
}

/// Creates the marker. It is durable after the next sync of `directory`.
pub(crate) fn create(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<()> {
    disk.open(&path(directory, offset), Open::CreateIfMissing).map(drop)
}

/// Moves the marker, if the log has one, and returns true if it has. That is durable after the next sync of `directory`.
pub(crate) fn move_to(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<bool> {
    let mut found: Vec<_> = disk.list(directory)?.iter().filter_map(|entry| offset_of(&entry.name)).collect();
    let Some(highest) = found.pop() else { return Ok(false) };
    // There are several if an operator has copied files back.
    found.into_iter().try_for_each(|lower| remove_if_there(disk, &path(directory, lower)))?;
    if highest != offset {
        disk.rename(&path(directory, highest), &path(directory, offset))?;
    }
    Ok(true)
}

fn path(directory: &Path, offset: Offset) -> PathBuf {
    directory.join(format!("{PREFIX}{offset:020}"))
}
