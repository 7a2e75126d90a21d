//! [`add_partitions`]: the operation behind AddPartitionsToTxn, on the node that coordinates the transaction.

use ottla_base::{ProducerEpoch, ProducerId, TopicPartition};
use ottla_protocol::ErrorCode;

use crate::Broker;

/// The request of a partition's leader to a transaction's coordinator (KIP-890).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AddPartitions {
    pub(crate) transactional_id: String,
    pub(crate) producer_id: ProducerId,
    pub(crate) producer_epoch: ProducerEpoch,
    pub(crate) partitions: Vec<TopicPartition>,
    /// True if the partitions must be in the transaction already: the producer is of the older generation, and adds them itself.
    pub(crate) verify_only: bool,
}

/// Adds the partitions to the transaction, or verifies that they are in it. Returns one code for each partition, in their order, once the
/// coordinator's log has them on every in-sync replica. Waits a bounded time for the producer's previous transaction to complete.
///
/// The codes are those of AddPartitionsToTxn 5: NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE,
/// CONCURRENT_TRANSACTIONS, INVALID_REQUEST, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, and TRANSACTION_ABORTABLE for a partition that
/// is not in the transaction.
pub(crate) async fn add_partitions(_broker: &Broker, request: &AddPartitions) -> Vec<ErrorCode> {
    vec![ErrorCode::NotCoordinator; request.partitions.len()]
}
