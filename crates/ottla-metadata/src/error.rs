//! [`Error`]: the causes for which the controller refuses a request.

use ottla_base::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId, TopicName};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

/// The cause for which a request, or one topic or partition of it, is refused. Whatever is refused leaves no record.
///
/// If Kafka has a message for the cause, this one is the same, because clients show it. Source: Kafka `ReplicationControlManager`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub enum Error {
    /// A topic of this name exists.
    #[error("Topic '{name}' already exists.")]
    TopicExists {
        /// The name.
        name: TopicName,
    },
    /// A topic exists whose name differs only in `.` and `_`, which are one in metric names.
    #[error("Topic '{name}' collides with existing topic: {existing}")]
    TopicCollision {
        /// The name that was asked for.
        name: TopicName,
        /// The existing topic.
        existing: TopicName,
    },
    /// The request names one topic more than once.
    #[error("Duplicate topic name.")]
    DuplicateTopic,
    /// No topic has this name.
    #[error("This server does not host this topic-partition.")]
    UnknownTopic {
        /// The name.
        name: TopicName,
    },
    /// No topic has this id.
    #[error("This server does not host this topic ID.")]
    UnknownTopicId {
        /// The id.
        topic_id: TopicId,
    },
    /// The topic has no such partition.
    #[error("the topic has no partition {partition}")]
    UnknownPartition {
        /// The partition.
        partition: PartitionIndex,
    },
    /// A partition count that is neither positive nor -1 (the default).
    #[error("Number of partitions was set to an invalid non-positive value.")]
    InvalidPartitionCount {
        /// The count.
        count: i32,
    },
    /// CreatePartitions with a count that is not larger than the current one.
    #[error("{}", no_increase(name, *current, *requested))]
    NoIncrease {
        /// The topic.
        name: TopicName,
        /// The current number of partitions.
        current: usize,
        /// The requested number of partitions.
        requested: i32,
    },
    /// A replication factor that is neither positive nor -1 (the default).
    #[error("Replication factor must be larger than 0, or -1 to use the default value.")]
    InvalidReplicationFactor {
        /// The factor.
        factor: i16,
    },
    /// More replicas than brokers.
    #[error(
        "Unable to replicate the partition {factor} time(s): The target replication factor of {factor} cannot be reached because only \
         {registered} broker(s) are registered."
    )]
    TooFewBrokers {
        /// The factor.
        factor: usize,
        /// The number of registered brokers.
        registered: usize,
    },
    /// More replicas than brokers that are not cordoned.
    #[error(
        "Unable to replicate the partition: Too few brokers accept new replicas, because broker {broker_id} is cordoned. Delete its \
         config cordoned.log.dirs to uncordon it."
    )]
    TooFewUncordoned {
        /// The first of the cordoned brokers.
        broker_id: BrokerId,
    },
    /// No broker can lead: all are fenced.
    #[error("Unable to replicate the partition: All brokers are currently fenced.")]
    AllBrokersFenced,
    /// A manual assignment together with a count or a factor.
    #[error("A manual partition assignment was specified, but replication factor or numPartitions was not set to -1.")]
    CountsBesideAssignment,
    /// An invalid manual assignment.
    #[error("{reason}")]
    InvalidAssignment {
        /// The cause.
        reason: InvalidAssignment,
    },
    /// The request would write more than [`RECORDS_PER_REQUEST_MAX`](crate::RECORDS_PER_REQUEST_MAX) records.
    #[error("Excessively large number of partitions per request.")]
    TooLarge,
    /// The request would create, delete or search too many ACLs.
    #[error("too many ACLs for one request, which changes at most 10,000: send fewer, or narrower filters")]
    TooManyAcls,
    /// The groups have as many settings as they may have.
    #[error("too many group configs (at most 10,000 groups or 4 MiB): delete those that are no longer used")]
    TooManyGroupConfigs,
    /// A change that could lose records of the schema registry.
    #[error(
        "This topic holds the schema registry. It cannot be deleted, and keeps one partition and cleanup.policy=compact."
    )]
    RegistryTopic,
    /// A restore needs the name.
    #[error("the topic cannot be created until the restore from the backup has finished")]
    Restoring,
    /// The topic is a mirror's.
    #[error("the topic is a read-only mirror, whose partitions follow those of its source until it is promoted")]
    MirroredTopic,
    /// The broker is not registered.
    #[error("Broker ID {broker_id} is not currently registered")]
    UnknownBroker {
        /// The broker.
        broker_id: BrokerId,
    },
    /// The request comes from an older registration than the current one: the sender has been superseded.
    #[error("broker epoch {named} is stale: the registration has {current}")]
    StaleBrokerEpoch {
        /// The epoch that the request names.
        named: BrokerEpoch,
        /// The current epoch.
        current: BrokerEpoch,
    },
    /// Another incarnation with this id is alive, and has none of these directories.
    #[error(
        "another process is running as node {broker_id} and may have newer records: give this node a different node.id and its own log \
         directories"
    )]
    DuplicateBroker {
        /// The broker.
        broker_id: BrokerId,
    },
    /// This start, or a later one on the same directories, has registered before.
    #[error(
        "the log directories are an older copy: this start has the counter {start_counter}, and an earlier one had {newest}. Start the \
         node on the newest ones. If those are lost, run `ottla quorum rebuild` on a single node; on a node of a larger cluster, move \
         these aside and keep them until all partitions have leaders"
    )]
    SupersededStart {
        /// The counter that was sent.
        start_counter: u64,
        /// The counter of the registered start.
        newest: u64,
    },
    /// A registration without a log directory.
    #[error("a broker registers with at least one log directory")]
    NoDirectory,
    /// Unfencing requires that the broker has applied its own registration.
    #[error("the broker has applied the metadata up to {applied} and must reach {required} first")]
    NotCaughtUp {
        /// The offset that the broker has applied.
        applied: i64,
        /// The offset that the broker must have applied.
        required: i64,
    },
    /// AlterPartition with an older leader epoch.
    #[error("leader epoch {named} is older than the current {current}")]
    FencedLeaderEpoch {
        /// The epoch that was named.
        named: LeaderEpoch,
        /// The current epoch.
        current: LeaderEpoch,
    },
    /// AlterPartition with newer epochs than this controller knows: it is no longer the active one.
    #[error("the request was decided on newer metadata than this controller has")]
    NewerThanController,
    /// AlterPartition from a broker that does not lead the partition.
    #[error("broker {broker_id} is not the leader of the partition")]
    NotLeader {
        /// The sender.
        broker_id: BrokerId,
    },
    /// AlterPartition decided on an older state of the partition.
    #[error("partition epoch {named} is older than the current {current}")]
    StalePartitionEpoch {
        /// The epoch that was named.
        named: PartitionEpoch,
        /// The current epoch.
        current: PartitionEpoch,
    },
    /// An invalid ISR: not a subset of the replicas, without the leader, or with other members beside a recovering leader.
    #[error("the proposed ISR is invalid")]
    InvalidIsr,
    /// A broker in the proposed ISR is fenced, has its replica on an offline directory, or is another incarnation.
    #[error("broker {broker_id} is not eligible to join the ISR")]
    IneligibleReplica {
        /// The broker.
        broker_id: BrokerId,
    },
    /// Durable acks were proposed although the topic's settings cache acks (`write.caching`), or an eligible leader replica may have
    /// acknowledged records only in its page cache.
    #[error("the partition uses write caching, by its topic config or until enough replicas are in sync")]
    AcksAreCached,
    /// AlterConfigs was made for other settings than the resource has by now.
    #[error("the configs were altered concurrently by another request")]
    StaleConfigs,
    /// A broker that is not fenced cannot be unregistered.
    #[error("broker {broker_id} is running: stop it first")]
    BrokerIsRunning {
        /// The broker.
        broker_id: BrokerId,
    },
    /// Another directory has this controller's place in the quorum.
    #[error(
        "controller {controller_id} is registered with another directory, whose process may still run: stop it, or change a node.id"
    )]
    DuplicateController {
        /// The controller.
        controller_id: BrokerId,
    },
    /// The controller is not registered.
    #[error("controller {controller_id} is not registered")]
    UnknownController {
        /// The controller.
        controller_id: BrokerId,
    },
    /// ElectLeaders for a partition that has its leader.
    #[error("Leader election not needed for topic partition.")]
    ElectionNotNeeded,
    /// The preferred leader is not in sync, or cannot lead.
    #[error("The preferred leader was not available.")]
    PreferredLeaderNotAvailable,
    /// No replica can lead.
    #[error("Eligible topic partition leaders are not available.")]
    EligibleLeadersNotAvailable,
    /// There is no reassignment to cancel.
    #[error("No partition reassignment is in progress.")]
    NoReassignmentInProgress,
    /// The request names one partition more than once.
    #[error("the request names the partition more than once")]
    DuplicatePartition,
    /// What several nodes need, in a cluster whose metadata has the level of one node.
    #[error("the cluster's metadata is at single-node level {level}: run `ottla cluster upgrade` first")]
    LevelTooLow {
        /// The metadata's level.
        level: i16,
    },
    /// A feature, or a level of it, that the active controller does not know.
    #[error("level {level} of the feature {feature} is unknown to the active controller")]
    UnknownLevel {
        /// The feature.
        feature: String,
        /// The requested level.
        level: i16,
    },
    /// A node does not support the level.
    #[error(
        "node {node_id} does not support level {level} of the feature {feature}: upgrade it, or unregister it if it is gone"
    )]
    LevelNotSupported {
        /// The node.
        node_id: BrokerId,
        /// The feature.
        feature: String,
        /// The requested level.
        level: i16,
    },
    /// A level never goes back, because the nodes have used what it brought.
    #[error("the feature {feature} is at level {current} and cannot be downgraded to level {level}")]
    LevelGoesBack {
        /// The feature.
        feature: String,
        /// The requested level.
        level: i16,
        /// The current level.
        current: i16,
    },
    /// The user has no credential for the mechanism.
    #[error("Attempt to delete a user credential that does not exist")]
    UnknownCredential,
    /// No delegation token has this HMAC.
    #[error("there is no such delegation token")]
    UnknownToken,
    /// The principal is neither the token's owner nor one of its renewers.
    #[error("only the owner and the renewers of a delegation token may renew or expire it")]
    NotTokenRenewer,
    /// An expired token cannot be renewed.
    #[error("the delegation token is expired")]
    TokenExpired,
    /// The cluster, or the owner, has as many tokens as it may have.
    #[error("there are too many delegation tokens: expire those that are no longer used")]
    TooManyTokens,
    /// There are no producer ids left below 2^63.
    #[error("the producer ids are exhausted")]
    ProducerIdsExhausted,
    /// An error that this version does not know: the active controller is of a newer one.
    #[error("{message}")]
    Unknown {
        /// The error's message.
        message: String,
    },
}

/// An error between nodes. Its message is for receivers that do not know the cause.
#[derive(Serialize, Deserialize)]
struct ErrorMessage {
    message: String,
    cause: serde_json::Value,
}

impl Serialize for Error {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let cause = Error::serialize(self, serde_json::value::Serializer).map_err(ser::Error::custom)?;
        ErrorMessage { message: self.to_string(), cause }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Error {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Error, D::Error> {
        let ErrorMessage { message, cause } = Deserialize::deserialize(deserializer)?;
        Ok(Error::deserialize(cause).unwrap_or(Error::Unknown { message }))
    }
}

fn no_increase(name: &TopicName, current: usize, requested: i32) -> String {
    if usize::try_from(requested).is_ok_and(|requested| requested == current) {
        return format!("Topic already has {current} partition(s).");
    }
    format!("The topic {name} currently has {current} partition(s); {requested} would not be an increase.")
}

/// The cause for which a manual assignment is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum InvalidAssignment {
    /// A partition without replicas.
    #[error("The manual partition assignment includes an empty replica list.")]
    NoReplicas,
    /// A partition that lists a broker twice.
    #[error("The manual partition assignment includes the broker {broker_id} more than once.")]
    DuplicateBroker {
        /// The broker.
        broker_id: BrokerId,
    },
    /// A broker that is not registered.
    #[error("The manual partition assignment includes broker {broker_id}, but no such broker is registered.")]
    UnknownBroker {
        /// The broker.
        broker_id: BrokerId,
    },
    /// Partitions with different numbers of replicas.
    #[error(
        "The manual partition assignment includes a partition with {found} replica(s), but this is not consistent with previous \
         partitions, which have {expected} replica(s)."
    )]
    ReplicationFactor {
        /// The number of replicas of this partition.
        found: usize,
        /// The number of replicas of the partitions before it.
        expected: usize,
    },
    /// Partition indexes that are not 0, 1, 2 and so on.
    #[error("partitions should be a consecutive 0-based integer sequence")]
    PartitionsNotConsecutive,
    /// A partition that is assigned twice.
    #[error("Found multiple manual partition assignments for partition {partition}")]
    DuplicatePartition {
        /// The partition.
        partition: PartitionIndex,
    },
    /// No replica of the partition can lead.
    #[error(
        "All brokers specified in the manual partition assignment for partition {partition} are fenced or in controlled shutdown."
    )]
    AllFenced {
        /// The partition.
        partition: PartitionIndex,
    },
    /// CreatePartitions with a number of assignments that differs from the number of new partitions.
    #[error("Attempted to add {added} additional partition(s), but only {assigned} assignment(s) were specified.")]
    AssignmentCount {
        /// The number of new partitions.
        added: usize,
        /// The number of assignments.
        assigned: usize,
    },
}

impl From<InvalidAssignment> for Error {
    fn from(reason: InvalidAssignment) -> Error {
        Error::InvalidAssignment { reason }
    }
}
