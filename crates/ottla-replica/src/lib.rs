//! The partitions of this node: appends, reads, in-sync replicas, high watermark and leader epochs.
//!
//! - `partition/`: [`Partition`], its lock, and the state that is published to readers without it.
//! - `read.rs`: reads by consumers. `lookup.rs`: finding the offset to read from.
//! - `transactions.rs`: the guards under which transactions begin, and the markers that end them.
//! - `unsynced.rs`: records that wait for a sync, which clients may already consider written.
//! - `log_start.rs`: deleting the records before an offset, durably.
//! - `losses.rs`: lost records, until an operator acknowledges them.
//! - `maintenance.rs`: retention, compaction, checkpoints and other background work.
//! - `cut.rs`: a leader's part in a restore point.
//! - `tier/`: the records that are only in the bucket, and the eviction of segments.
//! - `queue/`: the due index, and retention that waits for queues.
//! - `stream/`: append times that never go back, and the reads and appends of Redis streams.
//! - `mirror/`: the appends of a mirror, which keep their offsets, and the markers that end them.
//! - `log_dir_binding.rs`: the log directory that a partition is in. `future_replica.rs`: its move to another one.
//! - `role.rs`: changes of the role. `assignment.rs`: the metadata that they follow.
//! - `leader/`: the decisions on high watermark and ISR, without I/O, and serving the fetches of followers.
//! - `follower/`: appending and truncating as a follower. `set_aside.rs`: the records that it has truncated.
//! - `fault.rs`: a replica with a full disk or a damaged log. `throttle.rs`: the rate at which replicas catch up.
//! - `retirement.rs`: what a reassignment needs before it deletes a replica.
//! - `replicas.rs`: [`Replicas`], the partitions that this node has. `traffic.rs`: counts of the bytes and records appended and read.
//!
//! **Architecture invariant:** this crate does not know sockets, wire messages or groups, and never calls the crates above it. A
//! partition's state is reached only through `Partition::lock` and `with_log`, and the lock is never held across an await.

mod assignment;
mod config;
mod cut;
mod error;
mod fault;
mod follower;
mod future_replica;
mod leader;
mod log_dir_binding;
mod log_start;
mod lookup;
mod losses;
mod maintenance;
mod mirror;
mod partition;
mod queue;
mod read;
mod replicas;
mod retirement;
mod role;
mod set_aside;
mod stream;
#[cfg(test)]
mod tests;
mod throttle;
mod tier;
mod traffic;
mod transactions;
mod unsynced;

pub use assignment::{AckLevel, AssignedReplica, Assignment};
pub use config::{PartitionConfig, PayloadCheck, QueueConfig, SchemaValidation, TieringConfig};
pub use cut::{Cut, Hold, Pin};
pub use error::Error;
pub use follower::deferred_report::DeferredReport;
pub use follower::{Divergence, FetchPosition, Fetched};
pub use future_replica::{CopyStep, FutureReplica, Switch};
pub use leader::replication::{FollowerFetch, ReplicaProgress, ReplicaRead};
pub use leader::{IsrChange, NotEnoughReplicas};
pub use log_dir_binding::Durability;
pub use lookup::{FoundOffset, OffsetLookup};
pub use mirror::{MirrorEnd, MirrorPosition, Writer};
pub use ottla_storage::BatchDigest;
pub use ottla_storage::{Comparison, Inventory};
pub use partition::{AppendResult, Partition, ProduceOptions, RequiredAcks};
pub use read::{Isolation, ReadRequest, ReadResult};
pub use replicas::Replicas;
pub use stream::ExplicitIds;
pub use throttle::{Allowance, PartitionSet, Throttle, Throttled, Throttles};
pub use tier::{Eviction, Expiry, FirstRecord, RemoteLogs, TimeSearch};
pub use traffic::Traffic;
pub use transactions::{Marker, MarkerRound, MarkerTerms, TransactionGuard};
