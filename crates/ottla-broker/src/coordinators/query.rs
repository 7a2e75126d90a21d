//! [`Query`]: an operation that a handler has run on a coordinator, and the response, which waits for the high
//! watermark.

use ottla_protocol::ErrorCode;

use super::{Leadership, Unacknowledged};

/// An operation that was run on a coordinator. It holds the reply, or the reason that there is none. No client may see
/// the reply before [`Leadership::is_acknowledged`].
pub struct Query<R>(Result<(Leadership, Unacknowledged<R>), ErrorCode>);

impl<R> Query<R> {
    /// The query whose operation has had `result` on the shard of `leadership`.
    pub fn new(leadership: &Leadership, result: Result<Unacknowledged<R>, ErrorCode>) -> Query<R> {
        Query(result.map(|reply| (leadership.clone(), reply)))
    }

    /// A query that fails with `code`, and reaches no coordinator.
    pub fn rejected(code: ErrorCode) -> Query<R> {
        Query(Err(code))
    }

    /// Waits until clients may see the reply.
    pub async fn acknowledged(self) -> Result<R, ErrorCode> {
        let (leadership, reply) = self.0?;
        leadership.acknowledged(reply).await
    }

    /// Returns true if the response need not wait.
    pub fn is_ready(&self) -> bool {
        self.0.as_ref().map_or(true, |(leadership, reply)| leadership.is_acknowledged(reply))
    }

    /// Takes the reply of a query that [`Query::is_ready`].
    pub fn into_reply(self) -> Result<R, ErrorCode> {
        self.0.map(|(_, reply)| reply.into_inner())
    }
}
