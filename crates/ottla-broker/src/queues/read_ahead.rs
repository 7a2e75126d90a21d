//! [`ReadAhead`]: the next batches of a queue with a backlog, in memory.
//!
//! A worker that takes one job at a time would otherwise cost a change of threads and a search of the log for each, and the
//! whole of a large batch would be read again for each of its jobs.

use std::ops::Range;

use bytes::Bytes;
use ottla_base::{Lookahead, Now, Offset, RetryOverride};
use ottla_queue::{Cursors, Queue};
use ottla_records::{Batch, batches, retry_overrides};
use ottla_replica::Isolation;
use ottla_storage::AbortedTxn;
use tokio::sync::OwnedSemaphorePermit;

use super::large_batches::{is_light, split};
use super::leader::{LeaderQueues, isolation_of};

/// The most read-aheads of a broker.
pub(super) const READ_AHEADS_MAX: usize = 512;

/// The most bytes of batches in one.
const BYTES_MAX: usize = 64 << 10;

/// The most marks of the due index in one.
const MARKS_MAX: usize = 256;

/// The most records in one that have retry settings of their own.
const RETRIES_MAX: usize = 4096;

/// The number of claims of the last one's size that a backlog must have to be read ahead.
const CLAIMS_MIN: i64 = 4;

/// Consecutive batches from a queue's next record on, and the entries of the due index for them.
pub(super) struct ReadAhead {
    isolation: Isolation,
    /// The batches have all records with these offsets.
    offsets: Range<Offset>,
    batches: Vec<Batch>,
    pub(super) aborted: Vec<AbortedTxn>,
    pub(super) index: Option<(Cursors, Lookahead)>,
    /// They are read here, because a connection's thread must not decompress a batch.
    retries: Vec<(Offset, RetryOverride)>,
    _permit: OwnedSemaphorePermit,
}

/// The latest claim of a queue, which the next ones probably resemble.
#[derive(Clone, Copy)]
pub(super) struct LastClaim {
    pub(super) records: u64,
    /// The bytes that they would take in a read-ahead.
    pub(super) bytes: usize,
    /// True if it could exceed its size up to the end of a batch.
    pub(super) rounds_up: bool,
}

impl ReadAhead {
    /// Reads the next batches, if the group has a backlog of several claims like the `last`. Blocks. Errors are left to the claim that
    /// needs the records.
    pub(super) fn read(leader: &LeaderQueues, group_id: &str, last: LastClaim) -> Option<ReadAhead> {
        let facts = leader.with_queue(group_id, |queue, now| {
            Some((next_offset(queue, last.records, now)?, queue.cursors(), *queue.policy(), needs_index(queue)))
        });
        let (from, cursors, policy, needs_index) = facts.flatten()?;
        let isolation = isolation_of(&policy);
        let mut end = leader.partition.visible_end(isolation);
        if end - from < last.records.cast_signed() * CLAIMS_MIN || last.bytes > BYTES_MAX / CLAIMS_MIN as usize {
            return None;
        }
        let _permit = leader.read_ahead_permits.clone().try_acquire_owned().ok()?;

        let look_ahead = || leader.partition.look_ahead(from, MARKS_MAX, cursors.time, 1);
        let lookahead = needs_index.then(look_ahead).transpose().ok()?;
        end = lookahead.as_ref().map_or(end, |lookahead| end.min(lookahead.marks_end));
        let index = lookahead.map(|it| (cursors, it));

        let (bytes, aborted) = leader.partition.read_batches(from..end, BYTES_MAX, isolation).ok()?;
        let batches = light_batches(bytes, from, last);
        let offsets = from..end.min(batches.last()?.header().next_offset());

        let with_headers = batches.iter().filter(|_| policy.obeys_headers);
        let retries: Vec<_> = with_headers.flat_map(retry_overrides).take(RETRIES_MAX + 1).collect();
        if retries.len() > RETRIES_MAX {
            return None;
        }
        Some(ReadAhead { isolation, offsets, batches, aborted, index, retries, _permit })
    }

    /// The end of the offsets that were read.
    pub(super) fn end(&self) -> Offset {
        self.offsets.end
    }

    /// Returns true if the next `count` records of `queue` are the next ones of these batches.
    pub(super) fn covers(&self, queue: &Queue, count: u64, now: Now) -> bool {
        let has_all = |from| self.offsets.contains(&from) && count <= (self.offsets.end - from).cast_unsigned();
        next_offset(queue, count, now).is_some_and(has_all)
            && (self.isolation, self.index.is_some()) == (isolation_of(queue.policy()), needs_index(queue))
    }

    /// The records in one of its batches that have retry settings of their own.
    pub(super) fn retries_of(&self, batch: &Batch) -> &[(Offset, RetryOverride)] {
        let index_of = |offset| self.retries.partition_point(|(at, _)| *at < offset);
        &self.retries[index_of(batch.header().base_offset)..index_of(batch.header().next_offset())]
    }

    /// The batches up to the one that has the end of `offsets`, from the one that has their start or comes after it.
    pub(super) fn batches_of(&self, offsets: Range<Offset>) -> Option<Vec<Batch>> {
        let rest = &self.batches[self.batches.partition_point(|batch| batch.header().next_offset() <= offsets.start)..];
        let count = rest.partition_point(|batch| batch.header().base_offset < offsets.end).max(1);
        self.offsets.contains(&offsets.start).then(|| rest[..count].to_vec())
    }
}

/// The batches at the start of `stored` that a connection's thread can serve. A large first batch is split, unless the last claim could
/// round up to whole batches.
fn light_batches(stored: Bytes, from: Offset, last: LastClaim) -> Vec<Batch> {
    let mut stored = batches(stored).map_while(Result::ok).peekable();
    match stored.next_if(|first| !is_light(first) && !last.rounds_up) {
        Some(large) => split(&large, from, BYTES_MAX),
        None => stored.take_while(is_light).collect(),
    }
}

/// The offset at which the next `count` records of `queue` begin. `None` if it has retries or due records to deliver
/// first, or is ordered and must read keys.
fn next_offset(queue: &Queue, count: u64, now: Now) -> Option<Offset> {
    let ready = queue.counts().ready;
    match queue.is_ordered() {
        _ if queue.may_have_due(now) => None,
        true => queue.first_ready().filter(|_| ready >= count && !queue.is_in_round()),
        false => (ready == 0).then(|| queue.cursors().offset),
    }
}

/// Returns true if a claim from a read-ahead takes records in by the due index.
fn needs_index(queue: &Queue) -> bool {
    queue.delayed_from().is_some() && !queue.is_ordered()
}
