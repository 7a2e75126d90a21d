//! Reports the outcomes of changes to the audit log.

pub(crate) mod topic;

use std::collections::BTreeMap;

use ottla_net::ConnectionInfo;
use ottla_protocol::ErrorCode;
use ottla_security::audit::{Actor, Attempt, Audit, Change};

use crate::authorization::Authorization;
use crate::error::Failure;

/// The changes that one request has asked for, by a key of its handler. Those that are not settled count as unknown.
pub struct Attempts<K> {
    audit: Audit,
    actor: Actor,
    open: BTreeMap<K, Attempt>,
}

impl<K: Ord> Attempts<K> {
    /// Begins the report for a request on `connection`.
    pub fn new(authorization: &Authorization, connection: &ConnectionInfo) -> Attempts<K> {
        Attempts { audit: authorization.audit().clone(), actor: Actor::of(connection), open: BTreeMap::new() }
    }

    /// Reports an authorized `change` before it is submitted.
    pub fn add(&mut self, key: K, change: Change) {
        self.open.entry(key).or_insert_with(|| self.audit.attempt(&self.actor, change));
    }

    /// Ends the changes with the error codes that the client gets, and waits until their lines are written.
    pub fn settle(mut self, codes: Vec<(K, i16)>) -> impl Future<Output = ()> {
        let has_changes = !self.open.is_empty();
        for (key, code) in codes {
            let Some(attempt) = self.open.remove(&key) else { continue };
            match ErrorCode::from_code(code) {
                Some(ErrorCode::None) => attempt.done(),
                // A leader that is replaced may have made the change.
                Some(
                    ErrorCode::NotLeaderOrFollower | ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable,
                )
                | None => drop(attempt),
                Some(code) => settle::<()>(attempt, &Err(code.into())),
            }
        }

        let audit = self.audit;
        async move {
            if has_changes {
                audit.written().await;
            }
        }
    }
}

/// Ends `attempt` with the outcome that its client is told.
pub fn settle<T>(attempt: Attempt, outcome: &Result<T, Failure>) {
    match outcome.as_ref().map_err(|failure| failure.code) {
        Ok(_) => attempt.done(),
        // The controller may still carry it out.
        Err(ErrorCode::RequestTimedOut) => drop(attempt),
        Err(_) => attempt.withdraw(),
    }
}
