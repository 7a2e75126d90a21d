//! Four state machines, each over one partition of an internal topic: groups with their committed offsets,
//! transactions, the state of queues, and the schema registry.
//!
//! - `runtime/`: appends a state machine's records through [`PartitionWriter`] and applies them, loads it, and keeps its deadlines.
//! - `group/shard/`: [`GroupShard`], which the broker calls with one method for each request. The method decides, appends and applies.
//! - `group/classic/`: members and rebalances. `group/offsets/`: committed offsets and their retention.
//! - `transaction/`: [`TransactionShard`], the same for transactional ids.
//! - `group/assigned/`: the members and epochs of consumer, share and streams groups.
//! - `group/consumer/`: groups whose coordinator assigns the partitions (KIP-848), with an [`Assignor`] of `assignor/`.
//! - `queue_state/`: [`QueueStateShard`], which stores the state of queues for the leaders of their partitions.
//! - `group/share/`: share groups (KIP-932): their members, and the topics in which they have queues.
//! - `group/streams/`: streams groups (KIP-1071): the topology of a Kafka Streams application, and the tasks of its threads.
//! - `record/`: the records, in Kafka's schemas.
//! - [`registry`]: subjects, versions and ids of schemas.
//!
//! ```text
//!   request ──► [ the caller's lock:  decide ──► append ──► apply ]  ──►  wait for the high watermark  ──►  answer
//!                                                                  └──►  parked joins and syncs: completions by ticket
//! ```
//!
//! **Architecture invariant:** the coordinator knows no Kafka message and no replica, reads no clock and waits for nothing. A shard that is
//! loaded from the log equals the live one in everything that is recorded.

mod assignor;
mod cluster;
mod config;
mod error;
mod group;
mod java;
mod partitions;
mod queue_state;
mod record;
pub mod registry;
mod runtime;
mod tasks;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod transaction;

pub use assignor::Assignor;
pub use cluster::{Cluster, Topics};
pub use config::{Config, ConsumerConfig, ShareConfig, StreamsConfig};
pub use error::{AppendError, Error};
pub use group::classic::{
    DescribedGroup, DescribedMember, GroupState, Heartbeat, JoinGroup, JoinedGroup, JoinedMember, LeaveGroup,
    LeavingMember, ListedGroup, MemberMemory, Protocol, SyncGroup, SyncedGroup,
};
pub use group::consumer::{
    ConsumerHeartbeat, ConsumerReply, DescribedConsumer, DescribedConsumerGroup, DescribedPartitions,
};
pub use group::offsets::{Advance, CommitOffsets, DeleteOffsets, DeletedPartition, FetchedOffset, OffsetToCommit};
pub use group::shard::{
    Completion, GroupProgress, GroupShard, ItemResults, Outcome, ParkedReply, PartitionProgress, Ticket,
};
pub use group::share::{QueueChange, QueueWork, ShareHeartbeat};
pub use group::streams::{
    ChangelogOffsets, DescribedStreamsGroup, DescribedStreamsMember, EndpointPartitions, Endpoints, StatusCode,
    StreamsHeartbeat, StreamsReply, StreamsStatus,
};
pub use ottla_base::Now;
pub use partitions::{PartitionId, Partitions, by_topic};
pub use queue_state::{LeasedState, QueueStateError, QueueStateShard, StateWrite, split_state_key};
pub use record::{
    ClassicMember, CommittedOffset, ConsumerMember, ConsumerRecord, CopartitionGroup, CurrentAssignment, CurrentTasks,
    DecodeError, Encoded, Endpoint, GroupEpoch, GroupMember, GroupMetadata, GroupRecord, Held, HeldTasks,
    InternalTopic, KnownTopic, MemberMetadata, Progress, QueueTopics, Record, ResolvedExpression, ShareAssignment,
    ShareMember, ShareRecord, StreamsMember, StreamsRecord, Subtopology, TargetEpoch, Topology, TransactionRecord,
};
pub use runtime::{LoadError, LoadReport, PartitionWriter, Producer, ReadError, SkippedRecord, partition_for};
pub use tasks::{Role, Task, TaskOffsets, Tasks, by_subtopology};
pub use transaction::{
    AddPartitions, EndTransaction, Ending, InitProducer, NewProducerId, Reply, Tally, Transaction, TransactionConfig,
    TransactionError, TransactionShard, TransactionState, TransactionVersion,
};
