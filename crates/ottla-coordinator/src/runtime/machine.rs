//! [`StateMachine`]: the state of a coordinator, as far as its records describe it.

use ottla_base::{Offset, ProducerEpoch, ProducerId};
use ottla_records::TransactionResult;

use crate::record::{DecodeError, Encoded};

/// One incarnation of a transactional producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// The producer's id.
    pub id: ProducerId,
    /// The epoch, which fences earlier incarnations.
    pub epoch: ProducerEpoch,
}

/// State that changes by records. Each has the same effect whether it was just appended or is being loaded.
pub(crate) trait StateMachine {
    /// A decoded record of the machine's partition.
    type Record;

    fn encode(record: &Self::Record) -> Encoded;

    fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Self::Record, DecodeError>;

    /// Applies the record at `offset`, which is part of no transaction.
    fn apply(&mut self, record: Self::Record, offset: Offset);

    /// Takes the record at `offset`, which counts only once the transaction of `producer` commits. Errors: `Transactional` if no
    /// transaction can have such a record.
    fn apply_pending(
        &mut self,
        _record: Self::Record,
        _offset: Offset,
        _producer: Producer,
    ) -> Result<(), DecodeError> {
        Err(DecodeError::Transactional)
    }

    /// Ends the transaction of a producer, which need not have any records here.
    fn apply_marker(&mut self, _producer_id: ProducerId, _result: TransactionResult) {}
}
