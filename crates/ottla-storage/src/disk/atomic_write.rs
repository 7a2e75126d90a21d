//! [`atomic_write`]: replaces a small file atomically. All small files are written this way.

use std::ffi::OsString;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::{Disk, File, Open, Result};

/// The suffix of temporary files. A file with this suffix that is found after a crash can be removed.
pub const TEMPORARY_SUFFIX: &str = ".tmp";

/// Replaces the content of the file at `path` by `bytes`, durably: writes a temporary file, syncs it, renames it and syncs the folder.
///
/// A crash at any point leaves either the old file or the new one, complete. On return it is the new one. After an error it may be either,
/// and the temporary file is removed if the disk allows it, so that it does not fill a full disk further.
pub fn atomic_write(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<()> {
    write_and_rename(disk, path, bytes)?;
    disk.sync_dir(path.parent().expect("a file has a parent directory"))
}

/// Like [`atomic_write`] for each of `files`, which are names in `directory` with their bytes. They share the sync of the folder.
pub(crate) fn atomic_write_all(disk: &dyn Disk, directory: &Path, files: &[(String, Vec<u8>)]) -> Result<()> {
    for (name, bytes) in files {
        write_and_rename(disk, &directory.join(name), bytes)?;
    }
    disk.sync_dir(directory)
}

fn write_and_rename(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<()> {
    let temporary = temporary_path(path);
    let synced = write(disk, &temporary, bytes).and_then(|file| file.sync_data());

    // The write's error is returned, not that of the removal. The next attempt overwrites a leftover file.
    synced.and_then(|()| disk.rename(&temporary, path)).inspect_err(|_| _ = disk.remove_file(&temporary))
}

/// Writes the temporary file for `path` and returns its path. This and [`rename_temporary`] are an [`atomic_write`] whose syncs are the
/// caller's: of the temporary file before it is renamed, and of the folder afterwards.
pub(crate) fn write_temporary(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<PathBuf> {
    let temporary = temporary_path(path);
    write(disk, &temporary, bytes)?;
    Ok(temporary)
}

/// Puts the temporary file for `path` in its place.
pub(crate) fn rename_temporary(disk: &dyn Disk, path: &Path) -> Result<()> {
    disk.rename(&temporary_path(path), path)
}

fn write(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> Result<Arc<dyn File>> {
    let file = disk.open(path, Open::CreateIfMissing)?;
    file.set_len(0)?;
    file.write_all_at(&[IoSlice::new(bytes)], 0)?;
    Ok(file)
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(path.as_os_str());
    name.push(TEMPORARY_SUFFIX);
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim::judge::{Judge, Promises, Verdict};
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{ensure_dir, read_file};

    const PATH: &str = "/data/checkpoint";

    /// The version that was written last, and the one that is being written; 0 is no file.
    #[derive(Clone, Default)]
    struct Versions {
        written: u8,
        tried: u8,
    }

    /// Content of more than one page, so that it can be torn, with no two equal sectors, so that every tear gives another image.
    fn content(version: u8) -> Vec<u8> {
        (0..5000 + 100 * usize::from(version)).map(|at| (at / 512) as u8 * 16 + version).collect()
    }

    fn judge(replace: impl Fn(&SimDisk, &Path, &[u8]) -> Result<()>) -> Verdict {
        let disk = SimDisk::new(SimOptions::default());
        ensure_dir(&*disk, Path::new("/data")).expect("an empty disk");
        let scenario = |disk: &Arc<SimDisk>, promises: &Promises<Versions>| {
            for version in 1..=6 {
                promises.update(|promised| promised.tried = version);
                replace(disk, Path::new(PATH), &content(version)).expect("no fault is set");
                promises.update(|promised| promised.written = version);
            }
        };
        let check = |disk: Arc<SimDisk>, promised: &Versions| {
            let found = read_file(&*disk, Path::new(PATH), 1 << 20).map_err(|error| error.to_string())?;
            let is_one_of_them = [promised.written, promised.tried].into_iter().any(|version| match version {
                0 => found.is_none(),
                version => found == Some(content(version)),
            });
            if is_one_of_them {
                Ok(())
            } else {
                Err(format!("neither version {} nor {}", promised.written, promised.tried))
            }
        };
        Judge { seed: 3, tries_per_point: 300 }.run(&disk, Versions::default(), scenario, check)
    }

    #[test]
    fn every_crash_image_holds_the_old_file_or_the_new_one() {
        judge(|disk, path, bytes| atomic_write(disk, path, bytes)).assert_kept(150);
    }

    /// Checks that the judge finds each known mistake in an atomic write.
    #[test]
    fn planted_bugs_are_found() {
        let no_folder_sync = |disk: &SimDisk, path: &Path, bytes: &[u8]| write_and_rename(disk, path, bytes);
        let no_file_sync = |disk: &SimDisk, path: &Path, bytes: &[u8]| {
            write_temporary(disk, path, bytes)?;
            rename_temporary(disk, path)?;
            disk.sync_dir(Path::new("/data"))
        };
        let sync_before_write = |disk: &SimDisk, path: &Path, bytes: &[u8]| {
            let temporary = temporary_path(path);
            let file = disk.open(&temporary, Open::CreateIfMissing)?;
            file.set_len(0)?;
            file.sync_data()?;
            file.write_all_at(&[IoSlice::new(bytes)], 0)?;
            disk.rename(&temporary, path)?;
            disk.sync_dir(Path::new("/data"))
        };
        let in_place = |disk: &SimDisk, path: &Path, bytes: &[u8]| {
            let file = disk.open(path, Open::CreateIfMissing)?;
            file.write_all_at(&[IoSlice::new(bytes)], 0)?;
            file.set_len(bytes.len() as u64)?;
            file.sync_data()?;
            disk.sync_dir(Path::new("/data"))
        };
        assert!(!judge(no_folder_sync).violations.is_empty(), "the folder is not synced");
        assert!(!judge(no_file_sync).violations.is_empty(), "the file is not synced");
        assert!(!judge(sync_before_write).violations.is_empty(), "the file is synced before it is written");
        assert!(!judge(in_place).violations.is_empty(), "the file is written in place");
    }

    #[test]
    fn a_full_disk_keeps_the_old_file_and_no_temporary_file() {
        let disk = SimDisk::new(SimOptions { capacity: Some(8 << 10), ..SimOptions::default() });
        ensure_dir(&*disk, Path::new("/data")).expect("an empty disk");
        atomic_write(&*disk, Path::new(PATH), b"old").expect("the disk has space");
        let error = atomic_write(&*disk, Path::new(PATH), &[1; 10_000]).expect_err("there is no room");
        assert!(error.is_no_space());
        assert_eq!(read_file(&*disk, Path::new(PATH), 1 << 20), Ok(Some(b"old".to_vec())));
        assert_eq!(disk.list(Path::new("/data")).expect("a folder").len(), 1);
    }
}
