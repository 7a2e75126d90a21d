//! Measures the readers that commit no offsets: queues and Redis groups.
//!
//! A leader loads their state only when it is used, so it cannot list them. The node that stores their names does, and
//! asks the leaders: the group coordinator for a queue, and the shard of `__queue_state` for a Redis group.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use ottla_base::{Lane, Timestamp};
use ottla_coordinator::PartitionId;
use ottla_metadata::Image;
use ottla_net::{offload, timer};
use ottla_protocol::queue::{QueueAction, QueueCommand, QueueReply, QueueStatus};
use ottla_protocol::report::{Lag, QueueReport, RedisGroupReport, Selection};
use ottla_stream::GROUP_KEY_PREFIX;
use tokio::runtime::Handle;

use super::Reports;
use crate::queues::run_commands;
use crate::streams::groups;

/// The time that a leader has for all calls of a measurement.
const LEADER_TIME_MAX: Duration = Duration::from_millis(2500);

/// The most concurrent calls to one leader. Those about queues share requests, but each about a stream takes a
/// connection.
const QUEUE_CALLS_MAX: usize = 256;
const STREAM_CALLS_MAX: usize = 16;

/// The readers of one kind.
#[derive(Debug, Default)]
pub struct Readers<T> {
    /// The readers, sorted by group and topic.
    pub items: Vec<T>,
    /// True if a shard was left out.
    pub(super) is_partial: bool,
}

/// All Redis groups. If measuring takes longer than `within`, it continues, and this returns the result before.
pub async fn redis_groups_within(reports: &Arc<Reports>, within: Duration) -> Arc<Readers<RedisGroupReport>> {
    let measuring = reports.clone();
    let task = reports.scope.spawn(async move { redis_groups(&measuring, Some(&Selection::All)).await });
    reports.redis_groups.within(within, task).await
}

pub(super) async fn queues(reports: &Arc<Reports>, topics: Option<&Selection>) -> Arc<Readers<QueueReport>> {
    match topics {
        Some(all @ Selection::All) => reports.queue_readers.get(measure_queues(reports, all)).await,
        Some(one) => Arc::new(measure_queues(reports, one).await),
        None => Arc::default(),
    }
}

pub(super) async fn redis_groups(reports: &Arc<Reports>, topics: Option<&Selection>) -> Arc<Readers<RedisGroupReport>> {
    let Some(topics) = topics.filter(|_| !reports.coordinators.queue_states.all().is_empty()) else {
        return Arc::default();
    };
    let measurement = async {
        // A stream stays on the thread that loads it, which should be that of its clients.
        let thread = reports.redis_thread.get().cloned().unwrap_or_else(Handle::current);
        let task = reports.scope.spawn_on(&thread, measure_redis_groups(reports.clone(), topics.clone()));
        task.await.unwrap_or(Readers { items: Vec::new(), is_partial: true })
    };
    match topics {
        Selection::All => reports.redis_groups.get(measurement).await,
        Selection::One(_) => Arc::new(measurement.await),
    }
}

async fn measure_queues(reports: &Arc<Reports>, topics: &Selection) -> Readers<QueueReport> {
    let reading = reports.clone();
    let shards = offload(&*reports.workers, Lane::Reports, move || reading.coordinators.share_group_topics()).await;
    let is_partial = shards.iter().any(Option::is_none);
    let image = reports.cluster.image();
    let mut items = Vec::new();
    let mut item_of_call = Vec::new();
    let mut calls = Vec::new();
    for (group_id, members, topic_id) in shards.into_iter().flatten().flatten() {
        let Some(topic) = image.topics.by_id(topic_id).filter(|it| topics.contains(it.name.as_str())) else { continue };
        let group = group_id.to_string();
        for (partition, _) in topic.indexed_partitions() {
            let command = QueueCommand { group_id: group.clone(), topic_id, partition, action: QueueAction::Describe };
            calls.push(((topic_id, partition), command));
            item_of_call.push(items.len());
        }
        items.push(QueueReport { group, topic: topic.name.to_string(), members, ..QueueReport::default() });
    }
    let replies =
        ask_leaders(&image, calls, QUEUE_CALLS_MAX, |command| run_commands(&reports.queues, vec![command])).await;
    let now = reports.clock.wall();
    for (index, reply) in item_of_call.into_iter().zip(replies) {
        let queue = &mut items[index];
        match reply.as_deref() {
            Some([Ok(QueueReply::Status(status))]) => {
                queue.lag = queue.lag.merge(lag_of(status, now));
                queue.delayed += status.delayed;
                queue.retrying += status.retrying;
                queue.skipping_schedules += status.skipping_schedules;
                queue.dead.extend(status.dead);
            }
            // The group has not begun in this partition.
            Some([Ok(_)]) => {}
            _ => queue.lag.is_partial = true,
        }
    }
    items.sort_by(|one, other| (&one.group, &one.topic).cmp(&(&other.group, &other.topic)));
    Readers { items, is_partial }
}

/// The lag of DescribeShareGroupOffsets, and the age of `ottla_queue_oldest_waiting_seconds`.
fn lag_of(status: &QueueStatus, now: Timestamp) -> Lag {
    Lag {
        records: i64::try_from(status.waiting + status.active + status.retrying + status.dying).unwrap_or(i64::MAX),
        age_ms: Some(status.waiting_ms(now)),
        processing_ms: status.latency_ms(now),
        ..Lag::default()
    }
}

async fn measure_redis_groups(reports: Arc<Reports>, topics: Selection) -> Readers<RedisGroupReport> {
    let reading = reports.clone();
    let shards =
        offload(&*reports.workers, Lane::Reports, move || reading.coordinators.state_keys(GROUP_KEY_PREFIX)).await;
    let is_partial = shards.iter().any(Option::is_none);
    let image = reports.cluster.image();
    let streams = Vec::from_iter(shards.into_iter().flatten().flatten().filter_map(|(state_id, keys)| {
        let id = groups::stream_of(state_id).filter(|_| !keys.is_empty())?;
        let topic = image.topics.by_id(id.0).filter(|it| topics.contains(it.name.as_str()))?;
        Some((id, topic.name.to_string(), keys))
    }));
    let calls = Vec::from_iter(streams.iter().map(|(id, ..)| (*id, *id)));
    let replies =
        ask_leaders(&image, calls, STREAM_CALLS_MAX, |id| groups::describe(reports.streams.clone(), id)).await;
    let mut items = Vec::new();
    for (((_, partition), topic, keys), reply) in streams.into_iter().zip(replies) {
        let infos = reply.flatten().unwrap_or_default();
        for key in keys {
            let name = &key[GROUP_KEY_PREFIX.len()..];
            let numbers = infos.get(name).cloned().unwrap_or_default();
            let group = String::from_utf8_lossy(name).into_owned();
            items.push(RedisGroupReport { group, topic: topic.clone(), partition: partition.0, ..numbers });
        }
    }
    let key = |it: &RedisGroupReport| (it.group.clone(), it.topic.clone(), it.partition);
    items.sort_by_cached_key(key);
    // Names that are not UTF-8 may look alike, and Prometheus rejects a repeated series.
    items.dedup_by_key(|it| key(it));
    Readers { items, is_partial }
}

/// The reply to each of `calls`, or `None` if its partition's leader is too slow. That delays no call to another
/// leader.
async fn ask_leaders<C, F: Future>(
    image: &Image,
    calls: Vec<(PartitionId, C)>,
    concurrent_max: usize,
    send: impl Fn(C) -> F,
) -> Vec<Option<F::Output>> {
    let mut replies = Vec::from_iter(calls.iter().map(|_| None));
    let mut by_leader = BTreeMap::<_, Vec<_>>::new();
    for (index, ((topic_id, partition), call)) in calls.into_iter().enumerate() {
        by_leader.entry(image.partition(topic_id, partition).and_then(|it| it.leader)).or_default().push((index, call));
    }
    let send = &send;
    let of_leaders = by_leader.into_values().map(|calls| {
        let sent = stream::iter(calls).map(move |(index, call)| async move { (index, send(call).await) });
        sent.buffer_unordered(concurrent_max).take_until(timer::sleep(LEADER_TIME_MAX)).collect::<Vec<_>>()
    });
    for (index, reply) in join_all(of_leaders).await.into_iter().flatten() {
        replies[index] = Some(reply);
    }
    replies
}
