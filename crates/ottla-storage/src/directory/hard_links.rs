//! Copies of a log directory that consist of hard links, as from `cp -al`. A node on one would overwrite the original's
//! segments.
//!
//! `directory_inode` has the inode number of the directory that a node has last run on, as text. That tells the copy from
//! the original, also in a container that mounts it at the original's path.

use std::path::Path;

use crate::directory::open_error::OpenError;
use crate::disk::{self, Disk, atomic_write, read_file};
use crate::formats::meta_properties::META_PROPERTIES_FILE;
use crate::formats::own_files::SMALL_FILE_LEN_MAX;
use crate::migrate::HIDDEN_INODE_FILE;

const INODE_FILE: &str = "directory_inode";

/// Checks that `directory`, which has `meta.properties`, is no such copy.
pub(super) fn check(disk: &dyn Disk, directory: &Path) -> Result<(), OpenError> {
    // This file is written once, so it stays shared for as long as both directories exist.
    if disk.link_count(&directory.join(META_PROPERTIES_FILE))? < 2 {
        return Ok(());
    }

    let inode = disk.stat(directory)?.id.inode();
    for file in [INODE_FILE, HIDDEN_INODE_FILE].map(|name| directory.join(name)) {
        if read_inode(disk, &file)?.is_some_and(|noted| noted != inode) {
            return Err(OpenError::HardLinked { path: directory.into(), file });
        }
    }
    Ok(())
}

/// Notes `directory` as the original, durably.
pub(super) fn claim(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    let inode = disk.stat(directory)?.id.inode();
    if read_inode(disk, &directory.join(INODE_FILE))? == Some(inode) {
        return Ok(());
    }
    match atomic_write(disk, &directory.join(INODE_FILE), format!("{inode}\n").as_bytes()) {
        // A full disk must not fail the start. The next one tries again.
        Err(error) if error.is_no_space() => Ok(()),
        written => written,
    }
}

fn read_inode(disk: &dyn Disk, file: &Path) -> disk::Result<Option<u64>> {
    let bytes = read_file(disk, file, SMALL_FILE_LEN_MAX)?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&bytes).trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{OsDisk, ensure_dir, remove_tree};

    #[test]
    fn a_copy_of_hard_links_is_rejected_while_its_original_exists() {
        let root = tempfile::tempdir().unwrap();
        let [original, copy, renamed] = ["original", "copy", "renamed"].map(|name| root.path().join(name));
        let is_rejected = |directory: &Path| matches!(check(&OsDisk, directory), Err(OpenError::HardLinked { .. }));
        ensure_dir(&OsDisk, &original).unwrap();
        atomic_write(&OsDisk, &original.join(META_PROPERTIES_FILE), b"").unwrap();
        claim(&OsDisk, &original).unwrap();

        ensure_dir(&OsDisk, &copy).unwrap();
        for name in [META_PROPERTIES_FILE, INODE_FILE] {
            assert!(OsDisk.hard_link(&original.join(name), &copy.join(name)));
        }
        OsDisk.rename(&original, &renamed).unwrap();
        assert!(is_rejected(&copy));
        assert!(!is_rejected(&renamed));

        remove_tree(&OsDisk, &renamed).unwrap();
        assert!(!is_rejected(&copy));
    }
}
