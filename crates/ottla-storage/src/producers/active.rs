//! [`ActiveProducer`]: a producer's state as an operator sees it (KIP-664).

use ottla_base::{Offset, ProducerEpoch, ProducerId, Timestamp};

use super::{Producer, Producers};

/// A producer that has written to a log and has not expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// The producer's id.
    pub producer_id: ProducerId,
    /// The producer's epoch.
    pub producer_epoch: ProducerEpoch,
    /// The sequence number of its last record in this epoch; -1 if there is none.
    pub last_sequence: i32,
    /// The largest timestamp of its last batch.
    pub last_timestamp: Timestamp,
    /// The epoch of the transaction coordinator that wrote its last marker; -1 if there was none.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub transaction: Option<Offset>,
}

impl Producers {
    /// All producers, by id.
    pub(crate) fn active(&self) -> impl Iterator<Item = ActiveProducer> {
        self.producers.iter().map(ActiveProducer::of)
    }

    /// One producer, if it is known.
    pub(crate) fn find(&self, producer_id: ProducerId) -> Option<ActiveProducer> {
        self.producers.get_key_value(&producer_id).map(ActiveProducer::of)
    }
}

impl ActiveProducer {
    fn of((producer_id, producer): (&ProducerId, &Producer)) -> ActiveProducer {
        ActiveProducer {
            producer_id: *producer_id,
            producer_epoch: producer.epoch,
            last_sequence: producer.last_sequence(),
            last_timestamp: producer.last_timestamp,
            coordinator_epoch: producer.coordinator_epoch,
            transaction: producer.transaction,
        }
    }
}
