//! The status of a queue, which joins its open records with the log and the due index, and the task that publishes it.
//!
//! The published statuses are those of `/metrics`. Their lowest start offset is also the limit of `retention.until.finished`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::{Delayed, DueKey, Lane, Offset, Timestamp};
use ottla_net::{offload, timer};
use ottla_protocol::queue::QueueStatus;
use ottla_queue::Cursors;
use ottla_replica::Partition;

use super::led::{LedQueues, Rewinds, isolation_of};
use super::{policy_of, settings_of, wait_max};
use crate::Broker;
use crate::error::Failure;

const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// The least pause after a refresh, as a multiple of its duration. It competes with fetches for the due index.
const PAUSE_FACTOR: u32 = 200;

/// The marks that are searched for the first record without one.
const SEARCHED_MARKS_MAX: usize = 1024;

/// One partition's part of the node's open records.
struct OpenRecords<'a> {
    of_node: &'a AtomicU64,
    count: u64,
}

impl OpenRecords<'_> {
    fn set(&mut self, count: u64) {
        self.of_node.fetch_add(count.wrapping_sub(self.count), Ordering::Relaxed);
        self.count = count;
    }
}

impl Drop for OpenRecords<'_> {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The delayed records that a queue has skipped and not come back to. Only the due index knows them, and it forgets those that the log
/// loses, so a loss shows as a difference between two counts.
#[derive(Clone, Copy)]
struct SkippedCount {
    /// Their number, less [`ottla_queue::Queue::skipped_balance`].
    beyond_balance: i64,
    floor: Offset,
    rewinds: Rewinds,
    log_start_offset: Offset,
}

impl SkippedCount {
    fn lost_since(self, earlier: SkippedCount) -> u64 {
        let is_comparable = (self.floor, self.rewinds) == (earlier.floor, earlier.rewinds);
        let missing = u64::try_from(earlier.beyond_balance - self.beyond_balance).unwrap_or(0);
        if is_comparable && self.log_start_offset > earlier.log_start_offset { missing } else { 0 }
    }
}

/// Publishes the statuses of the queues whenever they may have changed. Never returns.
pub(super) async fn publish_statuses(broker: &Arc<Broker>, led: &Arc<LedQueues>) {
    let (mut settled, mut open_records) = (None, OpenRecords { of_node: &broker.queues.open_records, count: 0 });
    let mut counts = BTreeMap::new();
    loop {
        let (partition, rewinds) = (&led.partition, led.rewinds());
        let offsets = [partition.log().log_start_offset(), partition.high_watermark(), broker.image().metadata_offset];
        led.write().request();
        let mut pause = PUBLISH_INTERVAL;
        let inputs = Some((offsets, led.writes_begun()));
        if inputs != settled {
            let (of_broker, of_led) = (broker.clone(), led.clone());
            let timed = move || (of_led.now(), refresh(&of_broker, &of_led, &mut counts), of_led.now(), counts);
            let (before, statuses, after);
            (before, statuses, after, counts) = offload(&**broker.workers(), Lane::ColdRead, timed).await;
            pause = (after.monotonic.since(before.monotonic) * PAUSE_FACTOR).clamp(pause, PUBLISH_INTERVAL * 10);
            // Retention must not delete a record that a failover would bring back.
            if let Ok(statuses) = statuses
                && led.write().confirmed(timer::now() + wait_max(broker)).await.is_ok()
            {
                // Delayed records become due, and the index catches up, without any other change.
                let is_idle = |(_, status): &(_, QueueStatus)| status.delayed == 0 && status.waiting == 0;
                settled = inputs.filter(|_| statuses.iter().all(is_idle) || !partition.config().queue.obeys_headers);
                open_records
                    .set(statuses.iter().map(|(_, status)| status.active + status.retrying + status.dying).sum());
                led.publish(statuses, rewinds);
            }
        }
        timer::sleep(pause).await;
    }
}

/// Drops the records of a group's queue that the log no longer has.
pub(super) fn follow_log_start(led: &LedQueues, group_id: &str) {
    let log_start_offset = led.partition.log().log_start_offset();
    if let Some(records @ 1..) = led.with_queue(group_id, |queue, _| queue.on_log_start(log_start_offset)) {
        report_loss(led, group_id, records, log_start_offset);
    }
}

fn report_loss(led: &LedQueues, group_id: &str, records: u64, log_start_offset: Offset) {
    tracing::warn!(
        code = "queue-records-lost",
        group = group_id,
        partition = %led.partition.topic_partition(),
        records,
        %log_start_offset,
        "retention or DeleteRecords removed records that a share group had not finished"
    );
}

/// The status of a group's queue; `None` if it has none. Blocks.
pub(super) fn status_of(led: &LedQueues, group_id: &str) -> Result<Option<QueueStatus>, Failure> {
    Ok(measure(led, group_id)?.map(|(status, _)| status))
}

/// The status, and the count of skipped records if the queue has delays and nothing has disturbed the counting.
fn measure(led: &LedQueues, group_id: &str) -> Result<Option<(QueueStatus, Option<SkippedCount>)>, Failure> {
    let circumstances = || (led.rewinds(), led.partition.log().log_start_offset());
    let (rewinds, log_start_offset) = circumstances();
    follow_log_start(led, group_id);
    let (partition, now) = (&*led.partition, led.now().wall);
    let facts = led.with_queue(group_id, |queue, _| {
        let (counts, cursors, end) =
            (queue.counts(), queue.cursors(), partition.visible_end(isolation_of(queue.policy())));
        let status = QueueStatus {
            start_offset: queue.start_offset(),
            leader_epoch: led.leader_epoch.0,
            end_offset: partition.high_watermark(),
            waiting: counts.ready + (end - cursors.offset).max(0).cast_unsigned(),
            active: counts.locked,
            retrying: counts.paused,
            dying: counts.dying,
            totals: queue.totals().clone(),
            ..QueueStatus::default()
        };
        (status, cursors, queue.delayed_from(), queue.first_ready(), queue.skipped_balance())
    });
    let Some((mut status, cursors, delayed_from, first_ready, balance)) = facts else { return Ok(None) };
    let (mut first_new, mut first_due, mut skipped) = (cursors.offset, None, None);
    if let Some(floor) = delayed_from {
        skipped = count_delayed(partition, &mut status, cursors, floor, now)?
            .filter(|_| circumstances() == (rewinds, log_start_offset))
            .map(|count| SkippedCount {
                beyond_balance: count.cast_signed() - balance,
                floor,
                rewinds,
                log_start_offset,
            });
        let ahead = partition.look_ahead(cursors.offset, SEARCHED_MARKS_MAX, cursors.time, 1)?;
        first_new +=
            (0..).zip(&ahead.marks).take_while(|(n, (offset, _))| *offset == cursors.offset + *n).count() as i64;
        first_new = if first_new < ahead.marks_end { first_new } else { Offset::MAX };
        first_due = ahead.due.first().filter(|key| key.at <= now && key.offset >= floor).map(|key| key.at);
    }
    if status.waiting > 0 {
        let is_read_committed = led.with_queue(group_id, |queue, _| queue.policy().is_read_committed) == Some(true);
        let time_of = |offset| {
            let offsets = offset..status.end_offset;
            let first = if is_read_committed {
                partition.log().locate_committed(offsets)
            } else {
                partition.log().locate(offsets)
            };
            first.map(|it| it.map(|it| it.timestamp))
        };
        let times = [first_ready.map(time_of).transpose()?.flatten(), time_of(first_new)?, first_due];
        status.oldest_waiting = times.into_iter().flatten().filter(|time| *time != Timestamp::NONE).min();
    }
    Ok(Some((status, skipped)))
}

/// Gives all queues their current settings, and returns their statuses. `counts` has those of the last refresh.
fn refresh(
    broker: &Broker,
    led: &LedQueues,
    counts: &mut BTreeMap<Arc<str>, SkippedCount>,
) -> Result<Vec<(Arc<str>, QueueStatus)>, Failure> {
    let groups = led.with_queues(|queues, _| queues.iter_mut().map(|(id, _)| id.clone()).collect::<Vec<_>>());
    let mut statuses = Vec::new();
    for group_id in groups.unwrap_or_default() {
        let policy = policy_of(broker, &settings_of(broker, &group_id), &led.partition);
        led.with_queue(&group_id, |queue, _| queue.set_policy(policy));
        let Some((mut status, count)) = measure(led, &group_id)? else { continue };
        if let Some(count) = count
            && let Some(lost @ 1..) = counts.insert(group_id.clone(), count).map(|earlier| count.lost_since(earlier))
        {
            led.with_queue(&group_id, |queue, _| queue.on_skipped_lost(lost));
            status.totals.lost += lost;
            report_loss(led, &group_id, lost, count.log_start_offset);
        }
        statuses.push((group_id, status));
    }
    counts.retain(|_, count| count.rewinds == led.rewinds());
    Ok(statuses)
}

/// Corrects `status`, which so far counts neither the records that the offset cursor has skipped nor those that it will skip. Returns the
/// number of the former, if it is known.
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
