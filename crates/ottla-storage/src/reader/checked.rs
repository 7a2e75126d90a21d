//! Checked reads, for logs that other replicas can repair: a damaged batch reaches no reader, and the log notes where it is.
//!
//! The CRC of a batch covers neither its base offset nor its leader epoch. The epoch is compared with the log's list of them. A wrong
//! offset overlaps with those of a neighbour, so a batch counts as sound once the header behind it has been seen too.
//!
//! Records that were appended a moment ago are *fresh*: they were checked then and are still in memory. So followers and consumers that
//! keep up pay nothing.
//!
//! For some minutes after an append or a check, the records are *verified*: a consumer gets them without another check if it finds them in
//! the page cache. Records that a fetch or a lookup by time has to read from the disk are checked again.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use ottla_base::Offset;
use parking_lot::Mutex;

use super::verified::VerifiedRanges;
use super::{AtomicOffset, Extent, LogReader, ReadRequest, Shared};
use crate::disk::File;
use crate::error::{Error, Result};
use crate::formats::batch_walk::{LOOKUP_CHUNK, LocatedBatch};
use crate::log::epochs::LeaderEpochs;
use crate::segment::{Segment, segments_from};

/// The most bytes that a check reads at once. They are still in the processor's cache when their CRC is computed.
const CHECK_CHUNK: usize = 128 * 1024;

/// The state of the checks of one log.
#[derive(Debug)]
pub(crate) struct Checks {
    is_on: AtomicBool,
    /// The first fresh record.
    fresh_from: AtomicOffset,
    /// The log end offset at the last [`LogReader::age_records`].
    aging_end: AtomicOffset,
    verified: Mutex<VerifiedRanges>,
    /// The leader epochs of all published batches.
    pub(crate) epochs: ArcSwap<LeaderEpochs>,
    /// The lowest offset from which on damage was found; [`Offset::MAX`] if none was.
    pub(crate) damaged_from: AtomicOffset,
    /// That offset as the next start would [find it](super::known_damage).
    pub(super) stored_damage: AtomicOffset,
    /// True if that damage includes leader epochs that contradict their batches, which no repair in place mends.
    pub(crate) has_damaged_epochs: AtomicBool,
    /// Held while damage is noted, and while a repair clears it: a read from before the repair must not note it again.
    pub(crate) noting: Mutex<()>,
}

impl Checks {
    /// Called before `segment` is read at `from`, perhaps from the disk. The kernel reads ahead, and later records would then look as if
    /// they had never left the page cache.
    pub(super) fn before_read(&self, segment: &Segment, from: Offset) {
        self.verified.lock().remove(from..segment.published().end_offset);
    }

    /// The checks of a log that was opened with the records below `end`. They are off.
    pub(crate) fn new(end: Offset, epochs: LeaderEpochs) -> Checks {
        Checks {
            is_on: AtomicBool::new(false),
            fresh_from: AtomicOffset::new(end),
            aging_end: AtomicOffset::new(end),
            verified: Mutex::default(),
            epochs: ArcSwap::from_pointee(epochs),
            damaged_from: AtomicOffset::new(Offset::MAX),
            stored_damage: AtomicOffset::new(Offset::MAX),
            has_damaged_epochs: AtomicBool::new(false),
            noting: Mutex::default(),
        }
    }
}

impl LogReader {
    /// Turns the checks on or off, for all readers of the log.
    pub fn set_checked(&self, is_checked: bool) {
        self.shared.checks.is_on.store(is_checked, Ordering::Relaxed);
    }

    /// True if reads of records that are not fresh are checked.
    pub fn is_checked(&self) -> bool {
        self.shared.checks.is_on.load(Ordering::Relaxed)
    }

    /// Ends the freshness of the records that the log had at the last call. The owner calls this once a second.
    pub fn age_records(&self) {
        let checks = &self.shared.checks;
        let mut verified = checks.verified.lock();
        verified.age();
        verified.insert(checks.fresh_from.get()..checks.aging_end.get());
        checks.fresh_from.set(checks.aging_end.get());
        checks.aging_end.set(self.log_end_offset());
    }

    /// True if the records from `offset` on, if there are any, were appended a moment ago. Reading them does not wait for the disk.
    pub fn is_fresh(&self, offset: Offset) -> bool {
        offset >= self.shared.checks.fresh_from.get().min(self.log_end_offset())
    }

    /// True if all of `offsets` are verified or fresh. Nothing is in a log that has shown damage.
    pub(super) fn is_verified(&self, offsets: Range<Offset>) -> bool {
        let checks = &self.shared.checks;
        let aged = offsets.start..offsets.end.min(checks.fresh_from.get());
        self.damaged_from().is_none() && checks.verified.lock().covers(aged)
    }

    /// True if a read must not skip a gap, because another replica may be about to fill it.
    pub(super) fn stops_at_gaps(&self) -> bool {
        self.damaged_from().is_some() && self.is_checked()
    }

    /// The end of the missing segments at `offset`, or `offset` itself if none are missing there. Blocks.
    pub fn skip_gap(&self, mut offset: Offset) -> Offset {
        let environment = &*self.shared.environment;
        for segment in segments_from(&self.shared.segments.load_full(), offset) {
            let file = segment.file(&*environment.disk, &environment.segment_cache);
            let end_offset = segment.published().end_offset;
            if !file.is_ok_and(|file| matches!(segment.find(&*environment.disk, &file, offset), Ok(None))) {
                break;
            }
            offset = offset.max(end_offset);
        }
        offset
    }

    /// True if the leader epochs contradict the batches, which no repair in place mends.
    pub fn has_damaged_epochs(&self) -> bool {
        self.shared.checks.has_damaged_epochs.load(Ordering::SeqCst)
    }

    /// The offset from which on damage was found. `None` if there is none, or if the damaged records have been deleted or given up.
    pub fn damaged_from(&self) -> Option<Offset> {
        let offset = self.shared.checks.damaged_from.get();
        (offset != Offset::MAX).then_some(offset)
    }
}

/// Finds the sound batches of `segment` that `request` asks for. They end before a damaged one.
///
/// Errors, if the first batch is not sound: `CorruptBatch`, `Disk`.
pub(super) fn sound_extent(
    log: &Shared,
    segment: &Segment,
    file: &Arc<dyn File>,
    request: &ReadRequest,
) -> Result<Extent> {
    log.checks.before_read(segment, request.from);
    let mut extent = Extent::Absent;
    let extended = extend(&mut extent, log, segment, file, request);
    match &extent {
        Extent::Batches { first, end, .. } => {
            log.checks.verified.lock().insert(request.from.min(first.header.base_offset)..end.offset);
        }
        Extent::Absent | Extent::Empty => extended?,
    }
    Ok(extent)
}

/// Adds one sound batch after the other to `extent`, until the request is fulfilled or a batch is not sound.
fn extend(
    extent: &mut Extent,
    log: &Shared,
    segment: &Segment,
    file: &Arc<dyn File>,
    request: &ReadRequest,
) -> Result<()> {
    let chunk = request.bytes_max.clamp(LOOKUP_CHUNK, CHECK_CHUNK);
    let mut walk = segment.walk_before(&*log.environment.disk, file, request.from + -1, chunk)?;
    let (end_offset, epochs) = (segment.published().end_offset, log.checks.epochs.load_full());
    let mut previous: Option<LocatedBatch> = None;
    let mut is_sound = true;
    loop {
        let offset = previous.map_or(segment.base_offset(), |previous| previous.header.next_offset());
        let corrupt = || Error::CorruptBatch { offset };
        let next = walk.next();
        let next_offsets = match &next {
            Ok(Some(Ok(LocatedBatch { header, .. }))) => header.base_offset..header.next_offset(),
            _ => end_offset..end_offset,
        };
        // Of two batches that overlap, either may be the damaged one. A damaged one before a gap may only seem to be unwanted.
        if next_offsets.start < offset || next_offsets.end > end_offset || (!is_sound && next_offsets.start > offset) {
            return Err(corrupt());
        }
        if let Some(sound) = previous.filter(|_| offset > request.from) {
            extent.add(sound);
        }
        let Some(batch) = next? else { return Ok(()) };
        let batch = batch.map_err(|_| corrupt())?;
        let is_wanted = batch.header.last_offset() >= request.from;
        if is_wanted && !extent.has_room_for(&batch, request) {
            extent.close();
            return Ok(());
        }
        // The index vouches for the offsets of the batch at which the walk begins.
        let is_passed_over = !is_wanted && previous.is_none() && batch.position > 0;
        let epoch = epochs.epoch_at(batch.header.last_offset()).unwrap_or(batch.header.leader_epoch);
        is_sound = is_passed_over || (epoch == batch.header.leader_epoch && walk.has_valid_crc(&batch)?);
        if is_wanted && !is_sound {
            return Err(corrupt());
        }
        previous = Some(batch);
    }
}

impl Extent {
    fn has_room_for(&self, batch: &LocatedBatch, request: &ReadRequest) -> bool {
        let fits_from = |position: u64| batch.end_position() - position <= request.bytes_max as u64;
        let fits = match self {
            Extent::Batches { first, .. } => fits_from(first.position),
            Extent::Absent | Extent::Empty => request.at_least_one_batch || fits_from(batch.position),
        };
        fits && batch.header.next_offset() <= request.up_to
    }

    fn add(&mut self, batch: LocatedBatch) {
        match self {
            Extent::Batches { end, .. } => *end = batch.end(),
            Extent::Absent | Extent::Empty => *self = Extent::Batches { first: batch, end: batch.end(), bytes: None },
        }
    }

    /// Notes that the segment has a further batch, which the request does not take.
    fn close(&mut self) {
        if matches!(self, Extent::Absent) {
            *self = Extent::Empty;
        }
    }
}
