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
    /// The largest timestamp, with the last offset of its batch. Until `time_check` is done, that of the batches indexed in this run only.
    pub(super) largest: Option<TimeEntry>,
    pub(super) time_check: TimeCheck,
    pub(super) txn_check: TxnCheck,
}

/// The state of the comparison of the time index with the batches behind its last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimeCheck {
    Due,
    /// It takes too long for a start or an append.
    Postponed,
    Done,
}

/// The state of the comparison of the `.txnindex` file with the batches.
#[derive(Debug)]
pub(super) struct TxnCheck {
    /// The entries of the markers from this offset on are known to be right.
    pub(super) checked_from: Offset,
    /// All entries, if those in the file differ from the batches.
    pub(super) corrected: Option<Vec<AbortedTxn>>,
    /// True if the file lacks entries.
    pub(super) needs_rebuild: bool,
}

impl TxnCheck {
    /// Forgets the markers from `end_offset` on.
    pub(super) fn truncate(&mut self, end_offset: Offset) {
        self.checked_from = self.checked_from.min(end_offset);
        if let Some(corrected) = &mut self.corrected {
            corrected.retain(|entry| entry.last_offset < end_offset);
        }
    }
}

impl From<Offset> for TxnCheck {
    fn from(checked_from: Offset) -> TxnCheck {
        TxnCheck { checked_from, corrected: None, needs_rebuild: false }
    }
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
            time_check: TimeCheck::Done,
            txn_check: TxnCheck::from(Offset::ZERO),
        }
    }

    /// Adds the largest timestamp to the time index if it is larger than the newest entry, which must be in memory. An unchecked
    /// index gets no entry, because that would vouch for the batches before it.
    pub(super) fn push_largest(&mut self) {
        let newest = self.times.last_known().map_or(Timestamp::NONE.0, |last| last.timestamp);
        if self.time_check == TimeCheck::Done
            && let Some(largest) = self.largest.filter(|largest| largest.timestamp > newest)
        {
            self.times.push(largest);
        }
    }

    pub(super) fn release_memory(&mut self) {
        self.offsets.shrink();
        self.times.shrink();
    }
}
