//! Measures the status of one queue, from its open records, the log and the due index.
//!
//! A queue has only its open records in memory. Its offset cursor skips delayed records, and its time cursor comes back
//! to them when they are due. Until then they are *pending*, and only the due index can count them:
//!
//! ```text
//!   due time
//!      ▲
//!      │          │     skipped     │     unread     │  not due  ┐
//!      ├ now ─────┼─────────────────┼────────────────┤           ├ pending
//!      │          │     skipped     │     unread     │  due      ┘
//!      ├ time ────┼─────────────────┼────────────────┤
//!      │ cursor   │ open, finished  │ as if no delay │
//!      └──────────┴─────────────────┴────────────────┴──► offset
//!            delayed_from     offset cursor    high watermark
//!
//!   delayed = not due
//!   waiting = open records that wait + records in lanes + offsets from the offset cursor on + skipped - not due
//! ```

use ottla_base::{DueKey, Lookahead, Mark, Offset, Timestamp};
use ottla_protocol::adoption::Adoption;
use ottla_protocol::queue::{Completion, QueueStatus};
use ottla_queue::{Corrections, Cursors, Lane, Queue};
use ottla_replica::{FirstRecord, Isolation, Partition};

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
    last_accepted: Option<(Offset, Timestamp)>,
    skipped_balance: i64,
    isolation: Isolation,
    corrections: Corrections,
    tracked_jobs: u64,
}

/// The delayed records that a queue has skipped and not come back to. Only the due index knows them, and it forgets
/// those that the log loses, so a loss shows as a difference between two counts.
#[derive(Clone, Copy)]
pub(super) struct SkippedCount {
    /// Their number, less the queue's own changes to it since its load ([`Queue::skipped_balance`]). This stays the
    /// same while the cursors move, and falls if the log loses some.
    baseline: i64,
    delayed_from: Offset,
    pub(super) rewinds: Rewinds,
    pub(super) log_start_offset: Offset,
}

impl SkippedCount {
    /// The skipped records that were deleted between the two counts.
    pub(super) fn lost_since(self, earlier: SkippedCount) -> u64 {
        // After a purge or a reset the counts are of different records.
        if self.delayed_from != earlier.delayed_from || self.rewinds != earlier.rewinds {
            return 0;
        }
        if self.log_start_offset <= earlier.log_start_offset {
            return 0;
        }

        u64::try_from(earlier.baseline - self.baseline).unwrap_or(0)
    }
}

/// Drops the records of a group's queue that the log no longer has.
pub(super) fn follow_log_start(leader: &LeaderQueues, group_id: &str) {
    let log_start_offset = leader.partition.log_start_offset();
    if leader.partition.is_mirrored() {
        return skip_deleted(leader, group_id, log_start_offset);
    }

    let lost = leader.with_queue(group_id, |queue, _| queue.on_log_start(log_start_offset)).unwrap_or(0);
    let lost = lost + shorten_lanes(leader, group_id, log_start_offset);
    if lost > 0 {
        report_loss(leader, group_id, lost, log_start_offset);
    }
}

/// Moves the lanes of priorities up to the log start, and returns the number of records that they have lost.
fn shorten_lanes(leader: &LeaderQueues, group_id: &str, from: Offset) -> u64 {
    let facts = leader.with_queue(group_id, |queue, _| {
        (queue.cursors().offset, Vec::from_iter(queue.lanes().filter(|(_, lane)| lane.from < from)))
    });
    let (end, lanes) = facts.unwrap_or_default();
    let shorten = |(priority, lane)| {
        let count = leader.partition.count_prioritized(priority..=priority, from..end).ok()??;
        leader.with_queue(group_id, |queue, _| queue.shorten_lane(priority, lane, Lane { from, count }))
    };
    lanes.into_iter().filter_map(shorten).sum()
}

/// Moves a mirrored queue up to the log start. That is no loss: its copied position lags behind the source's.
fn skip_deleted(leader: &LeaderQueues, group_id: &str, log_start_offset: Offset) {
    leader.with_queues(|queues, now| {
        let Some(queue) = queues.get_mut(group_id) else { return };
        if queue.start_offset() < log_start_offset {
            let policy = *queue.policy();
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
    let log_start_offset = partition.log_start_offset();
    follow_log_start(leader, group_id);

    let now = leader.now().wall;
    let Some(mut queue) = leader.with_queue(group_id, |queue, _| snapshot(leader, queue, now)) else { return Ok(None) };

    let mut skipped = None;
    if let Some(delayed_from) = queue.delayed_from {
        let count = count_delayed(partition, &mut queue.status, queue.cursors, delayed_from, now)?;
        let unread = queue.cursors.offset..partition.visible_end(queue.isolation).max(queue.cursors.offset);
        queue.status.prioritized += partition.count_prioritized(1..=u8::MAX, unread)?.unwrap_or(0);

        // The count fits the snapshot only if no reset and no deletion has come between them.
        if let Some(count) = count
            && leader.rewinds() == rewinds
            && partition.log_start_offset() == log_start_offset
        {
            let baseline = count.cast_signed() - queue.skipped_balance;
            skipped = Some(SkippedCount { baseline, delayed_from, rewinds, log_start_offset });
        }
    }

    // Neither the log nor the due index knows which jobs were cancelled or promoted.
    queue.status.waiting = queue.status.waiting.saturating_add_signed(queue.corrections.waiting);
    queue.status.delayed = queue.status.delayed.saturating_add_signed(queue.corrections.delayed);
    let prioritized = queue.status.prioritized.saturating_add_signed(queue.corrections.prioritized);
    queue.status.prioritized = prioritized.min(queue.status.waiting);
    queue.status.reached_limit.take_if(|_| queue.status.waiting == 0);

    queue.status.oldest_waiting = oldest_waiting(partition, &queue, now)?;
    queue.status.completion = completion(partition, &queue);
    queue.status.skipping_schedules =
        leader.with_queues(|queues, _| queues.schedules.count_skipping(group_id)).unwrap_or(0);
    Ok(Some(Measurement { status: queue.status, skipped, tracked_jobs: queue.tracked_jobs }))
}

fn snapshot(leader: &LeaderQueues, queue: &Queue, now: Timestamp) -> Snapshot {
    let counts = queue.counts();
    let unread = queue.cursors().offset..leader.partition.visible_end(isolation_of(queue.policy()));
    let unread = (unread.end - unread.start) - leader.partition.promotion_markers().count_in(unread);

    Snapshot {
        status: QueueStatus {
            start_offset: queue.start_offset(),
            leader_epoch: leader.leader_epoch.0,
            end_offset: leader.partition.high_watermark(),
            waiting: counts.blocked + counts.ready + queue.count_prioritized() + unread.max(0).cast_unsigned(),
            prioritized: queue.count_prioritized(),
            active: counts.locked,
            retrying: counts.paused,
            dying: counts.dlq_pending,
            dead: queue.tally(),
            adoption: if queue.has_untracked_letters() { Adoption::Waiting } else { Adoption::Done },
            reached_limit: queue.reached_limit(leader.now()),
            totals: queue.totals().clone(),
            ..QueueStatus::default()
        },
        cursors: queue.cursors(),
        delayed_from: queue.delayed_from(),
        first_waiting: queue.open_waiting(Offset::ZERO).take(1).chain(queue.lanes().map(|(_, lane)| lane.from)).min(),
        last_accepted: queue.last_accepted(),
        skipped_balance: queue.skipped_balance(),
        isolation: isolation_of(queue.policy()),
        corrections: queue.corrections(now),
        tracked_jobs: queue.tracked_jobs(),
    }
}

/// The earliest time among the first open record that waits, the first unread record without a delay, and the first
/// due record.
fn oldest_waiting(partition: &Partition, queue: &Snapshot, now: Timestamp) -> Result<Option<Timestamp>, Failure> {
    let mut first_unread = queue.cursors.offset;
    let mut first_due = None;
    if let Some(delayed_from) = queue.delayed_from {
        let ahead = partition.look_ahead(first_unread, SEARCHED_MARKS_MAX, queue.cursors.time, 1)?;
        first_unread = first_unmarked(&ahead, first_unread);
        first_due = ahead.due.first().filter(|key| key.at <= now && key.offset >= delayed_from).map(|key| key.at);
    }

    if queue.status.waiting == 0 {
        return Ok(None);
    }

    let mut times = Vec::from_iter(first_due);
    for offset in queue.first_waiting.into_iter().chain([first_unread]) {
        match partition.first_record(offset..queue.status.end_offset, queue.isolation)? {
            FirstRecord::At(record) => times.push(record.timestamp),
            FirstRecord::None | FirstRecord::Unknown => {}
        }
    }

    Ok(times.into_iter().filter(|time| *time != Timestamp::NONE).min())
}

/// `None` too if the sampled record cannot be read any more.
fn completion(partition: &Partition, queue: &Snapshot) -> Option<Completion> {
    let (offset, accepted_at) = queue.last_accepted?;
    let mut available_at = partition.log().locate(offset..offset + 1).ok()??.timestamp;

    if queue.delayed_from.is_some() {
        let ahead = partition.look_ahead(offset, 1, queue.cursors.time, 1).ok()?;
        if let Some(&(marked, Mark::Due(due))) = ahead.marks.first()
            && marked == offset
        {
            available_at = available_at.max(due);
        }
    }
    (available_at != Timestamp::NONE).then_some(Completion { available_at, accepted_at })
}

/// The first record from `offset` on that has no mark, or only a priority; [`Offset::MAX`] if `ahead` shows none.
fn first_unmarked(ahead: &Lookahead, mut offset: Offset) -> Offset {
    for (marked, mark) in &ahead.marks {
        if *marked != offset || matches!(mark, Mark::Priority(_)) {
            break;
        }
        offset = *marked + 1;
    }

    if offset < ahead.marks_end { offset } else { Offset::MAX }
}

/// Corrects `status`, which so far counts neither the records that the offset cursor has skipped nor those that it will
/// skip. Returns the number of the former, if it is known.
fn count_delayed(
    partition: &Partition,
    status: &mut QueueStatus,
    cursors: Cursors,
    delayed_from: Offset,
    now: Timestamp,
) -> Result<Option<u64>, Failure> {
    // A new leader's high watermark, and so its index, may end before records that the queue has skipped.
    let has_all_skipped = partition.high_watermark() >= cursors.offset;
    let pending = partition.delayed_after(cursors.time, delayed_from)?;
    let unread = partition.delayed_after(cursors.time, cursors.offset)?;
    let not_due = partition.delayed_after(cursors.time.max(DueKey::last_due_at(now)), delayed_from)?;

    let (true, Some(pending), Some(unread), Some(not_due)) = (has_all_skipped, pending, unread, not_due) else {
        // The index is incomplete or being rebuilt, so any record from `delayed_from` on may be unfinished.
        status.start_offset = status.start_offset.min(delayed_from.max(partition.log_start_offset()));
        return Ok(None);
    };

    if let Some(first_pending) = pending.first_offset {
        status.start_offset = status.start_offset.min(first_pending);
    }
    status.waiting = (status.waiting + pending.count).saturating_sub(unread.count + not_due.count);
    status.delayed = not_due.count;

    // Records that were appended between the queries may be in `unread` and not in `pending`.
    if partition.high_watermark() != status.end_offset {
        return Ok(None);
    }
    Ok(pending.count.checked_sub(unread.count))
}
