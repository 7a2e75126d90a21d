//! [`Query`]: an operation that a handler runs on a group's coordinator, and the response, which waits for the high watermark.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_coordinator::{Error, Now, Outcome as ShardOutcome, Shard};
use ottla_metadata::Image;
use ottla_protocol::ErrorCode;

use super::HostedShard;
use super::coordinators::partition_of;
use super::hosted::Unacknowledged;
use super::writer::ReplicaWriter;
use crate::Broker;
use crate::api::Outcome;
use crate::error::Failure;
use crate::internal_topics::CONSUMER_OFFSETS;

/// An operation that was run on a coordinator. It holds the reply, or the reason that there is none. No client may see the reply before
/// [`HostedShard::is_acknowledged`].
pub(crate) struct Query<R>(Result<(Arc<HostedShard>, Unacknowledged<R>), ErrorCode>);

impl<R> Query<R> {
    /// Runs `operation` on the coordinator of `group_id`. The query fails if that is not this node.
    pub(crate) fn on_group(
        broker: &Broker,
        group_id: &str,
        operation: impl FnOnce(&mut Shard<ReplicaWriter>, Now) -> ShardOutcome<R>,
    ) -> Query<R> {
        let image = broker.image();
        match broker.coordinators().of_group(group_id, &image) {
            Ok(_) if may_have_lost(broker, group_id, &image) => Query(Err(ErrorCode::NotCoordinator)),
            Ok(shard) => Query::on_shard(shard, operation),
            Err(code) => Query(Err(code)),
        }
    }

    /// A query that fails with `code`, and reaches no coordinator.
    pub(crate) fn refused(code: ErrorCode) -> Query<R> {
        Query(Err(code))
    }

    /// Runs `operation` on `shard`.
    pub(crate) fn on_shard(
        shard: Arc<HostedShard>,
        operation: impl FnOnce(&mut Shard<ReplicaWriter>, Now) -> ShardOutcome<R>,
    ) -> Query<R> {
        Query(shard.execute(operation).map(|reply| (shard, reply)))
    }

    /// Returns true if the response need not wait.
    fn is_ready(&self) -> bool {
        self.0.as_ref().map_or(true, |(shard, reply)| shard.is_acknowledged(reply))
    }

    /// Takes the reply of a query that [`Query::is_ready`].
    fn into_reply(self) -> Result<R, ErrorCode> {
        self.0.map(|(_, reply)| reply.into_inner())
    }

    /// Waits until clients may see the reply.
    async fn acknowledged(self) -> Result<R, ErrorCode> {
        let (shard, reply) = self.0?;
        shard.acknowledged(reply).await
    }
}

/// Returns true if another node may coordinate the group by now, though the metadata of this node does not say so.
pub(crate) fn may_have_lost(broker: &Broker, group_id: &str, image: &Image) -> bool {
    partition_of(group_id, image).is_some_and(|index| broker.may_have_lost(image, CONSUMER_OFFSETS, index))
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
