//! [`Transaction`]: the state of one transactional id, and the transitions from it.

use std::collections::BTreeSet;

use ottla_base::{ProducerEpoch, ProducerId, Timestamp, TopicPartition};
use ottla_records::TransactionResult;

use crate::Producer;

/// The last epoch that a producer is given. The one above is kept for the markers that end its last transaction.
pub(super) const LAST_EPOCH: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// The stage of a transactional id's latest transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    /// The producer has begun no transaction.
    Empty,
    /// The producer writes.
    Ongoing,
    /// The result is decided, and the markers are being written.
    Prepare(TransactionResult),
    /// All markers are written.
    Complete(TransactionResult),
}

impl TransactionState {
    /// All states, in the order of their numbers in records.
    pub const ALL: [TransactionState; 6] = [
        TransactionState::Empty,
        TransactionState::Ongoing,
        TransactionState::Prepare(TransactionResult::Commit),
        TransactionState::Prepare(TransactionResult::Abort),
        TransactionState::Complete(TransactionResult::Commit),
        TransactionState::Complete(TransactionResult::Abort),
    ];

    /// Kafka's name of the state.
    pub fn as_str(self) -> &'static str {
        match self {
            TransactionState::Empty => "Empty",
            TransactionState::Ongoing => "Ongoing",
            TransactionState::Prepare(TransactionResult::Commit) => "PrepareCommit",
            TransactionState::Prepare(TransactionResult::Abort) => "PrepareAbort",
            TransactionState::Complete(TransactionResult::Commit) => "CompleteCommit",
            TransactionState::Complete(TransactionResult::Abort) => "CompleteAbort",
        }
    }

    /// Returns true if no partition waits for a marker.
    pub fn is_idle(self) -> bool {
        matches!(self, TransactionState::Empty | TransactionState::Complete(_))
    }
}

/// The generation of the protocol by which a transaction runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionVersion {
    /// All transactions of a producer have the same epoch (KIP-98).
    V1,
    /// The end of a transaction raises the epoch (KIP-890). So does every abort by the coordinator.
    V2,
}

/// The state of a transactional id: its producer, and that producer's latest transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The producer. While the transaction is prepared, the id and epoch of its markers.
    pub producer: Producer,
    /// The id that the producer had before its epoch was last raised, as long as it may not have heard of that. `None` if the epoch was
    /// raised for another producer.
    pub previous_producer_id: Option<ProducerId>,
    /// The id with which the producer goes on once the transaction is complete, if it needs a new one.
    pub next_producer_id: Option<ProducerId>,
    /// The time after its start at which a transaction is aborted.
    pub timeout_ms: i32,
    /// The stage of the transaction.
    pub state: TransactionState,
    /// The partitions that need a marker.
    pub partitions: BTreeSet<TopicPartition>,
    /// The time at which the first partition was added; [`Timestamp::NONE`] in the state `Empty`.
    pub started_at: Timestamp,
    /// The time of the last transition.
    pub updated_at: Timestamp,
    /// The generation of the last request that has changed the transaction.
    pub version: TransactionVersion,
}

impl Transaction {
    /// The state of a producer that has just been initialized.
    pub(super) fn empty(
        producer: Producer,
        previous_producer_id: Option<ProducerId>,
        timeout_ms: i32,
        now: Timestamp,
    ) -> Transaction {
        Transaction {
            producer,
            previous_producer_id,
            next_producer_id: None,
            timeout_ms,
            state: TransactionState::Empty,
            partitions: BTreeSet::new(),
            started_at: Timestamp::NONE,
            updated_at: now,
            version: TransactionVersion::V1,
        }
    }

    /// The id and epoch with which the producer goes on.
    pub(super) fn holder(&self) -> Producer {
        self.next_producer_id.map_or(self.producer, |id| with_new_id(self.producer, id))
    }

    pub(super) fn is_held_by(&self, producer: Producer) -> bool {
        producer == self.holder() && producer.epoch <= LAST_EPOCH
    }

    /// Returns true if `producer` is the holder before its epoch was last raised: it repeats a request, or its transaction has timed out.
    pub(super) fn was_held_by(&self, producer: Producer) -> bool {
        let has_wrapped = producer.id != self.producer.id && self.producer.epoch == ProducerEpoch(0);
        let epoch = if has_wrapped { LAST_EPOCH } else { ProducerEpoch(self.producer.epoch.0.saturating_sub(1)) };
        self.previous_producer_id == Some(producer.id) && producer.epoch == epoch
    }

    /// The state with `partitions` added, which begins a transaction if none is ongoing.
    pub(super) fn with_partitions(
        &self,
        partitions: &[TopicPartition],
        version: TransactionVersion,
        now: Timestamp,
    ) -> Transaction {
        let mut next = self.updated(TransactionState::Ongoing, now);
        next.partitions.extend(partitions.iter().cloned());
        // The producer uses its epoch, so a request with the one before can only be a late duplicate.
        Transaction { previous_producer_id: None, version, ..next }
    }

    /// The state in which the transaction is decided.
    pub(super) fn prepared(
        &self,
        result: TransactionResult,
        version: TransactionVersion,
        now: Timestamp,
    ) -> Transaction {
        let mut next = Transaction { version, ..self.updated(TransactionState::Prepare(result), now) };
        if version == TransactionVersion::V2 {
            next.producer.epoch.0 = self.producer.epoch.0.saturating_add(1);
            next.previous_producer_id = Some(self.producer.id);
        }
        next
    }

    /// The state after the markers of the prepared transaction are written.
    pub(super) fn completed(&self, result: TransactionResult, now: Timestamp) -> Transaction {
        Transaction {
            producer: self.holder(),
            next_producer_id: None,
            state: TransactionState::Complete(result),
            partitions: BTreeSet::new(),
            updated_at: now,
            ..*self
        }
    }

    fn updated(&self, state: TransactionState, now: Timestamp) -> Transaction {
        let started_at = if self.state.is_idle() { now } else { self.started_at };
        Transaction { state, started_at, updated_at: now, ..self.clone() }
    }
}

/// `producer` under a new `id`. Epochs that are not used up continue, which tells its last epoch from those of zombies.
pub(super) fn with_new_id(producer: Producer, id: ProducerId) -> Producer {
    let epoch = if producer.epoch > LAST_EPOCH { ProducerEpoch(0) } else { producer.epoch };
    Producer { id, epoch }
}
