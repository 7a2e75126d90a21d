//! The requests to a transaction coordinator, and the transition that each asks for. Source: Kafka `TransactionCoordinator`.
//!
//! Any request may come twice, and late. A repetition gets the answer of the original, and one from an earlier epoch changes nothing.

use ottla_base::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};
use ottla_records::TransactionResult::{self, Abort};

use super::TransactionError::{self, Concurrent, Fenced, InvalidState, NoProducerId, UnknownProducer};
use super::TransactionState::{Complete, Empty, Ongoing, Prepare};
use super::state::{LAST_EPOCH, with_new_id};
use super::{Transaction, TransactionVersion};
use crate::Producer;

/// Returns a producer id that was never used, if there is one at hand. It is called only if the operation needs one.
pub type NewProducerId<'a> = &'a mut dyn FnMut() -> Option<ProducerId>;

/// The producer ids that a request may issue epochs of.
pub(super) struct IdSource<'a> {
    pub(super) new_id: NewProducerId<'a>,
    /// The ids below it are from before a rollback, which may have lost their newest epochs.
    pub(super) id_min: ProducerId,
}

/// InitProducerId.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InitProducer {
    /// The timeout of the producer's transactions.
    pub timeout_ms: i32,
    /// The id and epoch of a producer that goes on after an error (KIP-360). `None` for a new producer, which fences all earlier ones.
    pub current: Option<Producer>,
}

/// AddPartitionsToTxn and AddOffsetsToTxn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AddPartitions<'a> {
    /// The producer.
    pub producer: Producer,
    /// The partitions, which exist.
    pub partitions: &'a [TopicPartition],
    /// The producer's generation.
    pub version: TransactionVersion,
}

/// EndTxn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndTransaction {
    /// The producer.
    pub producer: Producer,
    /// The result that it asks for.
    pub result: TransactionResult,
    /// The producer's generation.
    pub version: TransactionVersion,
}

impl InitProducer {
    /// The next state: `Empty`, or `Prepare` if an ongoing transaction has to be aborted first.
    pub(super) fn decide(
        self,
        last: Option<&Transaction>,
        ids: IdSource<'_>,
        now: Timestamp,
    ) -> Result<Transaction, TransactionError> {
        let Some(last) = last else {
            let producer = Producer { id: ids.take()?, epoch: ProducerEpoch(0) };
            return Ok(Transaction::empty(producer, None, self.timeout_ms, now));
        };
        let is_repeated = self.current.is_some_and(|current| last.was_held_by(current));
        if !is_repeated && self.current.is_some_and(|current| !last.is_held_by(current)) {
            return Err(Fenced);
        }
        let previous_producer_id = self.current.map(|current| current.id);
        let Producer { id, epoch } = last.producer;
        let producer = match last.state {
            Prepare(_) => return Err(Concurrent),
            Ongoing => {
                return Ok(Transaction { previous_producer_id, ..last.prepared(Abort, TransactionVersion::V2, now) });
            }
            Empty | Complete(_) if is_repeated => last.producer,
            Empty | Complete(_) => Producer { id, epoch: ProducerEpoch(epoch.0.saturating_add(1)) },
        };
        Ok(Transaction::empty(ids.issue(producer)?, previous_producer_id, self.timeout_ms, now))
    }
}

impl AddPartitions<'_> {
    /// The next state; `None` if the transaction has all the partitions.
    pub(super) fn decide(self, last: &Transaction, now: Timestamp) -> Result<Option<Transaction>, TransactionError> {
        let is_done = self.verify(last)?.into_iter().all(|is_added| is_added) && last.state == Ongoing;
        Ok((!is_done).then(|| last.with_partitions(self.partitions, self.version, now)))
    }

    /// Tells for each partition whether the ongoing transaction has it.
    pub(super) fn verify(self, last: &Transaction) -> Result<Vec<bool>, TransactionError> {
        check_holder(last, self.producer)?;
        if matches!(last.state, Prepare(_)) {
            return Err(Concurrent);
        }
        Ok(self.partitions.iter().map(|partition| last.partitions.contains(partition)).collect())
    }
}

impl EndTransaction {
    /// The next state; `None` if the transaction has been decided as asked. Unlike in Kafka, that need not wait for the markers.
    pub(super) fn decide(
        self,
        last: &Transaction,
        ids: IdSource<'_>,
        now: Timestamp,
    ) -> Result<Option<Transaction>, TransactionError> {
        match self.version {
            TransactionVersion::V1 => self.decide_in_shared_epoch(last, now),
            TransactionVersion::V2 if last.was_held_by(self.producer) => self.decide_repeated(last, ids, now),
            TransactionVersion::V2 => self.decide_in_own_epoch(last, ids, now).map(Some),
        }
    }

    /// Nothing tells a late duplicate from the end of the next transaction here (KAFKA-17754).
    fn decide_in_shared_epoch(
        self,
        last: &Transaction,
        now: Timestamp,
    ) -> Result<Option<Transaction>, TransactionError> {
        check_holder(last, self.producer)?;
        match last.state {
            Ongoing => Ok(Some(last.prepared(self.result, self.version, now))),
            Prepare(result) | Complete(result) if result == self.result => Ok(None),
            Empty | Prepare(_) | Complete(_) => Err(InvalidState),
        }
    }

    fn decide_in_own_epoch(
        self,
        last: &Transaction,
        ids: IdSource<'_>,
        now: Timestamp,
    ) -> Result<Transaction, TransactionError> {
        check_holder(last, self.producer)?;
        match last.state {
            Ongoing => {}
            // The producer cannot know whether its first write has begun a transaction. The new epoch fences that write.
            Empty | Complete(_) if self.result == Abort => {}
            Empty | Complete(_) => return Err(InvalidState),
            Prepare(_) => return Err(Concurrent),
        }
        let mut next = last.prepared(self.result, self.version, now);
        if !ids.may_issue(next.holder()) {
            next.next_producer_id = Some(ids.take()?);
        }
        Ok(next)
    }

    /// The epoch has been raised by this request before, or by the transaction's timeout.
    fn decide_repeated(
        self,
        last: &Transaction,
        ids: IdSource<'_>,
        now: Timestamp,
    ) -> Result<Option<Transaction>, TransactionError> {
        match last.state {
            Empty | Ongoing => Err(Fenced),
            // The timeout was faster than the commit. Applications recover from being fenced, and from no other error (KAFKA-20785).
            Prepare(Abort) | Complete(Abort) if self.result != Abort => Err(Fenced),
            Prepare(result) | Complete(result) if result != self.result => Err(InvalidState),
            _ if ids.may_issue(last.holder()) => Ok(None),
            // A timeout has used up the epochs, or the id is from before a rollback.
            Prepare(_) => Err(Concurrent),
            Complete(_) => {
                Ok(Some(Transaction { producer: ids.issue(last.producer)?, updated_at: now, ..last.clone() }))
            }
        }
    }
}

impl IdSource<'_> {
    /// `producer`, under a new id if its epoch cannot be issued.
    fn issue(self, producer: Producer) -> Result<Producer, TransactionError> {
        if self.may_issue(producer) {
            return Ok(producer);
        }
        Ok(with_new_id(producer, self.take()?))
    }

    fn may_issue(&self, producer: Producer) -> bool {
        producer.epoch <= LAST_EPOCH && producer.id >= self.id_min
    }

    fn take(self) -> Result<ProducerId, TransactionError> {
        (self.new_id)().ok_or(NoProducerId)
    }
}

fn check_holder(last: &Transaction, producer: Producer) -> Result<(), TransactionError> {
    match last.is_held_by(producer) {
        true => Ok(()),
        false if producer.id == last.producer.id || producer.id == last.holder().id => Err(Fenced),
        false => Err(UnknownProducer),
    }
}
