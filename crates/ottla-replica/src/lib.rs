//! The partitions of this node: appends, reads, in-sync replicas, high watermark and leader epochs.
//!
//! - `partition.rs`: [`Partition`], its lock, and the state that is published to readers without it.
//! - `read.rs`: reads by consumers. `lookup.rs`: finding the offset to read from.
//! - `transactions.rs`: the guards under which transactions begin, and the markers that end them.
//! - `unsynced.rs`: records that wait for the disk, which clients may already take for written.
//! - `log_start.rs`: deleting the records before an offset, for good.
//! - `maintain.rs`: retention, checkpoints and other work that no request asks for. `compact.rs`: compaction.
//! - `home.rs`: the log directory that a partition is in. `moving.rs`: its move to another one.
//! - `role.rs`: changes of the role. `assignment.rs`: the metadata that they follow.
//! - `leading.rs`: serving followers. `leader.rs`, `follower.rs`: the decisions on high watermark and ISR, without I/O.
//! - `following.rs`: following another node's leader. `copying.rs`: filling a compacted log from its beginning.
//! - `hindrance.rs`: a replica with a full disk or a damaged log. `throttle.rs`: the rate at which replicas catch up.
//! - `replicas.rs`: [`Replicas`], the partitions that this node has. `traffic.rs`: counts of the bytes and records appended and read.
//!
//! **Architecture invariant:** this crate does not know sockets, wire messages or groups, and never calls the crates above it. A
//! partition's state is reached only through `Partition::lock` and `with_log`, and the lock is never held across an await.

mod assignment;
mod compact;
mod config;
mod copying;
mod error;
mod follower;
mod following;
mod hindrance;
mod home;
mod leader;
mod leading;
mod log_start;
mod lookup;
mod maintain;
mod moving;
mod partition;
mod read;
mod replicas;
mod role;
#[cfg(test)]
mod stories;
mod throttle;
mod traffic;
mod transactions;
mod unsynced;

pub use assignment::{AckLevel, AssignedReplica, Assignment};
pub use config::PartitionConfig;
pub use error::Error;
pub use following::{Divergence, FetchPosition, Fetched};
pub use home::Durability;
pub use leader::{IsrChange, NotEnoughReplicas};
pub use leading::{FollowerFetch, ReplicaProgress, ReplicaRead};
pub use lookup::{FoundOffset, OffsetLookup};
pub use moving::{CopyStep, FutureReplica, Switch};
pub use partition::{AppendResult, Partition, ProduceOptions, RequiredAcks};
pub use read::{Isolation, ReadRequest, ReadResult};
pub use replicas::Replicas;
pub use throttle::{Allowance, PartitionSet, Throttle, Throttled, Throttles};
pub use traffic::Traffic;
pub use transactions::{Marker, MarkerRound, MarkerTerms, TransactionGuard};
