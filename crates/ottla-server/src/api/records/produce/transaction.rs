//! [`Transaction`]: the transactional batches of a Produce, each of which needs a guard before it is appended (KIP-890).
//!
//! Source of the error codes: Kafka `ReplicaManager.handleProduceAppend`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicId};
use ottla_broker::Broker;
use ottla_broker::error::Failure;
use ottla_broker::transactions::{Generation, Writer, verify_partition};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::produce_request::PartitionProduceData;
use ottla_records::Header;
use ottla_replica::{Partition, TransactionGuard};
use ottla_security::acl::Resource;
use tokio::sync::OwnedSemaphorePermit;

use super::{TopicOutcome, remaining_bytes};
use crate::api::Call;

/// The transaction in which a request writes.
#[derive(Debug)]
pub(super) struct Transaction {
    writer: Writer,
    guards: BTreeMap<(TopicId, PartitionIndex), Result<TransactionGuard, Failure>>,
    /// The partitions about which the coordinator is still to be asked.
    unconfirmed: Vec<Arc<Partition>>,
    /// The request's part of the `VerificationMemory`, if there were such partitions.
    memory: Option<OwnedSemaphorePermit>,
}

impl Transaction {
    /// Takes the guards for the batches of `topics`. `None` if no batch is transactional.
    ///
    /// Errors, which are those of all batches: TRANSACTIONAL_ID_AUTHORIZATION_FAILED, INVALID_PRODUCER_ID_MAPPING if the batches are of
    /// several producers, and that of a full `VerificationMemory`.
    pub(super) fn of(
        broker: &Broker,
        call: &Call<'_>,
        transactional_id: &str,
        topics: &[TopicOutcome],
    ) -> Result<Option<Transaction>, Failure> {
        let batches =
            topics.iter().flat_map(|topic| topic.remaining.as_slice().iter().map(move |batch| (topic, batch)));
        let batches = batches.filter_map(|(topic, batch)| Some((topic, batch.index, transactional_header(batch)?)));
        let Some((.., Header { producer_id, producer_epoch, .. })) = batches.clone().next() else { return Ok(None) };
        call.rights.check(AclOperation::Write, Resource::transactional_id(transactional_id))?;
        let generation = match call.version {
            ..=10 => Generation::Explicit,
            11 => Generation::Abortable,
            _ => Generation::Implicit,
        };
        let writer = Writer { transactional_id: transactional_id.to_owned(), producer_id, producer_epoch, generation };
        let mut transaction = Transaction { writer, guards: BTreeMap::new(), unconfirmed: Vec::new(), memory: None };
        for (topic, index, header) in batches {
            if (header.producer_id, header.producer_epoch) != (producer_id, producer_epoch) {
                return Err(Failure::new(
                    ErrorCode::InvalidProducerIdMapping,
                    "the batches belong to different producers",
                ));
            }
            if let Ok(partition) = topic.partition(broker, index) {
                // Each transaction of the newer generation has an epoch of its own, which begins with sequence 0.
                transaction.add(partition, if generation == Generation::Implicit { 0 } else { header.base_sequence });
            }
        }
        if transaction.needs_coordinator() {
            transaction.memory = Some(broker.transactions.verification_memory.reserve(remaining_bytes(topics))?);
        }
        Ok(Some(transaction))
    }

    fn add(&mut self, partition: Arc<Partition>, sequence_max: i32) {
        let guard = partition.guard_transaction(self.writer.producer_id, self.writer.producer_epoch, sequence_max);
        let needs_coordinator = guard.as_ref().is_ok_and(TransactionGuard::needs_coordinator);
        let is_new = self.guards.insert(key(&partition), guard.map_err(Failure::from)).is_none();
        if needs_coordinator && (is_new || !self.unconfirmed.iter().any(|it| Arc::ptr_eq(it, &partition))) {
            self.unconfirmed.push(partition);
        }
    }

    /// True if the transaction begins in some partition, so that nothing may be appended before [`Transaction::confirm`].
    pub(super) fn needs_coordinator(&self) -> bool {
        !self.unconfirmed.is_empty()
    }

    /// Has the coordinator verify or add the partitions in which the transaction begins.
    pub(super) async fn confirm(mut self, broker: &Arc<Broker>) -> Transaction {
        let partitions = std::mem::take(&mut self.unconfirmed);
        for (partition, guard) in
            partitions.iter().zip(verify_partition(&broker.transactions, &self.writer, &partitions).await)
        {
            self.guards.insert(key(partition), guard.map_err(|failure| for_producers(failure, self.writer.generation)));
        }
        self
    }

    /// The guard under which `batch` is appended to `partition`; `None` if it is not transactional.
    pub(super) fn guard(
        &self,
        partition: &Partition,
        batch: &PartitionProduceData,
    ) -> Result<Option<TransactionGuard>, Failure> {
        if transactional_header(batch).is_none() {
            return Ok(None);
        }
        // A partition without a guard has come to this broker since the request.
        self.guards.get(&key(partition)).ok_or(ErrorCode::NotLeaderOrFollower)?.clone().map(Some)
    }
}

fn key(partition: &Partition) -> (TopicId, PartitionIndex) {
    (partition.topic_id(), partition.topic_partition().partition)
}

fn transactional_header(batch: &PartitionProduceData) -> Option<Header> {
    Header::read(batch.records.as_ref()?).ok().filter(|header| header.attributes.is_transactional())
}

/// Replaces the errors that pass by one after which every producer sends its batch again, without asking for metadata.
fn for_producers(failure: Failure, generation: Generation) -> Failure {
    match failure.code {
        ErrorCode::ConcurrentTransactions if generation == Generation::Implicit => failure,
        code @ (ErrorCode::ConcurrentTransactions | ErrorCode::CoordinatorNotAvailable) => Failure::new(
            ErrorCode::NotEnoughReplicas,
            format!(
                "Unable to verify the partition has been added to the transaction. Underlying error: {}",
                code.name()
            ),
        ),
        _ => failure,
    }
}
