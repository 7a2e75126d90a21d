//! DeleteGroups (key 42): deletes groups that have no members, with their offsets (KIP-229).
//!
//! Versions 0 to 2; 2 is flexible.

use std::sync::Arc;

use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_groups_response::DeletableGroupResult;
use ottla_protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};
use crate::coordinators::{Query, respond_to_all};
use crate::error::Failure;
use crate::{Broker, wire};

pub(crate) struct DeleteGroups;

impl Handler for DeleteGroups {
    type Request = DeleteGroupsRequest;

    const ACCESS: Access<DeleteGroupsRequest> = Access::ByHandler;
    const HANDLE: HandleFn<DeleteGroupsRequest> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DeleteGroupsRequest) -> Outcome<DeleteGroupsResponse> {
    let group_ids = wire::distinct(request.groups_names.iter().map(|group_id| group_id.to_string()));
    let query = |group_id: &String| match call.rights.check(AclOperation::Delete, Resource::group(group_id)) {
        Ok(()) => Query::on_group(broker, group_id, |shard, now| shard.delete_group(group_id, now)),
        Err(code) => Query::refused(code),
    };
    let queries = group_ids.iter().map(query).collect();
    respond_to_all(queries, move |replies| {
        let results = group_ids.into_iter().zip(replies).map(|(group_id, reply)| {
            let code = match reply {
                Ok(Ok(())) => ErrorCode::None,
                Ok(Err(error)) => Failure::from(error).code,
                Err(code) => code,
            };
            DeletableGroupResult::default().with_group_id(GroupId(wire::text(group_id))).with_error_code(code.code())
        });
        DeleteGroupsResponse::default().with_results(results.collect())
    })
}
