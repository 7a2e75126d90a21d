//! DeleteGroups (key 42): deletes groups that have no members, with their offsets (KIP-229).
//!
//! Versions 0 to 3. 2 is flexible; 3 has an error message, which Kafka sets only if a plug-in fails. For a share group, the response waits
//! until the leaders have deleted its queues.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use ottla_base::TopicId;
use ottla_broker::audit::Attempts;
use ottla_broker::coordinators::Query;
use ottla_broker::error::Failure;
use ottla_broker::groups::queues_deleted;
use ottla_broker::{Broker, wire};
use ottla_coordinator::Error;
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_groups_response::DeletableGroupResult;
use ottla_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};
use ottla_security::acl::Resource;
use ottla_security::audit::Change;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The most groups of a request that are waited for at a time. A wait takes far more memory than the group's id is charged for.
const GROUPS_AT_ONCE: usize = 1000;

impl Handler for DeleteGroupsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DeleteGroupsRequest) -> Outcome<DeleteGroupsResponse> {
    let group_ids = wire::distinct(request.groups_names.iter().map(|group_id| group_id.to_string()));
    let mut attempts = Attempts::new(&broker.authorization, call.connection);
    let query = |group_id: &String| match call.rights.check(AclOperation::Delete, Resource::group(group_id)) {
        Ok(()) => broker.query_group(group_id, |shard, now| {
            attempts.add(group_id.clone(), Change::GroupDeleted { group: group_id.clone() });
            let outcome = shard.delete_group(group_id, now);
            outcome.map(|deleted| deleted.map(|()| shard.deleting_queue_topics(group_id).response))
        }),
        Err(code) => Query::rejected(code),
    };
    let (queries, broker) = (Vec::from_iter(group_ids.iter().map(query)), broker.clone());
    Outcome::begun(async move {
        let results = group_ids.into_iter().zip(queries).map(|(group_id, query)| result(&broker, group_id, query));
        let results: Vec<DeletableGroupResult> = stream::iter(results).buffered(GROUPS_AT_ONCE).collect().await;

        attempts.settle(results.iter().map(|it| (it.group_id.to_string(), it.error_code)).collect()).await;
        DeleteGroupsResponse::default().with_results(results)
    })
}

/// `query` has deleted the group, and returns the topics in which it still has queues.
async fn result(broker: &Broker, group_id: String, query: Query<Result<Vec<TopicId>, Error>>) -> DeletableGroupResult {
    let code = match query.acknowledged().await {
        Ok(Ok(topic_ids)) => {
            queues_deleted(&broker.share_groups, &group_id, &topic_ids).await.err().unwrap_or(ErrorCode::None)
        }
        Ok(Err(error)) => Failure::from(error).code,
        Err(code) => code,
    };
    DeletableGroupResult::default().with_group_id(GroupId(wire::text(group_id))).with_error_code(code.code())
}
