//! [`Map`]: a memory map of a file, for reading it without a copy.
#![expect(clippy::disallowed_types, reason = "this is the seam")]

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use memmap2::{MmapOptions, MmapRaw};
use parking_lot::RwLock;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::io::Errno;
use rustix::mm::{Advice, madvise};

use super::prefetch::prefetch;

/// A read-only shared map of a file's first bytes. It has its full size from the start, and shows bytes that are written later.
///
/// While a slice of the map exists, the caller must guarantee two things. The slice covers only published bytes, which are written and do
/// not change. The file is not truncated below them: a truncation below mapped bytes continues in a new file.
#[derive(Clone)]
pub struct Map {
    /// The whole map, never read as a whole. Taking a slice of it costs one reference count.
    bytes: Bytes,
}

/// The length and the file of each map, by its first address. Slices pass through the codec as plain bytes, so only their address tells
/// where they come from. The table belongs to the process, as addresses do, and keeps no file open.
static MAPS: RwLock<BTreeMap<usize, (usize, Weak<fs::File>)>> = RwLock::new(BTreeMap::new());

struct Owner(MmapRaw);

impl Drop for Owner {
    fn drop(&mut self) {
        // This comes before the addresses are given back.
        MAPS.write().remove(&self.0.as_ptr().addr());
    }
}

impl AsRef<[u8]> for Owner {
    #[expect(unsafe_code, reason = "this is the seam")]
    fn as_ref(&self) -> &[u8] {
        // SAFETY: the map is valid for reads at this address and length until it is dropped with its owner. `Bytes::from_owner` keeps only
        // the address and the length. Every `&[u8]` that is read comes from `Map::slice`, whose callers ask only for published bytes, which
        // no write and no truncation changes.
        unsafe { std::slice::from_raw_parts(self.0.as_ptr(), self.0.len()) }
    }
}

impl Map {
    /// Maps the first `len` bytes of `file`, which [`file_of`] finds for as long as somebody else keeps it open.
    pub(super) fn of_file(file: &Arc<fs::File>, len: u64) -> io::Result<Map> {
        let map = Map::new(file, len)?;
        MAPS.write().insert(map.bytes.as_ptr().addr(), (map.bytes.len(), Arc::downgrade(file)));
        Ok(map)
    }

    fn new(file: &fs::File, len: u64) -> io::Result<Map> {
        let len = usize::try_from(len).map_err(|_| io::Error::from(io::ErrorKind::OutOfMemory))?;
        let map = MmapOptions::new().len(len).no_reserve_swap().map_raw_read_only(file)?;
        Ok(Map { bytes: Bytes::from_owner(Owner(map)) })
    }

    /// The number of mapped bytes, written or not.
    pub fn len(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// True if nothing is mapped.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the bytes of `range`, which must be published and within the map. The map lives as long as the slice.
    pub fn slice(&self, range: Range<u64>) -> Bytes {
        self.bytes.slice(range.start as usize..range.end as usize)
    }

    /// True if all pages of `range` were in memory just now, so that reading them probably does not wait for the disk.
    pub fn is_resident(&self, range: Range<u64>) -> bool {
        is_in_memory(&self.slice(range))
    }
}

/// The file of whose map `bytes` are a slice, and their position in it; `None` for other bytes, and if the file is no longer open.
pub fn file_of(bytes: &[u8]) -> Option<(Arc<fs::File>, u64)> {
    let (maps, address) = (MAPS.read(), bytes.as_ptr().addr());
    let (start, (len, file)) = maps.range(..=address).next_back()?;
    let position = address - start;
    (position < *len).then(|| Some((file.upgrade()?, position as u64)))?
}

/// True if all pages of `bytes` were in memory just now. Reads none of them.
#[expect(unsafe_code, reason = "neither memmap2 nor rustix has mincore")]
pub fn is_in_memory(bytes: &[u8]) -> bool {
    let page_size = rustix::param::page_size();
    let mut pages = [0_u8; PAGES_PER_CALL];
    whole_pages(bytes).step_by(PAGES_PER_CALL * page_size).all(|start| {
        let len = (bytes.as_ptr().addr() + bytes.len() - start).min(PAGES_PER_CALL * page_size);
        // SAFETY: `start` is a multiple of the page size, and every page from there to `start + len` has a byte of `bytes`, so it is
        // mapped. The kernel writes one byte for each of them, at most PAGES_PER_CALL. It reads no mapped byte.
        let result = unsafe { libc::mincore(std::ptr::without_provenance_mut(start), len, pages.as_mut_ptr()) };
        result == 0 && pages[..len.div_ceil(page_size)].iter().all(|page| page & 1 == 1)
    })
}

/// Brings all pages of `bytes` into memory, and waits for the disk. Errors: the disk cannot read a page. To touch that page would kill the
/// process.
#[expect(unsafe_code, reason = "this is the seam")]
pub fn load(bytes: &[u8]) -> io::Result<()> {
    if file_of(bytes).is_some_and(|(file, position)| prefetch(&file, position..position + bytes.len() as u64)) {
        return Ok(());
    }
    let pages = whole_pages(bytes);
    let (start, len) = (std::ptr::without_provenance_mut(pages.start), pages.len());
    // SAFETY: every page of the range has a byte of `bytes`, so it is mapped. No call changes a byte: pages are dropped only from the
    // shared map of a file, which shows them again when they are read.
    let advise = |advice| unsafe { madvise(start, len, advice) };
    // The disk begins to read everything at once. This is only a hint.
    let _ = advise(Advice::WillNeed);
    match advise(Advice::LinuxPopulateRead) {
        // The pages stay in the page cache, and no longer count as resident memory of the process.
        Ok(()) if file_of(bytes).is_some() => advise(Advice::LinuxDontNeed).or(Ok(())),
        Ok(()) => Ok(()),
        // Linux before 5.14 does not have this advice.
        Err(Errno::INVAL) => load_by_copying(bytes),
        Err(_) => Err(Errno::IO.into()),
    }
}

/// Has the kernel copy `bytes` into a file in memory: unlike the process, it survives pages that cannot be read.
pub(super) fn load_by_copying(bytes: &[u8]) -> io::Result<()> {
    let file = fs::File::from(memfd_create("ottla-load", MemfdFlags::CLOEXEC)?);
    for part in bytes.chunks(COPY_BYTES) {
        file.write_all_at(part, 0).map_err(|_| Errno::IO)?;
    }
    Ok(())
}

/// The addresses of the pages that have a byte of `bytes`.
fn whole_pages(bytes: &[u8]) -> Range<usize> {
    if bytes.is_empty() {
        return 0..0;
    }
    let page_size = rustix::param::page_size();
    let start = bytes.as_ptr().addr();
    start / page_size * page_size..(start + bytes.len()).next_multiple_of(page_size)
}

/// A file in memory, with which the simulated disk shows a file's bytes through maps.
#[derive(Debug)]
pub(in crate::disk) struct Mirror(fs::File);

impl Mirror {
    pub(in crate::disk) fn new() -> Mirror {
        Mirror(memfd_create("ottla-sim", MemfdFlags::CLOEXEC).expect("the system grants files in memory").into())
    }

    pub(in crate::disk) fn write(&self, bytes: &[u8], position: u64) {
        self.0.write_all_at(bytes, position).expect("there is memory");
    }

    /// Maps the first `len` bytes. The mirror is never shorter than a map, so reading one cannot kill the process.
    pub(in crate::disk) fn map(&self, len: u64) -> io::Result<Map> {
        self.0.set_len(len.max(self.0.metadata()?.len()))?;
        Map::new(&self.0, len)
    }
}

/// The number of pages that one mincore call covers: 2 MiB in pages of 4 KiB. The result fits on the stack.
const PAGES_PER_CALL: usize = 512;

/// The number of bytes that [`load_by_copying`] copies at once.
const COPY_BYTES: usize = 64 * 1024;

impl fmt::Debug for Map {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Map({} bytes)", self.len())
    }
}
