//! Reading and writing producer snapshots, the files `<offset>.snapshot`. Their format is in [`crate::producers`].

use std::io::IoSlice;
use std::path::{Path, PathBuf};

use ottla_base::Offset;

use crate::disk::{self, Disk, Open, remove_if_there};
use crate::formats::file_names;
use crate::formats::file_names::SNAPSHOT;
use crate::producers::Producers;

/// Writes the state of the producers as of `offset` and returns the file's path. The snapshot is durable after the next flush that syncs
/// that file. An incomplete snapshot fails its CRC check, so an error never leaves a file that would be read as valid.
pub(crate) fn write(disk: &dyn Disk, directory: &Path, offset: Offset, producers: &Producers) -> disk::Result<PathBuf> {
    write_encoded(disk, directory, offset, &producers.to_snapshot())
}

/// Like [`write`], for the result of [`Producers::to_snapshot`].
pub(crate) fn write_encoded(disk: &dyn Disk, directory: &Path, offset: Offset, bytes: &[u8]) -> disk::Result<PathBuf> {
    let path = file_names::path(directory, offset, SNAPSHOT);
    let written = write_file(disk, &path, bytes);
    if written.is_err() {
        remove_if_there(disk, &path)?;
    }
    written.map(|()| path)
}

fn write_file(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> disk::Result<()> {
    let file = disk.open(path, Open::CreateIfMissing)?;
    // ext4 writes a truncated file when it is closed, and must later free its block. An append would wait for both.
    if file.len()? > 0 {
        file.set_len(0)?;
    }
    file.write_all_at(&[IoSlice::new(bytes)], 0)
}

/// Reads the state of the producers as of `offset`; `None` if the file is missing or incomplete.
pub(crate) fn read(disk: &dyn Disk, directory: &Path, offset: Offset) -> disk::Result<Option<Producers>> {
    let path = file_names::path(directory, offset, SNAPSHOT);
    let bytes = disk::read_file(disk, &path, u64::from(u32::MAX))?;
    Ok(bytes.and_then(|bytes| Producers::from_snapshot(&bytes)))
}

/// Like [`read`], for a caller that can do without the snapshot: `None` also if the disk has lost it.
pub(crate) fn read_unless_lost(disk: &dyn Disk, directory: &Path, offset: Offset) -> disk::Result<Option<Producers>> {
    match read(disk, directory, offset) {
        Err(error) if error.is_loss() => Ok(None),
        producers => producers,
    }
}

/// Makes the content of the snapshot at `offset` durable, if there is one. Its name becomes durable when the folder is synced.
pub(crate) fn sync(disk: &dyn Disk, directory: &Path, offset: Offset) -> disk::Result<()> {
    match disk.open(&file_names::path(directory, offset, SNAPSHOT), Open::Write) {
        Err(error) if error.is_not_found() => Ok(()),
        file => file?.sync_data(),
    }
}
