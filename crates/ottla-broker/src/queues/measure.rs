//! Measures the status of one queue, from its open records, the log and the due index.

use ottla_base::{Delayed, DueKey, Offset, Timestamp};
use ottla_protocol::queue::QueueStatus;
use ottla_queue::{Corrections, Cursors, Queue};
use ottla_replica::Partition;

use super::leader::{LeaderQueues, Rewinds, isolation_of};
use crate::error::Failure;

/// The marks that are searched for the first record without one.
const SEARCHED_MARKS_MAX: usize = 1024;

pub(super) struct Measurement {
    pub(super) status: QueueStatus,
    /// `None` if the queue has no delays, or if something has disturbed the counting.
    pub(super) skipped: Option<SkippedCount>,
    /// The records for which the queue takes memory.
    pub(super) tracked_jobs: u64,
}

/// A queue at one moment, so that the disk is read without its lock.
struct Snapshot {
    /// The status as if no record were delayed.
    status: QueueStatus,
    cursors: Cursors,
    delayed_from: Option<Offset>,
    first_waiting: Option<Offset>,
    skipped_balance: i64,
    is_read_committed: bool,
    corrections: Corrections,
    tracked_jobs: u64,
}

/// The delayed records that a queue has skipped and not come back to. Only the due index knows them, and it forgets
/// those that the log loses, so a loss shows as a difference between two counts.
#[derive(Clone, Copy)]
pub(super) struct SkippedCount {
    /// Their number, less [`ottla_queue::Queue::skipped_balance`].
    beyond_balance: i64,
    floor: Offset,
    pub(super) rewinds: Rewinds,
    pub(super) log_start_offset: Offset,
}

impl SkippedCount {
    pub(super) fn lost_since(self, earlier: SkippedCount) -> u64 {
        let is_comparable = (self.floor, self.rewinds) == (earlier.floor, earlier.rewinds);
        let missing = u64::try_from(earlier.beyond_balance - self.beyond_balance).unwrap_or(0);
        if is_comparable && self.log_start_offset > earlier.log_start_offset { missing } else { 0 }
    }
}

/// Drops the records of a group's queue that the log no longer has.
pub(super) fn follow_log_start(leader: &LeaderQueues, group_id: &str) {
    let log_start_offset = leader.partition.log().log_start_offset();
    if leader.partition.is_mirrored() {
        return skip_deleted(leader, group_id, log_start_offset);
    }
    if let Some(records @ 1..) = leader.with_queue(group_id, |queue, _| queue.on_log_start(log_start_offset)) {
        report_loss(leader, group_id, records, log_start_offset);
    }
}

/// Moves a mirrored queue up to the log start. That is no loss: its copied position lags behind the source's.
fn skip_deleted(leader: &LeaderQueues, group_id: &str, log_start_offset: Offset) {
    leader.with_queues(|queues, now| {
        let behind = queues.get_mut(group_id).filter(|queue| queue.start_offset() < log_start_offset);
        if let Some(policy) = behind.map(|queue| *queue.policy()) {
            queues.reset(group_id, log_start_offset, policy, now);
        }
    });
}

pub(super) fn report_loss(leader: &LeaderQueues, group_id: &str, records: u64, log_start_offset: Offset) {
    tracing::warn!(
        code = "queue-records-lost",
        group = group_id,
        partition = %leader.partition.topic_partition(),
        records,
        %log_start_offset,
        "retention or DeleteRecords removed records that a share group had not finished"
    );
}

/// Measures a group's queue; `None` if it has none. Blocks.
pub(super) fn measure(leader: &LeaderQueues, group_id: &str) -> Result<Option<Measurement>, Failure> {
    let partition = &*leader.partition;
    let rewinds = leader.rewinds();
    let log_start_offset = partition.log().log_start_offset();
    follow_log_start(leader, group_id);
    let now = leader.now().wall;
    let Some(mut queue) = leader.with_queue(group_id, |queue, _| snapshot(leader, queue, now)) else { return Ok(None) };
    let mut skipped = None;
    if let Some(floor) = queue.delayed_from
        && let Some(count) = count_delayed(partition, &mut queue.status, queue.cursors, floor, now)?
        && leader.rewinds() == rewinds
        && partition.log().log_start_offset() == log_start_offset
    {
        let beyond_balance = count.cast_signed() - queue.skipped_balance;
        skipped = Some(SkippedCount { beyond_balance, floor, rewinds, log_start_offset });
    }
    queue.status.waiting = queue.status.waiting.saturating_add_signed(queue.corrections.waiting);
    queue.status.delayed = queue.status.delayed.saturating_add_signed(queue.corrections.delayed);
    queue.status.oldest_waiting = oldest_waiting(partition, &queue, now)?;
    Ok(Some(Measurement { status: queue.status, skipped, tracked_jobs: queue.tracked_jobs }))
}

fn snapshot(leader: &LeaderQueues, queue: &Queue, now: Timestamp) -> Snapshot {
    let counts = queue.counts();
    let unread = leader.partition.visible_end(isolation_of(queue.policy())) - queue.cursors().offset;
    Snapshot {
        status: QueueStatus {
            start_offset: queue.start_offset(),
            leader_epoch: leader.leader_epoch.0,
            end_offset: leader.partition.high_watermark(),
            waiting: counts.blocked + counts.ready + unread.max(0).cast_unsigned(),
            active: counts.locked,
            retrying: counts.paused,
            dying: counts.dlq_pending,
            totals: queue.totals().clone(),
            ..QueueStatus::default()
        },
        cursors: queue.cursors(),
        delayed_from: queue.delayed_from(),
        first_waiting: queue.open_waiting(Offset::ZERO).next(),
        skipped_balance: queue.skipped_balance(),
        is_read_committed: queue.policy().is_read_committed,
        corrections: queue.corrections(now),
        tracked_jobs: queue.tracked_jobs(),
    }
}

/// The earliest time among the first open record that waits, the first unread record without a delay, and the first due record.
fn oldest_waiting(partition: &Partition, queue: &Snapshot, now: Timestamp) -> Result<Option<Timestamp>, Failure> {
    let mut first_unread = queue.cursors.offset;
    let mut first_due = None;
    if let Some(floor) = queue.delayed_from {
        let ahead = partition.look_ahead(first_unread, SEARCHED_MARKS_MAX, queue.cursors.time, 1)?;
        let marked = (0..).zip(&ahead.marks).take_while(|(n, (offset, _))| *offset == first_unread + *n).count();
        let unmarked = first_unread + marked as i64;
        first_unread = if unmarked < ahead.marks_end { unmarked } else { Offset::MAX };
        first_due = ahead.due.first().filter(|key| key.at <= now && key.offset >= floor).map(|key| key.at);
    }
    if queue.status.waiting == 0 {
        return Ok(None);
    }
    let log = partition.log();
    let mut times = Vec::from_iter(first_due);
    for offset in queue.first_waiting.into_iter().chain([first_unread]) {
        let offsets = offset..queue.status.end_offset;
        let record = if queue.is_read_committed { log.locate_committed(offsets)? } else { log.locate(offsets)? };
        times.extend(record.map(|record| record.timestamp));
    }
    Ok(times.into_iter().filter(|time| *time != Timestamp::NONE).min())
}

/// Corrects `status`, which so far counts neither the records that the offset cursor has skipped nor those that it will
/// skip. Returns the number of the former, if it is known.
fn count_delayed(
    partition: &Partition,
    status: &mut QueueStatus,
    cursors: Cursors,
    floor: Offset,
    now: Timestamp,
) -> Result<Option<u64>, Failure> {
    let has_all_skipped = partition.high_watermark() >= cursors.offset;
    let unpassed = partition.delayed_after(cursors.time, floor)?.filter(|_| has_all_skipped);
    let unread = partition.delayed_after(cursors.time, cursors.offset)?;
    let not_due = partition.delayed_after(cursors.time.max(DueKey::last_due_at(now)), floor)?;
    let (Some(Delayed { count, first_offset }), Some(unread), Some(not_due)) = (unpassed, unread, not_due) else {
        // The index is being rebuilt, or this leader is new. So any record from the floor on may be unfinished.
        status.start_offset = status.start_offset.min(floor.max(partition.log().log_start_offset()));
        return Ok(None);
    };
    status.start_offset = status.start_offset.min(first_offset.unwrap_or(Offset::MAX));
    status.waiting = (status.waiting + count).saturating_sub(unread.count + not_due.count);
    status.delayed = not_due.count;
    // Records that were appended between the two queries are only in the second.
    Ok(count.checked_sub(unread.count).filter(|_| partition.high_watermark() == status.end_offset))
}
