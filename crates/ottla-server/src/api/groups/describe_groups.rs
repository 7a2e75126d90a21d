//! DescribeGroups (key 15): the state and the members of groups.
//!
//! Versions 0 to 6. 3 adds authorized operations, 4 the ids of static members, 5 is flexible; 6 returns GROUP_ID_NOT_FOUND for a missing
//! group (KIP-1043). Earlier versions describe a missing group as one in the state Dead, with the same authorized operations as any other.
//! A consumer group (KIP-848) counts as missing. A repeated group is described once, while Kafka describes it each time.

use std::sync::Arc;

use ottla_broker::coordinators::Query;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{DescribedGroup as Described, DescribedMember, Error, GroupState};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use ottla_protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for DescribeGroupsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DescribeGroupsRequest) -> Outcome<DescribeGroupsResponse> {
    let version = call.version;
    let rights = request.include_authorized_operations.then(|| call.rights.clone());
    let group_ids = wire::distinct(request.groups.iter().map(|group_id| group_id.to_string()));
    let query = |group_id: &String| match call.rights.check(AclOperation::Describe, Resource::group(group_id)) {
        Ok(()) => broker.query_group(group_id, |shard, _| shard.describe_group(group_id)),
        Err(code) => Query::rejected(code),
    };
    let queries = group_ids.iter().map(query).collect();
    respond_to_all(queries, move |replies| {
        let groups = group_ids.into_iter().zip(replies).map(|(group_id, reply)| {
            let operations = rights.as_ref().map_or(i32::MIN, |it| it.operations(Resource::group(&group_id)));
            let described = match reply {
                Ok(Ok(group)) => described(group).with_authorized_operations(operations),
                Ok(Err(Error::GroupNotFound)) => missing(version, &group_id, "not found", operations),
                Ok(Err(Error::OtherGroupType)) => missing(version, &group_id, "is not a classic group", operations),
                Ok(Err(error)) => refused(Failure::from(error).code),
                Err(code) => refused(code),
            };
            described.with_group_id(GroupId(wire::text(group_id)))
        });
        DescribeGroupsResponse::default().with_groups(groups.collect())
    })
}

fn described(group: Described) -> DescribedGroup {
    let member = |member: DescribedMember| {
        DescribedGroupMember::default()
            .with_member_id(wire::text(member.member_id))
            .with_group_instance_id(member.group_instance_id.map(wire::text))
            .with_client_id(wire::text(member.client_id))
            .with_client_host(wire::text(member.client_host))
            .with_member_metadata(member.metadata)
            .with_member_assignment(member.assignment)
    };
    DescribedGroup::default()
        .with_group_state(wire::text(group.state))
        .with_protocol_type(wire::text(group.protocol_type))
        .with_protocol_data(wire::text(group.protocol_name))
        .with_members(group.members.into_iter().map(member).collect())
}

/// The description of a missing group. The message is Kafka's (`GroupMetadataManager.describeGroups`).
fn missing(version: i16, group_id: &str, reason: &str, operations: i32) -> DescribedGroup {
    let dead = DescribedGroup::default().with_group_state(wire::text(GroupState::Dead));
    if version < 6 {
        return dead.with_authorized_operations(operations);
    }
    dead.with_error_code(ErrorCode::GroupIdNotFound.code())
        .with_error_message(Some(wire::text(format!("Group {group_id} {reason}."))))
}

fn refused(code: ErrorCode) -> DescribedGroup {
    DescribedGroup::default().with_error_code(code.code())
}
