//! [`LogReader`]: reads a log without its lock while others append to it.
//!
//! ```text
//!    log start          high watermark      durable        end
//!        |                     |               |            |
//!  ------|======consumers======|               |            |
//!        |=============================replicas=============|
//! ```
//!
//! Sound published bytes never change, except by a truncation. That lowers the log's offsets and begins a new generation before it
//! changes a file. A reader reads the generation first and compares it after it has copied the bytes; if it has changed, the reader starts
//! again. Before it returns bytes of a map without a copy, it raises [`Shared::mapped_end`]. A truncation below that offset leaves the old
//! file unchanged and continues in a copy.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use bytes::Bytes;
use ottla_base::Offset;

use crate::disk::{File, Map};
use crate::environment::LogEnvironment;
use crate::error::{Error, Result};
use crate::formats::batch_walk::{BatchEnd, LOOKUP_CHUNK, LocatedBatch, has_records};
use crate::segment::{Published, Segment, segments_from};

mod aborted;
mod checked;
mod known_damage;
mod locate;
mod pacer;
mod timestamps;
pub(crate) mod verified;
mod verifying;
mod window;

use window::Window;

pub(crate) use checked::Checks;
pub use locate::RecordLocation;
pub use pacer::ReadPacer;
pub use timestamps::TimestampOffset;

/// The state that a log shares with its readers.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) environment: Arc<LogEnvironment>,
    /// The segments, oldest first, never empty. The list is replaced as a whole.
    pub(crate) segments: ArcSwap<Vec<Arc<Segment>>>,
    pub(crate) log_start_offset: AtomicOffset,
    /// [`Offset::MAX`], unless the log start offset is [unconfirmed](LogReader::confirmed_log_start).
    pub(crate) confirmed_start_max: AtomicOffset,
    pub(crate) log_end_offset: AtomicOffset,
    pub(crate) durable_offset: AtomicOffset,
    /// Readers may hold mapped bytes of offsets below this, and hold none at or above it.
    pub(crate) mapped_end: AtomicOffset,
    pub(crate) generation: AtomicU64,
    /// The number of times that compaction has replaced segments, or a repair batches.
    pub(crate) swaps: AtomicU64,
    /// The size in bytes for which the active segment is mapped: `segment.bytes`.
    pub(crate) segment_bytes: AtomicU64,
    pub(crate) checks: Checks,
}

/// An offset that several threads read and write.
#[derive(Debug)]
pub(crate) struct AtomicOffset(AtomicI64);

impl AtomicOffset {
    pub(crate) fn new(offset: Offset) -> AtomicOffset {
        AtomicOffset(AtomicI64::new(offset.0))
    }

    pub(crate) fn get(&self) -> Offset {
        Offset(self.0.load(Ordering::SeqCst))
    }

    pub(crate) fn set(&self, offset: Offset) {
        self.0.store(offset.0, Ordering::SeqCst);
    }

    pub(crate) fn raise_to(&self, offset: Offset) {
        self.0.fetch_max(offset.0, Ordering::SeqCst);
    }

    pub(crate) fn lower_to(&self, offset: Offset) {
        self.0.fetch_min(offset.0, Ordering::SeqCst);
    }
}

/// The way in which a read returns bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// A slice of the file's map, for bytes below the high watermark. Slices of a few bytes and the last small batches are copied
    /// instead. So is everything where a disk has no maps; such a copy has at most `loaded_bytes`, or one batch.
    ///
    /// Only the kernel may read the slice, as it does when the slice is written to a socket: the process would be killed by a page that the
    /// disk cannot read.
    Map {
        /// The number of bytes, from the first on, that are in memory when the read returns. The reader loads the others before it uses
        /// them, with [`disk::load`](crate::disk::load).
        loaded_bytes: usize,
        /// True if the read may wait for the disk. Otherwise it fails if data is not in memory.
        may_block: bool,
    },
    /// A copy. For replicas, which read records that may still be truncated, and for readers within the node.
    Copy,
}

/// The range and the form of the bytes to read.
#[derive(Clone, Copy, Debug)]
pub struct ReadRequest {
    /// The first offset to read. The batch that contains it is returned as a whole.
    pub from: Offset,
    /// The end of the read: only batches that end at or before this offset are returned. Usually the high watermark or the last stable
    /// offset; [`Offset::MAX`] reads to the log's end.
    pub up_to: Offset,
    /// The largest number of bytes to return, in whole batches.
    pub bytes_max: usize,
    /// Returns the first batch even if it is larger than `bytes_max`.
    pub at_least_one_batch: bool,
    /// The way in which the bytes are returned.
    pub access: Access,
}

/// The batches that a read returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// Consecutive whole batches, as they are on disk. Empty if there is nothing to read yet.
    pub bytes: Bytes,
    /// The offset of the first record in `bytes`, which may be below the requested one.
    pub base_offset: Offset,
    /// The offset at which the next read continues: `bytes` has all records from `base_offset` up to there.
    pub end_offset: Offset,
    /// True if there are batches, and compaction has removed all their records.
    pub is_hollow: bool,
}

impl Read {
    /// The result of a read from `from` on that finds nothing yet.
    fn nothing(from: Offset) -> Read {
        Read { bytes: Bytes::new(), base_offset: from, end_offset: from, is_hollow: false }
    }
}

/// The part of a segment that a read returns.
enum Extent {
    /// The segment has no batch from the requested offset on.
    Absent,
    /// The first batch is too large, or ends behind the end of the read.
    Empty,
    /// The batches from `first` up to `end`, with their bytes if the search has read them.
    Batches { first: LocatedBatch, end: BatchEnd, bytes: Option<Bytes> },
}

/// Number of times a failed read is repeated because the log end offset has moved. Without a limit, a steady stream of appends could hide
/// the error forever.
const RETRIES_MAX: usize = 8;

/// The most segments in one [`LogReader::read_across_segments`].
const JOINED_SEGMENTS_MAX: usize = 32;

/// A handle for reading a log. Cheap to clone. Takes only short locks: of a segment's handles and indexes, and of the verified ranges.
#[derive(Clone, Debug)]
pub struct LogReader {
    pub(crate) shared: Arc<Shared>,
    scrutiny: Scrutiny,
}

/// The checks that a handle adds to those of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scrutiny {
    None,
    /// See [`LogReader::strict`].
    Strict,
    /// See [`LogReader::strict_from_first_segment`].
    StrictFromFirstSegment,
    /// See [`LogReader::verifying`].
    Verifying,
}

impl LogReader {
    pub(crate) fn new(shared: Arc<Shared>) -> LogReader {
        LogReader { shared, scrutiny: Scrutiny::None }
    }

    /// Returns a handle that checks every batch that it reads from a file, for a copy that replaces the original. The
    /// CRC alone would not do: a corrupt offset would make the copy skip records.
    pub fn strict(&self) -> LogReader {
        LogReader { shared: self.shared.clone(), scrutiny: Scrutiny::Strict }
    }

    /// Like [`LogReader::strict`], and it also reads the batches below the log start offset that are still in a segment.
    pub fn strict_from_first_segment(&self) -> LogReader {
        LogReader { shared: self.shared.clone(), scrutiny: Scrutiny::StrictFromFirstSegment }
    }

    /// The environment that the log shares with others.
    pub fn environment(&self) -> &Arc<LogEnvironment> {
        &self.shared.environment
    }

    /// The first offset that may be read. Other crates know it as [`LogReader::local_start`].
    pub(crate) fn log_start_offset(&self) -> Offset {
        self.shared.log_start_offset.get()
    }

    /// The base offset of the oldest segment, which may lie below the log start offset.
    pub fn first_segment_offset(&self) -> Offset {
        self.shared.segments.load()[0].base_offset()
    }

    /// The offset of the next record to be appended.
    pub fn log_end_offset(&self) -> Offset {
        self.shared.log_end_offset.get()
    }

    /// The end of the records that survive a power cut.
    pub fn durable_offset(&self) -> Offset {
        self.shared.durable_offset.get()
    }

    /// The total size of the segments' `.log` files, in bytes.
    pub fn size_in_bytes(&self) -> u64 {
        self.shared.segments.load().iter().map(|segment| segment.published().size).sum()
    }

    /// The size of the batches from the one with `offset` on, in bytes. It may include earlier ones, back to an entry of the offset index.
    /// Errors: `Disk`.
    pub fn bytes_from(&self, offset: Offset) -> Result<u64> {
        self.consistently(|segments| {
            let offset = offset.max(self.log_start_offset());
            if offset >= self.log_end_offset() {
                return Ok(0);
            }
            let (first, later) = segments_from(segments, offset).split_first().expect("a log has a segment");
            let size = first.published().size;
            let position = first.search_position(&*self.environment().disk, offset.max(first.base_offset()), size)?;
            Ok(size - position + later.iter().map(|segment| segment.published().size).sum::<u64>())
        })
    }

    /// True if the log's files are in the folder `directory`.
    pub(crate) fn is_in(&self, directory: &Path) -> bool {
        self.shared.segments.load()[0].directory() == directory
    }

    /// The log's generation, a number that changes with each truncation and each [`crate::Log::invalidate_flushes`].
    pub fn generation(&self) -> u64 {
        self.shared.generation.load(Ordering::SeqCst)
    }

    /// Reads batches from one segment: the one that contains `request.from` or the next batch after it. If the disk cannot read a part of
    /// them, returns the batches before that part, and the error only if there are none.
    ///
    /// Errors: `NotInMemory` if data is not in memory and the read may not block, `OffsetOutOfRange` if `from` is below the log start
    /// offset or above the log end offset (a `from` above `up_to` is no error and returns nothing), `CorruptBatch`, `Disk`.
    pub fn read(&self, request: ReadRequest) -> Result<Read> {
        self.noting_damage(request.from, |segments| self.read_batches(segments, &request))
    }

    /// Like [`LogReader::read`], but goes on in the next segments while the result is less than half full. A follower
    /// that got one segment for each round trip could not catch up with a log of small ones.
    pub fn read_across_segments(&self, request: ReadRequest) -> Result<Read> {
        assert_eq!(request.access, Access::Copy, "only the kernel may read a map");
        let mut read = self.read(request)?;
        let mut joined = Vec::new();
        for _ in 1..JOINED_SEGMENTS_MAX {
            let (from, size) = (read.end_offset, read.bytes.len() + joined.len());
            let starts_a_segment = || segments_from(&self.shared.segments.load(), from)[0].base_offset() == from;
            if size == 0 || size >= request.bytes_max / 2 || !starts_a_segment() {
                break;
            }
            let rest = ReadRequest { from, bytes_max: request.bytes_max - size, at_least_one_batch: false, ..request };
            // The caller's next read meets an error again.
            let Some(next) = self.read(rest).ok().filter(|next| !next.bytes.is_empty() && next.base_offset >= from)
            else {
                break;
            };
            joined.extend_from_slice(&next.bytes);
            (read.end_offset, read.is_hollow) = (next.end_offset, read.is_hollow && next.is_hollow);
        }
        if !joined.is_empty() {
            read.bytes = [&read.bytes[..], &joined].concat().into();
        }
        Ok(read)
    }

    fn read_batches(&self, segments: &[Arc<Segment>], request: &ReadRequest) -> Result<Read> {
        match self.scrutiny {
            Scrutiny::None | Scrutiny::Strict | Scrutiny::StrictFromFirstSegment => {
                self.read_first_segment(segments, request)
            }
            Scrutiny::Verifying => self.read_verified(segments, request),
        }
    }

    /// Reads from the first segment that has anything from `request.from` on.
    fn read_first_segment(&self, segments: &[Arc<Segment>], request: &ReadRequest) -> Result<Read> {
        let available = self.available();
        if request.from < available.start || request.from > available.end {
            return Err(Error::OffsetOutOfRange { offset: request.from, available });
        }
        let bound = request.up_to.min(available.end);
        for segment in segments_from(segments, request.from) {
            if let Some(read) = self.read_segment(segment, request, bound)? {
                return Ok(read);
            }
        }
        Ok(Read::nothing(request.from))
    }

    fn available(&self) -> Range<Offset> {
        let mut start = self.log_start_offset();
        if self.scrutiny == Scrutiny::StrictFromFirstSegment {
            start = start.min(self.first_segment_offset());
        }
        start..self.log_end_offset()
    }

    /// Runs `read` [consistently](LogReader::consistently). If it meets damage, the log counts as damaged from
    /// `from` on. That starts a repair, or is a health problem.
    fn noting_damage<T>(&self, from: Offset, read: impl Fn(&[Arc<Segment>]) -> Result<T>) -> Result<T> {
        match self.consistently(&read) {
            // A replica gives up much for damage, so a disk that has failed once is asked again.
            Err(error) if error.needs_new_copy() => {
                let swaps = self.shared.swaps.load(Ordering::SeqCst);
                self.consistently(&read).inspect_err(|error| {
                    let _noting = self.shared.checks.noting.lock();
                    if error.needs_new_copy() && self.shared.swaps.load(Ordering::SeqCst) == swaps {
                        self.shared.checks.damaged_from.lower_to(from);
                    }
                })
            }
            read => read,
        }
    }

    /// Runs `read` with the current segments, and repeats it if a truncation, a compaction or a deletion has interfered.
    fn consistently<T>(&self, read: impl Fn(&[Arc<Segment>]) -> Result<T>) -> Result<T> {
        let mut retries = 0;
        let version = || (self.generation(), self.shared.swaps.load(Ordering::SeqCst));
        loop {
            let before = version();
            // The log end offset is read before the segments, so that everything published up to it is in these segments.
            let end = self.log_end_offset();
            let segments = self.shared.segments.load_full();
            debug_assert!(!segments.is_empty(), "a log has an active segment");
            let result = read(&segments);
            let is_same = version() == before;
            let were_replaced = || !Arc::ptr_eq(&segments, &self.shared.segments.load_full());
            let is_settled = match &result {
                Ok(_) | Err(Error::NotInMemory) => is_same,
                // The error may come from a file that was deleted meanwhile, or from an offset that was appended after the segments were
                // loaded.
                Err(_) => is_same && (retries >= RETRIES_MAX || (!were_replaced() && self.log_end_offset() == end)),
            };
            if is_settled {
                return result;
            }
            retries += 1;
        }
    }

    /// Reads from one segment. Returns `None` if it has nothing from `request.from` on.
    fn read_segment(&self, segment: &Arc<Segment>, request: &ReadRequest, bound: Offset) -> Result<Option<Read>> {
        let environment = &*self.shared.environment;
        let disk = &*environment.disk;
        let published = segment.published();
        let is_active = published.end_offset == self.log_end_offset();
        if request.from >= published.end_offset {
            return Ok(None);
        }
        if bound <= request.from {
            return Ok(Some(Read::nothing(request.from)));
        }
        let bound = bound.min(published.end_offset);
        // Older batches come from the file, so that its damage is found.
        if self.is_fresh(request.from)
            && let Some(recent) = &*segment.recent.lock()
            && let Some(read) = recent.read(&ReadRequest { up_to: bound, ..*request })
        {
            return Ok(Some(read));
        }
        let file = segment.file(disk, &environment.segment_cache)?;
        let written_len = segment.written_len().min(published.size);
        let map = match request.access {
            Access::Copy => None,
            Access::Map { .. } => self.map(segment, &file, published, bound)?,
        };
        let mut window = Window::new(&file, map, request.access, written_len, is_active);
        let request = ReadRequest { up_to: bound, bytes_max: request.bytes_max.min(window.bytes_max()), ..*request };
        let search_from = segment.search_position(disk, request.from, published.size)?;
        let bytes_possible = request.bytes_max.min((published.size - search_from) as usize);
        window.require(search_from..search_from + (LOOKUP_CHUNK + window.loaded_bytes(bytes_possible)) as u64)?;
        let searched = search_from..search_from + (LOOKUP_CHUNK + bytes_possible) as u64;
        let extent = if matches!(self.scrutiny, Scrutiny::Strict | Scrutiny::StrictFromFirstSegment) {
            checked::sound_extent(&self.shared, segment, &file, &request)?
        } else if !self.is_checked() || self.is_fresh(request.from) {
            window.prefetch(searched);
            self.extent(segment, &file, published, &mut window, &request)?
        } else if let Some(extent) = self.verified_extent(segment, &file, published, &mut window, &request, searched)? {
            extent
        } else {
            window.require_loaded(bytes_possible)?;
            checked::sound_extent(&self.shared, segment, &file, &request)?
        };
        let (first, (bytes, end)) = match extent {
            Extent::Absent if self.stops_at_gaps() => {
                return Err(Error::CorruptBatch { offset: request.from });
            }
            Extent::Absent => return Ok(None),
            Extent::Empty => return Ok(Some(Read::nothing(request.from))),
            Extent::Batches { first, end, bytes: Some(bytes) } => (first, (bytes, end)),
            Extent::Batches { first, end, bytes: None } => {
                let end = match window.mapped_end(&first, end) {
                    Some(position_max) => segment.last_end(disk, &file, &first, position_max)?,
                    None => end,
                };
                (first, window.read(&first, end)?)
            }
        };
        let is_hollow = first.header.record_count == 0 && !has_records(&file, first.position..end.position)?;
        Ok(Some(Read { bytes, base_offset: first.header.base_offset, end_offset: end.offset, is_hollow }))
    }

    /// Finds the batches of `segment` that `request` asks for, by the index and a few headers.
    fn extent(
        &self,
        segment: &Segment,
        file: &Arc<dyn File>,
        published: Published,
        window: &mut Window<'_>,
        request: &ReadRequest,
    ) -> Result<Extent> {
        let disk = &*self.shared.environment.disk;
        let Some((first, walk)) = segment.find_with_walk(disk, file, request.from)? else {
            return Ok(Extent::Absent);
        };
        let limit = self.limit(segment, file, published, request.up_to)?;
        let first_size = first.header.size_in_bytes();
        if first.end_position() > limit.position || (first_size > request.bytes_max && !request.at_least_one_batch) {
            return Ok(Extent::Empty);
        }
        let position_max = first.position.saturating_add(request.bytes_max.max(first_size) as u64);
        let end = if position_max >= limit.position {
            limit
        } else {
            let search_from = segment.position_before(disk, position_max)?;
            window.require(search_from..search_from + LOOKUP_CHUNK as u64)?;
            segment.last_end(disk, file, &first, position_max)?
        };
        let bytes = walk.and_then(|walk| walk.buffered(first.position..end.position).map(Bytes::copy_from_slice));
        Ok(Extent::Batches { first, end, bytes })
    }

    /// Like [`LogReader::extent`], but returns `None` unless the batches are verified and in the page cache. They probably lie within the
    /// bytes `searched`.
    fn verified_extent(
        &self,
        segment: &Segment,
        file: &Arc<dyn File>,
        published: Published,
        window: &mut Window<'_>,
        request: &ReadRequest,
        searched: Range<u64>,
    ) -> Result<Option<Extent>> {
        // The page cache is examined before the search, which may load pages.
        if !self.is_verified(request.from..request.from + 1) || !window.is_resident(searched) {
            return Ok(None);
        }
        let extent = self.extent(segment, file, published, window, request)?;
        let is_sound = match &extent {
            // The ranges come last: a reader that loads pages removes their offsets first.
            Extent::Batches { first, end, .. } => {
                window.is_resident(first.position..end.position) && self.is_verified(request.from..end.offset)
            }
            Extent::Absent | Extent::Empty => true,
        };
        Ok(is_sound.then_some(extent))
    }

    /// The end of the batches in `segment` that end at `bound` or before.
    fn limit(&self, segment: &Segment, file: &Arc<dyn File>, published: Published, bound: Offset) -> Result<BatchEnd> {
        let all = BatchEnd { position: published.size, offset: published.end_offset };
        if bound >= published.end_offset {
            return Ok(all);
        }
        let beyond = segment.find(&*self.shared.environment.disk, file, bound)?;
        Ok(beyond
            .map_or(all, |beyond| BatchEnd { position: beyond.position, offset: bound.min(beyond.header.base_offset) }))
    }

    /// Returns a map of the published bytes of `segment`, if the disk has maps, for reading below `end_offset`.
    fn map(
        &self,
        segment: &Segment,
        file: &Arc<dyn File>,
        published: Published,
        end_offset: Offset,
    ) -> Result<Option<Map>> {
        // `mapped_end` is raised before the map is read. A truncation that begins later sees it; one that began earlier has changed the
        // generation, so that this read is discarded.
        self.shared.mapped_end.raise_to(end_offset);
        let len_expected = self.shared.segment_bytes.load(Ordering::Relaxed);
        Ok(segment.map(file, published.size, len_expected)?)
    }
}
