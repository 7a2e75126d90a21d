//! The empty file `log-start-<offset>`: the segments below that offset were deleted on purpose.
//!
//! It is renamed, durably, before segments go, and has the suffix `.deleting` until they are gone. Without the suffix,
//! an operator has put back any segment below it. Unlike `log-start-offset-checkpoint`, the renames take no disk space,
//! and the file stays with a directory that is moved by hand. Nothing is deleted because of it.
//!
//! The metadata log has none. Nor has a log of Kafka or of an older version, until a partition has opened it.

use std::path::{Path, PathBuf};

use ottla_base::Offset;

use super::file_names;
use crate::disk::{Disk, Open, Result, remove_if_there};

const PREFIX: &str = "log-start-";
const DELETING: &str = ".deleting";

/// The offset in a marker's name.
pub(crate) fn offset_of(name: &str) -> Option<Offset> {
    let rest = name.strip_prefix(PREFIX)?;
    file_names::offset_of(rest, "").or_else(|| file_names::offset_of(rest, DELETING))
}

/// True for the name of a marker whose deletion is unfinished.
pub(crate) fn is_deleting(name: &str) -> bool {
    name.ends_with(DELETING) && offset_of(name).is_some()
}

/// Creates the marker. It is durable after the next sync of `directory`.
pub(crate) fn create(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<()> {
    disk.open(&path(directory, offset, ""), Open::CreateIfMissing).map(drop)
}

/// Like [`move_to`], while segments below `offset` are still there.
pub(crate) fn begin_deletion(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<bool> {
    rename(disk, directory, &path(directory, offset, DELETING))
}

/// Notes that the segments below the marker are gone, durably so. A later sync of `directory` makes the note durable.
pub(crate) fn finish_deletion(disk: &dyn Disk, directory: &Path) -> Result<()> {
    let unfinished = disk.list(directory)?.into_iter().rfind(|entry| is_deleting(&entry.name));
    let Some(offset) = unfinished.and_then(|entry| offset_of(&entry.name)) else { return Ok(()) };
    disk.rename(&path(directory, offset, DELETING), &path(directory, offset, ""))
}

/// Moves the marker, if the log has one, and returns true if it has. That is durable after the next sync of `directory`.
/// The removal of the segments below `offset` must be durable already.
pub(crate) fn move_to(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<bool> {
    rename(disk, directory, &path(directory, offset, ""))
}

fn rename(disk: &dyn Disk, directory: &Path, to: &Path) -> Result<bool> {
    let markers = disk.list(directory)?.into_iter().filter(|entry| offset_of(&entry.name).is_some());
    let mut found = Vec::from_iter(markers.map(|entry| directory.join(entry.name)));
    let Some(highest) = found.pop() else { return Ok(false) };

    // There are several if an operator has copied files back.
    found.iter().try_for_each(|lower| remove_if_there(disk, lower))?;
    if highest != to {
        disk.rename(&highest, to)?;
    }
    Ok(true)
}

fn path(directory: &Path, offset: Offset, suffix: &str) -> PathBuf {
    directory.join(format!("{PREFIX}{offset:020}{suffix}"))
}
