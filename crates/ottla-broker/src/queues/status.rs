//! Publishes the statuses of a partition's queues, for `/metrics` and for `retention.until.finished`, which keeps the
//! log from their lowest start offset.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_base::{Lane, Offset};
use ottla_net::timer;
use ottla_protocol::queue::QueueStatus;

use super::leader::LeaderQueues;
use super::measure::{Measurement, SkippedCount, measure, report_loss};
use super::{Queues, policy_of, settings_of, wait_max};
use crate::error::Failure;

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The pause after a refresh, as a multiple of its duration. It competes with fetches for the due index.
const PAUSE_FACTOR: u32 = 200;

/// One partition's part of a count of the node.
struct Share<'a> {
    of_node: &'a AtomicU64,
    count: u64,
}

impl Share<'_> {
    fn set(&mut self, count: u64) {
        self.of_node.fetch_add(count.wrapping_sub(self.count), Ordering::Relaxed);
        self.count = count;
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Everything that the statuses depend on, apart from the time and the due index.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Inputs {
    log_start_offset: Offset,
    high_watermark: Offset,
    metadata_offset: Offset,
    writes_begun: u64,
}

/// Each group's count at the last refresh.
type SkippedCounts = BTreeMap<Arc<str>, SkippedCount>;

type Statuses = Vec<(Arc<str>, QueueStatus)>;

/// The measurements of all queues of a partition.
#[derive(Default)]
struct Measurements {
    statuses: Statuses,
    /// The records for which queues take memory, without and with an order by key.
    unordered_records: u64,
    ordered_records: u64,
}

/// The result of measuring all queues once.
struct Refresh {
    measured: Result<Measurements, Failure>,
    skipped: SkippedCounts,
    elapsed: Duration,
}

/// Publishes the statuses of the queues whenever they may have changed. Never returns.
pub(super) async fn publish_statuses(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) {
    let mut open_records = Share { of_node: &host.open_records, count: 0 };
    let mut ordered_records = Share { of_node: &host.ordered_records, count: 0 };
    let mut queue_count = Share { of_node: &host.queue_count, count: 0 };
    let mut skipped = SkippedCounts::new();
    // The inputs for which the published statuses stay correct.
    let mut valid_for = None;

    loop {
        let rewinds = leader.rewinds();
        leader.write().request();

        let inputs = Inputs {
            log_start_offset: leader.partition.log_start_offset(),
            high_watermark: leader.partition.high_watermark(),
            metadata_offset: host.cluster.image().metadata_offset,
            writes_begun: leader.writes_begun(),
        };
        if valid_for == Some(inputs) {
            timer::sleep(PAUSE_MIN).await;
            continue;
        }

        let refresh = host.offload(Lane::ColdRead, leader, move |host, leader| refresh(host, leader, skipped)).await;
        skipped = refresh.skipped;

        // Retention must not delete a record that a failover would bring back.
        if let Ok(measured) = refresh.measured
            && leader.write().confirmed(timer::now() + wait_max(host)).await.is_ok()
        {
            valid_for = if changes_with_time(leader, &measured.statuses) { None } else { Some(inputs) };
            open_records.set(measured.unordered_records);
            ordered_records.set(measured.ordered_records);
            queue_count.set(measured.statuses.len() as u64);
            leader.publish(measured.statuses, rewinds);
        }

        timer::sleep((refresh.elapsed * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

/// Delayed records become due, and the due index catches up, without any change of the [`Inputs`].
fn changes_with_time(leader: &LeaderQueues, statuses: &Statuses) -> bool {
    leader.partition.config().queue.obeys_headers && statuses.iter().any(|(_, it)| it.delayed > 0 || it.waiting > 0)
}

/// Blocks.
fn refresh(host: &Queues, leader: &LeaderQueues, mut skipped: SkippedCounts) -> Refresh {
    let began_at = host.clock.now();
    let measured = measure_all(host, leader, &mut skipped);
    Refresh { measured, skipped, elapsed: host.clock.now().since(began_at) }
}

/// Gives all queues their current settings, measures them, and reports delayed records that the log has lost.
fn measure_all(host: &Queues, leader: &LeaderQueues, counts: &mut SkippedCounts) -> Result<Measurements, Failure> {
    leader.roster.forget_silent(leader.now().wall);
    let groups = leader.with_queues(|queues, _| queues.iter_mut().map(|(id, _)| id.clone()).collect::<Vec<_>>());

    let mut measured = Measurements::default();
    for group_id in groups.unwrap_or_default() {
        let policy = policy_of(host, &settings_of(host, &group_id), &leader.partition);
        leader.with_queue(&group_id, |queue, _| queue.set_policy(policy));
        let Some(Measurement { mut status, skipped, tracked_jobs }) = measure(leader, &group_id)? else { continue };

        if let Some(count) = skipped
            && let Some(earlier) = counts.insert(group_id.clone(), count)
        {
            let lost = count.lost_since(earlier);
            if lost > 0 {
                leader.with_queue(&group_id, |queue, _| queue.on_skipped_lost(lost));
                status.totals.lost += lost;
                report_loss(leader, &group_id, lost, count.log_start_offset);
            }
        }

        measured.statuses.push((group_id, status));
        if policy.orders_by_key {
            measured.ordered_records += tracked_jobs;
        } else {
            measured.unordered_records += tracked_jobs;
        }
    }

    counts.retain(|_, count| count.rewinds == leader.rewinds());
    Ok(measured)
}
