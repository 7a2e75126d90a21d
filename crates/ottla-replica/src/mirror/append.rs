//! The appends of a mirror. A batch keeps all but its leader epoch, which the CRC does not cover. Only a producer reset loses its record.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_base::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Attributes, Batch, EndTxnMarker, Header, NO_SEQUENCE, batches};
use ottla_storage::{Error as LogError, Log, LogStartReason, TruncationReason};

use super::Writer;
use crate::leader::Leader;
use crate::leader::follower_state::LogProgress;
use crate::partition::{ReplicaRole, State};
use crate::{Error, Partition};

/// The bytes after which an append releases the partition's lock.
const CHUNK_BYTES: usize = 512 << 10;

/// The widest gap between two batches. Indexes hold offsets as 32-bit distances, so empty batches divide a wider one.
const GAP_MAX: i64 = 1 << 30;

/// The most empty batches in one gap. Each takes a segment.
const BRIDGES_MAX: i64 = 4096;

/// The end of a mirrored log, as its leader has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MirrorPosition {
    /// The epoch in which this node leads.
    pub leader_epoch: LeaderEpoch,
    /// The log end offset.
    pub offset: Offset,
}

impl Partition {
    /// The position from which to copy. A log that ends below `base_offset` is emptied, and begins there. Blocks.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`, `NotEnoughReplicas`, `Log`, and `OffsetNotAvailable` until
    /// all in-sync replicas have the log up to the start of the epoch. None of them can come back with other records
    /// after that.
    pub fn mirror_position(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        base_offset: Offset,
        now: Timestamp,
    ) -> Result<MirrorPosition, Error> {
        if self.log().log_end_offset() < base_offset {
            self.restart_log(leader_epoch, base_offset, now)?;
        }
        let mut state = self.lock();
        let (progress, high_watermark) = (state.progress(), state.high_watermark);
        let (_, leader) = self.for_mirror(&mut state, leader_epoch)?;
        check_replicated(leader, progress, high_watermark)?;
        Ok(MirrorPosition { leader_epoch, offset: progress.end })
    }

    /// Appends the complete batches in `records`, which were fetched from `position`. Returns the new position. Blocks.
    ///
    /// Errors, after which some of the batches may be appended: `NotLeader`, `Deleted`, `DirectoryOffline`,
    /// `NotEnoughReplicas`, `LogEndMoved`, and those of [`Log::append_replicated`].
    pub fn append_mirrored(
        self: &Arc<Self>,
        mut position: MirrorPosition,
        records: Bytes,
        now: Timestamp,
    ) -> Result<MirrorPosition, Error> {
        self.check_disk_space(records.len(), now)?;
        let mut rest = records.len();
        let mut chunk = Chunk::after(position, rest);
        for batch in batches(records).map_while(Result::ok) {
            rest -= batch.size_in_bytes();
            chunk.add(&batch)?;
            if chunk.bytes.len() >= CHUNK_BYTES {
                position = self.append_chunk(chunk, now)?;
                chunk = Chunk::after(position, rest);
            }
        }
        if chunk.bytes.is_empty() { Ok(position) } else { self.append_chunk(chunk, now) }
    }

    /// Notes that the source has deleted the records below `source_log_start`, and deletes those below `log_start`, as
    /// far as the high watermark allows. Retention may delete the others. Blocks. Errors: as for
    /// [`Partition::append_mirrored`].
    pub fn follow_log_start(
        self: &Arc<Self>,
        leader_epoch: LeaderEpoch,
        source_log_start: Offset,
        log_start: Offset,
    ) -> Result<(), Error> {
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        let high_watermark = state.high_watermark;
        state.source_log_start = source_log_start;
        self.for_mirror(&mut state, leader_epoch)?;
        if self.is_tiered() {
            self.tier.on_deleted_at_source(log_start);
            return Ok(());
        }
        self.advance_local_start(state, log_start.min(high_watermark), LogStartReason::DeletedAtSource)
    }

    /// Checks that the ISR is large enough for the high watermark to move. Takes the lock only if it is free. Errors:
    /// `NotEnoughReplicas`.
    pub fn check_in_sync_replicas(&self) -> Result<(), Error> {
        let Some(mut state) = self.try_lock() else { return Ok(()) };
        Ok(state.leader().map_or(Ok(()), |leader| leader.check_in_sync_replicas())?)
    }

    fn append_chunk(self: &Arc<Self>, chunk: Chunk, now: Timestamp) -> Result<MirrorPosition, Error> {
        let Chunk { position, bytes, record_count, end_offset } = chunk;
        let mut state = self.lock_for_append(true)?;
        let (log, leader) = self.for_mirror(&mut state, position.leader_epoch)?;
        leader.check_in_sync_replicas()?;
        if log.log_end_offset() != position.offset {
            return Err(Error::LogEndMoved);
        }
        let size = bytes.len() as u64;
        let appended = log.append_replicated(bytes.freeze(), now);
        self.publish_and_flush(state);
        appended.map_err(|error| self.on_append_error(error, now))?;
        self.traffic.add_appended(size, record_count);
        Ok(MirrorPosition { offset: end_offset, ..position })
    }

    fn restart_log(self: &Arc<Self>, leader_epoch: LeaderEpoch, offset: Offset, now: Timestamp) -> Result<(), Error> {
        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        let (log, leader) = self.for_mirror(&mut state, leader_epoch)?;
        if log.log_end_offset() >= offset {
            return Ok(());
        }
        if let Err(error) = log.truncate_fully_and_start_at(offset, TruncationReason::DeletedAtSource, now) {
            drop(state);
            return Err(self.on_log_error(error));
        }
        log.assign_epoch(leader_epoch);
        leader.on_log_restarted(offset);
        state.high_watermark = offset;
        self.publish_progress(state);
        Ok(())
    }

    /// The log and its leader, if a mirror may write in `leader_epoch`.
    fn for_mirror<'a>(
        &self,
        state: &'a mut State,
        leader_epoch: LeaderEpoch,
    ) -> Result<(&'a mut Log, &'a mut Leader), Error> {
        let is_current = self.leader_epoch()? == leader_epoch;
        match state {
            State { log, replica_role: ReplicaRole::Lead(leader), .. }
                if is_current && leader.assignment().writer == Writer::Mirror && !log.has_stale_log_start() =>
            {
                Ok((log, leader))
            }
            _ => Err(Error::NotLeader),
        }
    }
}

fn check_replicated(leader: &Leader, progress: LogProgress, high_watermark: Offset) -> Result<(), Error> {
    leader.check_in_sync_replicas()?;
    match leader.has_replicated_all(progress, high_watermark) {
        true => Ok(()),
        false => Err(Error::OffsetNotAvailable { high_watermark, epoch_start: leader.epoch_start() }),
    }
}

/// Batches with our leader epoch, for one append.
struct Chunk {
    position: MirrorPosition,
    bytes: BytesMut,
    record_count: u64,
    end_offset: Offset,
}

impl Chunk {
    fn after(position: MirrorPosition, bytes_max: usize) -> Chunk {
        let bytes = BytesMut::with_capacity(bytes_max.min(2 * CHUNK_BYTES));
        Chunk { position, bytes, record_count: 0, end_offset: position.offset }
    }

    /// Errors: `UnexpectedOffset` for a batch that begins too early, or much too late.
    fn add(&mut self, batch: &Batch) -> Result<(), LogError> {
        let header = batch.header();
        let (found, expected) = (header.base_offset, self.end_offset);
        if found < expected || found - expected > BRIDGES_MAX * GAP_MAX {
            return Err(LogError::UnexpectedOffset { found, expected });
        }
        while found - self.end_offset > GAP_MAX {
            self.push(&bridge(self.end_offset + (GAP_MAX - 1), header));
        }
        // A source may serve a reset with its record, as version 0.4 does.
        if EndTxnMarker::is_producer_reset(header) && batch.crc_is_valid() {
            self.push(&EndTxnMarker::empty_reset(header));
        } else {
            self.push(batch);
        }
        Ok(())
    }

    fn push(&mut self, batch: &Batch) {
        let header = batch.header();
        self.bytes.extend_from_slice(&batch.patched_header(header.base_offset, self.position.leader_epoch));
        self.bytes.extend_from_slice(batch.payload());
        self.record_count += u64::try_from(header.record_count).unwrap_or(0);
        self.end_offset = header.next_offset();
    }
}

/// An empty batch at `base_offset`, in the gap before the batch of `next`.
fn bridge(base_offset: Offset, next: &Header) -> Batch {
    Batch::without_records(&Header {
        base_offset,
        attributes: Attributes::default(),
        last_offset_delta: 0,
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
        base_sequence: NO_SEQUENCE,
        ..*next
    })
}
