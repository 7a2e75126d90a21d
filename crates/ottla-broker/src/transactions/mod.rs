//! The transaction coordinators of this node, and the two ways in which they and the leaders of partitions reach each
//! other.
//!
//! - `hosted.rs`: [`TransactionCoordinator`], one shard of `__transaction_state`, and [`run`], by which handlers reach
//!   it.
//! - `endings.rs`: takes decided transactions to their completion. `metrics.rs`: their state for the metrics.
//! - `add_partitions.rs`: adds partitions to a transaction that this node coordinates, or verifies that they are in it.
//! - `verification.rs`: has the coordinator verify or add a partition that this node leads. `markers.rs`: delivers and
//!   appends markers.
//! - `links.rs`: the requests by which both reach other brokers. `stamp.rs`: the field that they add to Kafka's
//!   requests.
//! - `producer_ids.rs`: allocates producer ids.
//! - `unclean_elections.rs`: [`end_transaction`], which commits no transaction that an unclean election has interrupted.

mod add_partitions;
mod endings;
mod hosted;
pub mod links;
pub mod markers;
mod metrics;
mod producer_ids;
pub mod stamp;
mod unclean_elections;
mod verification;

pub use add_partitions::{AddPartitions, add_partitions, add_partitions_of_client};
pub use endings::end_transactions;
pub(crate) use hosted::TransactionSettings;
pub use hosted::{HOLD_MAX, TransactionCoordinator, run};
pub use metrics::TransactionMetrics;
pub use stamp::Stamp;
pub use unclean_elections::end_transaction;
pub use verification::{Generation, Writer, verify_partition};

use std::sync::Arc;

use ottla_base::{Clock, Workers};

use self::links::BrokerLinks;
use self::producer_ids::ProducerIds;
use self::verification::VerificationMemory;
use crate::cluster::inter_broker::InterBroker;
use crate::{BrokerConfig, BrokerParts, ClusterView, Coordinators, Partitions};

/// The service of idempotent and transactional producers.
pub struct Transactions {
    /// Allocates producer ids.
    pub producer_ids: ProducerIds,
    /// The memory of batches that wait for the coordinator of their transaction.
    pub verification_memory: VerificationMemory,
    links: BrokerLinks,
    config: BrokerConfig,
    cluster: ClusterView,
    partitions: Partitions,
    coordinators: Arc<Coordinators>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
}

impl Transactions {
    pub(crate) fn new(parts: &BrokerParts, brokers: &InterBroker) -> Transactions {
        Transactions {
            producer_ids: ProducerIds::new(parts.cluster.clone(), parts.controller.submissions().clone()),
            verification_memory: VerificationMemory::default(),
            links: BrokerLinks::new(brokers),
            config: parts.config.clone(),
            cluster: parts.cluster.clone(),
            partitions: parts.partitions.clone(),
            coordinators: parts.coordinators.clone(),
            clock: parts.clock.clone(),
            workers: parts.workers.clone(),
        }
    }
}
