//! [`AbortedTxn`] and a segment's `.txnindex`, which lists the transactions that were aborted by a marker in that segment.
//!
//! Source: Kafka `AbortedTxn`, `TransactionIndex`. Format, version 0, big endian: version i16, producer id i64, first offset i64,
//! last offset i64 (the marker's), last stable offset i64. Entries ascend by last offset. The file is there only when it has entries.

use std::io::IoSlice;
use std::ops::Range;
use std::path::Path;

use ottla_base::{Offset, ProducerId};

use crate::disk::{self, Disk, Open};
use crate::error::{Error, Result};

pub(crate) const ENTRY_LEN: usize = 34;
const VERSION: i16 = 0;

/// The number of entries that a search reads at once: a page of them.
const CHUNK_ENTRIES: u32 = 120;

/// An aborted transaction, whose records a `read_committed` consumer skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTxn {
    /// The producer of the transaction.
    pub producer_id: ProducerId,
    /// The offset of the transaction's first record.
    pub first_offset: Offset,
    /// The offset of the marker that ended it.
    pub last_offset: Offset,
    /// The last stable offset after the transaction was aborted.
    pub last_stable_offset: Offset,
}

impl AbortedTxn {
    fn encode(self) -> [u8; ENTRY_LEN] {
        let mut bytes = [0; ENTRY_LEN];
        bytes[0..2].copy_from_slice(&VERSION.to_be_bytes());
        bytes[2..10].copy_from_slice(&self.producer_id.0.to_be_bytes());
        bytes[10..18].copy_from_slice(&self.first_offset.0.to_be_bytes());
        bytes[18..26].copy_from_slice(&self.last_offset.0.to_be_bytes());
        bytes[26..34].copy_from_slice(&self.last_stable_offset.0.to_be_bytes());
        bytes
    }

    /// Decodes an entry; `None` if it is invalid. Zeros are invalid too, because a marker's offset is larger than the transaction's first.
    fn decode(bytes: &[u8; ENTRY_LEN]) -> Option<AbortedTxn> {
        let number = |at: usize| i64::from_be_bytes(bytes[at..at + 8].try_into().expect("it lies within the entry"));
        let entry = AbortedTxn {
            producer_id: ProducerId(number(2)),
            first_offset: Offset(number(10)),
            last_offset: Offset(number(18)),
            last_stable_offset: Offset(number(26)),
        };
        (bytes[..2] == VERSION.to_be_bytes() && entry.first_offset < entry.last_offset).then_some(entry)
    }
}

/// Reads the entries of the index at `path`, up to the first invalid one; no entries if there is no file.
pub(crate) fn read(disk: &dyn Disk, path: &Path) -> disk::Result<Vec<AbortedTxn>> {
    let bytes = disk::read_file(disk, path, u64::from(u32::MAX))?.unwrap_or_default();
    Ok(entries(&bytes))
}

/// Adds those of the first `count` entries to `found` whose transactions have records in `offsets`. Returns true if no later marker can end
/// such a transaction. Every `read_committed` Fetch comes here, so this reads only the entries from `offsets.start` on.
///
/// Errors: `InvalidFile` for an invalid entry, `Disk`.
pub(crate) fn collect(
    disk: &dyn Disk,
    path: &Path,
    count: u32,
    offsets: &Range<Offset>,
    found: &mut Vec<AbortedTxn>,
) -> Result<bool> {
    let file = disk.open(path, Open::Read)?;
    let mut buffer = [0; CHUNK_ENTRIES as usize * ENTRY_LEN];
    let mut read = |first: u32, number: u32| -> Result<Vec<AbortedTxn>> {
        let buffer = &mut buffer[..number as usize * ENTRY_LEN];
        file.read_exact_at(buffer, u64::from(first) * ENTRY_LEN as u64)?;
        let valid = entries(buffer);
        if valid.len() == number as usize { Ok(valid) } else { Err(Error::invalid_file(path, "an entry is corrupt")) }
    };
    let (mut low, mut high) = (0, count);
    while high - low > CHUNK_ENTRIES {
        let middle = low + (high - low) / 2;
        match read(middle, 1)?.first() {
            Some(entry) if entry.last_offset < offsets.start => low = middle,
            _ => high = middle,
        }
    }
    for first in (low..count).step_by(CHUNK_ENTRIES as usize) {
        if select(&read(first, CHUNK_ENTRIES.min(count - first))?, offsets, found) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Does the same as [`collect`] with `entries` that are in memory.
pub(crate) fn select(entries: &[AbortedTxn], offsets: &Range<Offset>, found: &mut Vec<AbortedTxn>) -> bool {
    for entry in &entries[entries.partition_point(|entry| entry.last_offset < offsets.start)..] {
        if entry.first_offset < offsets.end {
            found.push(*entry);
        }
        if entry.last_stable_offset >= offsets.end {
            return true;
        }
    }
    false
}

/// Decodes the entries in `bytes`, up to the first invalid one.
pub(crate) fn entries(bytes: &[u8]) -> Vec<AbortedTxn> {
    let mut entries: Vec<AbortedTxn> = Vec::with_capacity(bytes.len() / ENTRY_LEN);
    for entry in bytes.as_chunks().0.iter().map_while(AbortedTxn::decode) {
        if entries.last().is_some_and(|last| last.last_offset >= entry.last_offset) {
            break;
        }
        entries.push(entry);
    }
    entries
}

/// Writes `entry` after the first `count` entries, and cuts off everything after it.
pub(crate) fn append(disk: &dyn Disk, path: &Path, count: u32, entry: AbortedTxn) -> disk::Result<()> {
    let file = disk.open(path, Open::CreateIfMissing)?;
    let position = u64::from(count) * ENTRY_LEN as u64;
    file.write_all_at(&[IoSlice::new(&entry.encode())], position)?;
    file.set_len(position + ENTRY_LEN as u64)
}

/// Cuts the index down to its first `count` entries.
pub(crate) fn truncate(disk: &dyn Disk, path: &Path, count: u32) -> disk::Result<()> {
    match disk.open(path, Open::Write) {
        Err(error) if error.is_not_found() => Ok(()),
        file => file?.set_len(u64::from(count) * ENTRY_LEN as u64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::sim::{SimDisk, SimOptions};

    #[test]
    fn a_search_finds_what_a_scan_of_all_entries_would() {
        let (disk, path) = (SimDisk::new(SimOptions::default()), Path::new("/0.txnindex"));
        // Each transaction is still open when the two before it end.
        let entry = |n: i64| AbortedTxn {
            producer_id: ProducerId(n),
            first_offset: Offset(n * 10),
            last_offset: Offset(n * 10 + 25),
            last_stable_offset: Offset(n * 10 + 10),
        };
        let all: Vec<_> = (0..500).map(entry).collect();
        (0..).zip(&all).for_each(|(count, entry)| append(&*disk, path, count, *entry).unwrap());
        for (start, len) in (0..5100).step_by(37).flat_map(|start| [(start, 1), (start, 1500)]) {
            let (offsets, mut found) = (Offset(start)..Offset(start + len), Vec::new());
            let is_complete = collect(&*disk, path, 500, &offsets, &mut found).unwrap();
            let overlaps = |it: &&AbortedTxn| it.last_offset >= offsets.start && it.first_offset < offsets.end;
            assert_eq!(found, all.iter().filter(overlaps).copied().collect::<Vec<_>>(), "{offsets:?}");
            assert_eq!(is_complete, offsets.end <= Offset(5000), "{offsets:?}");
        }
    }
}
