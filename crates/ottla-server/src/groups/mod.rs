//! The group coordinators of this node: the shards of `__consumer_offsets`, which `coordinators/` hosts.
//!
//! - `hosted.rs`: [`GroupCoordinator`], one shard with its parked requests, and the queries by which handlers run operations on it.
//! - `figures.rs`: [`GroupFigures`], the state of groups for the metrics.

mod figures;
mod hosted;
#[cfg(test)]
mod stories;

pub use figures::GroupFigures;
pub(crate) use hosted::{GroupCoordinator, GroupSettings, partition_of};
