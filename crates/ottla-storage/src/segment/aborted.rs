//! A segment's aborted transactions: its `.txnindex`, and how much of that is known to agree with the batches.
//!
//! The file has no checksum, and a missing one looks like a segment without aborts. So entries from before the segment was opened count
//! only after `reader/aborted.rs` has replayed their batches. Readers write no files: if the entries differ, the right ones stay in memory.

use std::ops::Range;

use ottla_base::Offset;

use super::Segment;
use super::indexes::{Aborted, TxnCheck};
use crate::disk::{self, Disk, Open, file_len};
use crate::error::{Error, Result};
use crate::formats::file_names::{REBUILDING, TXN_INDEX};
use crate::index::txn::{self, AbortedTxn};
use crate::producers::snapshot_file;

impl Segment {
    /// Adds a transaction that was aborted by a marker in this segment to the `.txnindex` file, unless it is listed already.
    ///
    /// Like those of the other indexes, the entry is synced only before a producer snapshot: recovery rebuilds all that lie behind one.
    pub(crate) fn index_aborted(&self, disk: &dyn Disk, aborted: AbortedTxn) -> disk::Result<()> {
        let mut indexes = self.indexes.lock();
        let listed = indexes.aborted;
        // A file that lacks entries gets no later ones: a salvage takes an unlisted transaction before the last entry for committed.
        if !indexes.txn_check.needs_rebuild && listed.last_offset.is_none_or(|last| last < aborted.last_offset) {
            txn::append(disk, &self.path(TXN_INDEX), listed.count, aborted)?;
            indexes.aborted = Aborted { count: listed.count + 1, last_offset: Some(aborted.last_offset) };
            indexes.is_dirty = true;
        }
        if let Some(corrected) = &mut indexes.txn_check.corrected
            && corrected.last().is_none_or(|last| last.last_offset < aborted.last_offset)
        {
            corrected.push(aborted);
        }
        Ok(())
    }

    /// Notes that corruption has kept a rebuild from finding all entries. Errors: `Disk`.
    pub(crate) fn mark_aborted_incomplete(&self, disk: &dyn Disk) -> disk::Result<()> {
        let corrected = Some(txn::read(disk, &self.path(TXN_INDEX))?);
        self.indexes.lock().txn_check = TxnCheck { checked_from: Offset::MAX, corrected, needs_rebuild: true };
        Ok(())
    }

    /// True if the `.txnindex` file has bytes behind its valid entries.
    pub(crate) fn has_damaged_txn_index(&self, disk: &dyn Disk) -> disk::Result<bool> {
        let valid_len = u64::from(self.indexes.lock().aborted.count) * txn::ENTRY_LEN as u64;
        Ok(file_len(disk, &self.path(TXN_INDEX))?.is_some_and(|len| len != valid_len))
    }

    /// True if the `.txnindex` file ends with a marker that the segment cannot have.
    pub(crate) fn lists_foreign_marker(&self) -> bool {
        let offsets = self.base_offset..self.published().end_offset;
        self.indexes.lock().aborted.last_offset.is_some_and(|marker| !offsets.contains(&marker))
    }

    /// Notes that the markers from `offset` on are indexed by this process, so that their entries need no check.
    pub(crate) fn trust_aborted_from(&self, offset: Offset) {
        let check = &mut self.indexes.lock().txn_check;
        check.checked_from = check.checked_from.min(offset);
    }

    /// Has the entries so far checked again, because the batches before the segment have changed.
    pub(crate) fn distrust_aborted(&self) {
        self.indexes.lock().txn_check.checked_from = self.published().end_offset;
    }

    /// The offset before which the entries of markers are unchecked; `None` if those from `from` on are all checked.
    pub(crate) fn unchecked_markers_end(&self, from: Offset) -> Option<Offset> {
        let checked_from = self.indexes.lock().txn_check.checked_from;
        (checked_from > from.max(self.base_offset)).then(|| checked_from.min(self.published().end_offset))
    }

    /// Compares the entries of the markers at `markers` with `replayed`, which is what the batches say and counts from now on. All markers
    /// from `markers.start` on count as checked then.
    ///
    /// Errors: `InvalidFile` if the file has lost entries since the segment was opened, `Disk`.
    pub(crate) fn correct_aborted(
        &self,
        disk: &dyn Disk,
        markers: Range<Offset>,
        replayed: &[AbortedTxn],
    ) -> Result<()> {
        // Under the lock, the file is neither cut nor renamed.
        let mut indexes = self.indexes.lock();
        let (path, count) = (self.path(TXN_INDEX), indexes.aborted.count as usize);
        let check = &mut indexes.txn_check;
        let mut listed = match &check.corrected {
            Some(corrected) => corrected.clone(),
            None if count == 0 => Vec::new(),
            None => match txn::read(disk, &path)?.get(..count) {
                Some(entries) => entries.to_vec(),
                None => return Err(Error::invalid_file(&path, "an entry is corrupt")),
            },
        };
        let place_of = |offset| listed.partition_point(|entry| entry.last_offset < offset);
        let first = if markers.start > self.base_offset { place_of(markers.start) } else { 0 };
        let compared = first..place_of(markers.end).max(first);
        if listed[compared.clone()] != *replayed {
            // After a compaction the index knows more than the batches, which is no damage.
            if !replayed.iter().all(|aborted| covers(&listed, aborted)) {
                tracing::warn!(
                    code = "index-corrupt",
                    index = %path.display(),
                    "transaction index lacks aborted transactions; recovered them from the log"
                );
                check.needs_rebuild = true;
            }
            listed.splice(compared, replayed.iter().copied());
            check.corrected = Some(listed);
        }
        check.checked_from = check.checked_from.min(markers.start);
        Ok(())
    }

    /// Has the next start rebuild the indexes, if a check has found that the `.txnindex` lacks entries.
    pub(crate) fn schedule_rebuild(&self, disk: &dyn Disk) -> disk::Result<()> {
        if self.indexes.lock().txn_check.needs_rebuild {
            disk.open(&self.path(REBUILDING), Open::CreateIfMissing)?;
        }
        Ok(())
    }

    /// True if the producer snapshot at the base offset shows that every transaction with records before `offset` had ended there. Reads
    /// the snapshot once, and only if `may_block`.
    pub(crate) fn follows_transactions_before(&self, disk: &dyn Disk, offset: Offset, may_block: bool) -> Result<bool> {
        if may_block && self.stable_at_base.get().is_none() {
            let producers = snapshot_file::read_unless_lost(disk, &self.directory, self.base_offset)?;
            // A missing snapshot may yet be written by a background flush.
            if let Some(mut producers) = producers {
                self.stable_at_base.get_or_init(|| producers.last_stable_offset(self.base_offset));
            }
        }
        Ok(self.stable_at_base.get().is_some_and(|stable| offset <= *stable))
    }

    /// Adds the transactions to `found` that have records in `offsets` and were aborted by markers in this segment. Returns true if later
    /// segments have no more of them. The entries from `offsets.start` on must be checked.
    pub(crate) fn collect_aborted(
        &self,
        disk: &dyn Disk,
        offsets: &Range<Offset>,
        found: &mut Vec<AbortedTxn>,
    ) -> Result<bool> {
        // Under the lock, the file is neither cut nor renamed.
        let indexes = self.indexes.lock();
        if let Some(corrected) = &indexes.txn_check.corrected {
            return Ok(txn::select(corrected, offsets, found));
        }
        let Aborted { count, last_offset } = indexes.aborted;
        if last_offset.is_none_or(|last_offset| last_offset < offsets.start) {
            return Ok(false);
        }
        txn::collect(disk, &self.path(TXN_INDEX), count, offsets, found)
    }
}

/// True if one of the `listed` entries hides all records of `aborted`.
fn covers(listed: &[AbortedTxn], aborted: &AbortedTxn) -> bool {
    let at = listed.binary_search_by_key(&aborted.last_offset, |entry| entry.last_offset);
    at.is_ok_and(|at| listed[at].producer_id == aborted.producer_id && listed[at].first_offset <= aborted.first_offset)
}
