//! Makes sure that the coordinator knows a partition as part of a transaction, before the first batch of it is appended
//! there (KIP-890).
//!
//! Source of the error codes: Kafka `AddPartitionsToTxnManager`.

use std::sync::Arc;

use ottla_base::{ProducerEpoch, ProducerId, memory};
use ottla_metadata::Image;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use ottla_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use ottla_replica::{Partition, TransactionGuard};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::links::{self, PARTITIONS_MAX, TransactionItem};
use super::stamp::{Stamper, Target};
use super::{AddPartitions, Transactions, add_partitions};
use crate::coordinators::partition_of;
use crate::error::Failure;
use crate::topics::internal::TRANSACTION_STATE;
use crate::wire;

/// The most bytes of records that wait for coordinators. A larger request may wait alone.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The memory of the requests that wait for a coordinator or the schema registry. They give back their part of
/// `queued.max.request.bytes`: the answer depends on requests of other brokers, which need that memory.
#[derive(Debug)]
pub struct VerificationMemory(Arc<Semaphore>);

impl Default for VerificationMemory {
    fn default() -> VerificationMemory {
        VerificationMemory(Arc::new(Semaphore::new(memory::scaled(WAITING_BYTES_MAX))))
    }
}

impl VerificationMemory {
    /// Reserves `bytes`. Errors: NOT_ENOUGH_REPLICAS, after which producers retry.
    pub fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Failure> {
        let reserved = self.0.clone().try_acquire_many_owned(bytes.min(memory::scaled(WAITING_BYTES_MAX)) as u32);
        reserved.map_err(|_| {
            Failure::new(
                ErrorCode::NotEnoughReplicas,
                "too many batches are waiting for their transaction coordinators",
            )
        })
    }
}

/// The part that a client takes in the protocol of transactions, which the version of its request tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Generation {
    /// It adds partitions itself, and does not know TRANSACTION_ABORTABLE: Produce up to 10, TxnOffsetCommit up to 3.
    Explicit,
    /// It adds partitions itself: Produce 11, TxnOffsetCommit 4.
    Abortable,
    /// The broker adds partitions for it: Produce from 12, TxnOffsetCommit from 5.
    Implicit,
}

/// The producer that writes in a transaction.
#[derive(Clone, Debug)]
pub struct Writer {
    /// Its `transactional.id`.
    pub transactional_id: String,
    /// The producer id in its batches.
    pub producer_id: ProducerId,
    /// The epoch in its batches.
    pub producer_epoch: ProducerEpoch,
    /// Its part in the protocol.
    pub generation: Generation,
}

/// Has the coordinator verify or add `partitions`, which this broker leads. Returns a guard for each, in order, which
/// the append checks. Asks nothing about a partition in which the transaction [is open](Partition::is_in_transaction).
/// Ends within a few seconds.
///
/// Errors: those of the partition and of the coordinator. COORDINATOR_NOT_AVAILABLE stands for all causes that pass by
/// themselves, and CONCURRENT_TRANSACTIONS is left when the previous transaction has not ended while the coordinator
/// waited for that.
pub async fn verify_partition(
    service: &Transactions,
    writer: &Writer,
    partitions: &[Arc<Partition>],
) -> Vec<Result<TransactionGuard, Failure>> {
    let mut guards = Vec::with_capacity(partitions.len());
    for some in partitions.chunks(PARTITIONS_MAX) {
        guards.extend(enlist_some(service, writer, some).await);
    }
    guards
}

async fn enlist_some(
    service: &Transactions,
    writer: &Writer,
    partitions: &[Arc<Partition>],
) -> Vec<Result<TransactionGuard, Failure>> {
    let guarded: Vec<_> = partitions.iter().map(|partition| guard(service, writer, partition)).collect();
    let targets: Vec<_> = guarded.iter().flatten().filter_map(|(_, target)| target.clone()).collect();
    let codes = match targets.is_empty() {
        true => Vec::new(),
        false => ask(service, Verification { writer: writer.clone(), targets }).await,
    };
    let mut codes = codes.into_iter();
    let outcome = |(guarded, partition): (Result<(_, Option<Target>), Failure>, &Arc<Partition>)| {
        let (guard, target) = guarded?;
        match target.map_or(ErrorCode::None, |_| codes.next().unwrap_or(ErrorCode::CoordinatorNotAvailable)) {
            ErrorCode::None => check(partition, writer, guard),
            code => Err(translate(code, writer.generation)),
        }
    };
    guarded.into_iter().zip(partitions).map(outcome).collect()
}

/// Takes the guard of a partition. Also returns the partition as it is named to the coordinator, if that must be asked.
fn guard(
    service: &Transactions,
    writer: &Writer,
    partition: &Partition,
) -> Result<(TransactionGuard, Option<Target>), Failure> {
    let guard = partition.guard_transaction(writer.producer_id, writer.producer_epoch, i32::MAX)?;
    if !guard.needs_coordinator() {
        return Ok((guard, None));
    }
    let image = service.cluster.image();
    let name = partition.topic_partition().clone();
    let topic_id = partition.topic_id();
    // A coordinator sends no marker to a partition that its metadata lacks.
    let known = image.partition(topic_id, name.partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
    Ok((guard, Some(Target { name, topic_id, leader_epoch: known.leader_epoch })))
}

/// Checks a guard once the coordinator has agreed. The marker that has broken it may be that of the previous
/// transaction.
fn check(partition: &Partition, writer: &Writer, guard: TransactionGuard) -> Result<TransactionGuard, Failure> {
    match partition.check_transaction(writer.producer_id, writer.producer_epoch, Some(&guard)) {
        Ok(()) => Ok(guard),
        Err(ottla_replica::Error::NoTransaction { .. }) => Err(ErrorCode::ConcurrentTransactions.into()),
        Err(error) => Err(error.into()),
    }
}

/// Returns the coordinator's code for each partition. The wait for another broker ends when that ceases to be the
/// coordinator.
async fn ask(service: &Transactions, enlistment: Verification) -> Vec<ErrorCode> {
    let unavailable = vec![ErrorCode::CoordinatorNotAvailable; enlistment.targets.len()];
    let Some(index) = partition_of(TRANSACTION_STATE, &enlistment.writer.transactional_id, &service.cluster.image())
    else {
        return unavailable;
    };
    let leader = move |image: &Image| image.topics.by_name(TRANSACTION_STATE)?.partition(index)?.leader;
    let Some(coordinator) = leader(&service.cluster.image()) else { return unavailable };
    if coordinator == service.cluster.broker_id() {
        let Verification { writer: Writer { transactional_id, producer_id, producer_epoch, generation }, targets } =
            enlistment;
        let partitions = targets.into_iter().map(|target| target.name).collect();
        let verify_only = generation != Generation::Implicit;
        let request = AddPartitions { transactional_id, producer_id, producer_epoch, partitions, verify_only };
        return add_partitions(service, &request).await;
    }
    tokio::select! {
        biased;
        codes = links::send(&service.links.verifications, coordinator, enlistment) => codes,
        () = service.cluster.published().satisfies(move |image| leader(image) != Some(coordinator)) => unavailable,
    }
}

/// The error that a client gets for a code of the coordinator.
fn translate(code: ErrorCode, generation: Generation) -> Failure {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch.into(),
        ErrorCode::TransactionAbortable if generation != Generation::Explicit => code.into(),
        ErrorCode::TransactionAbortable | ErrorCode::InvalidTxnState | ErrorCode::ClusterAuthorizationFailed => {
            Failure::new(ErrorCode::InvalidTxnState, "Partition was not added to the transaction")
        }
        ErrorCode::NotCoordinator
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::NetworkException
        | ErrorCode::KafkaStorageError
        // The coordinator's metadata lags behind.
        | ErrorCode::UnknownTopicOrPartition
        | ErrorCode::OperationNotAttempted => ErrorCode::CoordinatorNotAvailable.into(),
        _ => code.into(),
    }
}

/// A leader's request to a coordinator.
#[derive(Debug)]
pub(super) struct Verification {
    writer: Writer,
    targets: Vec<Target>,
}

impl TransactionItem for Verification {
    type Request = AddPartitionsToTxnRequest;

    const VERSION: i16 = 5;

    fn targets(&self) -> &[Target] {
        &self.targets
    }

    fn request(items: &[Verification], stamper: &Stamper) -> AddPartitionsToTxnRequest {
        let topic = |target: &Target| {
            AddPartitionsToTxnTopic::default()
                .with_name(wire::topic_name(&target.name.topic))
                .with_partitions(vec![target.name.partition.0])
                .with_unknown_tagged_fields(stamper.fields(target))
        };
        let transaction = |Verification { writer, targets }: &Verification| {
            AddPartitionsToTxnTransaction::default()
                .with_transactional_id(wire::text(&writer.transactional_id).into())
                .with_producer_id(writer.producer_id.0.into())
                .with_producer_epoch(writer.producer_epoch.0)
                .with_verify_only(writer.generation != Generation::Implicit)
                .with_topics(targets.iter().map(topic).collect())
        };
        AddPartitionsToTxnRequest::default().with_transactions(items.iter().map(transaction).collect())
    }

    fn codes(items: &[Verification], response: &AddPartitionsToTxnResponse) -> Vec<i16> {
        if response.error_code != 0 {
            return vec![response.error_code; items.iter().map(|item| item.targets.len()).sum()];
        }
        let topics = response.results_by_transaction.iter().flat_map(|transaction| &transaction.topic_results);
        topics.flat_map(|topic| &topic.results_by_partition).map(|partition| partition.partition_error_code).collect()
    }
}
