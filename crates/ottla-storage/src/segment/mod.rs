//! [`Segment`]: one `.log` file with its indexes, shared by the log that appends and its readers.
//!
//! The end offset and the size that readers may see are one atomic number, so that they always belong together. Bytes below that size never
//! change. A segment does not know its neighbours, the log's offsets or which readers may read which records. `log/append.rs` decides when
//! to roll.

mod aborted;
pub(crate) mod allocation;
pub(crate) mod buffer_pool;
pub(crate) mod cache;
#[cfg(test)]
mod check;
pub(crate) mod fingerprint;
mod indexes;
mod lookup;
mod piece;
mod presence;
mod read_back;
pub(crate) mod recent;
mod rescue;
mod times;
pub(crate) mod write_buffer;
mod written_file;

use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_base::Offset;
use ottla_records::Header;
use parking_lot::Mutex;

use self::indexes::{Aborted, Indexes, TimeCheck, TxnCheck};
pub(crate) use self::lookup::segments_from;
use self::presence::Presence;
use self::recent::RecentBatches;
use self::write_buffer::{BufferedFile, WriteBuffer};
pub(crate) use self::written_file::WrittenFile;
use crate::LogConfig;
use crate::directory::shared_files;
use crate::disk::{self, Disk, File, Map, Open, file_len, remove_if_there};
use crate::error::Result;
use crate::formats::file_names;
use crate::formats::file_names::{LOG, OFFSET_INDEX, TIME_INDEX, TXN_INDEX};
use crate::index::sorted::SortedIndex;
use crate::index::txn;
use crate::index::{OffsetEntry, TimeEntry};
use crate::segment::allocation::Allocation;
use crate::segment::buffer_pool::BufferPool;
use crate::segment::cache::SegmentCache;

/// One segment of a log.
#[derive(Debug)]
pub(crate) struct Segment {
    base_offset: Offset,
    directory: Arc<Path>,
    /// The text behind the usual names of the files. It is empty except around a swap, and changes only under both locks below, which
    /// readers hold while they open a file.
    name_ending: Mutex<&'static str>,
    /// The published end offset relative to the base offset in the upper 32 bits, the published size in bytes in the lower 32.
    published: AtomicU64,
    handles: Mutex<Handles>,
    pub(crate) buffer: Arc<WriteBuffer>,
    allocation: Allocation,
    presence: Presence,
    /// The first error of a sync. Only syncs of this segment take the lock.
    sync_error: Mutex<Option<Box<disk::Error>>>,
    /// Set by every use, cleared when the cache examines the segment.
    recently_used: AtomicBool,
    /// True if the file has bytes that are not synced.
    is_dirty: AtomicBool,
    /// True if a failed write may have left bytes behind the published ones.
    has_stale_tail: AtomicBool,
    /// The end of the batches that are known to be on disk, in bytes.
    synced_len: AtomicU64,
    /// The end of the bytes whose write-back was started.
    written_back_len: AtomicU64,
    /// True if the search for the largest timestamp has met a batch that is corrupt or cannot be read.
    has_unknown_times: AtomicBool,
    indexes: Mutex<Indexes>,
    /// Only an active segment has them. A truncation continues in a new `Segment`, so they never outlive their bytes.
    pub(crate) recent: Mutex<Option<RecentBatches>>,
    /// The offset below which all transactions had ended at the base offset, once a reader has looked that up.
    stable_at_base: OnceLock<Offset>,
}

/// The open file and its map, which the cache closes to limit the number of descriptors and maps.
#[derive(Debug, Default)]
struct Handles {
    file: Option<Arc<BufferedFile>>,
    /// The published size when the file was opened.
    opened_at_len: u64,
    map: Option<Map>,
    /// True if the segment is in the cache's queue.
    is_queued: bool,
}

/// The part of a segment that readers may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Published {
    /// The offset after the last record; also the base offset of the next segment.
    pub(crate) end_offset: Offset,
    /// The size in bytes.
    pub(crate) size: u64,
}

impl Segment {
    /// Creates the file of a segment that begins at `base_offset`. An existing file of that name is left from a failed creation, and is
    /// emptied.
    pub(crate) fn create(disk: &dyn Disk, directory: Arc<Path>, base_offset: Offset) -> disk::Result<Segment> {
        Segment::create_named(disk, directory, base_offset, "")
    }

    /// Like [`Segment::create`], with `name_ending` behind the names of all files.
    pub(crate) fn create_named(
        disk: &dyn Disk,
        directory: Arc<Path>,
        base_offset: Offset,
        name_ending: &'static str,
    ) -> disk::Result<Segment> {
        let published = Published { end_offset: base_offset, size: 0 };
        let mut segment = Segment::new(directory, base_offset, published, Indexes::empty());
        *segment.name_ending.get_mut() = name_ending;
        disk.open(&segment.path(LOG), Open::CreateIfMissing)?.set_len(0)?;
        for suffix in [OFFSET_INDEX, TIME_INDEX, TXN_INDEX] {
            remove_if_there(disk, &segment.path(suffix))?;
        }
        Ok(segment)
    }

    /// Opens a segment from existing files. Its indexes are checked when they are used.
    pub(crate) fn open(
        disk: &dyn Disk,
        directory: Arc<Path>,
        base_offset: Offset,
        published: Published,
    ) -> disk::Result<Segment> {
        let indexes = Indexes {
            offsets: SortedIndex::on_file(file_len(disk, &file_names::path(&directory, base_offset, OFFSET_INDEX))?),
            times: SortedIndex::on_file(file_len(disk, &file_names::path(&directory, base_offset, TIME_INDEX))?),
            aborted: Aborted::of(&txn::read(disk, &file_names::path(&directory, base_offset, TXN_INDEX))?),
            is_dirty: false,
            bytes_since_entry: 0,
            largest: None,
            time_check: TimeCheck::Due,
            txn_check: TxnCheck::from(Offset::MAX),
        };
        Ok(Segment::new(directory, base_offset, published, indexes))
    }

    fn new(directory: Arc<Path>, base_offset: Offset, published: Published, indexes: Indexes) -> Segment {
        let segment = Segment {
            base_offset,
            directory,
            name_ending: Mutex::new(""),
            published: AtomicU64::new(0),
            handles: Mutex::default(),
            buffer: WriteBuffer::new(),
            allocation: Allocation::default(),
            presence: Presence::default(),
            sync_error: Mutex::default(),
            recently_used: AtomicBool::new(false),
            is_dirty: AtomicBool::new(false),
            has_stale_tail: AtomicBool::new(false),
            synced_len: AtomicU64::new(published.size),
            written_back_len: AtomicU64::new(0),
            has_unknown_times: AtomicBool::new(false),
            indexes: Mutex::new(indexes),
            recent: Mutex::default(),
            stable_at_base: OnceLock::new(),
        };
        segment.publish(published);
        segment
    }

    pub(crate) fn base_offset(&self) -> Offset {
        self.base_offset
    }

    /// True if some of `offsets` belong to this segment.
    pub(crate) fn overlaps(&self, offsets: &Range<Offset>) -> bool {
        self.base_offset < offsets.end && offsets.start < self.published().end_offset
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(crate) fn path(&self, suffix: &str) -> PathBuf {
        file_names::path(&self.directory, self.base_offset, &[suffix, *self.name_ending.lock()].concat())
    }

    /// Runs `rename`, after which the names of the files end with `name_ending`. No reader opens a file meanwhile.
    pub(crate) fn rename<T>(&self, name_ending: &'static str, rename: impl FnOnce() -> T) -> T {
        let _locks = (self.handles.lock(), self.indexes.lock());
        *self.name_ending.lock() = name_ending;
        rename()
    }

    /// The part of the segment that readers may see.
    pub(crate) fn published(&self) -> Published {
        let packed = self.published.load(Ordering::SeqCst);
        Published { end_offset: self.base_offset + (packed >> 32) as i64, size: packed & u64::from(u32::MAX) }
    }

    /// Sets the part of the segment that readers may see. A truncation lowers it before it changes the file.
    pub(crate) fn publish(&self, published: Published) {
        let relative = u64::from(self.relative(published.end_offset).expect("a roll keeps the end in range"));
        assert!(published.size <= u64::from(u32::MAX), "a roll keeps the size in range");
        self.published.store(relative << 32 | published.size, Ordering::SeqCst);
    }

    /// Returns `offset` relative to the base offset; `None` if that does not fit into an index entry.
    pub(crate) fn relative(&self, offset: Offset) -> Option<u32> {
        u32::try_from(offset - self.base_offset).ok()
    }

    /// The number of published bytes that are in the file, and not only in its buffer.
    pub(crate) fn written_len(&self) -> u64 {
        self.published().size.min(self.buffer.written_len())
    }

    /// Returns the segment's file, opened if it was not open.
    pub(crate) fn file(self: &Arc<Segment>, disk: &dyn Disk, cache: &SegmentCache) -> disk::Result<Arc<dyn File>> {
        Ok(self.buffered_file(disk, cache)?)
    }

    fn buffered_file(self: &Arc<Segment>, disk: &dyn Disk, cache: &SegmentCache) -> disk::Result<Arc<BufferedFile>> {
        self.recently_used.store(true, Ordering::Relaxed);
        let mut handles = self.handles.lock();
        if let Some(file) = &handles.file {
            return Ok(file.clone());
        }
        if self.published().size == 0 && self.synced_len.load(Ordering::SeqCst) == 0 {
            // Empty files are all alike, so a duplicate finder may have linked this one since the start.
            shared_files::separate(disk, &self.path(LOG), 0)?;
        }
        let unbuffered = cache.open(disk, &self.path(LOG))?;
        let file = Arc::new(BufferedFile { unbuffered, buffer: self.buffer.clone() });
        handles.file = Some(file.clone());
        handles.opened_at_len = self.published().size;
        let is_new = !std::mem::replace(&mut handles.is_queued, true);
        drop(handles);
        if is_new {
            cache.admit(self);
        }
        Ok(file)
    }

    /// Returns the segment's file; `None` if it is not open.
    pub(crate) fn open_file(&self) -> Option<Arc<dyn File>> {
        Some(self.handles.lock().file.clone()?)
    }

    /// Returns a map of at least the first `len` bytes; `None` if the disk has no maps. A new map covers `len_expected` bytes if that is
    /// more.
    pub(crate) fn map(&self, file: &Arc<dyn File>, len: u64, len_expected: u64) -> disk::Result<Option<Map>> {
        let mut handles = self.handles.lock();
        if handles.map.as_ref().is_none_or(|map| map.len() < len) {
            handles.map = file.map(len.max(len_expected))?;
        }
        Ok(handles.map.clone())
    }

    /// True if the segment was not used since the last call.
    pub(crate) fn is_idle(&self) -> bool {
        !self.recently_used.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn is_dirty(&self) -> bool {
        self.is_dirty.load(Ordering::SeqCst)
    }

    pub(crate) fn set_dirty(&self, is_dirty: bool) {
        self.is_dirty.store(is_dirty, Ordering::SeqCst);
    }

    /// The end of the bytes that are on disk or on their way there. It is a hint, and promises nothing.
    pub(crate) fn written_back_len(&self) -> u64 {
        self.written_back_len.load(Ordering::Relaxed).max(self.synced_len.load(Ordering::Relaxed))
    }

    pub(crate) fn on_written_back(&self, len: u64) {
        self.written_back_len.store(len, Ordering::Relaxed);
    }

    /// Closes the file and the map, and frees index buffers. Readers that hold the file or the map keep them until they are done. For a
    /// segment that is still in use, only the cache may call this: after any other call the segment is still in the cache's queue, so its
    /// next opening could make the cache close it and wait for its own lock.
    ///
    /// A dirty segment stays dirty, and the next flush opens its file again. `read_back.rs` finds a write
    /// that was lost in between.
    pub(crate) fn close_handles(&self) {
        // The buffer has the descriptor too. After an error it keeps that and its bytes, for the next append or sync.
        _ = self.buffer.drain();
        let mut handles = self.handles.lock();
        *handles = Handles::default();
        self.indexes.lock().release_memory();
    }

    /// Lets go of the open file, and opens the one that has its name now.
    pub(super) fn reopen(self: &Arc<Segment>, disk: &dyn Disk, cache: &SegmentCache) -> disk::Result<()> {
        let mut handles = self.handles.lock();
        *handles = Handles { is_queued: handles.is_queued, ..Handles::default() };
        drop(handles);
        self.file(disk, cache).map(drop)
    }

    /// Writes `slices` behind the published bytes without publishing them. After an error the file is cut back to its
    /// published size, at the latest by the next write. With a `pool`, the bytes may stay in the segment's buffer.
    pub(crate) fn write(
        self: &Arc<Segment>,
        disk: &dyn Disk,
        cache: &SegmentCache,
        slices: &[IoSlice<'_>],
        pool: Option<&Arc<BufferPool>>,
    ) -> Result<()> {
        let position = self.published().size;
        // This comes before the write, so that nothing can fail between the write and its publication.
        self.prepare_time_index(disk, cache, position)?;
        let file = self.buffered_file(disk, cache)?;
        if position > 0 && file.len()? < position {
            // Another program has shortened or replaced the file. The write would hide that behind a gap of zeros.
            return Err(disk::Error::new("append to", &self.path(LOG), disk::Cause::UnexpectedEnd).into());
        }
        self.set_dirty(true);
        if self.has_stale_tail.load(Ordering::Relaxed) {
            // The tail may hold whole batches of an earlier leader, which recovery would find behind the new one's.
            file.set_len(position)?;
            self.has_stale_tail.store(false, Ordering::Relaxed);
        }
        let written = self.write_or_buffer(&file, slices, position, pool);
        if written.is_err() {
            // The write's error is returned, not this one: readers ignore bytes behind the published size, and to
            // recovery they are like any append that was never acknowledged.
            self.has_stale_tail.store(file.set_len(position).is_err(), Ordering::Relaxed);
            self.allocation.on_cut();
        }
        Ok(written?)
    }

    fn write_or_buffer(
        &self,
        file: &BufferedFile,
        slices: &[IoSlice<'_>],
        position: u64,
        pool: Option<&Arc<BufferPool>>,
    ) -> disk::Result<()> {
        let end = position + slices.iter().map(|slice| slice.len() as u64).sum::<u64>();

        // Buffered records are acknowledged before they are written, so a full disk must not be able to reject them.
        if let Some(pool) = pool
            && self.allocation.reserve(file, end)
            && self.buffer.push(pool, &file.unbuffered, || self.path(LOG), slices, position)?
        {
            return Ok(());
        }

        self.allocation.reach(file, end);
        file.write_all_at(slices, position)
    }

    /// Releases the disk space that was reserved for further batches. For a segment that takes no more batches.
    pub(crate) fn release_allocation(self: &Arc<Segment>, disk: &dyn Disk, cache: &SegmentCache) -> disk::Result<()> {
        let size = self.published().size;
        if self.allocation.take_ahead_of(size) {
            self.file(disk, cache)?.set_len(size)?;
        }
        Ok(())
    }

    /// Updates the indexes for the batch of `header` at file position `position`: remembers its timestamp, and adds an index entry if one
    /// is due.
    ///
    /// Source: Kafka `LogSegment.append`.
    pub(crate) fn index_batch(&self, disk: &dyn Disk, config: &LogConfig, position: u64, header: &Header) {
        let relative_offset = self.relative(header.last_offset()).expect("a roll keeps offsets in range");
        let mut indexes = self.indexes.lock();
        let indexes = &mut *indexes;
        if indexes.largest.is_none_or(|largest| header.max_record_timestamp().0 > largest.timestamp) {
            indexes.largest = Some(TimeEntry { timestamp: header.max_record_timestamp().0, relative_offset });
        }
        if indexes.bytes_since_entry > u64::from(config.index_interval_bytes) {
            indexes.offsets.push(OffsetEntry { relative_offset, position: position as u32 });
            indexes.push_largest();
            indexes.bytes_since_entry = 0;
        }
        indexes.bytes_since_entry += header.size_in_bytes() as u64;
        if indexes.offsets.has_full_block() {
            // A full disk must not fail an append because of an index. The entries stay in memory and are written later.
            if let Err(error) = self.write_entries(disk, indexes) {
                tracing::debug!(%error, "failed to write index entries; keeping them in memory");
            }
        }
    }

    /// Writes all index entries to their files. Returns true if any were written since the last call. `is_final` also adds the largest
    /// timestamp, for a segment that takes no more batches for now.
    pub(crate) fn write_indexes(&self, disk: &dyn Disk, is_final: bool) -> Result<bool> {
        let mut indexes = self.indexes.lock();
        if is_final {
            indexes.times.last(disk, || self.path(TIME_INDEX))?;
            indexes.push_largest();
        }
        self.write_entries(disk, &mut indexes)?;
        Ok(std::mem::take(&mut indexes.is_dirty))
    }

    fn write_entries(&self, disk: &dyn Disk, indexes: &mut Indexes) -> disk::Result<()> {
        indexes.is_dirty |= indexes.offsets.write(disk, &self.path(OFFSET_INDEX))?;
        indexes.is_dirty |= indexes.times.write(disk, &self.path(TIME_INDEX))?;
        Ok(())
    }

    /// Removes the index entries for `end_offset` and above, in the files too. Batches behind the last remaining entry must be indexed
    /// again.
    pub(crate) fn truncate_indexes(&self, disk: &dyn Disk, end_offset: Offset) -> disk::Result<()> {
        let relative_end = end_offset - self.base_offset;
        let mut indexes = self.indexes.lock();
        let indexes = &mut *indexes;
        if relative_end <= 0 {
            // The files are not read: a replica may be giving up this segment because they cannot be.
            *indexes = Indexes::empty();
            self.write_entries(disk, indexes)?;
            return txn::truncate(disk, &self.path(TXN_INDEX), 0);
        }
        let (offsets, times) = (self.path(OFFSET_INDEX), self.path(TIME_INDEX));
        let is_below = |entry: &OffsetEntry| i64::from(entry.relative_offset) < relative_end;
        let last = indexes.offsets.truncate(disk, &offsets, is_below)?;
        // Later time index entries are removed, because the batches behind the last offset index entry are indexed again.
        let is_known = |entry: &TimeEntry| last.is_some_and(|last| entry.relative_offset <= last.relative_offset);
        indexes.times.truncate(disk, &times, is_known)?;
        (indexes.largest, indexes.time_check) = (None, TimeCheck::Due);
        indexes.bytes_since_entry = 0;
        self.write_entries(disk, indexes)?;
        let path = self.path(TXN_INDEX);
        let aborted = txn::read(disk, &path)?;
        let kept = Aborted::of(&aborted[..aborted.partition_point(|entry| entry.last_offset < end_offset)]);
        if kept.count as usize == aborted.len() && kept.count < indexes.aborted.count {
            // Entries below the cut may be damaged. The file stays as it is, so that the next start rebuilds it.
            return Err(disk::Error::new("read all entries of", &path, disk::Cause::UnexpectedEnd));
        }
        txn::truncate(disk, &path, kept.count)?;
        indexes.aborted = kept;
        indexes.txn_check.truncate(end_offset);
        Ok(())
    }

    /// Makes the contents of the existing index files durable.
    pub(crate) fn sync_indexes(&self, disk: &dyn Disk) -> disk::Result<()> {
        for suffix in [OFFSET_INDEX, TIME_INDEX, TXN_INDEX] {
            match disk.open(&self.path(suffix), Open::Write) {
                Err(error) if error.is_not_found() => {}
                index => index?.sync_data()?,
            }
        }
        Ok(())
    }

    /// The number of entries that both indexes can still take.
    pub(crate) fn index_capacity(&self, config: &LogConfig) -> usize {
        let indexes = self.indexes.lock();
        let offsets = config.offset_index_entries_max().saturating_sub(indexes.offsets.len());
        offsets.min(config.time_index_entries_max().saturating_sub(indexes.times.len())) as usize
    }
}
