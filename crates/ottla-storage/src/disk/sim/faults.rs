//! [`Faults`]: the faults that tests have set on the simulated disk.

use std::collections::BTreeSet;
use std::ops::Range;

use super::tree::Inode;

/// The effect of a failed sync on the data that it should have made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncFault {
    /// Some of the dirty pages are written, and the others are marked clean nevertheless, as Linux does: programs still read the new bytes,
    /// the next sync succeeds, and after a crash the old bytes are back. The loss is reported once more by other syncs of the same data: by
    /// a sync of the file if a sync of the file system dropped its pages, and by every other handle of the file system.
    DropsPages,
    /// All pages stay dirty, and the next sync writes them.
    KeepsPages,
}

/// The faults that are set.
#[derive(Debug, Default)]
pub(super) struct Faults {
    pub(super) next_sync: Option<SyncFault>,
    pub(super) next_write: bool,
    pub(super) next_open: bool,
    pub(super) next_set_len: bool,
    /// The number of an I/O that fails.
    pub(super) io: Option<u64>,
    /// The number of a read that fails.
    pub(super) read: Option<u64>,
    /// Files whose write-back has failed. They leave the page cache with their last descriptor.
    pub(super) unwritten: BTreeSet<Inode>,
    pub(super) is_read_only: bool,
    unreadable: Vec<(Inode, Range<u64>)>,
    /// Files that lost pages in a sync of the file system and whose own next sync must report it (Linux: `mapping->wb_err`).
    pub(super) unreported: BTreeSet<Inode>,
    /// The number of syncs that have dropped pages (Linux: `s_wb_err`).
    pub(super) drops: u64,
}

impl Faults {
    pub(super) fn add_unreadable(&mut self, file: Inode, bytes: Range<u64>) {
        self.unreadable.push((file, bytes));
    }

    pub(super) fn is_unreadable(&self, file: Inode, bytes: &Range<u64>) -> bool {
        self.unreadable.iter().any(|(inode, bad)| *inode == file && bad.start < bytes.end && bytes.start < bad.end)
    }

    pub(super) fn forget(&mut self, file: Inode) {
        self.unreadable.retain(|(inode, _)| *inode != file);
        self.unreported.remove(&file);
        self.unwritten.remove(&file);
    }
}
