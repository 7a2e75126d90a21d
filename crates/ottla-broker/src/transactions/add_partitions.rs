//! The operations behind AddPartitionsToTxn, on the node that coordinates the transaction.

use std::time::Duration;

use ottla_base::{ProducerEpoch, ProducerId, TopicPartition};
use ottla_coordinator::{self as coordinator, Producer, TransactionVersion};
use ottla_protocol::ErrorCode;

use super::{HOLD_MAX, Transactions, run};

/// The request of a partition's leader to a transaction's coordinator (KIP-890).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddPartitions {
    /// The producer's `transactional.id`.
    pub transactional_id: String,
    /// The producer id in its batches.
    pub producer_id: ProducerId,
    /// The epoch in its batches.
    pub producer_epoch: ProducerEpoch,
    /// The partitions that it writes to.
    pub partitions: Vec<TopicPartition>,
    /// True if the partitions must be in the transaction already: the producer is of the older generation, and adds
    /// them itself.
    pub verify_only: bool,
}

/// Adds the partitions to the transaction, or verifies that they are in it. Returns one code for each partition, in
/// their order, once the coordinator's log has them on every in-sync replica. Waits a bounded time for the producer's
/// previous transaction to complete.
///
/// The codes are those of AddPartitionsToTxn 5: NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS,
/// COORDINATOR_NOT_AVAILABLE, CONCURRENT_TRANSACTIONS, INVALID_REQUEST, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED,
/// and TRANSACTION_ABORTABLE for a partition that is not in the transaction.
pub async fn add_partitions(service: &Transactions, request: &AddPartitions) -> Vec<ErrorCode> {
    let AddPartitions { transactional_id: id, producer_id, producer_epoch, partitions, verify_only } = request;
    let producer = Producer { id: *producer_id, epoch: *producer_epoch };
    let add = coordinator::AddPartitions { producer, partitions, version: TransactionVersion::V2 };
    let are_added = if *verify_only {
        // A write that finds its transaction ending is late. If it waited, it could pass for a part of the next one.
        run(service, id, Duration::ZERO, |shard, id, _, _| shard.verify_partitions(id, add)).await
    } else {
        // The wait is short, because other transactions may share the request.
        let hold_max = service.config.at_startup().transactions.add_partitions_to_txn_retry_backoff_max;
        let added = run(service, id, hold_max, |shard, id, _, now| shard.add_partitions(id, add, now)).await;
        added.map(|()| vec![true; partitions.len()])
    };
    let code = |is_added| if is_added { ErrorCode::None } else { ErrorCode::TransactionAbortable };
    match are_added {
        Ok(are_added) => are_added.into_iter().map(code).collect(),
        Err(code) => vec![code; partitions.len()],
    }
}

/// Adds partitions for a producer of the older generation, which asks for that itself. Errors: the codes of
/// [`add_partitions`].
pub async fn add_partitions_of_client(
    service: &Transactions,
    transactional_id: &str,
    producer: Producer,
    partitions: &[TopicPartition],
) -> Result<(), ErrorCode> {
    let add = coordinator::AddPartitions { producer, partitions, version: TransactionVersion::V1 };
    run(service, transactional_id, HOLD_MAX, |shard, id, _, now| shard.add_partitions(id, add, now)).await
}
