//! The transaction coordinators of this node, and the two ways in which they and the leaders of partitions reach each other.
//!
//! - `hosted.rs`: [`TransactionCoordinator`], one shard of `__transaction_state`, and [`run`], by which handlers reach it.
//! - `endings.rs`: takes decided transactions to their completion. `metrics.rs`: their state for the metrics.
//! - `add_partitions.rs`: adds partitions to a transaction that this node coordinates, or verifies that they are in it.
//! - `verify_partition.rs`: has the coordinator verify or add a partition that this node leads. `markers.rs`: delivers and appends markers.
//! - `links.rs`: the connections over which both reach other brokers. `stamp.rs`: the field that they add to Kafka's requests.

mod add_partitions;
mod endings;
mod hosted;
mod links;
pub(crate) mod markers;
mod metrics;
pub(crate) mod producer_ids;
mod stamp;
#[cfg(test)]
mod tests;
mod verification;

pub(crate) use add_partitions::{AddPartitions, add_partitions, add_partitions_of_client};
pub use endings::end_transactions;
pub(crate) use hosted::{HOLD_MAX, TransactionCoordinator, TransactionSettings, check_enabled, run};
pub(crate) use links::BrokerLinks;
pub use metrics::TransactionMetrics;
pub(crate) use stamp::Stamp;
pub(crate) use verification::{Generation, Writer, verify_partition};
