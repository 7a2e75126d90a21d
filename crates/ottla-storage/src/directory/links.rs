//! Partitions whose directories are symbolic links. A copy of their log directory, as by `cp -a`, has the same links,
//! and a node on that copy would overwrite and delete the original's records.
//!
//! So each target is locked while a node runs, and its file `linked-from` names the log directory that uses it.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::folders::list_folders;
use crate::directory::open_error::OpenError;
use crate::disk::{self, Disk, FileId, Lock, LockError, Stat, atomic_write, read_file};
use crate::formats::own_files::{LOCK_FILE, OWNER_FILE, SMALL_FILE_LEN_MAX};

/// Locks the targets of the links in `directory`. Errors: another link or log directory uses one of them.
pub(super) fn lock_targets(disk: &dyn Disk, directory: &Path) -> Result<Vec<Box<dyn Lock>>, OpenError> {
    let mut locks = Vec::new();
    let mut targets: Vec<(FileId, PathBuf)> = Vec::new();
    for name in link_names(disk, directory)? {
        let link = directory.join(&name);
        if let Ok(Stat { id, .. }) = disk.stat(&link) {
            // Recovery would change the files by the other partition's checkpoints.
            if let Some((_, first)) = targets.iter().find(|(target, _)| *target == id) {
                return Err(OpenError::LinkedTwice { first: first.clone(), second: link });
            }
            targets.push((id, link.clone()));
        }
        if let Some(original) = other_owner(disk, directory, &name) {
            return Err(OpenError::SharedPartition { link, original });
        }

        match disk.lock(&link.join(LOCK_FILE)) {
            Ok(lock) => locks.push(lock),
            Err(cause @ LockError::Held { process_id }) if process_id != Some(std::process::id()) => {
                return Err(OpenError::Locked { path: link, cause });
            }
            // A dangling link, or one from another of this node's log directories, takes only its own partition offline.
            Err(_) => {}
        }
    }
    Ok(locks)
}

/// Names `directory` as the owner in the targets of its links, durably.
pub(super) fn claim_targets(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    for name in link_names(disk, directory)? {
        let link = directory.join(name);
        let owner = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
        if read_owner(disk, &link).as_ref() != Some(&owner) {
            // A dangling link or a full disk must not fail the start. The next one tries again.
            let _ = atomic_write(disk, &link.join(OWNER_FILE), owner.as_os_str().as_bytes());
        }
    }
    Ok(())
}

fn link_names(disk: &dyn Disk, directory: &Path) -> disk::Result<Vec<String>> {
    let mut names = Vec::new();
    for name in list_folders(disk, directory)?.live.iter().map(ToString::to_string) {
        if disk.is_link(&directory.join(&name))? {
            names.push(name);
        }
    }
    Ok(names)
}

/// The link by which another log directory still uses the target of `name`. A log directory that was moved has none.
fn other_owner(disk: &dyn Disk, directory: &Path, name: &str) -> Option<PathBuf> {
    let id_of = |path: &Path| disk.stat(path).ok().map(|stat| stat.id);
    let link = directory.join(name);
    let owner = read_owner(disk, &link)?;
    let original = owner.join(name);

    let is_shared = id_of(&owner)? != id_of(directory)? && id_of(&original)? == id_of(&link)?;
    is_shared.then_some(original)
}

fn read_owner(disk: &dyn Disk, link: &Path) -> Option<PathBuf> {
    let bytes = read_file(disk, &link.join(OWNER_FILE), SMALL_FILE_LEN_MAX).ok()??;
    Some(OsStr::from_bytes(&bytes).into())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::disk::{OsDisk, ensure_dir};

    #[test]
    fn a_target_belongs_to_its_first_log_directory_while_that_links_to_it() {
        let root = tempfile::tempdir().unwrap();
        let [target, original, copy] = ["target", "original", "copy"].map(|name| root.path().join(name));
        for directory in [&target, &original, &copy] {
            ensure_dir(&OsDisk, directory).unwrap();
        }
        atomic_write(&OsDisk, &target.join("partition.metadata"), b"").unwrap();
        for directory in [&original, &copy] {
            symlink(&target, directory.join("t-0")).unwrap();
        }
        let is_rejected =
            |directory: &PathBuf| matches!(lock_targets(&OsDisk, directory), Err(OpenError::SharedPartition { .. }));

        claim_targets(&OsDisk, &original).unwrap();
        assert_eq!([&original, &copy].map(is_rejected), [false, true]);

        OsDisk.remove_file(&original.join("t-0")).unwrap();
        assert!(!is_rejected(&copy));

        claim_targets(&OsDisk, &copy).unwrap();
        symlink(&target, original.join("t-0")).unwrap();
        assert_eq!([&original, &copy].map(is_rejected), [true, false]);

        symlink(&target, copy.join("other-0")).unwrap();
        assert!(matches!(lock_targets(&OsDisk, &copy), Err(OpenError::LinkedTwice { .. })));
    }
}
