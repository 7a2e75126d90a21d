//! [`OsDisk`]: the operating system's file system. This is the only module in the project that calls `std::fs`, with its
//! submodules; only [`map`] maps files.
#![expect(clippy::disallowed_methods, reason = "this is the seam")]

mod direct_buffer;
mod map;
mod mounts;
mod overlay;
mod prefetch;
mod process;

use std::fs;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_base::Timestamp;
use rustix::fs::{AtFlags, CWD, FallocateFlags, FlockOperation, OFlags, StatxFlags, Timespec, Timestamps, UTIME_NOW};
use rustix::io::Errno;

pub(crate) use direct_buffer::DirectBuffer;
pub(super) use map::Mirror;
pub use map::{Map, file_of, is_in_memory, load};
pub use process::{close_new_files_to_others, raise_open_files_limit, survive_file_length_limit};

use self::mounts::MountPin;
use super::{
    Cause, Disk, Entry, EntryKind, Error, File, FileId, FileSystem, Lock, LockError, Open, Result, Space, Stat,
};

/// The operating system's file system.
#[derive(Debug)]
pub struct OsDisk;

/// Makes a system call, and makes it again if a signal has interrupted it (EINTR). An error gets the operation's name and the path.
fn call<T, E: Into<io::Error>>(
    operation: &'static str,
    path: &Path,
    mut call: impl FnMut() -> std::result::Result<T, E>,
) -> Result<T> {
    loop {
        match call().map_err(Into::into) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result.map_err(|error| Error::os(operation, path, &error)),
        }
    }
}

impl Disk for OsDisk {
    fn open(&self, path: &Path, how: Open) -> Result<Arc<dyn File>> {
        if !matches!(how, Open::Read) {
            mounts::check("open", path)?;
        }

        let mut options = fs::OpenOptions::new();
        options.read(true);
        match how {
            Open::Read => &mut options,
            Open::Write => options.write(true),
            Open::CreateNew => options.write(true).create_new(true),
            Open::CreateIfMissing => options.write(true).create(true),
        };
        // Each read after a write would update the access time, and dirty the inode once more. Only the file's owner may prevent that.
        let file = call("open", path, || match options.clone().custom_flags(libc::O_NOATIME).open(path) {
            Err(error) if error.raw_os_error() == Some(libc::EPERM) => options.open(path),
            opened => opened,
        })?;
        Ok(Arc::new(OsFile { file: Arc::new(file), path: path.into(), id: OnceLock::new() }))
    }

    fn create_dir(&self, path: &Path) -> Result<()> {
        mounts::check("create directory", path)?;
        call("create directory", path, || fs::create_dir(path))
    }

    fn list(&self, directory: &Path) -> Result<Vec<Entry>> {
        call("list", directory, || list(directory))
    }

    fn entry(&self, path: &Path) -> Result<Option<EntryKind>> {
        match call("stat", path, || fs::metadata(path)) {
            Ok(metadata) if metadata.is_dir() => Ok(Some(EntryKind::Directory)),
            Ok(metadata) => Ok(Some(EntryKind::File { len: metadata.len() })),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn stat(&self, path: &Path) -> Result<Stat> {
        // Once somebody has asked for a file's times, Linux dirties its inode at the next write.
        if let Ok(stat) = rustix::fs::statx(CWD, path, AtFlags::empty(), StatxFlags::INO | StatxFlags::SIZE) {
            let device = rustix::fs::makedev(stat.stx_dev_major, stat.stx_dev_minor);
            return Ok(Stat { id: FileId { device, inode: stat.stx_ino }, len: stat.stx_size });
        }
        // Old kernels and some containers have no statx. Any other error shows again.
        let metadata = call("stat", path, || fs::metadata(path))?;
        Ok(Stat { id: id_of(&metadata), len: metadata.len() })
    }

    fn modified_at(&self, path: &Path) -> Result<Option<Timestamp>> {
        let metadata = call("stat", path, || fs::metadata(path))?;
        Ok(Some(Timestamp(metadata.mtime().saturating_mul(1000))))
    }

    fn is_link(&self, path: &Path) -> Result<bool> {
        match call("stat", path, || fs::symlink_metadata(path)) {
            Err(error) if error.is_not_found() => Ok(false),
            metadata => Ok(metadata?.is_symlink()),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        if from.parent() != to.parent() {
            return Err(Error::new("rename", from, Cause::OtherFolder));
        }
        mounts::check("rename", from)?;
        match call("rename", from, || fs::rename(from, to)) {
            Err(error) if error.cause() == Cause::Os(Errno::XDEV.raw_os_error()) && from.is_dir() => {
                overlay::rename_folder(from, to)
            }
            renamed => renamed,
        }
    }

    fn undo_unfinished_renames(&self, directory: &Path) -> Result<()> {
        if directory.is_dir() { overlay::undo_unfinished(directory) } else { Ok(()) }
    }

    fn hard_link(&self, from: &Path, to: &Path) -> bool {
        mounts::check("link", to).is_ok() && fs::hard_link(from, to).is_ok()
    }

    fn link_count(&self, path: &Path) -> Result<u64> {
        Ok(call("stat", path, || fs::metadata(path))?.nlink())
    }

    fn is_shared(&self, path: &Path) -> bool {
        fs::symlink_metadata(path)
            .is_ok_and(|it| if it.is_symlink() { path.is_file() } else { it.is_file() && it.nlink() > 1 })
    }

    fn remove_file(&self, path: &Path) -> Result<()> {
        mounts::check("remove", path)?;
        call("remove", path, || fs::remove_file(path))
    }

    fn remove_dir(&self, path: &Path) -> Result<()> {
        mounts::check("remove directory", path)?;
        call("remove directory", path, || fs::remove_dir(path))
    }

    fn sync_dir(&self, directory: &Path) -> Result<()> {
        let folder = call("open directory", directory, || fs::File::open(directory))?;
        match call("sync directory", directory, || rustix::fs::fsync(&folder)) {
            // Some file systems, such as CIFS, sync only files. The names are then as durable as a sync of everything makes them.
            Err(error) if error.cause() == Cause::Os(Errno::INVAL.raw_os_error()) => {
                call("sync the file system of", directory, || rustix::fs::syncfs(&folder))
            }
            synced => synced,
        }
    }

    fn lock(&self, path: &Path) -> std::result::Result<Box<dyn Lock>, LockError> {
        let mut options = fs::OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = call("open lock", path, || options.open(path))?;
        let try_lock = || match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Err(Errno::WOULDBLOCK) => Ok(false),
            locked => locked.map(|()| true),
        };
        if !call("lock", path, try_lock)? {
            return Err(LockError::Held { process_id: holder(&file) });
        }
        let folder = lock_folder_of(path)?;
        let id = std::process::id().to_string();
        let written = call("write lock", path, || file.set_len(0).and_then(|()| file.write_all_at(id.as_bytes(), 0)));
        match written {
            // A full disk must not keep the broker from starting. The process id only helps the user of a process that finds the lock
            // taken.
            Err(error) if !error.is_no_space() => Err(error.into()),
            _ => Ok(Box::new(OsLock { _pin: path.parent().and_then(MountPin::of), _folder: folder, _file: file })),
        }
    }

    fn file_system(&self, directory: &Path) -> Result<Arc<dyn FileSystem>> {
        let folder = call("open directory", directory, || fs::File::open(directory))?;
        let kind = call("stat the file system of", directory, || rustix::fs::fstatfs(&folder))?.f_type;
        let release = rustix::system::uname().release().to_string_lossy().into_owned();
        let can_sync = [EXT4, XFS, BTRFS].contains(&(kind as u64)) && reports_sync_errors(&release);
        let device = call("stat", directory, || folder.metadata())?.dev();
        let is_in_memory = kind as u64 == TMPFS;
        Ok(Arc::new(OsFileSystem { folder, device, path: directory.into(), can_sync: can_sync.into(), is_in_memory }))
    }
}

/// Locks the folder too, because an operator may take the lock file for stale and remove it. `None` where folders cannot
/// be locked.
fn lock_folder_of(path: &Path) -> std::result::Result<Option<fs::File>, LockError> {
    let Some(Ok(folder)) = path.parent().map(fs::File::open) else { return Ok(None) };
    match rustix::fs::flock(&folder, FlockOperation::NonBlockingLockExclusive) {
        Err(Errno::WOULDBLOCK) => Err(LockError::Held { process_id: None }),
        locked => Ok(locked.ok().map(|()| folder)),
    }
}

fn list(directory: &Path) -> io::Result<Vec<Entry>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let is_dir = kind.is_dir() || (kind.is_symlink() && !entry.path().is_file());
        if let Ok(name) = entry.file_name().into_string() {
            entries.push(Entry { name, is_dir });
        }
    }
    entries.sort();
    Ok(entries)
}

fn id_of(metadata: &fs::Metadata) -> FileId {
    FileId { device: metadata.dev(), inode: metadata.ino() }
}

/// File systems whose syncfs is known to wait for all writes and to report errors (statfs(2), `f_type`).
const EXT4: u64 = 0xef53;
const XFS: u64 = 0x5846_5342;
const BTRFS: u64 = 0x9123_683e;

const TMPFS: u64 = 0x0102_1994;

/// True if the kernel's syncfs reports write-back errors, as Linux does since 5.8.
fn reports_sync_errors(kernel_release: &str) -> bool {
    let mut numbers =
        kernel_release.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0)) >= (5, 8)
}

fn holder(file: &fs::File) -> Option<u32> {
    let mut content = [0; 16];
    let len = file.read_at(&mut content, 0).ok()?;
    std::str::from_utf8(&content[..len]).ok()?.trim().parse().ok()
}

#[derive(Debug)]
struct OsLock {
    _pin: Option<MountPin>,
    _folder: Option<fs::File>,
    /// Closing the file releases the lock.
    _file: fs::File,
}

impl Lock for OsLock {}

#[derive(Debug)]
struct OsFile {
    file: Arc<fs::File>,
    id: OnceLock<FileId>,
    path: Box<Path>,
}

impl OsFile {
    /// Writes at least one byte of `slices`, and returns their number.
    fn write_at(&self, slices: &[IoSlice<'_>], position: u64) -> Result<usize> {
        let slices = &slices[..slices.len().min(SLICES_MAX)];
        call("write", &self.path, || match rustix::io::pwritev(&self.file, slices, position) {
            Ok(0) => Err(Errno::NOSPC),
            // The device or the file system needs another alignment, so the write is repeated through the page cache.
            Err(Errno::INVAL) if self.set_direct(false) => Err(Errno::INTR),
            written => written,
        })
    }

    /// Turns `O_DIRECT` on or off. Returns true if that has changed it.
    fn set_direct(&self, is_direct: bool) -> bool {
        rustix::fs::fcntl_getfl(&self.file).is_ok_and(|flags| {
            flags.contains(OFlags::DIRECT) != is_direct
                && rustix::fs::fcntl_setfl(&self.file, flags ^ OFlags::DIRECT).is_ok()
        })
    }
}

impl File for OsFile {
    fn id(&self) -> Result<FileId> {
        if let Some(id) = self.id.get() {
            return Ok(*id);
        }
        let metadata = call("stat", &self.path, || self.file.metadata())?;
        Ok(*self.id.get_or_init(|| id_of(&metadata)))
    }

    fn len(&self) -> Result<u64> {
        // Each append asks, and this is cheaper than a stat. No other call uses the file's position.
        call("stat", &self.path, || io::Seek::seek(&mut &*self.file, io::SeekFrom::End(0)))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize> {
        let mut read = 0;
        while read < buffer.len() {
            match call("read", &self.path, || self.file.read_at(&mut buffer[read..], position + read as u64))? {
                0 => break,
                n => read += n,
            }
        }
        Ok(read)
    }

    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> Result<()> {
        match self.read_at(buffer, position)? {
            read if read == buffer.len() => Ok(()),
            _ => Err(Error::new("read", &self.path, Cause::UnexpectedEnd)),
        }
    }

    fn prefetch(&self, bytes: Range<u64>) -> bool {
        prefetch::prefetch(&self.file, bytes)
    }

    fn write_all_at(&self, slices: &[IoSlice<'_>], mut position: u64) -> Result<()> {
        let len: usize = slices.iter().map(|slice| slice.len()).sum();
        // A write of no bytes would look like a full disk.
        let mut written = if len == 0 { 0 } else { self.write_at(slices, position)? };
        if written == len {
            return Ok(());
        }
        let mut left = slices.to_vec();
        let mut left = left.as_mut_slice();
        loop {
            position += written as u64;
            IoSlice::advance_slices(&mut left, written);
            if left.is_empty() {
                return Ok(());
            }
            written = self.write_at(left, position)?;
        }
    }

    fn bypass_cache(&self) {
        self.set_direct(true);
    }

    fn set_len(&self, len: u64) -> Result<()> {
        call("set length of", &self.path, || self.file.set_len(len))
    }

    fn allocate(&self, bytes: Range<u64>) -> Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        let (start, len) = (bytes.start, bytes.end - bytes.start);
        call("allocate", &self.path, || rustix::fs::fallocate(&self.file, FallocateFlags::KEEP_SIZE, start, len))
    }

    fn sync_data(&self) -> Result<()> {
        call("sync", &self.path, || rustix::fs::fdatasync(&self.file))?;
        // If ext4 is shut down during the call, it may report success for blocks that it has not recorded. Even an empty read fails then.
        call("sync", &self.path, || match rustix::io::pread(&self.file, &mut [0_u8; 0], 0) {
            Err(Errno::IO) => Err(Errno::IO),
            _ => Ok(()),
        })
    }

    #[expect(unsafe_code, reason = "rustix has no sync_file_range")]
    fn start_write_back(&self, bytes: Range<u64>) -> Result<()> {
        let (start, len) = (bytes.start as i64, bytes.end.saturating_sub(bytes.start) as i64);
        let file = self.file.as_fd().as_raw_fd();
        call("start write-back of", &self.path, || {
            // SAFETY: the call takes numbers only, and the descriptor is open while `self` is borrowed.
            let result = unsafe { libc::sync_file_range(file, start, len, libc::SYNC_FILE_RANGE_WRITE) };
            if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
        })
    }

    fn map(&self, len: u64) -> Result<Option<Map>> {
        if len == 0 {
            return Ok(None);
        }
        // Every error means that the caller reads without a map: the process is out of maps (vm.max_map_count) or address space, or the
        // file system has no shared maps (ENODEV, EACCES or EINVAL), such as FUSE with direct I/O.
        Ok(Map::of_file(&self.file, len).ok())
    }
}

/// The largest number of slices that one pwritev accepts (IOV_MAX).
const SLICES_MAX: usize = 1024;

#[derive(Debug)]
struct OsFileSystem {
    /// Opened before any write, because a sync reports only the errors of writes after that.
    folder: fs::File,
    device: u64,
    path: Box<Path>,
    can_sync: AtomicBool,
    is_in_memory: bool,
}

impl FileSystem for OsFileSystem {
    fn contains(&self, file: FileId) -> bool {
        file.device == self.device
    }

    fn can_sync(&self) -> bool {
        self.can_sync.load(Ordering::Relaxed)
    }

    fn sync(&self) -> Result<()> {
        let synced = call("sync the file system of", &self.path, || rustix::fs::syncfs(&self.folder));
        if matches!(&synced, Err(error) if error.is_refused_call()) {
            self.can_sync.store(false, Ordering::Relaxed);
        }
        synced?;
        // If the journal could not be written, ext4 finds out at the next change, and the syncs of files succeed until then.
        let now = Timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
        let _ = rustix::fs::futimens(&self.folder, &Timestamps { last_access: now, last_modification: now });
        Ok(())
    }

    fn is_in_memory(&self) -> bool {
        self.is_in_memory
    }

    fn space(&self) -> Result<Space> {
        let stat = call("stat the file system of", &self.path, || rustix::fs::fstatvfs(&self.folder))?;
        Ok(Space { free: stat.f_bavail * stat.f_frsize, total: stat.f_blocks * stat.f_frsize })
    }
}

#[cfg(test)]
mod tests;
