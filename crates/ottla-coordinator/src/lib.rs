//! Consumer groups and their committed offsets: a state machine over one partition of `__consumer_offsets`.
//!
//! - `runtime/`: appends a state machine's records through [`PartitionWriter`] and applies them, loads it, and keeps its deadlines.
//! - `group/shard/`: [`GroupShard`], which the broker calls with one method for each request. The method decides, appends and applies.
//! - `group/classic/`: members and rebalances. `group/offsets/`: committed offsets and their retention.
//! - `record/`: the records, in Kafka's schemas.
//!
//! ```text
//!   request ──► [ the caller's lock:  decide ──► append ──► apply ]  ──►  wait for the high watermark  ──►  answer
//!                                                                  └──►  parked joins and syncs: completions by ticket
//! ```
//!
//! **Architecture invariant:** the coordinator knows no Kafka message and no replica, reads no clock and waits for nothing. A shard that is
//! loaded from the log equals the live one in everything that is recorded.

mod config;
mod error;
mod group;
mod java;
mod now;
mod record;
mod runtime;
#[cfg(test)]
mod stories;
#[cfg(test)]
mod testing;

pub use config::Config;
pub use error::{AppendError, Error};
pub use group::classic::{
    DescribedGroup, DescribedMember, GroupState, Heartbeat, JoinGroup, JoinedGroup, JoinedMember, LeaveGroup,
    LeavingMember, ListedGroup, MemberMemory, Protocol, SyncGroup, SyncedGroup,
};
pub use group::offsets::{CommitOffsets, DeleteOffsets, OffsetToCommit};
pub use group::shard::{Completion, GroupShard, ItemResults, Outcome, ParkedReply, Ticket};
pub use now::Now;
pub use record::{CommittedOffset, DecodeError, Encoded, GroupMetadata, MemberMetadata, Record};
pub use runtime::{LoadError, LoadReport, PartitionWriter, Producer, ReadError, SkippedRecord, partition_for};
