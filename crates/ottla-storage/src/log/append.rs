//! Appending, and rolling to a new segment.

use std::io::IoSlice;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Batch, EndTxnMarker, Header, TransactionResult, Validated, batches};

use super::{Log, SegmentAge};
use crate::disk;
use crate::error::{Error, Result};
use crate::segment::{Published, Segment};

/// Bytes after which a new producer snapshot is taken, so that a recovery never replays the headers of more than that.
const SNAPSHOT_INTERVAL_BYTES: u64 = 64 << 20;

/// The most bytes of replicated batches that share one write. They are still in the CPU's cache after their check.
const RUN_BYTES_MAX: usize = 256 << 10;

/// The result of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendInfo {
    /// The offset of the first record; for a duplicate, that of the original.
    pub base_offset: Offset,
    /// The offset of the last record; for a duplicate, that of the original.
    pub last_offset: Offset,
    /// The largest timestamp in the batch; for a duplicate, that of the original. With `message.timestamp.type=LogAppendTime` it is the
    /// time of the append.
    pub max_timestamp: Timestamp,
    /// True if the batch repeats one of the producer's last five (KIP-98). Nothing was written then.
    pub duplicate: bool,
}

/// Tells if a batch may stay in the segment's write buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Buffering {
    Off,
    Allowed,
}

impl AppendInfo {
    /// The offset after the batch. A replica whose log end offset is at least this has the whole batch.
    pub fn end_offset(&self) -> Offset {
        self.last_offset + 1
    }
}

impl Log {
    /// Appends a producer's batch or a transaction marker and assigns its offsets. Returns when the bytes are in the page cache and visible
    /// to readers, not when they are on disk; the caller asks for a flush.
    ///
    /// If the batch repeats one of its producer's last five, returns the original offsets and writes nothing (KIP-98).
    ///
    /// Errors, all of which leave the log unchanged: `InvalidProducerEpoch`, `OutOfOrderSequence`, `InvalidTxnState`, `CoordinatorFenced`,
    /// `InvalidControlRecord`, `LargerThanSegment`, `Corruption`, `Disk` (if [`Error::is_no_space`], later appends may
    /// succeed).
    pub fn append(&mut self, validated: &Validated, leader_epoch: LeaderEpoch, now: Timestamp) -> Result<AppendInfo> {
        self.append_with(validated, leader_epoch, Buffering::Off, now)
    }

    /// Like [`Log::append`], for a batch that is acknowledged only once it is durable. Its bytes may stay in a write buffer.
    pub fn append_for_flush(
        &mut self,
        validated: &Validated,
        leader_epoch: LeaderEpoch,
        now: Timestamp,
    ) -> Result<AppendInfo> {
        self.append_with(validated, leader_epoch, Buffering::Allowed, now)
    }

    /// Writes the buffered batches to the page cache.
    pub fn drain_write_buffer(&self) -> disk::Result<()> {
        self.active.buffer.drain()
    }

    fn append_with(
        &mut self,
        validated: &Validated,
        leader_epoch: LeaderEpoch,
        buffering: Buffering,
        now: Timestamp,
    ) -> Result<AppendInfo> {
        self.check_writable()?;
        let batch = &validated.batch;
        let marker = if batch.header().attributes.is_control() { Some(EndTxnMarker::of(batch)?) } else { None };
        if batch.header().producer_id != ProducerId::NONE {
            match &marker {
                Some(marker) => self.producers.check_marker(batch.header(), marker)?,
                None => {
                    if let Some(original) = self.producers.check(batch.header())? {
                        return Ok(AppendInfo {
                            base_offset: original.base_offset(),
                            last_offset: original.last_offset,
                            max_timestamp: original.timestamp,
                            duplicate: true,
                        });
                    }
                }
            }
        }
        let (size, segment_bytes) = (batch.size_in_bytes(), self.config.segment_bytes);
        if size > segment_bytes as usize {
            return Err(Error::LargerThanSegment { size, segment_bytes });
        }
        let base_offset = self.log_end_offset();
        let header = Header { base_offset, leader_epoch, ..*batch.header() };
        self.prepare_append(&header, now)?;
        let patched = batch.patched_header(base_offset, leader_epoch);
        let slices = [IoSlice::new(&patched), IoSlice::new(batch.payload())];
        self.write_batch(&header, marker, &slices, buffering)?;
        self.publish_batch(&header, marker, &slices);
        self.check_invariants();
        Ok(AppendInfo {
            base_offset,
            last_offset: header.last_offset(),
            max_timestamp: header.max_timestamp,
            duplicate: false,
        })
    }

    /// True if the batch with `header` repeats one of its producer's last five, so that [`Log::append`] would write nothing.
    pub fn is_duplicate(&self, header: &Header) -> bool {
        matches!(self.producers.check(header), Ok(Some(_)))
    }

    /// Appends complete batches that already have their offsets and leader epochs: a follower's batches from its leader, or entries of a
    /// Raft log. An incomplete batch at the end is ignored. Producers' epochs and sequences are not checked, because the leader has done
    /// that. Nor is the size: a batch may have grown in a compaction, or be older than the topic's `segment.bytes`.
    ///
    /// Returns the offsets from the first batch to the last, or `None` if there was no complete batch. If a batch causes an error, the
    /// batches before it have been appended.
    ///
    /// Errors: `Malformed`, `CorruptBatch` (each batch's CRC is verified), `UnexpectedOffset` if a batch begins below the log end offset,
    /// `Corruption`, `Disk`.
    pub fn append_replicated(&mut self, bytes: Bytes, now: Timestamp) -> Result<Option<AppendInfo>> {
        self.check_writable()?;
        let mut appended: Option<AppendInfo> = None;
        let mut rest = bytes.clone();
        // The bytes at the beginning of `rest` that are checked, and written together with an earlier batch.
        let mut written = 0;
        for batch in batches(bytes) {
            let batch = match batch {
                Ok(batch) => batch,
                Err(ottla_records::Malformed::Truncated { .. }) => break,
                Err(malformed) => return Err(malformed.into()),
            };
            let len = batch.size_in_bytes();
            if written == 0 {
                written = self.append_in_place(&batch, &rest, now)?;
            } else {
                self.publish_batch(batch.header(), None, &[IoSlice::new(&rest[..len])]);
            }
            written -= len;
            rest.advance(len);
            let header = batch.header();
            let base_offset = appended.map_or(header.base_offset, |appended| appended.base_offset);
            let max_timestamp = appended.map_or(header.max_timestamp, |a| a.max_timestamp.max(header.max_timestamp));
            let last_offset = header.last_offset();
            appended = Some(AppendInfo { base_offset, last_offset, max_timestamp, duplicate: false });
        }
        self.check_invariants();
        Ok(appended)
    }

    /// Appends the empty batch after which the log knows no producer.
    pub(crate) fn append_producer_reset(&mut self, epoch: LeaderEpoch, now: Timestamp) -> Result<()> {
        let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
        let reset =
            EndTxnMarker::empty_reset(marker.to_batch(EndTxnMarker::PRODUCER_RESET, ProducerEpoch(0), now).header());
        self.append_replicated(reset.with_position(self.log_end_offset(), epoch).bytes(), now).map(drop)
    }

    /// Appends a marker that begins at the log end offset, without checks and without a roll.
    pub(super) fn append_to_active(&mut self, batch: &Batch) -> Result<()> {
        let bytes = batch.bytes();
        let (marker, slices) = (EndTxnMarker::of(batch).ok(), [IoSlice::new(&bytes)]);
        self.write_batch(batch.header(), marker, &slices, Buffering::Off)?;
        self.publish_batch(batch.header(), marker, &slices);
        Ok(())
    }

    /// Appends `batch`, with which `bytes` begin. Returns the number of bytes that it has written; the caller publishes
    /// the further batches among them.
    fn append_in_place(&mut self, batch: &Batch, bytes: &Bytes, now: Timestamp) -> Result<usize> {
        let header = *batch.header();
        let expected = self.log_end_offset();
        if header.base_offset < expected || !has_valid_offsets(&header) {
            return Err(Error::UnexpectedOffset { found: header.base_offset, expected });
        }
        if !batch.crc_is_valid() {
            return Err(Error::CorruptBatch { offset: header.base_offset });
        }
        let marker = if header.attributes.is_control() { EndTxnMarker::of(batch).ok() } else { None };
        self.prepare_append(&header, now)?;
        let len = if marker.is_some() { batch.size_in_bytes() } else { self.len_of_run(&header, bytes, now) };
        self.write_batch(&header, marker, &[IoSlice::new(&bytes[..len])], Buffering::Off)?;
        self.publish_batch(&header, marker, &[IoSlice::new(&bytes[..batch.size_in_bytes()])]);
        Ok(len)
    }

    /// The length of the batch `first`, with which `bytes` begin, and of those that can share its write: they are
    /// intact, have the next offsets, and need neither a roll nor a write to another file.
    fn len_of_run(&mut self, first: &Header, bytes: &Bytes, now: Timestamp) -> usize {
        let mut len = first.size_in_bytes();
        // A segment's age counts from its first batch, which must be published for that. Its first records need a fingerprint.
        if len == bytes.len() || self.active.published().size == 0 || self.awaits_first_records {
            return len;
        }
        let mut next_offset = first.next_offset();
        let further_max = self.active.index_capacity(&self.config).saturating_sub(1);
        for batch in batches(bytes.slice(len..)).map_while(|batch| batch.ok()).take(further_max) {
            let header = batch.header();
            let longer = len + header.size_in_bytes();
            let can_share = longer <= RUN_BYTES_MAX
                && !self.is_snapshot_due_after(longer)
                && header.base_offset == next_offset
                && has_valid_offsets(header)
                && !header.attributes.is_control()
                && self.must_roll_for(longer, header.last_offset(), header.max_timestamp, now).is_ok_and(|must| !must)
                && batch.crc_is_valid();
            if !can_share {
                break;
            }
            len = longer;
            next_offset = header.next_offset();
        }
        len
    }

    /// Writes `slices`, which begin with the batch of `header`, behind the published bytes. These are all the steps of
    /// an append that can fail.
    fn write_batch(
        &mut self,
        header: &Header,
        marker: Option<EndTxnMarker>,
        slices: &[IoSlice<'_>],
        buffering: Buffering,
    ) -> Result<()> {
        let is_buffered = buffering == Buffering::Allowed && self.is_worth_buffering(header);
        let Log { environment, active, .. } = self;
        let disk = &*environment.disk;
        let position = active.published().size;
        self.dirty_files.add_append(active, position);
        active.write(disk, &environment.segment_cache, slices, is_buffered.then_some(&environment.buffer_pool))?;
        if let Some(aborted) = marker.and_then(|marker| self.producers.would_abort(header, &marker)) {
            active.index_aborted(disk, aborted)?;
        }
        self.fingerprint_first_batch(header)
    }

    /// True for a full batch that the journal is likely to get. A fingerprint is read from the file, so a segment's first one is not.
    fn is_worth_buffering(&self, header: &Header) -> bool {
        self.environment.buffer_pool.suits(header.size_in_bytes())
            && self.dirty_files.expects_journal(self.active.published().size)
            && !self.awaits_first_records
            && !header.attributes.is_control()
    }

    /// Adds the written batch of `header` and `slices` to the log's state, and shows it to readers.
    fn publish_batch(&mut self, header: &Header, marker: Option<EndTxnMarker>, slices: &[IoSlice<'_>]) {
        let Log { environment, active, .. } = self;
        let position = active.published().size;
        active.index_batch(&*environment.disk, &self.config, position, header);
        self.producers.on_appended(header, marker);
        if let Some(log_id) = self.journaling.log_id() {
            let mut recent = active.recent.lock();
            let recent = recent.get_or_insert_with(|| environment.recent_batches(log_id));
            let needs_copy = self.dirty_files.expects_journal(position) && !active.buffer.is_in_use();
            recent.push(header, position, slices, needs_copy);
        }
        let is_new_epoch = self.epochs.assign(header.leader_epoch, header.base_offset);
        let of_readers = &self.shared.checks.epochs;
        if is_new_epoch || of_readers.load().latest() != self.epochs.latest() {
            of_readers.store(Arc::new(self.epochs.clone()));
        }
        self.bytes_since_snapshot += header.size_in_bytes() as u64;
        if position == 0 {
            self.active_age.forget_first_batch();
        }
        // The bytes are written: readers may see them from here on.
        active.publish(Published { end_offset: header.next_offset(), size: position + header.size_in_bytes() as u64 });
        self.shared.log_end_offset.set(header.next_offset());
        if self.bytes_since_snapshot >= SNAPSHOT_INTERVAL_BYTES {
            self.try_snapshot();
        }
    }

    /// Takes a producer snapshot and logs a failure: without the snapshot a recovery only has to read more.
    fn try_snapshot(&mut self) {
        if let Err(error) = self.take_snapshot() {
            self.report_failed_snapshot(&error);
            self.bytes_since_snapshot = 0;
        }
    }

    /// Prepares the log for the batch of `header`: makes a new log's name durable, checks the batch's offsets, and rolls if the
    /// active segment must not take it.
    ///
    /// Source: Kafka `LogSegment.shouldRoll`.
    fn prepare_append(&mut self, header: &Header, now: Timestamp) -> Result<()> {
        if self.is_new {
            // The name of the first segment must be durable before the first record: recovery takes a log that begins at a higher offset
            // for one whose first segments were deleted.
            self.begin_flush().map_or(Ok(()), |plan| self.sync(plan)).map_err(Error::Sync)?;
        }
        let expected = self.log_end_offset();
        if header.last_offset() - expected > i64::from(i32::MAX) {
            // Index entries hold offsets as 32-bit distances, so no segment can span this gap. A follower that is so far behind starts
            // again with an empty log.
            return Err(Error::UnexpectedOffset { found: header.base_offset, expected });
        }
        if self.must_roll(header, now)? {
            self.roll_without_sync(now)?;
        } else if self.is_snapshot_due_after(header.size_in_bytes()) {
            self.bound_deferred()?;
        }
        Ok(())
    }

    /// True if an append of `batch` may wait for the disk: to sync the name of a new log, or to create the files of a roll or a snapshot.
    /// Errors: `CorruptBatch`, `Disk`.
    pub fn append_may_block(&mut self, batch: &Batch, now: Timestamp) -> Result<bool> {
        let header = Header { base_offset: self.log_end_offset(), ..*batch.header() };
        Ok(self.is_new || self.is_snapshot_due_after(batch.size_in_bytes()) || self.must_roll(&header, now)?)
    }

    fn is_snapshot_due_after(&self, len: usize) -> bool {
        self.bytes_since_snapshot + len as u64 >= SNAPSHOT_INTERVAL_BYTES
    }

    /// True if [`Log::append_replicated`] of `bytes` is expected to write to the page cache and to do nothing else.
    pub fn takes_without_sync(&mut self, bytes: &[u8], now: Timestamp) -> bool {
        let is_whole = self.is_whole();
        let Ok(first) = Header::read(bytes) else { return is_whole };
        let size = self.active.published().size;
        let fits = size > 0 && size + bytes.len() as u64 <= u64::from(self.config.segment_bytes);
        is_whole
            && fits
            && !self.is_snapshot_due_after(bytes.len())
            && first.base_offset == self.log_end_offset()
            && self.must_roll(&first, now).is_ok_and(|must| !must)
    }

    /// True if the active segment is expected to take batches of `len` bytes with the time `now`, so that their appends create no file.
    pub fn has_room_without_roll(&mut self, len: usize, now: Timestamp) -> bool {
        !self.is_new
            && !self.is_snapshot_due_after(len)
            && self.must_roll_for(len, self.log_end_offset() + len as i64, now, now).is_ok_and(|must| !must)
    }

    fn must_roll(&mut self, header: &Header, now: Timestamp) -> Result<bool> {
        self.must_roll_for(header.size_in_bytes(), header.last_offset(), header.max_timestamp, now)
    }

    fn must_roll_for(
        &mut self,
        len: usize,
        last_offset: Offset,
        max_timestamp: Timestamp,
        now: Timestamp,
    ) -> Result<bool> {
        let segment_bytes = u64::from(self.config.segment_bytes.min(i32::MAX as u32));
        let segment_ms = self.config.segment_ms;
        let Published { size, .. } = self.active.published();
        let is_full = size + len as u64 > segment_bytes || self.active.index_capacity(&self.config) == 0;
        let is_far = last_offset - self.active.base_offset() > i64::from(i32::MAX);
        Ok(is_full
            || is_far
            || self.failed_roll_offset.is_some()
            || (size > 0
                && self.active_age.exceeds(segment_ms, &self.environment, &self.active, max_timestamp, now)?))
    }

    /// Closes the active segment and creates a new one at the log end offset. Does nothing if the active segment is empty.
    ///
    /// Blocks until the closed segment, its indexes and the snapshot at its end are durable. Errors: `Disk`, after which the active segment
    /// stays the active one, and `Sync`.
    pub fn roll(&mut self, now: Timestamp) -> Result<()> {
        self.roll_without_sync(now)?;
        self.settle()
    }

    /// Like [`Log::roll`], but leaves the syncs to background flushes.
    pub fn roll_without_sync(&mut self, now: Timestamp) -> Result<()> {
        self.check_writable()?;
        if self.active.published().size == 0 {
            return Ok(());
        }
        self.bound_deferred()?;
        let environment = self.environment.clone();
        let disk = &*environment.disk;
        let base_offset = self.log_end_offset();
        self.seal_active()?;
        if self.write_indexes()? && self.snapshot_offset == base_offset {
            // A snapshot from before a crash or a truncation will vouch for them as soon as the next segment exists.
            self.active.sync_indexes(disk)?;
            disk.sync_dir(&self.directory)?;
        }
        self.active.release_allocation(disk, &environment.segment_cache)?;
        self.clear_next_segment()?;
        self.failed_roll_offset = Some(base_offset);
        let segment = Arc::new(Segment::create(disk, self.directory.clone(), base_offset)?);
        self.failed_roll_offset = None;
        *self.active.recent.lock() = None;
        self.try_snapshot();
        self.deferred.add_segment(&self.active);
        self.on_names_created();
        self.store_segments([&self.segments()[..], &[segment]].concat());
        self.active_age = SegmentAge::new(&environment, &self.config, now);
        self.check_invariants();
        Ok(())
    }
}

fn has_valid_offsets(header: &Header) -> bool {
    header.last_offset_delta >= 0 && header.last_offset() != Offset::MAX
}
