//! Hosts coordinators of any kind. A coordinator is a *shard*: the state in one partition of an internal topic. The
//! services implement the kinds, and `node_coordinators.rs` lists them.
//!
//! - `shards.rs`: [`Shards`], those of one kind by partition. They begin and end with the leadership of their
//!   partitions.
//! - `hosted.rs`: [`Hosted`], one shard with its lock and its timer, and [`Coordinator`], which each kind implements.
//! - `writer.rs`: [`ReplicaWriter`], by which a shard reads and writes its partition.
//! - `leadership.rs`: the wait for the high watermark. `query.rs`: [`Query`], the responses that wait for it.
//! - `task_queue.rs`: [`TaskQueue`], the work of shards that waits for other partitions.
//! - `topic.rs`: creates the topic on its first use.

mod hosted;
mod leadership;
mod query;
mod shards;
mod task_queue;
mod topic;
mod writer;

use std::sync::Arc;

use ottla_base::{Clock, Entropy, Workers};
use ottla_net::TaskScope;

pub use hosted::{Coordinator, Hosted};
pub(crate) use leadership::Leadership;
pub use leadership::Unacknowledged;
pub use query::Query;
pub use shards::{Shards, partition_of};
pub(crate) use task_queue::TaskQueue;
pub use topic::{create_topic, new_topic};
pub(crate) use writer::ReplicaWriter;

/// The seams through which coordinators reach the clock, randomness, threads and tasks.
#[derive(Clone, Debug)]
pub struct CoordinatorSeams {
    /// Times deadlines, and stamps records.
    pub clock: Arc<dyn Clock>,
    /// Draws member ids.
    pub entropy: Arc<dyn Entropy>,
    /// Loads shards.
    pub workers: Arc<dyn Workers>,
    /// Runs the shards' timers.
    pub scope: TaskScope,
}
