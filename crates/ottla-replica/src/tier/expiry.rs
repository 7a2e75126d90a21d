//! The leader's part in deleting records of a tiered partition. It proposes a log start, and follows the recorded one.

use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_metadata::LogStart;
use ottla_storage::LogStartReason;

use crate::{Error, Partition};

/// The local facts by which retention moves the log start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The log start offset and the local start.
    pub evicted: (Offset, Offset),
    /// The size of the segments from the local start on, without one that begins earlier.
    pub local_bytes: u64,
    /// The offset from which on queues, a mirror or the replication still need the records.
    pub kept_from: Offset,
    /// The local records below this offset are older than `retention.ms`. They go only if the evicted ones are too.
    pub aged_end: Offset,
    /// All records below this offset go, whatever the bucket has.
    pub deleted_end: Offset,
}

impl Partition {
    /// The first log start of this leader's partition. Nothing is deleted from now on until it is recorded. Errors: those of
    /// [`Partition::leader_epoch`].
    pub fn propose_first_start(&self) -> Result<LogStart, Error> {
        let state = self.lock();
        let leader_epoch = self.leader_epoch()?;
        self.tier.state.lock().proposed_in = Some(leader_epoch);
        Ok(LogStart { offset: state.log.local_start().offset(), leader_epoch })
    }

    /// Deletes the local records below the recorded log start. Returns false if that is about other records, because the log has
    /// lost its end since. Blocks. Errors: those of [`Partition::leader_epoch`], `Log`.
    pub fn follow_recorded_start(self: &Arc<Self>) -> Result<bool, Error> {
        let Some(start) = self.recorded_start().filter(|it| it.offset > self.log().local_start().offset()) else {
            return Ok(true);
        };
        let _folder = self.lock_folder()?;
        let state = self.lock();
        self.leader_epoch()?;
        if start.offset > state.log.log_end_offset() || state.epoch_before(start.offset) > Some(start.leader_epoch) {
            return Ok(false);
        }

        let offset = start.offset.min(state.high_watermark);
        self.advance_local_start(state, offset, LogStartReason::DeleteRecords).map(|()| true)
    }

    /// Applies retention to the local segments, and deletes nothing. Blocks. Errors: those of [`Partition::leader_epoch`], `Log`.
    pub fn expiry(&self, now: Timestamp) -> Result<Expiry, Error> {
        let retention = self.config().log.retention();
        retention.ms.into_iter().for_each(|ms| self.log().check_time_indexes(ms, now));
        let promoted_from = self.kept_after_promotion(now).unwrap_or(Offset::MAX);

        let _folder = self.lock_folder()?;
        let mut state = self.lock();
        let (leader_epoch, high_watermark) = (self.leader_epoch()?, state.high_watermark);
        let kept_from = high_watermark.min(self.queue.kept_from(self)).min(state.kept_for_mirror()).min(promoted_from);
        let evicted = self.evicted_offsets();
        let aged_end = retention.ms.map(|ms| state.log.expired_end(ms, kept_from, now)).transpose();
        let surplus_end = retention.bytes.map(|bytes| state.log.surplus_end(bytes, kept_from));
        drop(state);

        let deleted_at_source =
            self.is_mirrored().then(|| self.tier.state.lock().deleted_at_source.min(high_watermark));
        // A log that is within its limit names its first segment, and that says nothing about the records before it.
        let deleted_end = surplus_end.filter(|end| *end > evicted.end).max(deleted_at_source);
        Ok(Expiry {
            leader_epoch,
            evicted: (evicted.start, evicted.end),
            local_bytes: self.log().bytes_of_segments_from(evicted.end),
            kept_from,
            aged_end: aged_end.map_err(|error| self.on_log_error(error))?.unwrap_or(Offset::ZERO),
            deleted_end: deleted_end.unwrap_or(Offset::ZERO),
        })
    }
}
