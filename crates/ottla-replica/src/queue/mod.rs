//! A partition that share groups read as a queue. The queues themselves live above this crate.
//!
//! - `due.rs`: the due index, which tells queues the effect of the records' headers.
//! - `retention.rs`: the records that retention must leave, and the limit of a queue that keeps its unfinished ones.
//!
//! Unlike a Fetch, queues look into the batches that they read, so they get verified copies.
//! The locks are taken in the order index, folder, state.

mod due;
mod retention;
#[cfg(test)]
mod tests;

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use ottla_base::{Delayed, DueKey, LeaderEpoch, Lookahead, Offset, Prioritized, Timestamp, memory};
use ottla_records::{Rules, validate};
use ottla_storage::{AbortedTxn, Access, ReadRequest};
use parking_lot::Mutex;

use self::due::DueIndexer;
use crate::transactions::Admission;
use crate::{AppendResult, Error, Isolation, Partition, RequiredAcks};

/// The state that a partition has for queues.
#[derive(Default)]
pub(crate) struct QueueState {
    indexer: DueIndexer,
    /// The last [`Partition::keep_from`].
    unfinished_from: Mutex<Option<(LeaderEpoch, Offset)>>,
}

impl Partition {
    /// Copies about `bytes_max` of the batches that end within `offsets`, or else the one visible batch that reaches
    /// beyond them. For `read_committed` it also returns their aborted transactions. Blocks. Errors: those of
    /// [`Partition::read`].
    pub fn read_batches(
        &self,
        offsets: Range<Offset>,
        bytes_max: usize,
        isolation: Isolation,
    ) -> Result<(Bytes, Vec<AbortedTxn>), Error> {
        self.leader_epoch()?;
        let from = offsets.start;
        let end = self.visible_end(isolation);
        let log = self.log().verifying();
        let read = |up_to, bytes_max| {
            let request = ReadRequest { from, up_to, bytes_max, at_least_one_batch: true, access: Access::Copy };
            self.read_any_tier(&log, request, isolation).map(|(read, aborted)| (read.bytes, aborted))
        };
        let within = read(offsets.end.min(end), bytes_max)?;
        if within.0.is_empty() { read(end, 0) } else { Ok(within) }
    }

    /// Adds records that a queue has delivered to the traffic.
    pub fn count_delivery(&self, bytes: usize, records: u64) {
        self.traffic.add_read(bytes as u64, records);
    }

    /// Appends a batch of dead letters, as [`Partition::append`] does for [`RequiredAcks::InSyncReplicas`].
    /// `max.message.bytes` does not apply: a letter is larger than its record, and must not be lost for that. Blocks.
    pub fn append_dead_letters(self: &Arc<Self>, records: Bytes, now: Timestamp) -> Result<AppendResult, Error> {
        let rules = self.config().rules.clone();
        let max_message_bytes = rules.segment_bytes;
        let decoded_bytes_max = memory::unscaled(rules.decoded_bytes_max).max(max_message_bytes);
        let validated = validate(records, &Rules { max_message_bytes, decoded_bytes_max, ..rules }, now)?;
        self.leader_epoch()?;
        self.check_disk_space(validated.batch.size_in_bytes(), now)?;
        self.append_validated(&validated, RequiredAcks::InSyncReplicas, Admission::Free, true, now)
    }

    /// Appends the jobs of schedules, as [`Partition::append`] does for [`RequiredAcks::InSyncReplicas`]. The error is
    /// `NotLeader` in another epoch than `leader_epoch`, and once `has_ended` is set: whoever sets that, and then reads
    /// the log's end with [`Partition::with_log`], knows that the batch is below it or is never appended. Blocks.
    pub fn append_scheduled(
        self: &Arc<Self>,
        records: Bytes,
        leader_epoch: LeaderEpoch,
        has_ended: &AtomicBool,
        now: Timestamp,
    ) -> Result<AppendResult, Error> {
        let config = self.config();
        let validated = validate(records, &config.rules, now)?;
        self.leader_epoch()?;
        self.queue.check_batch(self, &validated.batch, &config, now)?;
        self.check_disk_space(validated.batch.size_in_bytes(), now)?;
        let admission = Admission::Until(leader_epoch, has_ended);
        self.append_validated(&validated, RequiredAcks::InSyncReplicas, admission, true, now)
    }

    /// The first `marks_max` marks from the offset `from` on, and the first `due_max` keys above `after`, without
    /// records below the log start. They may name records that compaction has removed. First extends the index to the
    /// high watermark, or by a bounded step if it is far behind, whatever `queue.headers` says. Blocks, but does not
    /// sync.
    ///
    /// Errors: those of [`Partition::leader_epoch`] for a replica without a role, and `Log`. If the log cannot be read,
    /// that is an error only once the index has nothing else to offer.
    pub fn look_ahead(
        &self,
        from: Offset,
        marks_max: usize,
        after: DueKey,
        due_max: usize,
    ) -> Result<Lookahead, Error> {
        let (found, extended) = self
            .queue
            .indexer
            .query(self, |index, up_to| index.look_ahead((from, marks_max), (after, due_max), up_to))?;
        match extended {
            Err(error) if found.index_end <= from && found.due.is_empty() => Err(error),
            _ => Ok(found),
        }
    }

    /// The delayed records from the offset `from` on whose keys are above `after`; `None` while the index is still far
    /// behind. Otherwise like [`Partition::look_ahead`].
    pub fn delayed_after(&self, after: DueKey, from: Offset) -> Result<Option<Delayed>, Error> {
        let ((delayed, is_complete), _) = self
            .queue
            .indexer
            .query(self, |index, up_to| Ok((index.delayed_after(after, from, up_to)?, index.end() >= up_to)))?;
        Ok(is_complete.then_some(delayed))
    }

    /// The first `count` records with `priority` from the offset `from` on. Otherwise like [`Partition::look_ahead`].
    pub fn prioritized(&self, priority: u8, from: Offset, count: usize) -> Result<Prioritized, Error> {
        Ok(self.queue.indexer.query(self, |index, up_to| index.prioritized(priority, from, count, up_to))?.0)
    }

    /// The number of records with one of `priorities` among `offsets`; `None` until the index has them all. Otherwise like
    /// [`Partition::look_ahead`].
    pub fn count_prioritized(
        &self,
        priorities: RangeInclusive<u8>,
        offsets: Range<Offset>,
    ) -> Result<Option<u64>, Error> {
        let ((count, end), _) = self
            .queue
            .indexer
            .query(self, |index, _| Ok((index.count_prioritized(priorities.clone(), offsets.clone())?, index.end())))?;
        Ok((end >= offsets.end).then_some(count))
    }

    /// The last record that may have `id`, and the offset up to which the log was searched. Otherwise like
    /// [`Partition::look_ahead`].
    pub fn last_with_id(&self, id: &[u8]) -> Result<(Option<Offset>, Offset), Error> {
        Ok(self
            .queue
            .indexer
            .query(self, |index, up_to| Ok((index.last_with_id(id, up_to)?, index.end().min(up_to))))?
            .0)
    }

    /// True if [`Partition::tend_due_index`] may have something to do. Never blocks.
    pub fn due_index_needs_tending(&self) -> bool {
        self.queue.indexer.needs_tending(self)
    }

    /// Takes a step of the background work on the due index: merges some of its files, or else extends it. Returns
    /// false if there was nothing to do. Blocks. Errors: as for [`Partition::look_ahead`].
    pub fn tend_due_index(&self, now: Timestamp) -> Result<bool, Error> {
        self.queue.indexer.tend(self, now)
    }

    /// Notes the lowest offset that any queue has not finished, for `retention.until.finished`. It counts only in
    /// `leader_epoch`. Until the first call in an epoch, nothing is deleted and the queue is never full. Never blocks.
    pub fn keep_from(&self, leader_epoch: LeaderEpoch, offset: Offset) {
        let mut unfinished_from = self.queue.unfinished_from.lock();
        if unfinished_from.is_none_or(|(known, _)| known <= leader_epoch) {
            *unfinished_from = Some((leader_epoch, offset));
        }
    }
}
