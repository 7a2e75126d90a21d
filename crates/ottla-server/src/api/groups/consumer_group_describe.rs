//! ConsumerGroupDescribe (key 69): the epochs, members and assignments of groups whose coordinator assigns the partitions (KIP-848).
//!
//! Versions 0 and 1. 1 tells the protocol of each member (KIP-1099). A classic group is not found, and clients then ask DescribeGroups. A
//! repeated group is described once.

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{DescribedConsumer, DescribedConsumerGroup, DescribedPartitions};
use ottla_protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use ottla_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId};
use ottla_security::acl::{Resource, Rights};

use super::consumer_group_heartbeat::check_served;
use crate::api::access::Access;
use crate::api::common::assigned_groups::{check_assigned, query_each, result_of};
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for ConsumerGroupDescribeRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: ConsumerGroupDescribeRequest,
) -> Outcome<ConsumerGroupDescribeResponse> {
    let (rights, with_operations) = (call.rights, request.include_authorized_operations);
    let query = |group_id: &str| broker.query_group(group_id, |shard, _| shard.describe_consumer_group(group_id));
    let (group_ids, queries) = query_each(&request.group_ids, &rights, |_| check_served(broker), query);
    respond_to_all(queries, move |replies| {
        let groups = group_ids.into_iter().zip(replies).map(|(group_id, reply)| {
            let group = match result_of("consumer", &group_id, reply).and_then(|group| described(group, &rights)) {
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
        ConsumerGroupDescribeResponse::default().with_groups(groups.collect())
    })
}

fn described(group: DescribedConsumerGroup, rights: &Rights) -> Result<DescribedGroup, Failure> {
    check_assigned(rights, &group)?;
    Ok(DescribedGroup::default()
        .with_group_state(wire::text(group.state))
        .with_group_epoch(group.group_epoch)
        .with_assignment_epoch(group.assignment_epoch)
        .with_assignor_name(wire::text(group.assignor))
        .with_members(group.members.into_iter().map(member).collect()))
}

fn member(DescribedConsumer { member_id, member_epoch, member, assignment, target }: DescribedConsumer) -> Member {
    Member::default()
        .with_member_id(wire::text(member_id))
        .with_instance_id(member.instance_id.as_ref().map(wire::text))
        .with_rack_id(member.rack_id.as_ref().map(wire::text))
        .with_member_epoch(member_epoch)
        .with_client_id(wire::text(&member.client_id))
        .with_client_host(wire::text(&member.client_host))
        .with_subscribed_topic_names(member.topics.iter().map(wire::topic_name).collect())
        .with_subscribed_topic_regex(Some(wire::text(member.expression.as_deref().unwrap_or_default())))
        .with_assignment(partitions(assignment))
        .with_target_assignment(partitions(target))
        .with_member_type(i8::from(member.classic.is_none()))
}

fn partitions(topics: Vec<DescribedPartitions>) -> Assignment {
    let topic = |it: DescribedPartitions| {
        TopicPartitions::default()
            .with_topic_id(wire::topic_id(it.topic_id))
            .with_topic_name(wire::topic_name(it.topic))
            .with_partitions(it.indexes)
    };
    Assignment::default().with_topic_partitions(topics.into_iter().map(topic).collect())
}
