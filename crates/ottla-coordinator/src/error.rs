//! [`Error`]: the causes for which a coordinator refuses an operation.

use ottla_base::TopicName;

/// The cause for which an operation, or one member or partition of it, is refused. Whatever is refused leaves no record.
///
/// Each variant's comment begins with the Kafka error code that clients get. The messages are for logs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// `INVALID_GROUP_ID`: an operation on members, or OffsetDelete, names no group.
    #[error("the group id is empty")]
    EmptyGroupId,
    /// `GROUP_ID_NOT_FOUND`; for DescribeGroups below version 6 no error but a group in the state `Dead`.
    #[error("there is no such group")]
    GroupNotFound,
    /// `GROUP_ID_NOT_FOUND`: the request is for one type of group, and this is a group of another: classic, consumer, share or streams.
    #[error("the group is of another type")]
    OtherGroupType,
    /// `GROUP_ID_NOT_FOUND`: a member of the newer protocol cannot join a classic group.
    #[error("the classic group cannot become a consumer group: {reason}")]
    CannotUpgrade {
        /// The obstacle.
        reason: &'static str,
    },
    /// `NON_EMPTY_GROUP`: a group with members is not deleted, nor are its offsets unless it is a consumer group.
    #[error("the group has members")]
    NonEmptyGroup,
    /// `UNKNOWN_MEMBER_ID`: the group does not exist, or has no such member; the client joins anew.
    #[error("the group has no such member")]
    UnknownMember,
    /// `MEMBER_ID_REQUIRED`: the client joins again, under this id (KIP-394).
    #[error("rejoin with member id {member_id}")]
    MemberIdRequired {
        /// The id that the coordinator has allotted. It expires unless the client joins with it within the session timeout.
        member_id: String,
    },
    /// `FENCED_INSTANCE_ID`: another member has taken the static member's place (KIP-345).
    #[error("another member has the group instance id")]
    FencedInstance,
    /// `ILLEGAL_GENERATION`: the member's generation is not the group's.
    #[error("the group's generation is {current}")]
    IllegalGeneration {
        /// The group's generation.
        current: i32,
    },
    /// `UNSUPPORTED_VERSION`: a member of the consumer protocol commits in a version that has no member epochs.
    #[error("a member of the consumer protocol needs OffsetCommit 9")]
    CommitVersionTooOld,
    /// `UNRELEASED_INSTANCE_ID`: a static member joins a consumer group while its predecessor has neither left nor timed out.
    #[error("a running member has the group instance id")]
    UnreleasedInstance,
    /// `FENCED_MEMBER_EPOCH`: a heartbeat has another epoch than its member.
    #[error("the member's epoch is {current}: it must abandon its partitions and rejoin")]
    FencedMemberEpoch {
        /// The member's epoch.
        current: i32,
    },
    /// `STALE_MEMBER_EPOCH`: a request for offsets has another epoch than its member, which tries again after its next heartbeat.
    #[error("the member's epoch is {current}")]
    StaleMemberEpoch {
        /// The member's epoch.
        current: i32,
    },
    /// `INVALID_REQUEST`: a heartbeat lacks a field, or has one that makes no sense.
    #[error("{flaw}")]
    InvalidHeartbeat {
        /// What is wrong with it.
        flaw: &'static str,
    },
    /// `STREAMS_INVALID_TOPOLOGY`: a topology contradicts itself, or is too large.
    #[error("{flaw}")]
    InvalidTopology {
        /// The first flaw that was found.
        flaw: String,
    },
    /// `UNSUPPORTED_ASSIGNOR`: not one of `group.consumer.assignors`.
    #[error("the assignor {name} is not one of {supported}")]
    UnsupportedAssignor {
        /// The name that the member has sent.
        name: String,
        /// The names that it could send.
        supported: String,
    },
    /// `INCONSISTENT_GROUP_PROTOCOL`: another protocol type than the group's, no protocol that all members share, or a subscription that a
    /// consumer group cannot decode.
    #[error("the member's protocols are incompatible with the group's")]
    InconsistentProtocol,
    /// `INVALID_SESSION_TIMEOUT`: outside `group.min.session.timeout.ms` to `group.max.session.timeout.ms`.
    #[error("a session timeout of {session_timeout_ms} ms is out of range")]
    InvalidSessionTimeout {
        /// The session timeout that the client asked for.
        session_timeout_ms: i32,
    },
    /// `GROUP_MAX_SIZE_REACHED`: the group has `group.max.size` members, or too many allotted member ids have not joined yet.
    #[error("the group is full")]
    GroupFull,
    /// `COORDINATOR_NOT_AVAILABLE`: the members of all groups say so much of themselves that there is no room for more. The client tries
    /// again.
    #[error("the memory limit for group member metadata is reached")]
    MemberMemoryFull,
    /// `REBALANCE_IN_PROGRESS`: the member joins again.
    #[error("the group is rebalancing")]
    RebalanceInProgress,
    /// `REBALANCE_IN_PROGRESS`: the member has sent the same request again, and the coordinator answers the later one.
    #[error("a newer request from the member has superseded this one")]
    Superseded,
    /// `GROUP_SUBSCRIBED_TO_TOPIC`: offsets of a topic that a group reads are not deleted.
    #[error("the group is subscribed to {topic}")]
    SubscribedToTopic {
        /// The topic.
        topic: TopicName,
    },
    /// `OFFSET_METADATA_TOO_LARGE`: longer than `offset.metadata.max.bytes`.
    #[error("the metadata of the offset is too long")]
    OffsetMetadataTooLarge,
    /// `COORDINATOR_NOT_AVAILABLE`: open transactions have so many offsets in the shard that there is no room for more. The client tries
    /// again.
    #[error("the memory limit for pending transactional offsets is reached")]
    PendingOffsetsFull,
    /// `COORDINATOR_NOT_AVAILABLE`: a share group's offsets are not set in a topic in which its queues are being deleted. The client tries
    /// again.
    #[error("the group's earlier offsets are still being deleted")]
    DeletingQueues,
    /// `INVALID_REQUEST`: Kafka's record schemas have no room for the field, which is 32,767 bytes.
    #[error("{field} is longer than 32767 bytes")]
    FieldTooLong {
        /// The name of the field.
        field: &'static str,
    },
    /// `NOT_COORDINATOR`: this node no longer leads the shard's partition.
    #[error("this node no longer coordinates the group")]
    NotCoordinator,
    /// The operation's records could not be appended, so nothing has changed.
    #[error(transparent)]
    Append(#[from] AppendError),
}

/// The cause for which the shard's partition refused a batch. Nothing was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// `NOT_COORDINATOR`: this node does not lead the partition, or not in this epoch.
    #[error("this broker is not the leader of the partition")]
    NotLeader,
    /// `NOT_COORDINATOR`: the partition's directory is offline.
    #[error("the partition cannot be written to")]
    Storage,
    /// `KAFKA_STORAGE_ERROR`: the disk is full. This node stays the coordinator, and can append again once there is room. Members, who do
    /// not expect the code, get others by which they try again.
    #[error("the disk is full")]
    DiskFull,
    /// `COORDINATOR_NOT_AVAILABLE`: the partition has fewer in-sync replicas than `min.insync.replicas`.
    #[error("the partition has too few in-sync replicas")]
    NotEnoughReplicas,
    /// `UNKNOWN_SERVER_ERROR`: larger than the partition's batches may be.
    #[error("the batch is too large")]
    TooLarge,
}
