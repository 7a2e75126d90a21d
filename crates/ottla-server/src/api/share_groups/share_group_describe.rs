//! ShareGroupDescribe (key 77): the epochs, members and assignments of share groups (KIP-932).
//!
//! Version 1. A repeated group is described once.

use std::sync::Arc;

use ottla_broker::coordinators::Query;
use ottla_broker::error::Failure;
use ottla_broker::queues::check_group;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{DescribedPartitions, DescribedShareGroup, DescribedShareMember};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::share_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use ottla_protocol::messages::{GroupId, ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use ottla_security::acl::{Resource, Rights};

use super::refusals::result_of;
use crate::api::access::Access;
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

pub(crate) struct ShareGroupDescribe;

impl Handler for ShareGroupDescribe {
    type Request = ShareGroupDescribeRequest;

    const ACCESS: Access<ShareGroupDescribeRequest> = Access::ByHandler;
    const HANDLE: HandleFn<ShareGroupDescribeRequest> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: ShareGroupDescribeRequest,
) -> Outcome<ShareGroupDescribeResponse> {
    let (rights, with_operations) = (call.rights, request.include_authorized_operations);
    let group_ids = wire::distinct(request.group_ids.iter().map(|group_id| group_id.to_string()));
    let image = broker.image();
    let served = |group_id: &str| check_group(&image, group_id).map_err(|failure| failure.code);
    let query = |group_id: &String| match served(group_id)
        .and_then(|()| rights.check(AclOperation::Describe, Resource::group(group_id)))
    {
        Ok(()) if group_id.is_empty() => Query::rejected(ErrorCode::InvalidGroupId),
        Ok(()) => broker.query_group(group_id, |shard, _| shard.describe_share_group(group_id)),
        Err(code) => Query::rejected(code),
    };
    let queries = group_ids.iter().map(query).collect();
    respond_to_all(queries, move |replies| {
        let groups = group_ids.into_iter().zip(replies).map(|(group_id, reply)| {
            let group = match result_of(&group_id, reply).and_then(|group| described(group, &rights)) {
                Ok(group) if with_operations => {
                    group.with_authorized_operations(rights.operations(Resource::group(&group_id)))
                }
                Ok(group) => group,
                Err(Failure { code, message, .. }) => {
                    DescribedGroup::default().with_error_code(code.code()).with_error_message(message.map(wire::text))
                }
            };
            group.with_group_id(GroupId(wire::text(group_id)))
        });
        ShareGroupDescribeResponse::default().with_groups(groups.collect())
    })
}

/// Errors: TOPIC_AUTHORIZATION_FAILED if the group has partitions of a topic that the client may not describe.
fn described(group: DescribedShareGroup, rights: &Rights) -> Result<DescribedGroup, Failure> {
    let assigned = group.members.iter().flat_map(|member| &member.assignment);
    for topic in wire::distinct(assigned.map(|partitions| &*partitions.topic)) {
        let message = "The group has described topic(s) that the client is not authorized to describe.";
        rights.check(AclOperation::Describe, Resource::topic(topic)).map_err(|code| Failure::new(code, message))?;
    }
    Ok(DescribedGroup::default()
        .with_group_state(wire::text(group.state))
        .with_group_epoch(group.group_epoch)
        // An empty group has nothing to assign, so its assignment is up to date.
        .with_assignment_epoch(if group.members.is_empty() { group.group_epoch } else { group.assignment_epoch })
        .with_assignor_name(wire::text("simple"))
        .with_members(group.members.into_iter().map(member).collect()))
}

fn member(DescribedShareMember { member_id, member_epoch, member, assignment }: DescribedShareMember) -> Member {
    let topic = |it: DescribedPartitions| {
        TopicPartitions::default()
            .with_topic_id(wire::topic_id(it.topic_id))
            .with_topic_name(wire::topic_name(it.topic))
            .with_partitions(it.indexes)
    };
    Member::default()
        .with_member_id(wire::text(member_id))
        .with_rack_id(member.rack_id.as_ref().map(wire::text))
        .with_member_epoch(member_epoch)
        .with_client_id(wire::text(&member.client_id))
        .with_client_host(wire::text(&member.client_host))
        .with_subscribed_topic_names(member.topics.iter().map(wire::topic_name).collect())
        .with_assignment(Assignment::default().with_topic_partitions(assignment.into_iter().map(topic).collect()))
}
