//! Responses to queries of coordinators, which wait for the high watermark.

use futures_util::future::join_all;
use ottla_broker::coordinators::Query;
use ottla_broker::error::Failure;
use ottla_coordinator::Error;
use ottla_protocol::ErrorCode;

use crate::api::Outcome;

/// Responds to a request that consists of one query. `response` makes the response from the reply, once clients may see
/// that.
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

/// Responds to a request that consists of several queries, to one coordinator or to many. `response` gets the replies
/// in the order of `queries`.
pub(crate) fn respond_to_all<R: Send + 'static, T>(
    queries: Vec<Query<R>>,
    response: impl FnOnce(Vec<Result<R, ErrorCode>>) -> T + Send + 'static,
) -> Outcome<T> {
    if queries.iter().all(Query::is_ready) {
        return Outcome::Done(response(queries.into_iter().map(Query::into_reply).collect()));
    }
    Outcome::later(async move { response(join_all(queries.into_iter().map(Query::acknowledged)).await) })
}
