//! [`Outcome`]: the result of an operation, and the parked requests that it completes.

use ottla_base::Offset;

use crate::Error;
use crate::group::classic::{JoinedGroup, SyncedGroup};

/// The number of a parked JoinGroup or SyncGroup request, unique for as long as its shard lives. The caller keeps under it the client that
/// waits for the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub(crate) u64);

/// The response to a parked request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParkedReply {
    /// The response to a JoinGroup request.
    Join(Result<JoinedGroup, Error>),
    /// The response to a SyncGroup request.
    Sync(Result<SyncedGroup, Error>),
}

/// The parked requests that an operation has completed so far, each with its response.
pub(crate) type Completions = Vec<(Ticket, ParkedReply)>;

/// A parked request that has been completed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion {
    /// The request's ticket. Each ticket is completed once.
    pub ticket: Ticket,
    /// The response.
    pub reply: ParkedReply,
}

/// The result of an operation. The caller sends no part of it to a client before the partition's high watermark has reached `wait_for`.
/// That includes reads and refusals, because they may depend on records that a failover erases.
///
/// If the wait fails because leadership is lost, the client gets `NOT_COORDINATOR` instead.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Outcome<R> {
    /// The operation's own response.
    pub response: R,
    /// The parked requests that the operation has completed, which may include its own.
    pub completions: Vec<Completion>,
    /// The end offset of all records that the shard has applied; for the heartbeat of a consumer group's member, of that group's records.
    pub wait_for: Offset,
}

impl<R> Outcome<R> {
    /// The outcome with another response.
    pub fn map<T>(self, change: impl FnOnce(R) -> T) -> Outcome<T> {
        Outcome { response: change(self.response), completions: self.completions, wait_for: self.wait_for }
    }
}
