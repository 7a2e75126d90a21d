//! [`Allocation`]: disk space that is allocated ahead of the end of a segment's file.
//!
//! Without it the file system looks for space page by page as the file grows, and again when a page is synced. Allocating larger pieces
//! costs a quarter less CPU on ext4 and keeps the file's blocks together on disk. The file's length does not change, so readers and
//! recovery do not notice.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::disk::File;

/// The length from which on space is allocated ahead, in bytes. Below it a thousand quiet partitions take no more space than their data.
const LEN_MIN: u64 = 1 << 20;
/// The most space that is allocated ahead of the end of a write, in bytes.
const AHEAD_MAX: u64 = 4 << 20;

/// The end of the space that is allocated for one file, in bytes from the file's beginning.
#[derive(Debug, Default)]
pub(crate) struct Allocation {
    end: AtomicU64,
    /// The part of it for which the allocation has succeeded.
    reserved_end: AtomicU64,
}

impl Allocation {
    /// Allocates space for a write that ends at `write_end`, and for as much again, up to 4 MiB. Errors are ignored: the write itself then
    /// finds space or reports that the disk is full, and the next attempt is made when the file has grown past the size that was requested.
    pub(crate) fn reach(&self, file: &dyn File, write_end: u64) {
        if write_end >= LEN_MIN {
            self.reserve(file, write_end);
        }
    }

    /// Like [`Allocation::reach`], for a file of any length. Returns true if the write is sure of its disk space.
    pub(crate) fn reserve(&self, file: &dyn File, write_end: u64) -> bool {
        if write_end > self.end.load(Ordering::Relaxed) {
            let end = write_end + write_end.min(AHEAD_MAX);
            self.end.store(end, Ordering::Relaxed);
            // On btrfs, the call takes longer the more of the file it covers.
            if file.allocate(self.reserved_end.load(Ordering::Relaxed)..end).is_ok() {
                self.reserved_end.store(end, Ordering::Relaxed);
            }
        }
        write_end <= self.reserved_end.load(Ordering::Relaxed)
    }

    /// Notes that the file was cut, which frees the space behind its end.
    pub(crate) fn on_cut(&self) {
        self.reserved_end.store(0, Ordering::Relaxed);
    }

    /// Returns true if space is allocated beyond `len`, the length of the file. The caller frees it by setting the file's length to `len`;
    /// from now on it counts as freed.
    pub(crate) fn take_ahead_of(&self, len: u64) -> bool {
        self.on_cut();
        self.end.swap(0, Ordering::Relaxed) > len
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use super::*;
    use crate::disk::sim::{SimDisk, SimOptions};
    use crate::disk::{Disk, Open};

    const CAPACITY: u64 = 32 << 20;

    /// Returns a disk, a file on it, and a function that returns the number of used bytes.
    fn disk(has_allocate: bool) -> (Arc<SimDisk>, Arc<dyn File>, impl Fn() -> u64) {
        let disk = SimDisk::new(SimOptions { capacity: Some(CAPACITY), has_allocate, ..SimOptions::default() });
        let file = disk.open(Path::new("/log"), Open::CreateNew).unwrap();
        let file_system = disk.file_system(Path::new("/")).unwrap();
        (disk, file, move || CAPACITY - file_system.space().unwrap().free)
    }

    #[test]
    fn reach_allocates_as_much_again_up_to_four_mib() {
        let (_disk, file, used) = disk(true);
        let allocation = Allocation::default();
        let used_after = |write_end| {
            allocation.reach(&*file, write_end);
            used()
        };
        assert_eq!(used_after(LEN_MIN - 1), 0);
        assert_eq!(used_after(LEN_MIN), 2 << 20);
        assert_eq!(used_after(2 << 20), 2 << 20, "there is room");
        assert_eq!(used_after(10 << 20), 14 << 20);
        assert_eq!(file.len(), Ok(0));
    }

    #[test]
    fn a_failed_allocation_is_not_retried_at_every_write() {
        for (has_allocate, write_end) in [(true, CAPACITY), (false, LEN_MIN)] {
            let (disk, file, _) = disk(has_allocate);
            let allocation = Allocation::default();
            allocation.reach(&*file, write_end);
            let io_count = disk.io_count();
            allocation.reach(&*file, write_end + 4096);
            assert_eq!(disk.io_count(), io_count);
        }
    }
}
