//! Renames a folder that the kernel will not rename: one that comes from a container's image, which is a lower layer of an overlay (EXDEV).
//!
//! Its files are moved to a new folder one by one, and the kernel copies each out of the image. Meanwhile a *note* beside the two folders
//! has their names. While it exists the rename has not happened, and the files are moved back after an error or a crash. No file is ever
//! removed or replaced.
//!
//! The note is called `INODE.renaming`, and has the text `OLD NAME/NEW NAME`.

use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags};
use rustix::io::Errno;

use super::{OsDisk, call};
use crate::disk::{Cause, Disk, Error, Result, atomic_write, read_file};

const NOTE_SUFFIX: &str = ".renaming";

/// Two names of the greatest length, and a slash.
const NOTE_LEN_MAX: u64 = 511;

/// Renames the folder `from` within its parent, durably. After an error it has its old name and all its files, if the disk allows that.
pub(super) fn rename_folder(from: &Path, to: &Path) -> Result<()> {
    // The files of another folder must not be moved "back".
    if OsDisk.entry(to)?.is_some() {
        return Err(Error::new("rename", to, Cause::Os(Errno::EXIST.raw_os_error())));
    }

    let note = write_note(from, to)?;
    let moved = move_tree(from, to).and_then(|()| remove_note(&note));
    // The note stays if this fails too, for the next start.
    moved.inspect_err(|_| _ = undo(&note, from, to))
}

/// Undoes the renames in `parent` that a crash has interrupted.
pub(super) fn undo_unfinished(parent: &Path) -> Result<()> {
    for entry in OsDisk.list(parent)?.iter().filter(|entry| !entry.is_dir && is_note(&entry.name)) {
        let note = parent.join(&entry.name);
        let text = read_file(&OsDisk, &note, NOTE_LEN_MAX)?.unwrap_or_default();
        let (from, to) = names_in(&text).ok_or_else(|| Error::new("read", &note, Cause::Corrupt))?;
        undo(&note, &parent.join(from), &parent.join(to))?;
    }
    Ok(())
}

fn is_note(name: &str) -> bool {
    name.strip_suffix(NOTE_SUFFIX).is_some_and(|inode| inode.parse::<u64>().is_ok())
}

fn names_in(note: &[u8]) -> Option<(&str, &str)> {
    let is_name = |name: &str| Path::new(name).file_name().is_some_and(|last| last == name);
    str::from_utf8(note).ok()?.split_once('/').filter(|(from, to)| is_name(from) && is_name(to))
}

fn write_note(from: &Path, to: &Path) -> Result<PathBuf> {
    let note = from.with_file_name(format!("{}{NOTE_SUFFIX}", OsDisk.stat(from)?.id.inode));
    let names = [from, to].map(|path| path.file_name().unwrap_or_default().as_bytes());
    atomic_write(&OsDisk, &note, &names.join(&b'/'))?;
    Ok(note)
}

fn remove_note(note: &Path) -> Result<()> {
    OsDisk.remove_file(note)?;
    sync_parent(note)
}

fn undo(note: &Path, from: &Path, to: &Path) -> Result<()> {
    if OsDisk.entry(to)?.is_some() {
        move_tree(to, from)?;
    }
    remove_note(note)
}

/// Moves everything in `from` into `to`, which may exist, and removes `from`, durably.
fn move_tree(from: &Path, to: &Path) -> Result<()> {
    if OsDisk.entry(to)?.is_none() {
        OsDisk.create_dir(to)?;
        sync_parent(to)?;
    }

    for entry in call("list", from, || fs::read_dir(from)?.collect::<io::Result<Vec<_>>>())? {
        let (old, new) = (entry.path(), to.join(entry.file_name()));
        if call("stat", &old, || entry.file_type())?.is_dir() {
            move_tree(&old, &new)?;
        } else {
            call("move", &old, || rustix::fs::renameat_with(CWD, &old, CWD, &new, RenameFlags::NOREPLACE))?;
        }
    }

    OsDisk.sync_dir(to)?;
    OsDisk.remove_dir(from)?;
    sync_parent(from)
}

fn sync_parent(path: &Path) -> Result<()> {
    OsDisk.sync_dir(path.parent().expect("it is in a log directory"))
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    const FILES: [&str; 3] = ["a", "inner/b", "inner/c"];

    /// A parent, its folder with [`FILES`], and a free name.
    fn parent() -> (TempDir, PathBuf, PathBuf) {
        let parent = tempfile::tempdir().unwrap();
        let (from, to) = (parent.path().join("old"), parent.path().join("new"));
        fs::create_dir_all(from.join("inner")).unwrap();
        for name in FILES {
            fs::write(from.join(name), name).unwrap();
        }
        (parent, from, to)
    }

    #[track_caller]
    fn assert_whole_and_alone(folder: &Path) {
        assert_eq!(FILES.map(|name| fs::read_to_string(folder.join(name)).unwrap()), FILES);
        assert_eq!(OsDisk.list(folder.parent().unwrap()).unwrap().len(), 1);
    }

    #[test]
    fn a_finished_rename_stays() {
        let (parent, from, to) = parent();
        rename_folder(&from, &to).unwrap();
        undo_unfinished(parent.path()).unwrap();
        assert_whole_and_alone(&to);
    }

    #[test]
    fn a_rename_is_undone_wherever_a_crash_has_interrupted_it() {
        for moved in 0..=FILES.len() + 1 {
            let (parent, from, to) = parent();
            write_note(&from, &to).unwrap();
            for name in FILES.iter().take(moved) {
                fs::create_dir_all(to.join(name).parent().unwrap()).unwrap();
                fs::rename(from.join(name), to.join(name)).unwrap();
            }
            if moved > FILES.len() {
                fs::remove_dir_all(&from).unwrap();
            }

            undo_unfinished(parent.path()).unwrap();
            assert_whole_and_alone(&from);
        }
    }

    #[test]
    fn a_note_names_only_its_neighbours() {
        assert_eq!(names_in(b"t-0/t-0.1-delete"), Some(("t-0", "t-0.1-delete")));
        for note in ["", "a", "a/", "../b", "a/..", "a/b/c"] {
            assert_eq!(names_in(note.as_bytes()), None, "{note}");
        }
    }
}
