//! Files with a second name, as a duplicate finder or `cp -al` leaves them. A write through one name would change the other
//! partition, node or backup too, so a file that is written in place gets a copy of its own first.

use std::path::Path;

use crate::directory::journal_files::Names;
use crate::disk::file_copy::copy_to_new_file;
use crate::disk::{self, Disk, Open, TEMPORARY_SUFFIX};
use crate::formats::file_names::{LOG, OF_SEGMENT, offset_of};
use crate::formats::partition_folder::QUORUM_FOLDER;
use crate::formats::partition_metadata;
use crate::formats::survey::Survey;

/// The folder of the metadata log, and the other file that the controller writes in place.
const QUORUM_LOG: &str = "log";
const QUORUM_PROGRESS: &str = "quorum-progress";

/// Separates the journal and the metadata of the log `directory`, durably. No file may be open.
pub(super) fn separate_all(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    for path in Names::find(disk, directory)?.paths(directory) {
        // An operator may have linked the journal to a faster disk.
        if !disk.is_link(&path)? {
            separate(disk, &path, u64::MAX)?;
        }
    }

    let quorum = directory.join(QUORUM_FOLDER);
    separate(disk, &quorum.join(QUORUM_PROGRESS), u64::MAX)?;
    // The controller reports a log that it cannot list.
    Survey::read(disk, &quorum.join(QUORUM_LOG)).map_or(Ok(()), |survey| separate_partition(disk, &survey))
}

/// Separates the files that the log of `survey` may write, durably. No file may be open. Errors: those of the disk.
pub fn separate_partition(disk: &dyn Disk, survey: &Survey) -> disk::Result<()> {
    let active = survey.offsets_of(LOG).max();
    for file in &survey.files {
        let path = survey.directory.join(&file.name);
        let is_written = match OF_SEGMENT.iter().find_map(|suffix| offset_of(&file.name, suffix)) {
            // The journal may have the records of an empty segment.
            Some(offset) => Some(offset) == active || (disk.is_shared(&path) && disk.stat(&path)?.len == 0),
            None => file.name == partition_metadata::FILE_NAME,
        };
        if is_written {
            separate(disk, &path, u64::MAX)?;
        }
    }
    Ok(())
}

/// Replaces the file at `path` with a copy of its first `len_max` bytes, durably, if it has another name.
pub(crate) fn separate(disk: &dyn Disk, path: &Path, len_max: u64) -> disk::Result<()> {
    if !disk.is_shared(path) {
        return Ok(());
    }

    let (shared, copy) = (disk.open(path, Open::Read)?, path.with_added_extension(&TEMPORARY_SUFFIX[1..]));
    disk::remove_if_there(disk, &copy)?;
    // A partial copy would keep a full disk full.
    copy_to_new_file(disk, &*shared, 0..shared.len()?.min(len_max), &copy)
        .inspect_err(|_| _ = disk.remove_file(&copy))?;
    disk.rename(&copy, path)?;
    disk.sync_dir(path.parent().expect("a file has a parent directory"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::disk::{OsDisk, atomic_write, ensure_dir, read_file};

    #[test]
    fn files_that_are_written_get_a_copy_and_closed_segments_stay_shared() {
        let root = tempfile::tempdir().unwrap();
        let [own, other] = ["own", "other"].map(|name| root.path().join(name));
        let files = [
            ("journal-0", "j", false),
            ("t-0/00000000000000000000.log", "closed", true),
            ("t-0/00000000000000000005.log", "", false),
            ("t-0/00000000000000000007.log", "active", false),
            ("t-0/00000000000000000007.index", "i", false),
            ("t-0/partition.metadata", "m", false),
            ("__cluster_metadata-0/quorum-progress", "p", false),
            ("__cluster_metadata-0/log/00000000000000000000.log", "metadata", false),
        ];
        for (name, content, _) in files {
            for folder in [&own, &other] {
                ensure_dir(&OsDisk, folder.join(name).parent().unwrap()).unwrap();
            }
            atomic_write(&OsDisk, &other.join(name), content.as_bytes()).unwrap();
            match name.ends_with(".index") {
                true => symlink(other.join(name), own.join(name)).unwrap(),
                false => assert!(OsDisk.hard_link(&other.join(name), &own.join(name))),
            }
        }

        separate_all(&OsDisk, &own).unwrap();
        separate_partition(&OsDisk, &Survey::read(&OsDisk, &own.join("t-0")).unwrap()).unwrap();
        for (name, content, stays_shared) in files {
            assert_eq!(OsDisk.is_shared(&own.join(name)), stays_shared, "{name}");
            assert_eq!(read_file(&OsDisk, &own.join(name), 100).unwrap().unwrap(), content.as_bytes(), "{name}");
        }
    }
}
