//! The disk seam: everything that touches a file goes through [`Disk`].
//!
//! [`OsDisk`] is the operating system's file system. [`sim`] is a disk in memory that loses unsynced data, as a power cut does, and fails
//! on demand. Both run the same behaviour tests. All calls block; nothing here knows what the bytes mean.
//!
//! A change is durable after these calls:
//!
//! | change | durable after |
//! |---|---|
//! | bytes written, a file's length | [`File::sync_data`] of that file, or [`sync_together`] |
//! | a file's or folder's name (created, renamed, removed) | [`Disk::sync_dir`] of its parent folder, or [`sync_together`] |
//!
//! Until then a crash keeps or loses each page, length and name independently, in any order. If a sync fails, some of the data may be lost
//! for good: the kernel may have dropped the dirty pages, so a later sync that succeeds proves nothing. Nor does a sync of a file
//! that was closed since the write: see `segment/read_back.rs`. A sync also succeeds for a file that
//! has lost its name: see `segment/presence.rs`.

mod atomic_write;
mod error;
pub(crate) mod file_by_name;
pub(crate) mod file_copy;
mod os;
pub mod sim;
#[cfg(test)]
mod suite;
mod sync;

use std::fmt;
use std::io::IoSlice;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_base::Timestamp;

pub use atomic_write::{TEMPORARY_SUFFIX, atomic_write};
pub(crate) use atomic_write::{atomic_write_all, rename_temporary, write_temporary};
pub use error::{Cause, Error};
pub(crate) use os::DirectBuffer;
pub use os::{
    Map, OsDisk, close_new_files_to_others, file_of, is_in_memory, load, raise_open_files_limit,
    survive_file_length_limit,
};
pub use sync::{start_write_back, sync_each, sync_together};

/// The result of a disk operation.
pub type Result<T> = std::result::Result<T, Error>;

/// The mode in which [`Disk::open`] opens a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Open {
    /// Opens an existing file for reading only.
    Read,
    /// Opens an existing file for reading and writing.
    Write,
    /// Creates a file that must not exist yet.
    CreateNew,
    /// Opens an existing file unchanged, or creates an empty one.
    CreateIfMissing,
}

/// One name in a folder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The name within the folder.
    pub name: String,
    /// True if it is the name of a folder, or of a symbolic link that does not lead to a file: its disk may not be mounted.
    pub is_dir: bool,
}

/// A tree of files and folders.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Opens the file at `path`. The name of a new file is durable after a sync of its folder.
    ///
    /// Errors: [`Error::is_not_found`] if the file must exist and does not, [`Error::is_already_exists`] if it must not exist and does.
    fn open(&self, path: &Path, how: Open) -> Result<Arc<dyn File>>;

    /// Creates a folder in an existing one. Errors: [`Error::is_already_exists`] if the name is taken.
    fn create_dir(&self, path: &Path) -> Result<()>;

    /// Lists the names in a folder, sorted. Names that are not UTF-8 are left out; Ottla creates none.
    fn list(&self, directory: &Path) -> Result<Vec<Entry>>;

    /// Returns the kind of the file or folder at `path`; `None` if there is none.
    fn entry(&self, path: &Path) -> Result<Option<EntryKind>>;

    /// Returns the identity and the length of the file or folder at `path`. Errors: [`Error::is_not_found`].
    fn stat(&self, path: &Path) -> Result<Stat>;

    /// Returns the time at which the file at `path` was last written, if the disk keeps times.
    fn modified_at(&self, _path: &Path) -> Result<Option<Timestamp>> {
        Ok(None)
    }

    /// Returns true if `path` is a symbolic link. All other methods follow links, except those that rename and remove names.
    fn is_link(&self, _path: &Path) -> Result<bool> {
        Ok(false)
    }

    /// Renames a file or folder within its folder. A file replaces an existing file at `to`. Never rename anything to the name of an
    /// existing folder, nor a folder to any existing name. After a crash either the old name or the new one exists.
    ///
    /// Both names must be in the same folder, so that one [`Disk::sync_dir`] makes the change durable. Errors: [`Cause::OtherFolder`] if
    /// they are not.
    fn rename(&self, from: &Path, to: &Path) -> Result<()>;

    /// Keeps the promise of [`Disk::rename`] after a crash, where renaming a folder takes several steps. Call it before the folders in
    /// `directory` are read. A missing directory is no error.
    fn undo_unfinished_renames(&self, _directory: &Path) -> Result<()> {
        Ok(())
    }

    /// Gives a file a second name, which is durable after a sync of its folder. Returns false if that has failed, as it
    /// does between file systems; the caller then copies the file.
    fn hard_link(&self, _from: &Path, _to: &Path) -> bool {
        false
    }

    /// Returns the number of names that the file at `path` has.
    fn link_count(&self, _path: &Path) -> Result<u64> {
        Ok(1)
    }

    /// True if the file at `path` is known to have another name: it is a hard link or a symbolic one.
    fn is_shared(&self, _path: &Path) -> bool {
        false
    }

    /// Removes a file's name. Open handles keep working; the disk space is freed when the last one is closed.
    fn remove_file(&self, path: &Path) -> Result<()>;

    /// Removes an empty folder.
    fn remove_dir(&self, path: &Path) -> Result<()>;

    /// Makes the creations, renames and removals in a folder durable.
    fn sync_dir(&self, directory: &Path) -> Result<()>;

    /// Locks the file at `path` against all other processes and callers, until the lock is dropped or the process ends. Creates the file if
    /// it is missing, and writes the process id to it. A folder has at most one such file.
    fn lock(&self, path: &Path) -> std::result::Result<Box<dyn Lock>, LockError>;

    /// Returns a handle of the file system that contains `directory`. Open it before writing: a sync reports only the errors of writes
    /// after that.
    fn file_system(&self, directory: &Path) -> Result<Arc<dyn FileSystem>>;
}

/// The kind of a file system entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A file.
    File {
        /// Its length in bytes.
        len: u64,
    },
    /// A folder.
    Directory,
}

/// Identifies a file, whatever its name. Some file systems keep it the same only while the file is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    /// The part that outlasts a reboot.
    pub(crate) fn inode(self) -> u64 {
        self.inode
    }
}

/// The file or folder that a name leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    /// Its identity.
    pub id: FileId,
    /// The length of a file, in bytes.
    pub len: u64,
}

/// An open file. Reads and writes take a position, so that threads can share one handle.
#[expect(clippy::len_without_is_empty, reason = "the length is asked of the disk, and nobody asks whether it is zero")]
pub trait File: Send + Sync + fmt::Debug {
    /// Returns the file's identity.
    fn id(&self) -> Result<FileId>;

    /// Returns the length in bytes.
    fn len(&self) -> Result<u64>;

    /// Reads from `position` until `buffer` is full or the file ends. Returns the number of bytes read.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize>;

    /// Reads exactly `buffer.len()` bytes. Errors: [`Cause::UnexpectedEnd`] if the file is shorter.
    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> Result<()>;

    /// Brings `bytes` into the page cache without copying them, and waits for the disk. Returns false if that has failed or this disk
    /// cannot do it; the caller then reads them, which tells the error.
    fn prefetch(&self, _bytes: Range<u64>) -> bool {
        false
    }

    /// Writes all `slices`, one after the other, from `position` on. A gap between the file's end and `position` reads as zeros.
    ///
    /// Not atomic: after an error any part may have been written. Errors: [`Error::is_no_space`] and any other error of the disk.
    fn write_all_at(&self, slices: &[IoSlice<'_>], position: u64) -> Result<()>;

    /// Asks that later writes bypass the page cache (`O_DIRECT`), for a file that is synced after each write and not read through this
    /// handle. This is only a hint. It holds for as long as whole pages are written, from memory that is aligned to pages.
    fn bypass_cache(&self) {}

    /// Shortens the file, or lengthens it with zeros.
    fn set_len(&self, len: u64) -> Result<()>;

    /// Reserves disk space for `bytes` without changing the file's length, so that writing them cannot fail for lack of space.
    fn allocate(&self, bytes: Range<u64>) -> Result<()>;

    /// Writes the bytes that this handle holds back in memory, if any. Its own sync does that too, but one of the file system cannot.
    fn drain(&self) -> Result<()> {
        Ok(())
    }

    /// Makes bytes and length durable (fdatasync). After an error the data may be lost for good: see the module's documentation.
    fn sync_data(&self) -> Result<()>;

    /// Starts writing `bytes` to the disk without waiting. This is only a hint, and makes nothing durable.
    fn start_write_back(&self, bytes: Range<u64>) -> Result<()>;

    /// Maps the first `len` bytes, which may be more than the file has now. Returns `None` if this disk has no maps or no more of them; the
    /// caller then uses [`File::read_exact_at`]. Some network and FUSE file systems have none.
    fn map(&self, len: u64) -> Result<Option<Map>>;
}

/// A lock on a file, released when dropped.
pub trait Lock: Send + Sync + fmt::Debug {}

/// The reason for which a lock was not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// Another process or caller holds the lock.
    #[error("it is in use by {}", holder(.process_id))]
    Held {
        /// The holder's process id, if the lock file contains it.
        process_id: Option<u32>,
    },
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] Error),
}

fn holder(process_id: &Option<u32>) -> String {
    process_id.map_or_else(|| "another process".to_owned(), |id| format!("process {id}"))
}

/// A file system, for its free space and for syncing all its files at once.
pub trait FileSystem: Send + Sync + fmt::Debug {
    /// True if [`FileSystem::sync`] is supported and reports errors: on ext4, xfs and btrfs with Linux 5.8 or later.
    fn can_sync(&self) -> bool;

    /// True if `file` is on this file system. Any name within it may be a link to another one, or a mount point.
    fn contains(&self, file: FileId) -> bool;

    /// Makes all data, lengths and names of the file system durable (syncfs). An error does not tell which file it is about, and the data
    /// may be lost for good.
    ///
    /// Success proves nothing until a [`File::sync_data`] of one of the files has succeeded too: [`sync_together`] does both. syncfs writes
    /// nothing and succeeds where ext4 has turned read-only after an error (`errors=remount-ro`), and Linux before 5.17 does not report
    /// that the file system's journal could not be written.
    fn sync(&self) -> Result<()>;

    /// True if the files exist only in memory (tmpfs), so that syncs cost nothing and space costs memory.
    fn is_in_memory(&self) -> bool {
        false
    }

    /// Returns the file system's free and total space.
    fn space(&self) -> Result<Space>;
}

/// The space of a file system, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The space that this process may still use.
    pub free: u64,
    /// The size of the file system.
    pub total: u64,
}

/// Runs `read`, and once more if the device fails, as a network volume may for a moment.
pub(crate) fn retry_read<T>(mut read: impl FnMut() -> Result<T>) -> Result<T> {
    match read() {
        Err(error) if error.is_io() => read(),
        result => result,
    }
}

/// Reads the whole file at `path`; `None` if there is none. Errors: [`Cause::TooLarge`] if it is longer than `len_max` bytes.
pub fn read_file(disk: &dyn Disk, path: &Path, len_max: u64) -> Result<Option<Vec<u8>>> {
    let file = match disk.open(path, Open::Read) {
        Ok(file) => file,
        Err(error) if error.is_not_found() => return Ok(None),
        Err(error) => return Err(error),
    };
    let len = file.len()?;
    if len > len_max {
        return Err(Error::new("read", path, Cause::TooLarge { len, len_max }));
    }
    let mut bytes = vec![0; usize::try_from(len).expect("a file that is read whole fits into memory")];
    retry_read(|| file.read_exact_at(&mut bytes, 0))?;
    Ok(Some(bytes))
}

/// Returns the length of the file at `path`; `None` if there is none.
pub(crate) fn file_len(disk: &dyn Disk, path: &Path) -> Result<Option<u64>> {
    Ok(match disk.entry(path)? {
        Some(EntryKind::File { len }) => Some(len),
        _ => None,
    })
}

/// Removes the file at `path`, if there is one.
pub fn remove_if_there(disk: &dyn Disk, path: &Path) -> Result<()> {
    match disk.remove_file(path) {
        Err(error) if !error.is_not_found() => Err(error),
        _ => Ok(()),
    }
}

/// Creates the folder at `path` and its missing parents, durably.
pub fn ensure_dir(disk: &dyn Disk, path: &Path) -> Result<()> {
    if disk.entry(path)? == Some(EntryKind::Directory) {
        return Ok(());
    }
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if parent != Path::new(".") {
        ensure_dir(disk, parent)?;
    }
    match disk.create_dir(path) {
        Err(error) if !error.is_already_exists() => Err(error),
        _ => disk.sync_dir(parent),
    }
}

/// Removes the folder at `path` with all its contents, as an operator in a test does. A node uses
/// [`remove_log_folder`](crate::remove_log_folder), which keeps other people's files. Links are not followed, and a
/// missing folder is no error.
pub fn remove_tree(disk: &dyn Disk, path: &Path) -> Result<()> {
    if disk.is_link(path)? {
        return disk.remove_file(path);
    }

    let entries = match disk.list(path) {
        Err(error) if error.is_not_found() => return Ok(()),
        listed => listed?,
    };
    for entry in entries {
        let path = path.join(&entry.name);
        if entry.is_dir { remove_tree(disk, &path)? } else { disk.remove_file(&path)? }
    }
    disk.remove_dir(path)
}
