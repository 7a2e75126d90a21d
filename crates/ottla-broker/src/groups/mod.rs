//! The group coordinators of this node: the shards of `__consumer_offsets`, which `coordinators/` hosts.
//!
//! - `hosted.rs`: [`GroupCoordinator`], one shard with its parked requests, and the queries by which handlers run
//!   operations on it.
//! - `markers.rs`: the offsets of transactions, and the markers that end them.
//! - `cluster.rs`: the topics and settings that consumer groups depend on, and their regular expressions.
//! - `queue_work.rs`: the commands by which the coordinators of share groups have leaders create, describe and delete
//!   queues.
//! - `metrics.rs`: the progress of groups, for metrics and reports.

mod cluster;
mod hosted;
mod markers;
mod metrics;
mod queue_work;

pub use cluster::compile_expression;
pub(crate) use hosted::{GroupCoordinator, GroupSettings};
pub use markers::write_marker;
pub use queue_work::{CHANGE_WAIT_MAX, ShareGroups, command_leaders, queues_deleted, tend_queues};
