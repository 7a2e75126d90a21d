//! [`TailConsumer`]: a consumer's connection to one node, at the end of the partitions that the node leads.
//!
//! It fetches as Kafka's Java consumer does with its default settings: one request at a time, in an incremental fetch
//! session (KIP-227).

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use hdrhistogram::Histogram;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{
    FetchRequest, FindCoordinatorRequest, GroupId, OffsetCommitRequest, StrBytes, TopicName,
};
use testkit::{Client, requests};

use super::Overloaded;
use crate::cluster::wait_for;
use crate::metric::{latency_histogram, nanoseconds};
use crate::topic::{Position, Topic};

/// `fetch.max.wait.ms`.
const WAIT_MS: i32 = 500;
/// `fetch.max.bytes`.
const FETCH_BYTES: i32 = 50 << 20;
/// `max.partition.fetch.bytes`.
const PARTITION_BYTES: i32 = 1 << 20;
/// `auto.commit.interval.ms`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

const FETCH_VERSION: i16 = 12;
const COMMIT_VERSION: i16 = 8;
pub(super) const FIND_COORDINATOR_VERSION: i16 = 2;

#[derive(Debug)]
pub(super) struct TailConsumer {
    pub(super) node: usize,
    client: Client,
    buffer: Bytes,
    topic: TopicName,
    /// The next offset in each partition of the topic.
    offsets: Vec<i64>,
    /// The partitions that the next request names: all at first, later those that have moved.
    moved: Vec<usize>,
    session_id: i32,
    session_epoch: i32,
    group: Option<Group>,
}

/// A group that only stores offsets. Its coordinator must be the first node.
#[derive(Debug)]
struct Group {
    id: GroupId,
    coordinator: Client,
    /// True if the response to the last commit is unread. Commits do not hold up fetches.
    is_committing: bool,
}

/// The outcome of a window.
#[derive(Debug)]
pub(super) struct Consumed {
    pub(super) batches: u64,
    /// The time from when each record was due until it was received, in nanoseconds.
    pub(super) latency: Histogram<u64>,
}

impl TailConsumer {
    /// Opens a fetch session at `positions`.
    pub(super) fn connect(topic: &Topic<'_>, positions: &[Position], node: usize) -> Result<TailConsumer> {
        let mut consumer = TailConsumer {
            node,
            client: topic.cluster.connect(node)?,
            buffer: Bytes::new(),
            topic: requests::topic_name(&topic.name),
            offsets: positions.iter().map(|position| position.end_offset).collect(),
            moved: (0..positions.len()).filter(|partition| positions[*partition].leader == node).collect(),
            session_id: 0,
            session_epoch: 0,
            group: None,
        };
        consumer.fetch(0, Instant::now(), &mut Consumed::new())?;
        Ok(consumer)
    }

    /// Has the consumer commit its offsets in the group `name`, and waits until its coordinator accepts them.
    pub(super) fn commit_in(&mut self, topic: &Topic<'_>, name: String) -> Result<()> {
        let id = GroupId(StrBytes::from_string(name));
        let mut coordinator = topic.cluster.connect(0)?;
        let find = FindCoordinatorRequest::default().with_key(id.0.clone());
        let commit = commit_request(&id, &self.topic, &self.offsets);
        wait_for("the group coordinator", || {
            coordinator.call(FIND_COORDINATOR_VERSION, &find)?;
            coordinator.send(COMMIT_VERSION, &commit)?;
            Ok(is_committed(&mut coordinator)?.then_some(()))
        })?;
        self.group = Some(Group { id, coordinator, is_committing: false });
        Ok(())
    }

    /// Reads `count` records of a schedule that began at `start`, or fewer if `is_aborted` is set. Errors: the broker
    /// responds with an error, a record is missing or repeated, or `deadline` has passed.
    pub(super) fn run(
        &mut self,
        count: u64,
        start: Instant,
        deadline: Duration,
        is_aborted: &AtomicBool,
    ) -> Result<Consumed> {
        let mut consumed = Consumed::new();
        let mut commit_at = Duration::ZERO;
        while consumed.latency.len() < count && !is_aborted.load(Ordering::Relaxed) {
            ensure!(start.elapsed() < deadline, Overloaded);
            if let Some(group) = self.group.as_mut().filter(|_| start.elapsed() >= commit_at) {
                ensure!(!group.is_committing || is_committed(&mut group.coordinator)?, "a commit failed");
                group.coordinator.send(COMMIT_VERSION, &commit_request(&group.id, &self.topic, &self.offsets))?;
                group.is_committing = true;
                commit_at += COMMIT_INTERVAL;
            }
            self.fetch(WAIT_MS, start, &mut consumed)?;
        }
        ensure!(consumed.latency.len() <= count, "read {} records where {count} were sent", consumed.latency.len());
        Ok(consumed)
    }

    fn fetch(&mut self, wait_ms: i32, start: Instant, consumed: &mut Consumed) -> Result<()> {
        let request = self.next_request(wait_ms);
        let response = self.client.call_into(FETCH_VERSION, &request, &mut self.buffer)?;
        let now = nanoseconds(start.elapsed());
        ensure!(response.error_code == 0, "fetch: error {}", response.error_code);
        ensure!(response.session_id != 0, "the broker has opened no fetch session");
        (self.session_id, self.session_epoch) = (response.session_id, self.session_epoch + 1);
        for partition in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            let index = partition.partition_index as usize;
            ensure!(partition.error_code == 0, "fetch partition {index}: error {}", partition.error_code);
            let offset = self.offsets.get_mut(index).context("unknown partition")?;
            let before = *offset;
            // The response may end within a batch, which the next one repeats.
            for batch in ottla_records::batches(partition.records.unwrap_or_default()).map_while(Result::ok) {
                ensure!(batch.header().base_offset.0 == *offset, "expected offset {offset}: {:?}", batch.header());
                *offset = batch.header().next_offset().0;
                consumed.batches += 1;
                for record in batch.records(PARTITION_BYTES as usize) {
                    let due = record?.value.and_then(|value| value.first_chunk().copied()).context("a short value")?;
                    consumed.latency.saturating_record(now.saturating_sub(u64::from_be_bytes(due)));
                }
            }
            self.moved.extend((*offset != before).then_some(index));
        }
        Ok(())
    }

    fn next_request(&mut self, wait_ms: i32) -> FetchRequest {
        let partition = |index: usize| {
            FetchPartition::default()
                .with_partition(index as i32)
                .with_fetch_offset(self.offsets[index])
                .with_partition_max_bytes(PARTITION_BYTES)
        };
        let partitions: Vec<_> = self.moved.drain(..).map(partition).collect();
        let topic = (!partitions.is_empty())
            .then(|| FetchTopic::default().with_topic(self.topic.clone()).with_partitions(partitions));
        FetchRequest::default()
            .with_max_wait_ms(wait_ms)
            .with_min_bytes(1)
            .with_max_bytes(FETCH_BYTES)
            .with_session_id(self.session_id)
            .with_session_epoch(self.session_epoch)
            .with_topics(Vec::from_iter(topic))
    }
}

impl Consumed {
    pub(super) fn new() -> Consumed {
        Consumed { batches: 0, latency: latency_histogram() }
    }
}

fn commit_request(group: &GroupId, topic: &TopicName, offsets: &[i64]) -> OffsetCommitRequest {
    let partition = |(index, offset): (i32, &i64)| {
        OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(*offset)
    };
    let partitions = (0..).zip(offsets).map(partition).collect();
    let topic = OffsetCommitRequestTopic::default().with_name(topic.clone()).with_partitions(partitions);
    OffsetCommitRequest::default().with_group_id(group.clone()).with_topics(vec![topic])
}

/// Reads the response to a commit.
fn is_committed(coordinator: &mut Client) -> Result<bool> {
    let response = coordinator.receive::<OffsetCommitRequest>(COMMIT_VERSION)?;
    Ok(response.topics.iter().flat_map(|topic| &topic.partitions).all(|partition| partition.error_code == 0))
}
