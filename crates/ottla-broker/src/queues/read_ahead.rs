//! [`ReadAhead`]: the next batches of a queue with a backlog, in memory.
//!
//! A worker that takes one job at a time would otherwise cost a change of threads and a search of the log for each.

use std::ops::Range;

use ottla_base::{Lookahead, Now, Offset};
use ottla_queue::{Cursors, Queue};
use ottla_records::{Batch, Compression, batches};
use ottla_replica::Isolation;
use ottla_storage::AbortedTxn;
use tokio::sync::OwnedSemaphorePermit;

use super::leader::{LeaderQueues, isolation_of};

/// The most read-aheads of a broker.
pub(super) const READ_AHEADS_MAX: usize = 512;

/// The size of one, and of the largest batch in it.
const BYTES_MAX: usize = 64 << 10;
const BATCH_BYTES_MAX: usize = 16 << 10;

/// The most marks of the due index in one.
const MARKS_MAX: usize = 256;

/// The number of claims of the last one's size that a backlog must have to be read ahead.
const CLAIMS_MIN: i64 = 4;

/// Consecutive batches from a queue's offset cursor on, and the entries of the due index for them.
pub(super) struct ReadAhead {
    isolation: Isolation,
    /// The batches have all records with these offsets.
    offsets: Range<Offset>,
    batches: Vec<Batch>,
    pub(super) aborted: Vec<AbortedTxn>,
    pub(super) index: Option<(Cursors, Lookahead)>,
    _permit: OwnedSemaphorePermit,
}

/// Returns true if a connection's thread can afford to cut `batch` down. Compressed ones are sent whole below
/// `cut_bytes_min`.
pub(super) fn is_light(batch: &Batch, cut_bytes_min: usize) -> bool {
    let is_plain = batch.header().attributes.compression() == Ok(Compression::None);
    batch.size_in_bytes() < cut_bytes_min || (is_plain && batch.size_in_bytes() <= BATCH_BYTES_MAX)
}

impl ReadAhead {
    /// Reads the next batches that fulfil `is_wanted`, if the group has a backlog of several claims like one of
    /// `records` and `bytes`. Blocks. Errors are left to the claim that needs the records.
    pub(super) fn read(
        leader: &LeaderQueues,
        group_id: &str,
        (records, bytes): (u64, usize),
        is_wanted: impl Fn(&Batch) -> bool,
    ) -> Option<ReadAhead> {
        let facts = leader.with_queue(group_id, |queue, now| {
            takes_new_records(queue, now).then(|| (queue.cursors(), isolation_of(queue.policy()), queue.delayed_from()))
        });
        let (cursors, isolation, delayed_from) = facts.flatten()?;
        let mut end = leader.partition.visible_end(isolation);
        if end - cursors.offset < records.cast_signed() * CLAIMS_MIN || bytes > BYTES_MAX / CLAIMS_MIN as usize {
            return None;
        }
        let _permit = leader.read_ahead_permits.clone().try_acquire_owned().ok()?;
        let look_ahead = |_| leader.partition.look_ahead(cursors.offset, MARKS_MAX, cursors.time, 1);
        let lookahead = delayed_from.map(look_ahead).transpose().ok()?;
        end = lookahead.as_ref().map_or(end, |lookahead| end.min(lookahead.marks_end));
        let (bytes, aborted) = leader.partition.read_batches(cursors.offset..end, BYTES_MAX, isolation).ok()?;
        let batches: Vec<_> = batches(bytes).map_while(Result::ok).take_while(is_wanted).collect();
        let offsets = cursors.offset..end.min(batches.last()?.header().next_offset());
        Some(ReadAhead { isolation, offsets, batches, aborted, index: lookahead.map(|it| (cursors, it)), _permit })
    }

    /// The end of the offsets that were read.
    pub(super) fn end(&self) -> Offset {
        self.offsets.end
    }

    /// Returns true if the next `count` records of `queue` are the next ones of these batches.
    pub(super) fn covers(&self, queue: &Queue, count: u64, now: Now) -> bool {
        let from = queue.cursors().offset;
        takes_new_records(queue, now)
            && (self.isolation, self.index.is_some()) == (isolation_of(queue.policy()), queue.delayed_from().is_some())
            && (self.offsets.contains(&from) && count <= (self.offsets.end - from).cast_unsigned())
    }

    /// The batches up to the one that has the end of `offsets`, from the one that has their start or comes after it.
    pub(super) fn batches_of(&self, offsets: Range<Offset>) -> Option<Vec<Batch>> {
        let rest = &self.batches[self.batches.partition_point(|batch| batch.header().next_offset() <= offsets.start)..];
        let count = rest.partition_point(|batch| batch.header().base_offset < offsets.end).max(1);
        self.offsets.contains(&offsets.start).then(|| rest[..count].to_vec())
    }
}

/// Returns true if `queue` has no retry and no due record to deliver first.
fn takes_new_records(queue: &Queue, now: Now) -> bool {
    queue.counts().ready == 0 && !queue.may_have_due(now)
}
