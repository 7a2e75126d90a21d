//! A partition that Redis clients use as a stream. The stream's state lives above this crate.
//!
//! A stream reads its own appends before they are committed, and waits for the high watermark before it tells a client of them.

mod append_times;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_records::{Origin, Rules, validate};
use ottla_storage::{AbortedTxn, Access, Read, ReadRequest};

pub(crate) use self::append_times::AppendTimes;
use crate::transactions::Admission;
use crate::{AppendResult, Error, Isolation, Partition, RequiredAcks};

/// The terms of a batch whose records carry their IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExplicitIds {
    /// The offset that the first record names.
    pub base_offset: Offset,
    /// The least time of later batches that have no such IDs.
    pub next_time_min: Timestamp,
}

impl Partition {
    /// Appends a batch of a stream that was loaded in `leader_epoch`, as [`Partition::append`] does for
    /// [`RequiredAcks::InSyncReplicas`]. Blocks. Errors: also `LogEndMoved`.
    pub fn append_entries(
        self: &Arc<Self>,
        records: Bytes,
        leader_epoch: LeaderEpoch,
        ids: Option<ExplicitIds>,
        now: Timestamp,
    ) -> Result<AppendResult, Error> {
        let config = self.config();
        let validated = validate(
            records,
            &Rules { origin: Origin::Coordinator, effort_max: usize::MAX, ..config.rules.clone() },
            now,
        )?;
        self.queue.check_batch(self, &validated.batch, &config, now)?;
        self.check_disk_space(validated.batch.size_in_bytes(), now)?;
        let admission = ids.map_or(Admission::InEpoch(leader_epoch), |ids| Admission::Explicit(leader_epoch, ids));
        self.append_validated(&validated, RequiredAcks::InSyncReplicas, admission, true, now)
    }

    /// True if [`Partition::append_entries`] of `len` bytes is expected neither to compress them, nor to wait for a sync or a lock, so that
    /// it needs no worker.
    pub fn takes_entries_at_once(&self, len: usize, now: Timestamp) -> bool {
        if self.config().rules.compression.is_some() {
            return false;
        }
        self.try_lock().is_some_and(|mut state| {
            !state.is_switching
                && state.leader().is_some_and(|leader| leader.append_times.is_known())
                && state.log.has_room_without_roll(len, now)
        })
    }

    /// Copies about `bytes_max` of the batches within `offsets`, at least one, and returns their aborted transactions. `offsets` may reach
    /// beyond the high watermark, but not into an open transaction. The result is empty only if they have no batch, on disk or in the
    /// bucket. Blocks. Errors: those of [`Partition::read`].
    pub fn read_entries(&self, offsets: Range<Offset>, bytes_max: usize) -> Result<(Read, Vec<AbortedTxn>), Error> {
        let (from, up_to) = (offsets.start, offsets.end);
        let request = ReadRequest { from, up_to, bytes_max, at_least_one_batch: true, access: Access::Copy };
        let (read, aborted) = self.read_any_tier(&self.log().verifying(), request, Isolation::ReadCommitted)?;

        // The bucket's reader has stopped before the records on disk, so more may follow.
        if read.bytes.is_empty() && read.end_offset < up_to && self.evicted_offsets().contains(&read.end_offset) {
            return Err(Error::Downloading);
        }
        Ok((read, aborted))
    }

    /// The log end offset, and a time that no batch so far is after and that the next one is not before. Blocks once for each leadership.
    pub fn append_position(&self, now: Timestamp) -> Result<(Offset, Timestamp), Error> {
        self.find_append_time(true)?;
        let mut state = self.lock();
        let end_offset = state.log.log_end_offset();
        let leader = state.leader().ok_or(Error::NotLeader)?;
        Ok((end_offset, leader.append_times.last(now, self.config().is_stream)?))
    }

    /// Gives all later batches of `leader_epoch` at least this time, but for those with [`ExplicitIds`].
    pub fn hold_append_time(&self, leader_epoch: LeaderEpoch, next_time_min: Timestamp) {
        if let Some(leader) = self.lock().leader().filter(|leader| leader.assignment().leader_epoch == leader_epoch) {
            leader.append_times.hold(next_time_min);
        }
    }

    /// Reads the log's latest time, if this leader has not done so yet. Errors: `NotLeader`, `WouldBlock`, and those of a read.
    pub(crate) fn find_append_time(&self, may_block: bool) -> Result<(), Error> {
        let leader_epoch = self.leader_epoch()?;
        if self.lock_for_append(may_block)?.leader().is_some_and(|leader| leader.append_times.is_known()) {
            return Ok(());
        }
        let time = match self.log().log_end_offset() {
            Offset::ZERO => Timestamp::NONE,
            end if may_block => {
                self.log().newest_timestamp().map_err(|error| self.on_read_error(Offset(end.0 - 1), error))?
            }
            _ => return Err(Error::WouldBlock),
        };
        if let Some(leader) = self.lock().leader().filter(|leader| leader.assignment().leader_epoch == leader_epoch) {
            leader.append_times.on_found(time);
        }
        Ok(())
    }
}
