//! [`remove_log_folder`]: removes the directory of a deleted partition, a stray or a copy, but not what an operator
//! keeps in it.

use std::path::{Path, PathBuf};

use crate::disk::{self, Disk};
use crate::formats::file_names::{LOG, offset_of};
use crate::formats::partition_folder::PartitionFolder;
use crate::formats::{log_start_marker, own_files};

/// The files that a removal has kept, because they are not a log's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeptFiles {
    /// There were none.
    None,
    /// They are in this directory, which the node never touches again.
    In(PathBuf),
    /// They are in the target of the symbolic link, which is gone.
    InLinkTarget,
}

/// Removes the log's files in `folder`, and then the folder. If it has other files or folders, it is renamed to
/// `….-kept` instead. A missing folder is no error. The removal is durable after a sync of the parent.
///
/// If `folder` is a symbolic link, the link goes and its target stays, because that may be a mount point. Links within
/// the folder are not followed.
pub fn remove_log_folder(disk: &dyn Disk, folder: &Path) -> disk::Result<KeptFiles> {
    let is_link = disk.is_link(folder)?;
    if is_link && (disk.entry(folder)?.is_none() || has_other_name(disk, folder)?) {
        disk.remove_file(folder)?;
        return Ok(KeptFiles::None);
    }

    let mut others = match remove_own_files(disk, folder) {
        Err(error) if error.is_not_found() && error.path() == folder => return Ok(KeptFiles::None),
        others => others?,
    };
    if is_link {
        disk.remove_file(folder)?;
        others.retain(|name| name != "lost+found");
        if others.is_empty() {
            return Ok(KeptFiles::None);
        }
        warn(folder, &others, is_link);
        return Ok(KeptFiles::InLinkTarget);
    }
    if others.is_empty() {
        disk.remove_dir(folder)?;
        return Ok(KeptFiles::None);
    }

    // No start removes segments that a crash brings back under the new name.
    disk.sync_dir(folder)?;
    let kept = PartitionFolder::kept(folder);
    disk.rename(folder, &kept)?;
    warn(&kept, &others, is_link);
    Ok(KeptFiles::In(kept))
}

/// Returns the names that are left.
fn remove_own_files(disk: &dyn Disk, folder: &Path) -> disk::Result<Vec<String>> {
    let put_back = put_back_files(disk, folder)?;
    let mut others = Vec::new();
    for entry in disk.list(folder)? {
        let path = folder.join(&entry.name);
        let is_own = own_files::is_of_partition(&entry.name) && !put_back.contains(&entry.name);
        if is_own && (!entry.is_dir || disk.is_link(&path)?) {
            disk::remove_if_there(disk, &path)?;
        } else {
            others.push(entry.name);
        }
    }
    Ok(others)
}

/// The names of the segments that the log had deleted and an operator has put back, and of the marker that proves it. No
/// copy of the log has their records.
pub(crate) fn put_back_files(disk: &dyn Disk, folder: &Path) -> disk::Result<Vec<String>> {
    let names = Vec::from_iter(disk.list(folder)?.into_iter().map(|entry| entry.name));
    let markers = names.iter().filter_map(|name| Some((log_start_marker::offset_of(name)?, name)));
    let Some((deleted_end, marker)) = markers.max().filter(|(_, name)| !log_start_marker::is_deleting(name)) else {
        return Ok(Vec::new());
    };

    let mut put_back = Vec::new();
    for name in names.iter().filter(|name| offset_of(name, LOG).is_some_and(|offset| offset < deleted_end)) {
        if disk::file_len(disk, &folder.join(name))? > Some(0) {
            put_back.push(name.clone());
        }
    }
    if !put_back.is_empty() {
        put_back.push(marker.clone());
    }
    Ok(put_back)
}

/// True if another name in the log directory leads to the target of `link`. The files may be a live partition's then.
fn has_other_name(disk: &dyn Disk, link: &Path) -> disk::Result<bool> {
    let Some(parent) = link.parent() else { return Ok(false) };
    let target = disk.stat(link)?.id;

    let folders = disk.list(parent)?.into_iter().filter(|entry| entry.is_dir);
    let mut paths = folders.map(|entry| parent.join(entry.name));
    Ok(paths.any(|path| path != link && disk.stat(&path).is_ok_and(|stat| stat.id == target)))
}

fn warn(path: &Path, names: &[String], was_link: bool) {
    let (path, files, first) = (path.display(), names.len(), &names[0]);
    tracing::warn!(code = "foreign-files-kept", %path, was_link, files, first, "kept files that are not the log's");
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::disk::{Open, OsDisk, ensure_dir};

    const SEGMENT: &str = "00000000000000000000.log";
    const DELETED: &str = "t-0.0123-delete";

    fn create(root: &Path, files: &[&str]) {
        for path in files.iter().map(|file| root.join(file)) {
            ensure_dir(&OsDisk, path.parent().unwrap()).unwrap();
            OsDisk.open(&path, Open::CreateNew).unwrap();
        }
    }

    fn names(folder: &Path) -> Vec<String> {
        OsDisk.list(folder).unwrap().into_iter().map(|entry| entry.name).collect()
    }

    #[test]
    fn a_folder_with_only_a_log_is_removed() {
        let data = tempfile::tempdir().unwrap();
        let folder = data.path().join(DELETED);
        create(&folder, &[SEGMENT, "partition.metadata"]);

        for _ in 0..2 {
            assert_eq!(remove_log_folder(&OsDisk, &folder), Ok(KeptFiles::None));
            assert_eq!(names(data.path()), [""; 0]);
        }
    }

    #[test]
    fn a_segment_that_was_put_back_below_the_log_start_stays() {
        for (suffix, stays) in [("", true), (".deleting", false)] {
            let data = tempfile::tempdir().unwrap();
            let (folder, marker) = (data.path().join(DELETED), format!("log-start-{:020}{suffix}", 5));
            create(&folder, &[&marker]);
            for name in [SEGMENT, "00000000000000000005.log"] {
                disk::atomic_write(&OsDisk, &folder.join(name), b"records").unwrap();
            }

            match remove_log_folder(&OsDisk, &folder).unwrap() {
                KeptFiles::In(kept) => assert!(stays && names(&kept) == [SEGMENT, &marker]),
                _ => assert!(!stays),
            }
        }
    }

    #[test]
    fn other_files_and_folders_stay_under_a_name_that_no_start_removes() {
        let data = tempfile::tempdir().unwrap();
        let (folder, kept) = (data.path().join(DELETED), data.path().join("t-0.0123-kept"));
        create(&folder, &[SEGMENT, "backup/00000000000000000000.log", "notes.tmp"]);

        assert_eq!(remove_log_folder(&OsDisk, &folder), Ok(KeptFiles::In(kept.clone())));

        assert_eq!(names(&kept), ["backup", "notes.tmp"]);
        assert_eq!(names(&kept.join("backup")), [SEGMENT]);
        assert_eq!(PartitionFolder::parse(&names(data.path())[0]), None);
    }

    #[test]
    fn the_target_of_a_link_loses_only_the_log() {
        let (data, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        create(target.path(), &[SEGMENT, "thesis.pdf"]);
        symlink(target.path(), data.path().join(DELETED)).unwrap();

        assert_eq!(remove_log_folder(&OsDisk, &data.path().join(DELETED)), Ok(KeptFiles::InLinkTarget));

        assert_eq!(names(target.path()), ["thesis.pdf"]);
        assert_eq!(names(data.path()), [""; 0]);
    }

    #[test]
    fn only_the_link_goes_if_it_dangles_or_leads_to_a_live_partition() {
        let data = tempfile::tempdir().unwrap();
        create(&data.path().join("t-0"), &[SEGMENT]);

        for target in ["t-0", "not mounted"] {
            symlink(target, data.path().join(DELETED)).unwrap();
            assert_eq!(remove_log_folder(&OsDisk, &data.path().join(DELETED)), Ok(KeptFiles::None));
            assert_eq!(names(data.path()), ["t-0"]);
            assert_eq!(names(&data.path().join("t-0")), [SEGMENT]);
        }
    }
}
