//! [`Call`] and [`Reply`]: the steps by which set-aside records are adopted.
//!
//! A call is JSON in a tagged field of an empty ShareAcknowledge, and needs ALTER on the cluster. The same field of the
//! response has a `Result<Reply, String>`. **The names of fields and variants are on the wire.**

use std::ops::Range;

use ottla_base::{BrokerId, DirectoryId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};
use serde::{Deserialize, Serialize};

/// A step of an adoption.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Lists this broker's strays, and its replicas of the topic that is to get the records.
    List {
        /// The name of a topic, or of one stray.
        source: String,
        /// The topic that is to get the records.
        target: TopicName,
    },
    /// Lists what this broker's coordinators and strays know of partitions.
    Trace(Scope),
    /// Creates an empty stray for a partition without any copy, so that its adoption reports the loss.
    CreateStandIn(Target),
    /// Works on one stray for a short time. The caller repeats it while the reply is [`Reply::Unfinished`].
    Work(Location, Task),
    /// Has the controller make the staged logs the leaders of their partitions.
    Commit {
        /// The topic.
        name: TopicName,
        /// Its id.
        topic_id: TopicId,
        /// The partitions.
        partitions: Vec<StagedPartition>,
    },
}

/// The work on one stray.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Task {
    /// Reads it.
    Measure,
    /// Copies it into a log for this partition, which will lead in an epoch beyond the given one. The partition had reached
    /// the offset, so a copy that ends before it has lost records.
    Stage(Target, LeaderEpoch, #[serde(default)] Offset),
    /// Deletes it, if this broker's replica of the partition has all its batches.
    Release(Target),
}

/// The result of a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// To [`Call::List`].
    Listed(Listing),
    /// To [`Call::Trace`].
    Traced(Traces),
    /// To [`Call::CreateStandIn`].
    Created(Location),
    /// The work has advanced.
    Unfinished,
    /// The work waits for replication.
    Waiting,
    /// To [`Task::Measure`].
    Measured(Content),
    /// To [`Task::Stage`].
    Staged {
        /// The epoch in which the log is to lead.
        leader_epoch: LeaderEpoch,
        /// The number of transactions that it leaves open.
        open_transactions: usize,
    },
    /// To [`Call::Commit`], with the partitions that were created without records.
    Committed(Vec<PartitionIndex>),
    /// To [`Task::Release`]: the stray is deleted.
    Released,
    /// To [`Task::Release`]: the stray has bytes that the replica lacks.
    Kept,
}

/// The partitions of a [`Call::Trace`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// Those of one topic, whether or not the metadata has it.
    Topic(TopicName, TopicId),
    /// Those that groups have read beyond the last partition of an existing topic.
    Forgotten,
}

/// The traces that one broker has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traces {
    /// The partitions.
    pub partitions: Vec<Trace>,
    /// True if a coordinator of this broker has not loaded its state.
    pub is_loading: bool,
    /// True if some of that state is offline or set aside.
    pub is_offline: bool,
}

/// A partition that is known to have existed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionIndex,
    /// The highest offset that a group, a queue or a Redis stream has reached in it.
    pub reached: Offset,
}

/// The place of a stray on its broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Location {
    /// The log directory.
    pub directory: DirectoryId,
    /// The path in it.
    pub name: String,
}

/// The partition that gets the records of a stray.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The topic.
    pub name: TopicName,
    /// Its id.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
}

/// The strays and replicas of one broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// The strays that match the source.
    pub strays: Vec<Stray>,
    /// The id of the target, if it exists.
    pub target_id: Option<TopicId>,
    /// The number of its partitions.
    #[serde(default)]
    pub partition_count: usize,
    /// The target's replicas here.
    pub replicas: Vec<LiveReplica>,
    /// A random id, in case a new topic needs one.
    pub unused_id: TopicId,
}

/// A stray directory, or a `.cut` file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stray {
    /// Its place.
    pub location: Location,
    /// The topic that it came from, if that is known.
    pub topic_id: Option<TopicId>,
    /// The partition that it came from.
    pub partition: PartitionIndex,
    /// True if it is a health problem.
    pub has_reason: bool,
    /// If it only stands in for a replica that has vanished, the offset that this one had reached.
    #[serde(default)]
    pub vanished_end: Offset,
}

/// A replica that the metadata assigns to the broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveReplica {
    /// The partition.
    pub partition: PartitionIndex,
    /// True if its files are not empty.
    pub has_records: bool,
    /// The log start offset and the log end offset; zero if the log is not open.
    pub offsets: Range<Offset>,
    /// The leader epoch of its last record, if that can be read.
    pub last_epoch: Option<LeaderEpoch>,
}

/// The intact batches of a stray.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// True for a whole replica.
    pub is_replica: bool,
    /// Their offsets.
    pub offsets: Range<Offset>,
    /// Their highest leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// The offsets of each leader epoch, in order.
    pub epochs: Vec<(LeaderEpoch, Range<Offset>)>,
    /// The other bytes, which are corrupt or repeat offsets.
    pub skipped_bytes: u64,
    /// The offsets whose files it lacks. Those of a replica may also lie before and behind `offsets`.
    #[serde(default)]
    pub missing: Vec<Range<Offset>>,
    /// The offsets of its known losses, whether or not they are acknowledged.
    #[serde(default)]
    pub lost: Vec<Range<Offset>>,
    /// True if the last records have `LogAppendTime`.
    #[serde(default)]
    pub has_append_time: bool,
}

/// A partition whose log is staged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagedPartition {
    /// The partition.
    pub partition: PartitionIndex,
    /// The brokers that have strays or outdated replicas of it. The first has the staged log.
    pub holders: Vec<BrokerId>,
    /// The log directory of the staged log.
    pub directory: DirectoryId,
    /// The epoch in which it is to lead.
    pub leader_epoch: LeaderEpoch,
    /// True if the last records have `LogAppendTime`.
    #[serde(default)]
    pub has_append_time: bool,
}
