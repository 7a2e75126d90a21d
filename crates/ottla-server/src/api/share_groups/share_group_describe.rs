//! ShareGroupDescribe (key 77): the epochs, members and assignments of share groups (KIP-932).
//!
//! Version 1. A repeated group is described once.

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::queues::check_group;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{DescribedConsumer, DescribedConsumerGroup, DescribedPartitions, ShareMember};
use ottla_protocol::messages::share_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use ottla_protocol::messages::{GroupId, ShareGroupDescribeRequest, ShareGroupDescribeResponse};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::common::assigned_groups::{check_assigned, query_each, result_of};
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for ShareGroupDescribeRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: ShareGroupDescribeRequest,
) -> Outcome<ShareGroupDescribeResponse> {
    let (rights, with_operations) = (call.rights, request.include_authorized_operations);
    let query = |group_id: &str| broker.query_group(group_id, |shard, _| shard.describe_share_group(group_id));
    let (group_ids, queries) = query_each(&request.group_ids, &rights, check_group, query);
    respond_to_all(queries, move |replies| {
        let groups = group_ids.into_iter().zip(replies).map(|(group_id, reply)| {
            let group = match result_of("share", &group_id, reply).and_then(|group| described(group, &rights)) {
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

fn described(group: DescribedConsumerGroup<ShareMember>, rights: &Rights) -> Result<DescribedGroup, Failure> {
    check_assigned(rights, &group)?;
    Ok(DescribedGroup::default()
        .with_group_state(wire::text(group.state))
        .with_group_epoch(group.group_epoch)
        .with_assignment_epoch(group.assignment_epoch)
        .with_assignor_name(wire::text(group.assignor))
        .with_members(group.members.into_iter().map(member).collect()))
}

fn member(described: DescribedConsumer<ShareMember>) -> Member {
    let DescribedConsumer { member_id, member_epoch, member, assignment, .. } = described;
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
