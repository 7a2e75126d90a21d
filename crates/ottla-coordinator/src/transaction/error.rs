//! [`TransactionError`]: the causes for which a transaction coordinator refuses an operation.

use crate::AppendError;

/// The cause for which an operation is refused. Each variant's comment begins with the Kafka error code that clients get.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// `INVALID_REQUEST`: the transactional id is empty, or longer than the 32,767 bytes that its record has room for.
    #[error("the transactional id is empty or too long")]
    InvalidId,
    /// `INVALID_TRANSACTION_TIMEOUT`: not positive, or above `transaction.max.timeout.ms`.
    #[error("the timeout is out of range")]
    InvalidTimeout,
    /// `INVALID_PRODUCER_ID_MAPPING`: the transactional id is unknown, has expired, or has another producer id.
    #[error("the transactional id does not have this producer id")]
    UnknownProducer,
    /// `PRODUCER_FENCED`: the producer has been replaced, its transaction has timed out, or the request is of an earlier transaction.
    #[error("the producer's epoch is not the current one")]
    Fenced,
    /// `CONCURRENT_TRANSACTIONS`: the markers of the previous transaction are being written. The caller tries again afterwards.
    #[error("the previous transaction is not complete")]
    Concurrent,
    /// `INVALID_TXN_STATE`: there is no transaction to end, or it has ended with the other result.
    #[error("the transaction's state does not allow this result")]
    InvalidState,
    /// `COORDINATOR_LOAD_IN_PROGRESS`: the operation needs a new producer id, and the caller had none.
    #[error("no producer id is available")]
    NoProducerId,
    /// `COORDINATOR_NOT_AVAILABLE`: transactional ids that were used lately take all the memory for them. The client tries again.
    #[error("the memory limit for transactional ids is reached")]
    MemoryFull,
    /// The record could not be appended, so nothing has changed.
    #[error(transparent)]
    Append(#[from] AppendError),
}
