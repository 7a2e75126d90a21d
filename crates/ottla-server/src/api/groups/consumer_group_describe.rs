//! ConsumerGroupDescribe (key 69): the epochs, members and assignments of groups whose coordinator assigns the partitions (KIP-848).
//!
//! Versions 0 and 1. 1 tells the protocol of each member (KIP-1099). A classic group is not found, and clients then ask DescribeGroups. A
//! repeated group is described once.

use std::sync::Arc;

use ottla_broker::coordinators::Query;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{DescribedConsumer, DescribedConsumerGroup, DescribedPartitions, Error};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use ottla_protocol::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId};
use ottla_security::acl::{Resource, Rights};

use super::consumer_group_heartbeat::check_served;
use crate::api::access::Access;
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

pub(crate) struct ConsumerGroupDescribe;

impl Handler for ConsumerGroupDescribe {
    type Request = ConsumerGroupDescribeRequest;

    const ACCESS: Access<ConsumerGroupDescribeRequest> = Access::ByHandler;
    const HANDLE: HandleFn<ConsumerGroupDescribeRequest> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: ConsumerGroupDescribeRequest,
) -> Outcome<ConsumerGroupDescribeResponse> {
    let (rights, with_operations) = (call.rights, request.include_authorized_operations);
    let group_ids = wire::distinct(request.group_ids.iter().map(|group_id| group_id.to_string()));
    let served = check_served(broker).map_err(|failure| failure.code);
    let query = |group_id: &String| match served
        .and_then(|()| rights.check(AclOperation::Describe, Resource::group(group_id)))
    {
        Ok(()) if group_id.is_empty() => Query::rejected(ErrorCode::InvalidGroupId),
        Ok(()) => broker.query_group(group_id, |shard, _| shard.describe_consumer_group(group_id)),
        Err(code) => Query::rejected(code),
    };
    let queries = group_ids.iter().map(query).collect();
    respond_to_all(queries, move |replies| {
        let groups = group_ids.into_iter().zip(replies).map(|(group_id, reply)| {
            let described = match reply {
                Ok(Ok(group)) => described(group, &rights).map(|group| match with_operations {
                    true => group.with_authorized_operations(rights.operations(Resource::group(&group_id))),
                    false => group,
                }),
                // The messages are Kafka's.
                Ok(Err(Error::GroupNotFound)) => Err(not_found(format!("Group {group_id} not found."))),
                Ok(Err(_)) => Err(not_found(format!("Group {group_id} is not a consumer group."))),
                Err(code) => Err(code.into()),
            };
            described.unwrap_or_else(refused).with_group_id(GroupId(wire::text(group_id)))
        });
        ConsumerGroupDescribeResponse::default().with_groups(groups.collect())
    })
}

/// Errors: TOPIC_AUTHORIZATION_FAILED if the group has partitions of a topic that the client may not describe.
fn described(group: DescribedConsumerGroup, rights: &Rights) -> Result<DescribedGroup, Failure> {
    let assigned = group.members.iter().flat_map(|member| member.assignment.iter().chain(&member.target));
    for topic in wire::distinct(assigned.map(|partitions| &*partitions.topic)) {
        let message = "The group has described topic(s) that the client is not authorized to describe.";
        rights.check(AclOperation::Describe, Resource::topic(topic)).map_err(|code| Failure::new(code, message))?;
    }
    Ok(DescribedGroup::default()
        .with_group_state(wire::text(group.state))
        .with_group_epoch(group.group_epoch)
        // An empty group has nothing to assign, so its assignment is up to date.
        .with_assignment_epoch(if group.members.is_empty() { group.group_epoch } else { group.assignment_epoch })
        .with_assignor_name(wire::text(group.assignor.name()))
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

fn not_found(message: String) -> Failure {
    Failure::new(ErrorCode::GroupIdNotFound, message)
}

fn refused(failure: Failure) -> DescribedGroup {
    DescribedGroup::default().with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text))
}
