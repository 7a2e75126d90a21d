//! [`Query`]: an operation that a handler has run on a coordinator, and the response, which waits for the high watermark.

use futures_util::future::join_all;
use ottla_coordinator::Error;
use ottla_protocol::ErrorCode;

use super::{Leadership, Unacknowledged};
use crate::api::Outcome;
use crate::error::Failure;

/// An operation that was run on a coordinator. It holds the reply, or the reason that there is none. No client may see the reply before
/// [`Leadership::is_acknowledged`].
pub(crate) struct Query<R>(Result<(Leadership, Unacknowledged<R>), ErrorCode>);

impl<R> Query<R> {
    /// The query whose operation has had `result` on the shard of `leadership`.
    pub(crate) fn new(leadership: &Leadership, result: Result<Unacknowledged<R>, ErrorCode>) -> Query<R> {
        Query(result.map(|reply| (leadership.clone(), reply)))
    }

    /// A query that fails with `code`, and reaches no coordinator.
    pub(crate) fn refused(code: ErrorCode) -> Query<R> {
        Query(Err(code))
    }

    /// Waits until clients may see the reply.
    pub(crate) async fn acknowledged(self) -> Result<R, ErrorCode> {
        let (leadership, reply) = self.0?;
        leadership.acknowledged(reply).await
    }

    /// Returns true if the response need not wait.
    fn is_ready(&self) -> bool {
        self.0.as_ref().map_or(true, |(leadership, reply)| leadership.is_acknowledged(reply))
    }

    /// Takes the reply of a query that [`Query::is_ready`].
    fn into_reply(self) -> Result<R, ErrorCode> {
        self.0.map(|(_, reply)| reply.into_inner())
    }
}

/// Responds to a request that consists of one query. `response` makes the response from the reply, once clients may see that.
pub(crate) fn respond<R: Send + 'static, T>(
    query: Query<Result<R, Error>>,
    response: impl FnOnce(Result<R, Failure>) -> T + Send + 'static,
) -> Outcome<T> {
    let response = |reply: Result<Result<R, Error>, ErrorCode>| match reply {
        Ok(Ok(reply)) => response(Ok(reply)),
        Ok(Err(error)) => response(Err(error.into())),
        Err(code) => response(Err(code.into())),
    };
    if query.is_ready() {
        return Outcome::Done(response(query.into_reply()));
    }
    Outcome::later(async move { response(query.acknowledged().await) })
}

/// Responds to a request that consists of several queries, to one coordinator or to many. `response` gets the replies in the order of
/// `queries`.
pub(crate) fn respond_to_all<R: Send + 'static, T>(
    queries: Vec<Query<R>>,
    response: impl FnOnce(Vec<Result<R, ErrorCode>>) -> T + Send + 'static,
) -> Outcome<T> {
    if queries.iter().all(Query::is_ready) {
        return Outcome::Done(response(queries.into_iter().map(Query::into_reply).collect()));
    }
    Outcome::later(async move { response(join_all(queries.into_iter().map(Query::acknowledged)).await) })
}
