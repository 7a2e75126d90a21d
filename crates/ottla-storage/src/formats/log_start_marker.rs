//! The empty file `log-start-<offset>`: the segments below that offset were deleted on purpose.
//!
//! It is renamed, durably, before segments go, and has the suffix `.deleting` until they are gone. Without the suffix,
//! an operator has put back any segment below it. Unlike `log-start-offset-checkpoint`, the renames take no disk space,
//! and the file stays with a directory that is moved by hand. Nothing is deleted because of it.
//!
//! The metadata log has none. Nor has a log that is brought in, such as one of Kafka, until a partition has opened it.

use std::path::Path;

use ottla_base::Offset;

use super::marker::Marker;
use super::survey::Survey;
use crate::disk::{Disk, Result, remove_if_there};

/// The offset in a marker's name.
pub(crate) fn offset_of(name: &str) -> Option<Offset> {
    match Marker::parse(name)? {
        Marker::LogStart(offset) | Marker::Deleting(offset) => Some(offset),
        _ => None,
    }
}

/// True for the name of a marker whose deletion is unfinished.
pub(crate) fn is_deleting(name: &str) -> bool {
    matches!(Marker::parse(name), Some(Marker::Deleting(_)))
}

/// Like [`move_to`], while segments below `offset` are still there.
pub(crate) fn begin_deletion(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<bool> {
    rename(disk, directory, &Marker::Deleting(offset).path(directory))
}

/// Notes that the segments below the marker are gone, durably so. A later sync of `directory` makes the note durable.
pub(crate) fn finish_deletion(disk: &dyn Disk, directory: &Path) -> Result<()> {
    let Some(offset) = Survey::read(disk, directory)?.deleting else { return Ok(()) };
    disk.rename(&Marker::Deleting(offset).path(directory), &Marker::LogStart(offset).path(directory))
}

/// Moves the marker, if the log has one, and returns true if it has. That is durable after the next sync of `directory`.
/// The removal of the segments below `offset` must be durable already.
pub(crate) fn move_to(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<bool> {
    rename(disk, directory, &Marker::LogStart(offset).path(directory))
}

/// Like [`move_to`], and creates the marker of a log that has none.
pub(crate) fn place_at(disk: &dyn Disk, directory: &Path, offset: Offset) -> Result<()> {
    if move_to(disk, directory, offset)? { Ok(()) } else { Marker::LogStart(offset).create(disk, directory) }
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
