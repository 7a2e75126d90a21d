//! [`Ballast`]: disk space in reserve for the time when the disk is full.
//!
//! Some writes must work on a full disk because they free space again: the metadata log's entry that deletes a topic, checkpoints, a
//! file's new length. The ballast is a file that is allocated and never written. It is removed when such a write finds no space. The space
//! that the write leaves over is allocated again at once, before the program that filled the disk can take it; the rest is allocated when
//! the disk has enough free space again.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::disk::{self, Disk, FileSystem, Open, remove_if_there};

/// The ballast's file name in a log directory.
pub const BALLAST_FILE: &str = ".ballast";

/// The ballast takes at most this fraction (one sixteenth) of the file system.
const SHARE_MAX: u64 = 16;

/// If there is too little space for the whole ballast, the requested size shrinks in steps of one sixty-fourth of it, but at least this
/// many bytes, which is what a small file takes.
const STEP_MIN: u64 = 4 << 10;

/// The free space, in bytes, that [`Ballast::has_room`] wants besides the write's own.
const FREE_MIN: u64 = 64 << 10;

/// Disk space in reserve on one file system, shared by all code that must be able to write on a full disk.
#[derive(Debug)]
pub struct Ballast {
    disk: Arc<dyn Disk>,
    file_system: Arc<dyn FileSystem>,
    path: PathBuf,
    bytes: u64,
    reserve: Mutex<Reserve>,
}

/// The state of the reserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reserve {
    /// The whole ballast is allocated.
    Full,
    /// A part is allocated: as much as the disk had space for, or as much as was left after a use.
    Partial,
    /// Nothing is allocated: the ballast was released, or the disk had no space for it yet.
    Released,
    /// The ballast is turned off, or the file system cannot allocate space ahead of writes.
    Disabled,
}

impl Ballast {
    /// Allocates `bytes` in `directory`, or a sixteenth of the file system if that is less; 0 turns the ballast off. A disk that is already
    /// full is not an error: [`Ballast::restore`] tries again.
    pub fn new(
        disk: Arc<dyn Disk>,
        file_system: Arc<dyn FileSystem>,
        directory: &Path,
        bytes: u64,
    ) -> disk::Result<Ballast> {
        let bytes = bytes.min(file_system.space()?.total / SHARE_MAX);
        let path = directory.join(BALLAST_FILE);
        let existed = disk.entry(&path)?.is_some();
        let reserve = if bytes > 0 { Reserve::Released } else { Reserve::Disabled };
        let ballast = Ballast { disk, file_system, path, bytes, reserve: Mutex::new(reserve) };
        match (existed, bytes) {
            (true, 0) => ballast.disk.remove_file(&ballast.path)?,
            // The last run's file is kept: the disk may be too full by now to allocate a new one.
            (true, _) => ballast.allocate(&mut ballast.reserve.lock())?,
            (false, _) => {
                ballast.restore()?;
            }
        }
        Ok(ballast)
    }

    /// The size of the whole ballast, in bytes, whether it is allocated now or not.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns true if the whole ballast is allocated now.
    pub fn is_held(&self) -> bool {
        *self.reserve.lock() == Reserve::Full
    }

    /// Returns true if a lack of space keeps the ballast from being whole. One that is turned off or cannot be allocated says nothing.
    pub fn is_depleted(&self) -> bool {
        matches!(*self.reserve.lock(), Reserve::Released | Reserve::Partial)
    }

    /// Returns true if a write of `bytes` will find room, in the ballast or beside it. Callers that can refuse a write ask this first.
    pub fn has_room(&self, bytes: u64) -> disk::Result<bool> {
        let reserve = *self.reserve.lock();
        if self.file_system.space()?.free >= bytes.saturating_add(FREE_MIN) {
            return Ok(true);
        }
        // An operator may have removed the file.
        Ok(matches!(reserve, Reserve::Full | Reserve::Partial) && self.disk.entry(&self.path)?.is_some())
    }

    /// Runs `write`. If it finds the disk full, releases the ballast and runs it once more. Use it for writes that free space, or without
    /// which the broker cannot go on, and never for clients' records.
    pub fn with_room<T>(&self, mut write: impl FnMut() -> disk::Result<T>) -> disk::Result<T> {
        let was_full = self.is_held();
        match write() {
            Err(error) if error.is_no_space() && self.release()? => {
                if was_full {
                    tracing::warn!(
                        code = "ballast-released",
                        path = %self.path.display(),
                        bytes = self.bytes,
                        "disk is full; released the ballast file"
                    );
                }
                let written = write();
                self.take_back()?;
                written
            }
            written => written,
        }
    }

    /// Frees the ballast's space for other files. Returns false if none was allocated. After the write that needed the space, call
    /// [`Ballast::take_back`].
    pub fn release(&self) -> disk::Result<bool> {
        let mut reserve = self.reserve.lock();
        if !matches!(*reserve, Reserve::Full | Reserve::Partial) {
            return Ok(false);
        }
        // An operator may have removed the file to make room.
        remove_if_there(&*self.disk, &self.path)?;
        *reserve = Reserve::Released;
        Ok(true)
    }

    /// Allocates again as much of the released space as is left.
    pub fn take_back(&self) -> disk::Result<()> {
        let mut reserve = self.reserve.lock();
        if *reserve == Reserve::Released {
            self.allocate(&mut reserve)?;
        }
        if *reserve == Reserve::Full {
            *reserve = Reserve::Partial;
        }
        Ok(())
    }

    /// Allocates the whole ballast again if the disk has at least twice its size free. Call it now and then. Returns true if the whole
    /// ballast is allocated.
    pub fn restore(&self) -> disk::Result<bool> {
        let mut reserve = self.reserve.lock();
        let is_incomplete = matches!(*reserve, Reserve::Released | Reserve::Partial);
        if is_incomplete && self.file_system.space()?.free >= self.bytes.saturating_mul(2) {
            self.allocate(&mut reserve)?;
        }
        Ok(*reserve == Reserve::Full)
    }

    /// Allocates the whole ballast, or as much of it as the disk has space for.
    fn allocate(&self, reserve: &mut Reserve) -> disk::Result<()> {
        let step = (self.bytes / 64).max(STEP_MIN);
        let mut bytes = self.bytes;
        let allocated = self.disk.open(&self.path, Open::CreateIfMissing).and_then(|file| {
            loop {
                match file.allocate(0..bytes) {
                    Err(error) if error.is_no_space() && bytes > step => bytes -= step,
                    allocated => break allocated,
                }
            }
        });
        *reserve = match allocated {
            Ok(()) if bytes == self.bytes => Reserve::Full,
            Ok(()) => Reserve::Partial,
            Err(error) if error.is_no_space() => Reserve::Released,
            Err(error) => {
                tracing::warn!(
                    code = "ballast-unavailable",
                    %error,
                    "failed to allocate the ballast file; no disk space is reserved"
                );
                Reserve::Disabled
            }
        };
        if matches!(*reserve, Reserve::Released | Reserve::Disabled) {
            remove_if_there(&*self.disk, &self.path)
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::ensure_dir;
    use crate::disk::sim::{SimDisk, SimOptions};
    use std::io::IoSlice;

    const DIRECTORY: &str = "/data";

    fn disk_with_ballast(capacity: u64, bytes: u64) -> (Arc<SimDisk>, Ballast) {
        let disk = SimDisk::new(SimOptions { capacity: Some(capacity), ..SimOptions::default() });
        ensure_dir(&*disk, Path::new(DIRECTORY)).expect("an empty disk");
        let file_system = disk.file_system(Path::new(DIRECTORY)).expect("the folder exists");
        let ballast = Ballast::new(disk.clone(), file_system, Path::new(DIRECTORY), bytes).expect("there is room");
        (disk, ballast)
    }

    fn fill(disk: &SimDisk) -> Arc<dyn crate::disk::File> {
        let file = disk.open(Path::new("/data/filler"), Open::CreateIfMissing).expect("a name takes no room");
        let mut position = 0;
        while file.write_all_at(&[IoSlice::new(&[1; 4096])], position).is_ok() {
            position += 4096;
        }
        file
    }

    #[test]
    fn with_room_writes_on_a_full_disk() {
        let (disk, ballast) = disk_with_ballast(1 << 20, 32 << 10);
        let filler = fill(&disk);
        let write = || disk::atomic_write(&*disk, Path::new("/data/checkpoint"), b"0\n0\n");
        assert!(write().expect_err("the disk is full").is_no_space());
        assert_eq!(ballast.has_room(1000), Ok(true));

        ballast.with_room(write).expect("the ballast makes room");
        assert!(!ballast.is_held() && ballast.is_depleted());
        assert!(!ballast.restore().expect("no error"), "there is no room to set aside");
        filler.set_len(0).expect("cutting needs no room");
        assert!(ballast.restore().expect("no error"));
    }

    #[test]
    fn with_room_works_again_after_others_refill_the_disk() {
        let (disk, ballast) = disk_with_ballast(1 << 20, 64 << 10);
        for number in 0..5 {
            fill(&disk);
            let write = || disk::atomic_write(&*disk, &Path::new(DIRECTORY).join(number.to_string()), b"0");
            assert!(write().expect_err("the disk is full").is_no_space());
            ballast.with_room(write).expect("the ballast makes room");
        }
    }

    #[test]
    fn with_room_works_after_an_operator_removed_the_ballast() {
        let (disk, ballast) = disk_with_ballast(1 << 20, 32 << 10);
        disk.remove_file(&Path::new(DIRECTORY).join(BALLAST_FILE)).expect("it is there");
        assert_eq!(ballast.has_room(1000), Ok(true), "there is free space");
        fill(&disk);
        assert_eq!(ballast.has_room(1000), Ok(false));
        let write = || disk::atomic_write(&*disk, Path::new("/data/checkpoint"), b"0\n0\n");
        assert!(ballast.with_room(write).expect_err("there is no reserve any more").is_no_space());
        assert!(!ballast.is_held());
    }

    #[test]
    fn the_ballast_takes_at_most_a_sixteenth_of_the_file_system() {
        let (disk, ballast) = disk_with_ballast(1 << 20, 512 << 10);
        assert_eq!(ballast.bytes(), 64 << 10);
        let free =
            disk.file_system(Path::new(DIRECTORY)).and_then(|system| system.space()).expect("no fault is set").free;
        assert_eq!(free, (1 << 20) - (64 << 10));
    }

    #[test]
    fn a_file_system_without_allocation_is_not_asked_again() {
        let disk = SimDisk::new(SimOptions { has_allocate: false, ..SimOptions::default() });
        ensure_dir(&*disk, Path::new(DIRECTORY)).expect("an empty disk");
        let file_system = disk.file_system(Path::new(DIRECTORY)).expect("the folder exists");
        let ballast = Ballast::new(disk.clone(), file_system, Path::new(DIRECTORY), 4096).expect("it goes without");
        let io_count = disk.io_count();
        assert_eq!((ballast.is_held(), ballast.restore(), ballast.release()), (false, Ok(false), Ok(false)));
        assert_eq!(disk.io_count(), io_count, "it is not tried again");
        assert!(!ballast.is_depleted(), "the disk does not count as low");
        assert_eq!(disk.list(Path::new(DIRECTORY)), Ok(vec![]));
    }

    #[test]
    fn a_ballast_of_the_last_run_is_taken_over_or_removed() {
        let (disk, ballast) = disk_with_ballast(1 << 20, 32 << 10);
        drop(ballast);
        let disk = disk.kill();
        fill(&disk);
        let reopen = |bytes| {
            let file_system = disk.file_system(Path::new(DIRECTORY)).expect("the folder exists");
            Ballast::new(disk.clone(), file_system, Path::new(DIRECTORY), bytes).expect("no fault is set")
        };
        assert!(reopen(32 << 10).is_held(), "though the disk is full");
        assert!(!reopen(0).is_held());
        assert_eq!(disk.entry(&Path::new(DIRECTORY).join(BALLAST_FILE)), Ok(None));
    }
}
