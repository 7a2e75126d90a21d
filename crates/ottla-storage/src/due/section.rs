//! [`Section`]: one sorted list in the file of a run, in pages with checksums. Memory holds a [`Fence`] for each page, and a few pages.
//!
//! **Stored:** a page is its entries and then their CRC-32C, which is seeded with the run's id and the page's position. So a page of zeros,
//! of another file or from another place does not pass.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::io::IoSlice;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use ottla_base::{DueKey, Offset};
use parking_lot::Mutex;

use super::entry::Entry;
use super::limits::{CACHED_PAGES_MAX, PAGE_ENTRIES, WRITE_BYTES};
use crate::disk::{self, Disk, File, Open};
use crate::error::{Error, Result};

const CRC_LEN: usize = 4;

/// The file of a run. It is opened for each read, so that an index holds no file descriptors.
#[derive(Debug)]
pub(super) struct RunFile {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    /// A random number.
    pub(super) id: u64,
}

/// The end of a run's file while it is written.
pub(super) struct Output<'a> {
    handle: &'a dyn File,
    written: u64,
    /// The bytes that follow those in the file.
    pub(super) pending: Vec<u8>,
}

/// The failure to read a run.
#[derive(Debug)]
pub(super) struct Unreadable {
    pub(super) path: PathBuf,
    pub(super) error: Error,
}

/// The summary of a page.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fence {
    last_key: DueKey,
    offset_min: Offset,
    offset_max: Offset,
}

#[derive(Debug)]
pub(super) struct Section<E> {
    file: Arc<RunFile>,
    position: u64,
    count: usize,
    fences: Vec<Fence>,
    /// Pages with their numbers, the most recently used first.
    cached: Mutex<VecDeque<(usize, Arc<[E]>)>>,
}

impl<'a> Output<'a> {
    pub(super) fn new(handle: &'a dyn File) -> Output<'a> {
        Output { handle, written: 0, pending: Vec::new() }
    }

    /// Writes the pending bytes. Does not sync.
    pub(super) fn flush(&mut self) -> disk::Result<()> {
        self.handle.write_all_at(&[IoSlice::new(&self.pending)], self.written)?;
        self.written = self.position();
        self.pending.clear();
        Ok(())
    }

    fn position(&self) -> u64 {
        self.written + self.pending.len() as u64
    }

    fn add_page<E: Entry>(&mut self, run_id: u64, page: &[E]) -> disk::Result<()> {
        let (position, start) = (self.position(), self.pending.len());
        page.iter().for_each(|entry| entry.encode(&mut self.pending));
        let crc = page_crc(run_id, position, &self.pending[start..]);
        self.pending.put_u32(crc);
        if self.pending.len() >= WRITE_BYTES { self.flush() } else { Ok(()) }
    }
}

impl Fence {
    pub(super) const LEN: usize = 32;

    fn of<E: Entry>(page: &[E]) -> Fence {
        let offsets = || page.iter().map(|entry| entry.key().offset);
        let summary = page.last().zip(offsets().min()).zip(offsets().max());
        let ((last, offset_min), offset_max) = summary.expect("a page has entries");
        Fence { last_key: last.key(), offset_min, offset_max }
    }

    fn encode(&self, out: &mut Vec<u8>) {
        self.last_key.encode(out);
        out.put_i64(self.offset_min.0);
        out.put_i64(self.offset_max.0);
    }

    fn decode(bytes: &[u8]) -> Fence {
        let (key, mut offsets) = bytes.split_at(DueKey::LEN);
        Fence {
            last_key: DueKey::decode(key),
            offset_min: Offset(offsets.get_i64()),
            offset_max: Offset(offsets.get_i64()),
        }
    }

    fn overlaps(&self, offsets: &Range<Offset>) -> bool {
        self.offset_max >= offsets.start && self.offset_min < offsets.end
    }
}

impl<E: Entry> Section<E> {
    /// Appends the pages of `entries`, which ascend, to `out`, the end of `file`. It takes the entries of one page at a time.
    pub(super) fn write<F: From<disk::Error>>(
        file: &Arc<RunFile>,
        mut entries: impl Iterator<Item = Result<E, F>>,
        out: &mut Output<'_>,
    ) -> Result<Section<E>, F> {
        let (position, mut count, mut fences) = (out.position(), 0, Vec::<Fence>::new());
        loop {
            let page: Vec<E> = entries.by_ref().take(PAGE_ENTRIES).collect::<Result<_, F>>()?;
            let Some(first) = page.first() else { break };
            debug_assert!(fences.last().is_none_or(|fence| fence.last_key < first.key()), "pages ascend");
            debug_assert!(page.is_sorted_by(|a, b| a.key() < b.key()), "keys ascend");
            out.add_page(file.id, &page)?;
            count += page.len();
            fences.push(Fence::of(&page));
        }
        fences.shrink_to_fit();
        Ok(Section { file: file.clone(), position, count, fences, cached: Mutex::default() })
    }

    pub(super) fn encode_fences(&self, out: &mut Vec<u8>) {
        self.fences.iter().for_each(|fence| fence.encode(out));
    }

    /// The section of `count` entries at `position`. Takes its fences from the start of `fences`.
    pub(super) fn open(file: &Arc<RunFile>, position: u64, count: usize, fences: &mut &[u8]) -> Section<E> {
        let (own, rest) = fences.split_at(page_count(count) * Fence::LEN);
        *fences = rest;
        let fences = own.as_chunks::<{ Fence::LEN }>().0.iter().map(|bytes| Fence::decode(bytes)).collect();
        Section { file: file.clone(), position, count, fences, cached: Mutex::default() }
    }

    /// The bytes that the pages of `count` entries take.
    pub(super) fn len_of(count: usize) -> u64 {
        (count * E::LEN + page_count(count) * CRC_LEN) as u64
    }

    pub(super) fn count(&self) -> usize {
        self.count
    }

    /// The entries within `offsets` whose keys are above `after`, ascending. Pages are read as they are needed.
    pub(super) fn after(&self, after: DueKey, offsets: Range<Offset>) -> Entries<'_, E> {
        let next_page = self.fences.partition_point(|fence| fence.last_key <= after);
        Entries { section: self, after, offsets, next_page, page: None, at: 0 }
    }

    /// The number and the lowest offset of the entries of [`Section::after`]. Reads only pages of which some entries do not count.
    pub(super) fn tally(&self, after: DueKey, offsets: &Range<Offset>) -> Result<(u64, Offset), Unreadable> {
        let first = self.fences.partition_point(|fence| fence.last_key <= after);
        let (mut count, mut lowest) = (0, Offset::MAX);
        for (number, fence) in self.fences.iter().enumerate().skip(first).filter(|(_, fence)| fence.overlaps(offsets)) {
            if number > first && fence.offset_min >= offsets.start && fence.offset_max < offsets.end {
                (count, lowest) = (count + self.entries_in(number) as u64, lowest.min(fence.offset_min));
                continue;
            }
            for key in self.page(number)?.iter().map(E::key).filter(|key| *key > after && offsets.contains(&key.offset))
            {
                (count, lowest) = (count + 1, lowest.min(key.offset));
            }
        }
        Ok((count, lowest))
    }

    fn entries_in(&self, number: usize) -> usize {
        PAGE_ENTRIES.min(self.count - number * PAGE_ENTRIES)
    }

    fn page(&self, number: usize) -> Result<Arc<[E]>, Unreadable> {
        let hit = {
            let mut cached = self.cached.lock();
            cached.iter().position(|(cached, _)| *cached == number).and_then(|at| cached.remove(at))
        };
        let page = match hit {
            Some((_, page)) => page,
            None => self.read_page(number).map_err(|error| Unreadable { path: self.file.path.clone(), error })?,
        };
        let mut cached = self.cached.lock();
        cached.truncate(CACHED_PAGES_MAX - 1);
        cached.push_front((number, page.clone()));
        Ok(page)
    }

    fn read_page(&self, number: usize) -> Result<Arc<[E]>> {
        let RunFile { disk, path, id } = &*self.file;
        let position = self.position + Self::len_of(number * PAGE_ENTRIES);
        let mut bytes = vec![0; self.entries_in(number) * E::LEN + CRC_LEN];
        disk.open(path, Open::Read)?.read_exact_at(&mut bytes, position)?;
        let (entries, mut crc) = bytes.split_at(bytes.len() - CRC_LEN);
        if crc.get_u32() != page_crc(*id, position, entries) {
            return Err(Error::invalid_file(path, format!("wrong checksum of the page at byte {position}")));
        }
        Ok(entries.chunks_exact(E::LEN).map(E::decode).collect())
    }
}

/// The iterator of [`Section::after`].
pub(super) struct Entries<'a, E> {
    section: &'a Section<E>,
    after: DueKey,
    offsets: Range<Offset>,
    next_page: usize,
    page: Option<Arc<[E]>>,
    /// The position of the next entry in `page`.
    at: usize,
}

impl<E: Entry> Iterator for Entries<'_, E> {
    type Item = Result<E, Unreadable>;

    fn next(&mut self) -> Option<Result<E, Unreadable>> {
        loop {
            while let Some(entry) = self.page.as_ref().and_then(|page| page.get(self.at)) {
                self.at += 1;
                if self.offsets.contains(&entry.key().offset) {
                    return Some(Ok(*entry));
                }
            }
            let skipped =
                self.section.fences[self.next_page..].iter().position(|fence| fence.overlaps(&self.offsets))?;
            self.next_page += skipped + 1;
            match self.section.page(self.next_page - 1) {
                Ok(page) => {
                    self.at = page.partition_point(|entry| entry.key() <= self.after);
                    self.page = Some(page);
                }
                Err(unreadable) => return Some(Err(unreadable)),
            }
        }
    }
}

/// The keys of all `lists`, each of which ascends, in one ascending list. Keys are taken as they are needed.
pub(super) fn interleaved(
    mut lists: Vec<impl Iterator<Item = Result<DueKey, Unreadable>>>,
) -> impl Iterator<Item = Result<DueKey, Unreadable>> {
    let (mut heads, mut without_head) = (BinaryHeap::new(), 0..lists.len());
    std::iter::from_fn(move || {
        for list in without_head.by_ref() {
            match lists[list].next().transpose() {
                Ok(key) => heads.extend(key.map(|key| Reverse((key, list)))),
                Err(unreadable) => return Some(Err(unreadable)),
            }
        }
        let Reverse((key, list)) = heads.pop()?;
        without_head = list..list + 1;
        Some(Ok(key))
    })
}

pub(super) fn page_count(entry_count: usize) -> usize {
    entry_count.div_ceil(PAGE_ENTRIES)
}

fn page_crc(run_id: u64, position: u64, entries: &[u8]) -> u32 {
    let seed = crc32c::crc32c_append(crc32c::crc32c(&run_id.to_be_bytes()), &position.to_be_bytes());
    crc32c::crc32c_append(seed, entries)
}
