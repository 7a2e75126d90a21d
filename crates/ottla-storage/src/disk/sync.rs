//! Syncs of many files and folders, one by one or together.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Disk, File, FileSystem, Result};

/// Makes `files` and the names in `directories` durable, one after the other. A folder that no longer exists has no names left to sync.
pub fn sync_each(disk: &dyn Disk, files: &[Arc<dyn File>], directories: &[PathBuf]) -> Result<()> {
    files.iter().try_for_each(|file| file.sync_data())?;
    directories.iter().try_for_each(|directory| sync_if_there(disk, directory).map(drop))
}

/// Starts writing all `files` side by side, so that their syncs have less to wait for. An error shows again in the sync.
pub fn start_write_back(files: &[Arc<dyn File>]) {
    files.iter().for_each(|file| _ = file.drain().and_then(|()| file.start_write_back(0..i64::MAX as u64)));
}

/// Syncs a folder. Returns false if there is none.
fn sync_if_there(disk: &dyn Disk, directory: &Path) -> Result<bool> {
    match disk.sync_dir(directory) {
        Err(error) if error.is_not_found() => Ok(false),
        synced => synced.map(|()| true),
    }
}

/// The number of files from which on it pays to sync the whole file system although each file is synced too. Below it, the data that other
/// programs have written could take longer.
const FILES_TO_WRITE_TOGETHER_MIN: usize = 512;

/// Makes `files` and the names in `directories` durable with one sync of `file_system`, and one of each that is
/// not on it. If it has no such sync, this is [`sync_each`].
pub fn sync_together(
    disk: &dyn Disk,
    file_system: &dyn FileSystem,
    files: &[Arc<dyn File>],
    directories: &[PathBuf],
) -> Result<()> {
    files.iter().try_for_each(|file| file.drain())?;
    if !file_system.can_sync() {
        if files.len() >= FILES_TO_WRITE_TOGETHER_MIN {
            // Its result says nothing, but it writes all files side by side, so that there is little left for their own syncs.
            let _ = file_system.sync();
        }
        return sync_each(disk, files, directories);
    }
    match file_system.sync() {
        Err(_) if !file_system.can_sync() => return sync_each(disk, files, directories),
        synced => synced?,
    }
    // If a file cannot be found, its own sync tells whether that is an error.
    let (files, other_files): (Vec<_>, Vec<_>) =
        files.iter().cloned().partition(|file| file.id().is_ok_and(|id| file_system.contains(id)));
    let (directories, other_directories): (Vec<_>, Vec<_>) =
        directories.iter().cloned().partition(|path| disk.stat(path).is_ok_and(|stat| file_system.contains(stat.id)));
    confirm_sync(disk, &files, &directories)?;
    sync_each(disk, &other_files, &other_directories)
}

/// Syncs one of the files, or one of the folders if there is no file. That fails if the sync of the whole file system has succeeded without
/// writing: see [`FileSystem::sync`].
fn confirm_sync(disk: &dyn Disk, files: &[Arc<dyn File>], directories: &[PathBuf]) -> Result<()> {
    for file in files {
        file.sync_data()?;
        // The sync of a file that no longer exists succeeds and proves nothing.
        if file.len().is_ok() {
            return Ok(());
        }
    }
    for directory in directories {
        if sync_if_there(disk, directory)? {
            return Ok(());
        }
    }
    Ok(())
}
