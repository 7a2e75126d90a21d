//! Keeps the process from changing a volume that was mounted over one of its locked directories.
//!
//! A node that starts before its volume is mounted bootstraps on the mount point. Once the volume is there, the same
//! paths lead to the real logs and journal, which the node would overwrite or remove as its own.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::fs::{AtFlags, CWD, StatxFlags};

use crate::disk::{Cause, Error, FileId, Result};

/// The directories that this process has locked.
static PINNED: Mutex<Vec<Arc<Pinned>>> = Mutex::new(Vec::new());

/// Has [`check`] guard a directory for as long as it lives.
#[derive(Debug)]
pub(super) struct MountPin(Arc<Pinned>);

#[derive(Debug)]
struct Pinned {
    directory: PathBuf,
    place: Place,
}

#[derive(Clone, Copy, Debug)]
struct Place {
    id: FileId,
    /// `None` before Linux 5.8, where only a mount of another file system shows.
    mount_id: Option<u64>,
}

impl MountPin {
    /// `None` if the kernel does not tell where `directory` is.
    pub(super) fn of(directory: &Path) -> Option<MountPin> {
        Some(MountPin::at(directory, Place::of(directory)?))
    }

    fn at(directory: &Path, place: Place) -> MountPin {
        let pinned = Arc::new(Pinned { directory: directory.into(), place });
        PINNED.lock().push(pinned.clone());
        MountPin(pinned)
    }
}

impl Drop for MountPin {
    fn drop(&mut self) {
        PINNED.lock().retain(|pinned| !Arc::ptr_eq(pinned, &self.0));
    }
}

/// Rejects a change of `path` if it lies in a locked directory that is on another mount by now. A directory that was
/// merely replaced passes, because `segment/rescue.rs` saves the open segments there.
pub(super) fn check(operation: &'static str, path: &Path) -> Result<()> {
    let above = Vec::from_iter(PINNED.lock().iter().filter(|it| path.starts_with(&it.directory)).cloned());
    let has_moved = |it: &Arc<Pinned>| Place::of(&it.directory).is_some_and(|now| now.is_other_mount_than(it.place));

    if above.iter().any(has_moved) { Err(Error::new(operation, path, Cause::OtherMount)) } else { Ok(()) }
}

impl Place {
    fn of(directory: &Path) -> Option<Place> {
        let stat = rustix::fs::statx(CWD, directory, AtFlags::empty(), StatxFlags::INO | StatxFlags::MNT_ID).ok()?;
        let device = rustix::fs::makedev(stat.stx_dev_major, stat.stx_dev_minor);
        let has_mount_id = stat.stx_mask & StatxFlags::MNT_ID.bits() != 0;
        Some(Place { id: FileId { device, inode: stat.stx_ino }, mount_id: has_mount_id.then_some(stat.stx_mnt_id) })
    }

    fn is_other_mount_than(self, other: Place) -> bool {
        self.id != other.id && (self.mount_id != other.mount_id || self.id.device != other.id.device)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{Disk, Open, OsDisk};

    #[test]
    fn nothing_is_changed_on_a_volume_that_was_mounted_over_a_locked_directory() {
        let data = tempfile::tempdir().unwrap();
        let (journal, other) = (data.path().join("journal-0"), data.path().join("other"));
        OsDisk.open(&journal, Open::CreateNew).unwrap();

        let pin = MountPin::at(data.path(), Place::of(Path::new("/proc")).unwrap());
        let changes = [
            OsDisk.open(&journal, Open::Write).map(drop),
            OsDisk.create_dir(&other),
            OsDisk.rename(&journal, &other),
            OsDisk.remove_file(&journal),
        ];
        assert!(changes.into_iter().all(|change| change.unwrap_err().cause() == Cause::OtherMount));

        drop(pin);
        OsDisk.remove_file(&journal).unwrap();
    }
}
