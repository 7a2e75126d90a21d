//! The transaction coordinators of this node, and the two ways in which they and the leaders of partitions reach each other.
//!
//! - `hosted.rs`: [`TransactionCoordinator`], one shard of `__transaction_state`, and [`run`], by which handlers reach it.
//! - `endings.rs`: takes decided transactions to their completion. `metrics.rs`: their state for the metrics.
//! - `add_partitions.rs`: adds partitions to a transaction that this node coordinates, or verifies that they are in it.
//! - `verification.rs`: has the coordinator verify or add a partition that this node leads. `markers.rs`: delivers and appends markers.
//! - `links.rs`: the requests by which both reach other brokers. `stamp.rs`: the field that they add to Kafka's requests.
//! - `producer_ids.rs`: allocates producer ids.

mod add_partitions;
mod endings;
mod hosted;
mod links;
pub(crate) mod markers;
mod metrics;
mod producer_ids;
mod stamp;
#[cfg(test)]
mod tests;
mod verification;

pub(crate) use add_partitions::{AddPartitions, add_partitions, add_partitions_of_client};
pub use endings::end_transactions;
pub(crate) use hosted::{HOLD_MAX, TransactionCoordinator, TransactionSettings, check_enabled, run};
pub use metrics::TransactionMetrics;
pub(crate) use stamp::Stamp;
pub(crate) use verification::{Generation, Writer, verify_partition};

use self::links::BrokerLinks;
use self::producer_ids::ProducerIds;
use crate::ControllerChannel;
use crate::api::VerificationMemory;
use crate::cluster::inter_broker::InterBroker;

/// The state that idempotent and transactional producers need besides their coordinators.
pub(crate) struct TransactionServices {
    pub(crate) producer_ids: ProducerIds,
    /// The memory of batches that wait for the coordinator of their transaction.
    pub(crate) verification_memory: VerificationMemory,
    links: BrokerLinks,
}

impl TransactionServices {
    pub(crate) fn new(brokers: &InterBroker, controller: &ControllerChannel) -> TransactionServices {
        TransactionServices {
            producer_ids: ProducerIds::new(brokers.cluster.clone(), controller.submissions().clone()),
            verification_memory: VerificationMemory::default(),
            links: BrokerLinks::new(brokers),
        }
    }
}
