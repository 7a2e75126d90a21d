//! [`Report`]: the state of one broker that Kafka's protocol has no request for, such as rates and the lag in seconds.
//!
//! Request and report are JSON in a tagged field of DescribeCluster. Kafka ignores the field and sends no report. **The
//! names of fields are on the wire**, and a missing field has its default. Times are milliseconds since 1970.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::dead::Tally;
use crate::messages::{DescribeClusterRequest, DescribeClusterResponse};
use crate::{BrokerProof, json_field, tags};

/// The parts that a report is to have.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportRequest {
    /// The topics that have a replica on the broker.
    pub topics: Option<Selection>,
    /// The groups that the broker coordinates.
    pub groups: Option<Selection>,
    /// The topics whose queues are wanted, of the share groups that the broker coordinates.
    pub queues: Option<Selection>,
    /// The topics whose Redis groups are wanted, of those in the broker's shards of `__queue_state`.
    pub redis_groups: Option<Selection>,
    /// The reasons for which the cluster may not know all readers.
    pub doubts: bool,
    /// The broker's throughput and latency over time.
    pub history: bool,
    /// The broker's clients.
    pub clients: bool,
    /// The offsets that a coordinator asks a leader about. Only brokers may, and `queues` is the only other part that they get.
    pub probes: Option<(BrokerProof, Vec<Probe>)>,
}

/// The topics or groups of a report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Selection {
    /// All, without their partitions.
    All,
    /// The one with this name, with its partitions.
    One(String),
}

/// The state of one broker, as far as the client may describe it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// The topics, sorted by name.
    pub topics: Vec<TopicReport>,
    /// The groups.
    pub groups: Vec<GroupReport>,
    /// The queues.
    pub queues: Vec<QueueReport>,
    /// The Redis groups.
    pub redis_groups: Vec<RedisGroupReport>,
    /// The number of dead jobs of share groups, in a report on all groups.
    pub dead_jobs: Vec<(String, u64)>,
    /// True if groups may be missing, because a coordinator is loading or waits for its disk.
    pub lacks_groups: bool,
    /// The reasons for which the cluster may not know all readers.
    pub doubts: Doubts,
    /// The samples, oldest first.
    pub history: Vec<Sample>,
    /// The connected clients.
    pub clients: Vec<ClientReport>,
    /// The position for each probe; `None` if the broker is not the leader.
    pub positions: Vec<Option<Position>>,
}

/// The reasons for which a group, a queue or a Redis group may exist although no broker lists it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Doubts {
    /// True while deletion is paused, as after a recovery or a restore.
    pub is_deletion_paused: bool,
    /// A partition that stores readers, and of which the broker reports a loss.
    pub partition_with_loss: Option<String>,
    /// A partition that stores readers, and has no coordinator.
    pub unavailable_partition: Option<String>,
}

/// A topic's replicas on one broker.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicReport {
    /// The topic's name.
    pub topic: String,
    /// The size of the partitions that the broker leads.
    pub bytes: u64,
    /// The offsets between log start and high watermark of those partitions.
    pub records: i64,
    /// True if `cleanup.policy` has `compact`, so that an offset may no longer have its record.
    pub is_compacted: bool,
    /// The recent traffic.
    pub rates: Rates,
    /// The number and the size of each partition that the broker leads.
    pub partitions: Vec<(i32, u64)>,
}

/// The traffic of producers and consumers, per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rates {
    /// Appended records.
    pub records_in: f32,
    /// Appended bytes.
    pub bytes_in: f32,
    /// Fetched bytes.
    pub bytes_out: f32,
}

/// A broker's traffic in one interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sample {
    /// The end of the interval, which is the same on all brokers.
    pub at: i64,
    /// The traffic.
    pub rates: Rates,
    /// The median and the 99th percentile of the duration of Produce requests in milliseconds, if there were any.
    pub produce_ms: Option<(f32, f32)>,
}

/// A group on its coordinator.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupReport {
    /// The group's id.
    pub group: String,
    /// Kafka's name of its state.
    pub state: String,
    /// The number of members.
    pub members: usize,
    /// The topics in which it has committed offsets, sorted by name.
    pub topics: Vec<TopicLag>,
    /// The time, the lag in records and the lag in milliseconds at each change, oldest first.
    pub history: Vec<(i64, i64, i64)>,
}

/// A share group in one topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct QueueReport {
    /// The group's id.
    pub group: String,
    /// The topic's name.
    pub topic: String,
    /// The number of the group's members.
    pub members: usize,
    /// The unfinished jobs that are due, and the age of the oldest that waits.
    pub lag: Lag,
    /// The jobs that are not due yet.
    pub delayed: u64,
    /// The jobs that wait for another attempt.
    pub retrying: u64,
    /// The schedules that skip ticks.
    pub skipping_schedules: u64,
    /// The dead jobs of each partition that tracks them.
    pub dead: Vec<Tally>,
}

/// A group of a Redis stream. Its numbers are those of XINFO GROUPS, and `None` if the leader has not responded.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RedisGroupReport {
    /// The group's name.
    pub group: String,
    /// The name of the stream's topic.
    pub topic: String,
    /// The stream's partition.
    pub partition: i32,
    /// The number of consumers.
    pub consumers: Option<i64>,
    /// The entries that were delivered and not acknowledged.
    pub pending: Option<i64>,
    /// The entries that were not delivered yet; also `None` if XINFO GROUPS has no number.
    pub lag: Option<i64>,
    /// The age of the oldest entry that is not acknowledged.
    pub age_ms: Option<i64>,
    /// The time from XADD to a recent XACK.
    pub latency_ms: Option<i64>,
    /// The number of the oldest pending entries that were delivered more than once.
    pub redelivered: Option<i64>,
    /// Their highest delivery count.
    pub deliveries_max: Option<i64>,
}

/// A group's lag in one topic.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicLag {
    /// The topic's name.
    pub topic: String,
    /// The lag over all partitions.
    pub lag: Lag,
    /// The lag in each partition whose leader has responded.
    pub partitions: Vec<(i32, Lag)>,
}

/// The distance between a group and the end of one or more partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lag {
    /// The offsets from the committed one to the high watermark.
    pub records: i64,
    /// The age of the oldest unread record; 0 if there is none, and `None` if it is unknown.
    pub age_ms: Option<i64>,
    /// The time from a record's timestamp to the commit that covered it, for the last commit that moved the offset forward.
    pub processing_ms: Option<i64>,
    /// The share of `retention.ms` or `retention.bytes` that the unread records take. From 1 on, retention may delete them.
    pub retention_used: Option<f32>,
    /// The offsets that were deleted before the group read them.
    pub lost_records: i64,
    /// The unread offsets that are not among `records`, because the markers of a promotion have them.
    #[serde(default)]
    pub markers: i64,
    /// True if a leader has not responded, so that the lag may be higher.
    pub is_partial: bool,
}

/// A connection of a client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientReport {
    /// The client's address.
    pub address: SocketAddr,
    /// The listener that it has connected to.
    pub listener: String,
    /// The client's principal.
    pub principal: String,
    /// Its `client.id`, if it has sent ApiVersions.
    pub client_id: Option<String>,
    /// The name and the version of its library (KIP-511).
    pub software: Option<String>,
    /// The age of the connection.
    pub connected_ms: u64,
}

/// A committed offset whose [`Position`] a coordinator needs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Probe {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// The committed offset.
    pub committed: i64,
    /// An offset before it, whose timestamp is asked for.
    pub processed: Option<i64>,
    /// A leader epoch, whose end offset is asked for.
    pub leader_epoch: Option<i32>,
}

/// The place of a committed offset in its log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Position {
    /// The log start offset.
    pub start: i64,
    /// The high watermark.
    pub end: i64,
    /// The timestamp of the first unread record, and the bytes from there to the end of the log. Transaction markers
    /// and aborted records do not count.
    pub unread: Option<(i64, u64)>,
    /// The number of offsets from the committed one on that are known to have had only markers and aborted records.
    pub void_offsets: i64,
    /// The number of unread offsets that the markers of a promotion have.
    #[serde(default)]
    pub markers: i64,
    /// The timestamp of the record at [`Probe::processed`].
    pub processed_at: Option<i64>,
    /// The end offset of [`Probe::leader_epoch`].
    pub epoch_end: Option<i64>,
    /// `retention.ms`, if it applies.
    pub retention_ms: Option<u64>,
    /// `retention.bytes`, if it applies.
    pub retention_bytes: Option<u64>,
    /// True if only the offsets are known, because the log could not be read in time.
    pub is_shallow: bool,
    /// True if the replica is not the leader, so that the high watermark may be higher.
    pub is_stale: bool,
}

impl Selection {
    /// Returns true if the topic or group `name` is selected.
    pub fn contains(&self, name: &str) -> bool {
        match self {
            Selection::All => true,
            Selection::One(selected) => selected == name,
        }
    }
}

impl ReportRequest {
    /// The DescribeCluster request that carries this one.
    pub fn to_wire(&self) -> DescribeClusterRequest {
        DescribeClusterRequest::default().with_unknown_tagged_field(tags::REPORT, json_field::encode(self))
    }

    /// The report that `request` asks for.
    pub fn of(request: &DescribeClusterRequest) -> Option<ReportRequest> {
        json_field::decode(&request.unknown_tagged_fields, tags::REPORT)
    }
}

impl Report {
    /// Adds the report to `response`.
    pub fn add_to(&self, response: DescribeClusterResponse) -> DescribeClusterResponse {
        response.with_unknown_tagged_field(tags::REPORT, json_field::encode(self))
    }

    /// The report in `response`.
    pub fn of(response: &DescribeClusterResponse) -> Option<Report> {
        json_field::decode(&response.unknown_tagged_fields, tags::REPORT)
    }
}

impl Lag {
    /// The lag in partitions whose leaders have not responded.
    pub const UNKNOWN: Lag = Lag {
        records: 0,
        age_ms: None,
        processing_ms: None,
        retention_used: None,
        lost_records: 0,
        markers: 0,
        is_partial: true,
    };

    /// The lag in records. If it is partial, it is a lower bound, and `None` instead of 0, which would mean that all is
    /// read.
    pub fn known_records(&self) -> Option<i64> {
        Some(self.records).filter(|records| !self.is_partial || *records > 0)
    }

    /// The age of the oldest unread record, by the rule of [`Lag::known_records`].
    pub fn known_age_ms(&self) -> Option<i64> {
        self.age_ms.filter(|age_ms| !self.is_partial || *age_ms > 0)
    }

    /// The lag over the partitions of both: counts add up, and of times and shares the worse one counts.
    #[must_use]
    pub fn merge(self, other: Lag) -> Lag {
        Lag {
            records: self.records.saturating_add(other.records),
            age_ms: self.age_ms.max(other.age_ms),
            processing_ms: self.processing_ms.max(other.processing_ms),
            retention_used: self.retention_used.into_iter().chain(other.retention_used).reduce(f32::max),
            lost_records: self.lost_records.saturating_add(other.lost_records),
            markers: self.markers.saturating_add(other.markers),
            is_partial: self.is_partial || other.is_partial,
        }
    }
}

impl GroupReport {
    /// The lag over all topics; `None` if the group has committed no offset.
    pub fn lag(&self) -> Option<Lag> {
        self.topics.iter().map(|topic| topic.lag).reduce(Lag::merge)
    }
}
