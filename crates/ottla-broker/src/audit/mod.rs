//! Reports the outcomes of changes to the audit log.

pub(crate) mod topic;

use ottla_protocol::ErrorCode;
use ottla_security::audit::Attempt;

use crate::error::Failure;

/// Ends `attempt` with the outcome that its client is told.
pub fn settle<T>(attempt: Attempt, outcome: &Result<T, Failure>) {
    match outcome.as_ref().map_err(|failure| failure.code) {
        Ok(_) => attempt.done(),
        // The controller may still carry it out.
        Err(ErrorCode::RequestTimedOut | ErrorCode::BrokerNotAvailable) => drop(attempt),
        Err(_) => attempt.withdraw(),
    }
}
