//! [`Indexes`]: the state of a segment's index files.

use ottla_base::{Offset, Timestamp};

use crate::index::sorted::SortedIndex;
use crate::index::txn::AbortedTxn;
use crate::index::{OFFSET_ENTRY_LEN, OffsetEntry, TIME_ENTRY_LEN, TimeEntry};

#[derive(Debug)]
pub(super) struct Indexes {
    pub(super) offsets: SortedIndex<OFFSET_ENTRY_LEN, OffsetEntry>,
    pub(super) times: SortedIndex<TIME_ENTRY_LEN, TimeEntry>,
    /// The extent of the `.txnindex` file. It is known from the start, so that a file which is gone cannot pass for one without entries.
    pub(super) aborted: Aborted,
    /// True if entries were written that no flush has been asked to sync yet.
    pub(super) is_dirty: bool,
    pub(super) bytes_since_entry: u64,
    /// The largest timestamp, with the last offset of its batch; `None` if it has not been loaded from the time index yet.
    pub(super) largest: Option<TimeEntry>,
    /// True if `largest` comes from a batch, or has been compared with it.
    pub(super) is_largest_checked: bool,
}

/// The number of aborted transactions in a `.txnindex` file, and the offset of the last one's marker.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Aborted {
    pub(super) count: u32,
    pub(super) last_offset: Option<Offset>,
}

impl Aborted {
    pub(super) fn of(entries: &[AbortedTxn]) -> Aborted {
        Aborted { count: entries.len() as u32, last_offset: entries.last().map(|entry| entry.last_offset) }
    }
}

impl Indexes {
    pub(super) fn empty() -> Indexes {
        Indexes {
            offsets: SortedIndex::empty(),
            times: SortedIndex::empty(),
            aborted: Aborted::default(),
            is_dirty: false,
            bytes_since_entry: 0,
            largest: None,
            is_largest_checked: false,
        }
    }

    /// Adds the largest timestamp to the time index if it is larger than the newest entry. That entry must be in memory, see
    /// `load_newest_times`.
    pub(super) fn push_largest(&mut self) {
        let newest = self.times.last_known().map_or(Timestamp::NONE.0, |last| last.timestamp);
        if let Some(largest) = self.largest.filter(|largest| largest.timestamp > newest) {
            self.times.push(largest);
        }
    }

    pub(super) fn release_memory(&mut self) {
        self.offsets.shrink();
        self.times.shrink();
    }
}
