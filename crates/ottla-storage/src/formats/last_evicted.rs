//! The empty file `evicted-<offset>-<crc>`: the batch that ended at that offset had this CRC when it was evicted.
//!
//! A copy of the disks may have put other records at the same offsets into the bucket. This tells which ones are the log's own.

use std::path::Path;

use ottla_base::Offset;

use super::file_names;
use crate::disk::{Disk, Open, Result, remove_if_there};

const PREFIX: &str = "evicted-";

/// Notes `crc` for `end`, durably. Earlier notes stay from `first` on, because a crash may take the log start back to there.
pub(crate) fn write(disk: &dyn Disk, directory: &Path, first: Offset, end: Offset, crc: u32) -> Result<()> {
    for entry in disk.list(directory)? {
        if parse(&entry.name).is_some_and(|(offset, _)| !(first..end).contains(&offset)) {
            remove_if_there(disk, &directory.join(entry.name))?;
        }
    }
    disk.open(&directory.join(format!("{PREFIX}{end:020}-{crc:08x}")), Open::CreateIfMissing)?;
    disk.sync_dir(directory)
}

/// The CRC that is noted for `end`.
pub(crate) fn read(disk: &dyn Disk, directory: &Path, end: Offset) -> Result<Option<u32>> {
    let mut notes = disk.list(directory)?.into_iter().filter_map(|entry| parse(&entry.name));
    Ok(notes.find(|(offset, _)| *offset == end).map(|(_, crc)| crc))
}

/// The offset and the CRC in the name of a note.
pub(crate) fn parse(name: &str) -> Option<(Offset, u32)> {
    let (offset, crc) = name.strip_prefix(PREFIX)?.split_once('-')?;
    Some((file_names::offset_of(offset, "")?, u32::from_str_radix(crc, 16).ok()?))
}
