//! [`SortedIndex`]: an index file of ascending, fixed-size entries, which is written in blocks and searched on disk.
//!
//! The newest entries are kept in memory until a block of them is full, or the segment is rolled or closed; then they are appended to
//! the file. A search looks first at the entries in memory, then at the block of the file that was read last, and then bisects the file.
//! So a search for recent records costs no I/O, a sequential reader reads one block per 512 entries, and an unused index holds no
//! descriptor and almost no memory. The entries' formats are in [`super::offset`] and [`super::time`].

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::{self, Disk, File, Open};

/// The number of entries in a block, which are written, read and cached together.
const BLOCK_ENTRIES: u32 = 512;

/// An index entry of `N` bytes.
pub(crate) trait Entry<const N: usize>: Copy {
    /// Encodes the entry as in the file.
    fn encode(self) -> [u8; N];

    /// Decodes an entry. Any bytes give one; [`Entry::may_be_first`] and [`Entry::may_follow`] tell if it is valid.
    fn decode(bytes: [u8; N]) -> Self;

    /// Returns true if this entry may be the first of an index. An entry of zeros, which a crash can leave in place of unwritten data, may
    /// not.
    fn may_be_first(self) -> bool;

    /// Returns true if this entry may directly follow `earlier`.
    fn may_follow(self, earlier: Self) -> bool;
}

/// The entries of one index. The disk and the file's path are passed to each call instead of being stored here, so that thousands of
/// unused indexes take little memory.
#[derive(Debug)]
pub(crate) struct SortedIndex<const N: usize, E> {
    /// The number of entries in the file.
    on_file: u32,
    /// The newest entry in the file. `None` if the file has no entries, or if it was not read yet.
    last_on_file: Option<E>,
    /// The entries that are not in the file yet, in order.
    in_memory: Vec<E>,
    /// True if the file exists and holds exactly the entries of this index.
    is_written: bool,
    /// The block that a search read last, with the number of its first entry in the file.
    block: Option<(u32, Box<[E]>)>,
}

impl<const N: usize, E: Entry<N>> SortedIndex<N, E> {
    /// Creates an index without entries, and without a file yet.
    pub(crate) fn empty() -> SortedIndex<N, E> {
        SortedIndex { on_file: 0, last_on_file: None, in_memory: Vec::new(), is_written: false, block: None }
    }

    /// Creates the index of an undamaged file of `file_len` bytes; `None` if there is no file.
    pub(crate) fn on_file(file_len: Option<u64>) -> SortedIndex<N, E> {
        let on_file = (file_len.unwrap_or(0) / N as u64) as u32;
        SortedIndex { on_file, is_written: file_len.is_some(), ..SortedIndex::empty() }
    }

    /// The number of entries, in the file and in memory.
    pub(crate) fn len(&self) -> u32 {
        self.on_file + self.in_memory.len() as u32
    }

    /// Adds an entry. The caller has checked that it may follow [`SortedIndex::last`].
    pub(crate) fn push(&mut self, entry: E) {
        debug_assert!(self.in_memory.last().is_none_or(|last| entry.may_follow(*last)), "index entries ascend");
        self.in_memory.push(entry);
        self.is_written = false;
    }

    /// Returns true if a whole block of entries waits to be written.
    pub(crate) fn has_full_block(&self) -> bool {
        self.in_memory.len() as u32 >= BLOCK_ENTRIES
    }

    /// Returns the newest entry. `path` is called only if the file must be read.
    pub(crate) fn last(&mut self, disk: &dyn Disk, path: impl FnOnce() -> PathBuf) -> disk::Result<Option<E>> {
        if self.in_memory.is_empty() && self.last_on_file.is_none() && self.on_file > 0 {
            let file = disk.open(&path(), Open::Read)?;
            self.last_on_file = read_entries(&*file, self.on_file - 1, 1)?.pop();
        }
        Ok(self.last_known())
    }

    /// The newest entry, without I/O. Correct only after [`SortedIndex::last`] has succeeded once.
    pub(crate) fn last_known(&self) -> Option<E> {
        self.in_memory.last().copied().or(self.last_on_file)
    }

    /// Appends the entries in memory to the file, which is created if it is missing, and cuts off everything after them. Returns false if
    /// the file was already up to date.
    ///
    /// After an error all these entries are still in memory, and the next call writes them again.
    pub(crate) fn write(&mut self, disk: &dyn Disk, path: &Path) -> disk::Result<bool> {
        if self.is_written {
            return Ok(false);
        }
        let file = disk.open(path, Open::CreateIfMissing)?;
        let position = u64::from(self.on_file) * N as u64;
        let bytes: Vec<u8> = self.in_memory.iter().flat_map(|entry| entry.encode()).collect();
        if !bytes.is_empty() {
            file.write_all_at(&[IoSlice::new(&bytes)], position)?;
        }
        if file.len()? != position + bytes.len() as u64 {
            file.set_len(position + bytes.len() as u64)?;
        }
        self.on_file = self.len();
        self.last_on_file = self.in_memory.last().copied().or(self.last_on_file);
        self.in_memory = Vec::new();
        self.is_written = true;
        Ok(true)
    }

    /// Returns the newest entry for which `is_at_most` is true. It must be true for the entries up to some point, maybe for none, and false
    /// for all later ones. `path` is called only if the file must be read.
    pub(crate) fn floor(
        &mut self,
        disk: &dyn Disk,
        path: impl FnOnce() -> PathBuf,
        is_at_most: impl Fn(&E) -> bool,
    ) -> disk::Result<Option<E>> {
        Ok(self.around(disk, path, is_at_most)?.0)
    }

    /// Returns the result of [`SortedIndex::floor`], and the entry after it unless finding that would take another read.
    pub(crate) fn around(
        &mut self,
        disk: &dyn Disk,
        path: impl FnOnce() -> PathBuf,
        is_at_most: impl Fn(&E) -> bool,
    ) -> disk::Result<(Option<E>, Option<E>)> {
        match self.in_memory.partition_point(&is_at_most) {
            0 => self.around_on_file(disk, path, is_at_most),
            next => Ok(neighbours(&self.in_memory, next)),
        }
    }

    fn around_on_file(
        &mut self,
        disk: &dyn Disk,
        path: impl FnOnce() -> PathBuf,
        is_at_most: impl Fn(&E) -> bool,
    ) -> disk::Result<(Option<E>, Option<E>)> {
        if self.on_file == 0 {
            return Ok((None, None));
        }
        if let Some(entries) = self.around_in_block(&is_at_most) {
            return Ok(entries);
        }
        let file = disk.open(&path(), Open::Read)?;
        let block = find_block(&file, self.on_file, &is_at_most)?;
        let first = block * BLOCK_ENTRIES;
        let entries = read_entries(&*file, first, BLOCK_ENTRIES.min(self.on_file - first))?;
        let around = neighbours(&entries, entries.partition_point(&is_at_most));
        self.block = Some((first, entries.into()));
        Ok(around)
    }

    /// Searches the block that was read last; `None` if the entry may lie outside it.
    fn around_in_block(&self, is_at_most: impl Fn(&E) -> bool) -> Option<(Option<E>, Option<E>)> {
        let (first, entries) = self.block.as_ref()?;
        let next = entries.partition_point(is_at_most);
        let ends_the_file = first + entries.len() as u32 == self.on_file;
        let may_be_elsewhere = next == 0 || (next == entries.len() && !ends_the_file);
        (!may_be_elsewhere).then(|| neighbours(entries, next))
    }

    /// Keeps the entries up to the first that is out of order or for which `is_kept` is false, and drops that one and all later ones. The
    /// file is cut at the next [`SortedIndex::write`]. Returns the last entry that is kept.
    ///
    /// Reads the whole file, because after a crash any of its unsynced entries may be damaged.
    pub(crate) fn truncate(
        &mut self,
        disk: &dyn Disk,
        path: &Path,
        is_kept: impl Fn(&E) -> bool,
    ) -> disk::Result<Option<E>> {
        let mut entries = match self.on_file {
            0 => Vec::new(),
            on_file => read_entries(&*disk.open(path, Open::Read)?, 0, on_file)?,
        };
        entries.append(&mut self.in_memory);
        let ascending = entries.windows(2).take_while(|pair| pair[1].may_follow(pair[0])).count() + 1;
        let sound = if entries.first().is_some_and(|first| first.may_be_first()) { ascending } else { 0 };
        let kept = entries[..sound].iter().take_while(|entry| is_kept(entry)).count();
        self.in_memory = entries[(self.on_file as usize).min(kept)..kept].to_vec();
        self.on_file = self.on_file.min(kept as u32);
        self.last_on_file = self.on_file.checked_sub(1).map(|last| entries[last as usize]);
        self.block = None;
        self.is_written = false;
        Ok(self.last_known())
    }

    /// All entries.
    #[cfg(test)]
    pub(crate) fn entries(&self, disk: &dyn Disk, path: &Path) -> disk::Result<Vec<E>> {
        let mut entries = match self.on_file {
            0 => Vec::new(),
            on_file => read_entries(&*disk.open(path, Open::Read)?, 0, on_file)?,
        };
        entries.extend(&self.in_memory);
        Ok(entries)
    }

    /// Frees the cached block.
    pub(crate) fn shrink(&mut self) {
        self.block = None;
    }
}

/// Returns the entry before number `at`, and entry `at` itself.
fn neighbours<E: Copy>(entries: &[E], at: usize) -> (Option<E>, Option<E>) {
    (at.checked_sub(1).map(|before| entries[before]), entries.get(at).copied())
}

/// Returns the number of the block with the last entry for which `is_at_most` is true. Reads only the first entries of blocks.
fn find_block<const N: usize, E: Entry<N>>(
    file: &Arc<dyn File>,
    entries: u32,
    is_at_most: impl Fn(&E) -> bool,
) -> disk::Result<u32> {
    let (mut low, mut high) = (0, entries.div_ceil(BLOCK_ENTRIES));
    while high - low > 1 {
        let middle = low + (high - low) / 2;
        let first = read_entries(&**file, middle * BLOCK_ENTRIES, 1)?;
        if is_at_most(&first[0]) { low = middle } else { high = middle }
    }
    Ok(low)
}

/// Reads `count` entries, beginning with number `first`.
pub(crate) fn read_entries<const N: usize, E: Entry<N>>(
    file: &dyn File,
    first: u32,
    count: u32,
) -> disk::Result<Vec<E>> {
    let mut bytes = vec![0; count as usize * N];
    disk::retry_read(|| file.read_exact_at(&mut bytes, u64::from(first) * N as u64))?;
    Ok(bytes.as_chunks().0.iter().map(|entry| E::decode(*entry)).collect())
}
