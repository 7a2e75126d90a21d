//! [`Reader`]: a consumer group, a queue or a Redis group in one topic.

use ottla_base::CollectMap as _;
use ottla_protocol::report::{Lag, RedisGroupReport, Report, ReportRequest, Selection};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Delay, Listing};
use crate::admin::Gathered;
use crate::{Admin, Result};

/// A reader of a topic, with its backlog there.
#[derive(Clone, Debug, Serialize, JsonSchema, derive_more::Display)]
// Written as `queue mail`.
#[display("{kind} {}", group.escape_debug())]
pub struct Reader {
    /// The topic's name.
    #[serde(skip)]
    pub topic: String,
    /// The way in which it reads.
    pub kind: ReaderKind,
    /// The group's id or name.
    pub group: String,
    /// The partition of a Redis group; null for the others, which read all.
    pub partition: Option<i32>,
    /// The number of members, workers or consumers.
    pub members: Option<i64>,
    /// The offsets after a group's committed ones, the unfinished jobs of a queue that are due, or the undelivered
    /// entries of a Redis group; null if it is unknown.
    pub lag: Option<i64>,
    /// The unfinished records that `lag` leaves out: the delayed jobs of a queue, or the pending entries of a Redis
    /// group.
    pub pending: Option<i64>,
    /// The lag in time.
    #[serde(flatten)]
    pub delay: Delay,
    /// The jobs of a queue that wait for another attempt, or the pending entries of a Redis group that were delivered again.
    #[serde(skip)]
    pub retrying: Option<u64>,
    /// The dead jobs of a queue's group. Only [`Admin::list_all_readers`] counts them.
    #[serde(skip)]
    pub dead_jobs: Option<u64>,
    /// The schedules of a queue that skip ticks.
    #[serde(skip)]
    pub skipping_schedules: u64,
}

/// A way to read a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema, derive_more::Display)]
#[serde(rename_all = "snake_case")]
pub enum ReaderKind {
    /// A consumer group with committed offsets.
    #[display("group")]
    Group,
    /// A share group.
    #[display("queue")]
    Queue,
    /// A group of a Redis stream.
    #[display("Redis group")]
    RedisGroup,
}

impl Admin {
    /// Lists the readers of `topics` that the user may describe, sorted by topic, kind and name.
    pub async fn list_readers(&self, topics: &[String]) -> Result<Listing<Reader>> {
        let selection = if let [topic] = topics { Selection::One(topic.clone()) } else { Selection::All };
        let Gathered { results, unresponsive } = self.reports(request(selection)).await?;
        let items = readers(&results).into_iter().filter(|reader| topics.contains(&reader.topic)).collect();
        Ok(Listing { items, unresponsive })
    }

    /// Like [`Admin::list_readers`], for all topics.
    pub async fn list_all_readers(&self) -> Result<Listing<Reader>> {
        let Gathered { results, unresponsive } = self.reports(request(Selection::All)).await?;
        Ok(Listing { items: readers(&results), unresponsive })
    }
}

/// The request for the readers of at least `topics`. For one topic, brokers measure only its groups, and reuse nothing.
pub(super) fn request(topics: Selection) -> ReportRequest {
    let groups = Some(Selection::All);
    ReportRequest { groups, queues: Some(topics.clone()), redis_groups: Some(topics), ..ReportRequest::default() }
}

/// The readers in `reports`, sorted. During a failover two brokers may report the same.
pub(super) fn readers(reports: &[(i32, Report)]) -> Vec<Reader> {
    let dead_jobs = reports.iter().flat_map(|(_, report)| report.dead_jobs.iter().cloned()).collect_map();
    let mut readers = Vec::new();
    for (_, report) in reports {
        for group in &report.groups {
            readers
                .extend(group.topics.iter().map(|it| Reader::of_group(&it.topic, &group.group, group.members, it.lag)));
        }
        readers.extend(report.queues.iter().map(|queue| Reader {
            kind: ReaderKind::Queue,
            pending: queue.delayed.try_into().ok(),
            delay: Delay::of_queue(queue.lag),
            retrying: Some(queue.retrying),
            dead_jobs: dead_jobs.get(&queue.group).copied(),
            skipping_schedules: queue.skipping_schedules,
            ..Reader::of_group(&queue.topic, &queue.group, queue.members, queue.lag)
        }));
        readers.extend(report.redis_groups.iter().cloned().map(Reader::of_redis_group));
    }
    readers.sort_by(|one, other| one.key().cmp(&other.key()));
    readers.dedup_by(|one, other| one.key() == other.key());
    readers
}

impl Reader {
    /// Returns false if the reader is known to have finished all records of the topic.
    pub fn may_have_backlog(&self) -> bool {
        match self.kind {
            // Its lag may consist of transaction markers and aborted records.
            ReaderKind::Group if self.delay.lag_seconds == Some(0.0) => false,
            ReaderKind::Group | ReaderKind::Queue | ReaderKind::RedisGroup => {
                self.lag != Some(0) || self.pending > Some(0)
            }
        }
    }

    fn of_group(topic: &str, group: &str, members: usize, lag: Lag) -> Reader {
        Reader {
            topic: topic.to_owned(),
            kind: ReaderKind::Group,
            group: group.to_owned(),
            partition: None,
            members: members.try_into().ok(),
            lag: lag.known_records(),
            pending: None,
            delay: lag.into(),
            retrying: None,
            dead_jobs: None,
            skipping_schedules: 0,
        }
    }

    fn of_redis_group(report: RedisGroupReport) -> Reader {
        let seconds = |ms: i64| ms as f64 / 1000.0;
        Reader {
            topic: report.topic,
            kind: ReaderKind::RedisGroup,
            group: report.group,
            partition: Some(report.partition),
            members: report.consumers,
            lag: report.lag,
            pending: report.pending,
            delay: Delay {
                lag_seconds: report.age_ms.map(seconds),
                processing_latency_seconds: report.latency_ms.map(seconds),
                ..Delay::default()
            },
            retrying: report.redelivered.map(i64::unsigned_abs),
            dead_jobs: None,
            skipping_schedules: 0,
        }
    }

    fn key(&self) -> (&str, ReaderKind, &str, Option<i32>) {
        (&self.topic, self.kind, &self.group, self.partition)
    }
}
