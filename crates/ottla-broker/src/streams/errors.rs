//! The errors that Redis clients get from this crate. Clients tell them apart by their first word.

use ottla_protocol::ErrorCode;
use ottla_stream::Error;

use crate::error::Failure;
use crate::registry::Unavailable;

/// The error for a failure that Kafka's clients would get as a code.
pub(super) fn error_of(failure: impl Into<Failure>) -> Error {
    let Failure { code, message, mut record_errors } = failure.into();
    let cause = record_errors.pop().map(|(_, cause)| cause).or(message).unwrap_or_else(|| code.name().to_owned());
    Error::new(match code {
        ErrorCode::NotLeaderOrFollower | ErrorCode::NotController | ErrorCode::RequestTimedOut => return unavailable(),
        ErrorCode::NotEnoughReplicas => format!("NOREPLICAS Not enough good replicas to write: {cause}"),
        ErrorCode::KafkaStorageError => {
            "MISCONF The stream's disk is full or has failed; see the node's log".to_owned()
        }
        _ => format!("ERR {cause}"),
    })
}

pub(super) fn unavailable() -> Error {
    Error::new("TRYAGAIN The stream has no leader, or its state is unavailable")
}

pub(super) fn registry_unavailable(cause: &Unavailable) -> Error {
    Error::new(format!("TRYAGAIN {cause}"))
}

pub(super) fn compacted() -> Error {
    Error::new("ERR the topic is compacted, and so it is read-only for Redis clients")
}

pub(super) fn malformed_state() -> Error {
    Error::new("ERR the stored state of the stream is malformed, or of a newer version")
}
