//! [`SimDisk`]: a disk in memory that loses unsynced data in a crash, and fails on demand.
//!
//! It keeps two trees, the live one that programs see and the durable one, and the effects that lead from the durable to the live one. A
//! crash applies some of the effects to the durable tree, chosen by a seed ([`SimDisk::crash`]) or by the caller ([`CrashPoint::image`]).
//! [`judge`] tests all crash points of a scenario. Nothing here depends on time, threads or hash order, so a seed always gives the same
//! result.
//!
//! [`CarelessDisk`] skips syncs, so that crash tests can check that they would notice.
//!
//! A name survives a crash only after a sync of its folder, which is all that POSIX guarantees and less than ext4
//! does.

mod careless;
mod crash;
mod effect;
mod faults;
pub mod judge;
mod page;
mod state;
mod tree;

use std::fmt;
use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustix::io::Errno;

pub use careless::{CarelessDisk, SyncCall};
pub use crash::{CrashPoint, Image};
pub use effect::Fate;
pub use faults::SyncFault;
pub use page::PAGE_SIZE;

use super::{
    Cause, Disk, Entry, EntryKind, Error, File, FileId, FileSystem, Lock, LockError, Map, Open, Result, Space, Stat,
};
use state::State;
use tree::{Inode, Node, ROOT};

/// The options of a simulated disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SimOptions {
    /// Seed for the choice of the pages that a failed sync loses.
    pub seed: u64,
    /// Capacity in bytes, used in whole pages; `None` for no limit. Names use no space.
    pub capacity: Option<u64>,
    /// The result of [`FileSystem::can_sync`].
    pub has_syncfs: bool,
    /// True if [`File::allocate`] is supported, which it is not on some file systems.
    pub has_allocate: bool,
    /// True if [`File::map`] gives maps, which it does not on some file systems. The kernel then decides which bytes of a map count as
    /// being in memory, so a run depends on more than its seed.
    pub has_maps: bool,
    /// Limit of the unsynced effects per file or folder. Beyond it the oldest become durable, as the kernel's write-back does.
    pub effects_max: usize,
}

/// The numbers of a disk's syncs, by kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncCounts {
    /// Syncs of one file.
    pub files: u64,
    /// Syncs of one directory.
    pub directories: u64,
    /// Syncs of the whole file system.
    pub file_system: u64,
}

impl Default for SimOptions {
    fn default() -> SimOptions {
        SimOptions { seed: 0, capacity: None, has_syncfs: true, has_allocate: true, has_maps: false, effects_max: 512 }
    }
}

/// A simulated disk.
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

impl SimDisk {
    /// Creates an empty disk.
    pub fn new(options: SimOptions) -> Arc<SimDisk> {
        SimDisk::with_state(State::new(options))
    }

    fn with_state(state: State) -> Arc<SimDisk> {
        Arc::new(SimDisk { state: Arc::new(Mutex::new(state)) })
    }

    /// Cuts the power: every later call on this disk and its files fails. Returns the disk that the machine finds when it starts again: the
    /// durable data, and those unsynced effects that `seed` chooses. It has no locks and no faults.
    pub fn crash(&self, seed: u64) -> Arc<SimDisk> {
        let mut state = self.state.lock();
        state.lose_power();
        let point = state.crash_point();
        let image = point.image(&point.draw_fates(seed));
        SimDisk::from_image(image, state.options())
    }

    /// Kills the process (`kill -9`) but not the machine: every later call on this disk and its files fails. The returned disk has
    /// everything that was written, synced or not, no locks, and the same faults.
    pub fn kill(&self) -> Arc<SimDisk> {
        SimDisk::with_state(self.state.lock().kill())
    }

    /// Returns the disk of a machine that starts with `image`.
    pub fn from_image(image: Image, options: SimOptions) -> Arc<SimDisk> {
        SimDisk::with_state(State::from_image(image, options))
    }

    /// Returns the durable data and the unsynced effects, as a crash now would find them.
    pub fn crash_point(&self) -> CrashPoint {
        self.state.lock().crash_point()
    }

    /// The disk's options.
    pub fn options(&self) -> SimOptions {
        self.state.lock().options()
    }

    /// The number of I/Os so far: calls that change something or make it durable, whether they succeeded or not.
    pub fn io_count(&self) -> u64 {
        self.state.lock().io_count()
    }

    /// Has the I/O with this number fail with EIO, without any effect.
    pub fn fail_io_at(&self, io: u64) {
        self.state.lock().faults.io = Some(io);
    }

    /// The number of reads of files so far, whether they succeeded or not.
    pub fn read_count(&self) -> u64 {
        self.state.lock().read_count
    }

    /// The syncs so far, failed ones included.
    pub fn sync_counts(&self) -> SyncCounts {
        self.state.lock().sync_counts
    }

    /// Has the read with this number (the first is 0) fail with EIO. A retry succeeds.
    pub fn fail_read_at(&self, read: u64) {
        self.state.lock().faults.read = Some(read);
    }

    /// Has the kernel fail to write back the dirty pages of the file at `path`, now. Returns false if it has none.
    ///
    /// While the file is open, programs read the new bytes, and its next sync reports the error. As soon as it has no
    /// descriptor, its inode is evicted: the old bytes are back, and only a sync of the file system reports the error.
    pub fn fail_write_back(&self, path: &Path) -> Result<bool> {
        self.run("stat", path, |state| state.fail_write_back(path))
    }

    /// Cuts the power just before the I/O with this number (the first is 0). [`SimDisk::crash`] then returns the remaining data.
    pub fn lose_power_at(&self, io: u64) {
        self.state.lock().lose_power_at(io);
    }

    /// Calls `hook` with the crash point just before each I/O from now on. The hook must not use this disk.
    pub fn on_each_io(&self, hook: Box<dyn FnMut(CrashPoint) + Send>) {
        self.state.lock().on_each_io(hook);
    }

    /// Calls `hook` before the next read of a file, as if another thread had its turn then. The hook may use this disk.
    pub fn before_next_read(&self, hook: Box<dyn FnOnce() + Send>) {
        self.state.lock().before_read = Some(hook);
    }

    /// Puts the file at `path`, or the folder with its files, on another file system until a crash, as a mount or a
    /// link does. [`FileSystem::sync`] then leaves them out.
    pub fn mount(&self, path: &Path) -> Result<()> {
        self.run("mount", path, |state| state.mount(path))
    }

    /// Changes the capacity in bytes. Existing data stays, even if it is larger.
    pub fn set_capacity(&self, capacity: Option<u64>) {
        self.state.lock().set_capacity(capacity);
    }

    /// Makes the next sync of any kind fail with EIO. Later ones succeed.
    pub fn fail_next_sync(&self, fault: SyncFault) {
        self.state.lock().faults.next_sync = Some(fault);
    }

    /// Makes the next write fail with EIO, without writing anything.
    pub fn fail_next_write(&self) {
        self.state.lock().faults.next_write = true;
    }

    /// Makes the next call that needs a file descriptor, an open or a sync of a folder, fail with EMFILE.
    pub fn fail_next_open(&self) {
        self.state.lock().faults.next_open = true;
    }

    /// Makes the next change of a file's length fail with ENOSPC, which can happen on copy-on-write file systems.
    pub fn fail_next_set_len(&self) {
        self.state.lock().faults.next_set_len = true;
    }

    /// Makes the file system read-only until a crash, as ext4 does after an error (`errors=remount-ro`): every change fails, and so does
    /// the sync of a file or folder. What is not durable yet never will be, and a sync of the whole file system succeeds nevertheless.
    pub fn turn_read_only(&self) {
        self.state.lock().faults.is_read_only = true;
    }

    /// Makes every read that overlaps `bytes` of the file at `path` fail with EIO, until a crash. A new file of the same name is not
    /// affected.
    pub fn fail_reads(&self, path: &Path, bytes: Range<u64>) -> Result<()> {
        self.state.lock().fail_reads(path, bytes).map_err(|errno| sim_error("stat", path, errno))
    }

    /// Flips the bits of `mask` in the byte at `position` of the file at `path`, permanently, on the disk and in memory: bit rot.
    pub fn rot(&self, path: &Path, position: u64, mask: u8) -> Result<()> {
        self.state.lock().rot(path, position, mask).map_err(|errno| sim_error("stat", path, errno))
    }

    fn run<T>(
        &self,
        operation: &'static str,
        path: &Path,
        call: impl FnOnce(&mut State) -> state::Result<T>,
    ) -> Result<T> {
        call(&mut self.state.lock()).map_err(|cause| Error::new(operation, path, cause))
    }
}

fn sim_error(operation: &'static str, path: &Path, errno: Errno) -> Error {
    Error::new(operation, path, Cause::Os(errno.raw_os_error()))
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, how: Open) -> Result<Arc<dyn File>> {
        let inode = self.run("open", path, |state| state.open(path, how))?;
        Ok(Arc::new(SimFile { disk: self.state.clone(), inode, path: path.into(), is_writable: how != Open::Read }))
    }

    fn create_dir(&self, path: &Path) -> Result<()> {
        self.run("create directory", path, |state| state.create_dir(path))
    }

    fn list(&self, directory: &Path) -> Result<Vec<Entry>> {
        self.run("list", directory, |state| {
            let tree = state.live()?;
            let names = tree.names(tree.find(directory)?).ok_or(Errno::NOTDIR)?;
            let entry =
                |(name, inode): (&String, &Inode)| Entry { name: name.clone(), is_dir: tree.nodes[inode].is_dir() };
            Ok(names.iter().map(entry).collect())
        })
    }

    fn entry(&self, path: &Path) -> Result<Option<EntryKind>> {
        self.run("stat", path, |state| {
            let tree = state.live()?;
            let inode = match tree.find(path) {
                Err(Errno::NOENT) => return Ok(None),
                found => found?,
            };
            Ok(Some(match &tree.nodes[&inode] {
                Node::File(contents) => EntryKind::File { len: contents.len },
                Node::Directory(_) => EntryKind::Directory,
            }))
        })
    }

    fn stat(&self, path: &Path) -> Result<Stat> {
        self.run("stat", path, |state| {
            let tree = state.live()?;
            let inode = tree.find(path)?;
            Ok(Stat { id: state.id_of(inode), len: tree.contents(inode).map_or(0, |contents| contents.len) })
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        if from.parent() != to.parent() {
            return Err(Error::new("rename", from, Cause::OtherFolder));
        }
        self.run("rename", from, |state| state.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> Result<()> {
        self.run("remove", path, |state| state.remove(path, false))
    }

    fn remove_dir(&self, path: &Path) -> Result<()> {
        self.run("remove directory", path, |state| state.remove(path, true))
    }

    fn sync_dir(&self, directory: &Path) -> Result<()> {
        self.state.lock().sync_counts.directories += 1;
        self.run("sync directory", directory, |state| state.sync_dir(directory))
    }

    fn lock(&self, path: &Path) -> std::result::Result<Box<dyn Lock>, LockError> {
        self.open(path, Open::CreateIfMissing)?;
        if !self.state.lock().locks.insert(path.into()) {
            return Err(LockError::Held { process_id: None });
        }
        Ok(Box::new(SimLock { disk: self.state.clone(), path: path.into() }))
    }

    fn file_system(&self, directory: &Path) -> Result<Arc<dyn FileSystem>> {
        self.list(directory)?;
        let drops_reported = Mutex::new(self.state.lock().faults.drops);
        Ok(Arc::new(SimFileSystem { disk: self.state.clone(), path: directory.into(), drops_reported }))
    }
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimDisk")
    }
}

struct SimLock {
    disk: Arc<Mutex<State>>,
    path: PathBuf,
}

impl Lock for SimLock {}

impl Drop for SimLock {
    fn drop(&mut self) {
        self.disk.lock().locks.remove(&self.path);
    }
}

impl fmt::Debug for SimLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimLock({})", self.path.display())
    }
}

struct SimFile {
    disk: Arc<Mutex<State>>,
    inode: Inode,
    path: Box<Path>,
    is_writable: bool,
}

impl SimFile {
    fn run<T>(&self, operation: &'static str, call: impl FnOnce(&mut State) -> state::Result<T>) -> Result<T> {
        call(&mut self.disk.lock()).map_err(|cause| Error::new(operation, &self.path, cause))
    }

    fn change<T>(&self, operation: &'static str, call: impl FnOnce(&mut State) -> state::Result<T>) -> Result<T> {
        if !self.is_writable {
            return Err(sim_error(operation, &self.path, Errno::BADF));
        }
        self.run(operation, call)
    }
}

impl File for SimFile {
    fn id(&self) -> Result<FileId> {
        self.run("stat", |state| Ok(state.id_of(self.inode)))
    }

    fn len(&self) -> Result<u64> {
        self.run("stat", |state| Ok(state.contents(self.inode)?.len))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> Result<usize> {
        let hook = self.disk.lock().before_read.take();
        hook.into_iter().for_each(|hook| hook());
        self.run("read", |state| state.read(self.inode, buffer, position))
    }

    fn read_exact_at(&self, buffer: &mut [u8], position: u64) -> Result<()> {
        match self.read_at(buffer, position)? {
            read if read == buffer.len() => Ok(()),
            _ => Err(Error::new("read", &self.path, Cause::UnexpectedEnd)),
        }
    }

    fn write_all_at(&self, slices: &[IoSlice<'_>], position: u64) -> Result<()> {
        self.change("write", |state| state.write(self.inode, slices, position))
    }

    fn set_len(&self, len: u64) -> Result<()> {
        self.change("set length of", |state| state.set_len(self.inode, len))
    }

    fn allocate(&self, bytes: Range<u64>) -> Result<()> {
        self.change("allocate", |state| state.allocate(self.inode, bytes.end))
    }

    fn sync_data(&self) -> Result<()> {
        self.run("sync", |state| {
            state.sync_counts.files += 1;
            state.sync_file(self.inode)
        })
    }

    fn start_write_back(&self, _bytes: Range<u64>) -> Result<()> {
        // Nothing to do: a crash keeps unsynced effects at random, so any of them may be on disk at any time.
        self.run("start write-back of", |state| state.contents(self.inode).map(|_| ()))
    }

    fn map(&self, len: u64) -> Result<Option<Map>> {
        self.run("map", |state| state.map(self.inode, len))
    }
}

impl Drop for SimFile {
    fn drop(&mut self) {
        self.disk.lock().close(self.inode);
    }
}

impl fmt::Debug for SimFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimFile({})", self.path.display())
    }
}

struct SimFileSystem {
    disk: Arc<Mutex<State>>,
    path: Box<Path>,
    drops_reported: Mutex<u64>,
}

impl FileSystem for SimFileSystem {
    fn contains(&self, file: FileId) -> bool {
        file.device == ROOT
    }

    fn can_sync(&self) -> bool {
        self.disk.lock().options().has_syncfs
    }

    fn sync(&self) -> Result<()> {
        self.disk.lock().sync_counts.file_system += 1;
        let synced = self.disk.lock().sync_all(&mut self.drops_reported.lock());
        synced.map_err(|cause| Error::new("sync the file system of", &self.path, cause))
    }

    fn space(&self) -> Result<Space> {
        let space = self.disk.lock().space();
        space.map_err(|cause| Error::new("stat the file system of", &self.path, cause))
    }
}

impl fmt::Debug for SimFileSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimFileSystem")
    }
}

#[cfg(test)]
mod tests;
