//! StreamsGroupDescribe (key 89): the topology, epochs, members and tasks of streams groups (KIP-1071).
//!
//! Versions 0 and 1. 1 names the assignor, and can ask for a description of the topology, which only a plug-in of Kafka's stores. A
//! repeated group is described once.

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{
    DescribedStreamsGroup, DescribedStreamsMember, InternalTopic, Role, TaskOffsets, Tasks, by_subtopology,
};
use ottla_metadata::AclOperation;
use ottla_protocol::messages::streams_group_describe_response::{
    Assignment, DescribedGroup, Endpoint, KeyValue, Member, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use ottla_protocol::messages::{GroupId, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use ottla_security::acl::{Resource, Rights};

use super::streams_group_heartbeat::check_served;
use crate::api::access::Access;
use crate::api::common::assigned_groups::{query_each, result_of};
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The status of a topology description that was asked for.
const NOT_STORED: i8 = 1;

impl Handler for StreamsGroupDescribeRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: StreamsGroupDescribeRequest,
) -> Outcome<StreamsGroupDescribeResponse> {
    let (rights, with_operations) = (call.rights, request.include_authorized_operations);
    let description_status = if request.include_topology_description { NOT_STORED } else { 0 };
    let query = |group_id: &str| broker.query_group(group_id, |shard, _| shard.describe_streams_group(group_id));
    let (group_ids, queries) = query_each(&request.group_ids, &rights, |_| check_served(broker), query);
    respond_to_all(queries, move |replies| {
        let groups = group_ids.into_iter().zip(replies).map(|(group_id, reply)| {
            let group = result_of("streams", &group_id, reply).and_then(|group| described(group, &rights));
            let group = group.map(|group| group.with_topology_description_status(description_status));
            let group = match group {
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
        StreamsGroupDescribeResponse::default().with_groups(groups.collect())
    })
}

/// Errors: TOPIC_AUTHORIZATION_FAILED if the topology has a topic that the client may not describe.
fn described(group: DescribedStreamsGroup, rights: &Rights) -> Result<DescribedGroup, Failure> {
    for name in group.topology.iter().flat_map(|topology| topology.topic_names()) {
        let message = "The described group uses topics that the client is not authorized to describe.";
        rights.check(AclOperation::Describe, Resource::topic(name)).map_err(|code| Failure::new(code, message))?;
    }

    let topology = group.topology.map(|topology| {
        let subtopologies = topology.subtopologies.iter().map(subtopology).collect();
        Topology::default().with_epoch(topology.epoch).with_subtopologies(Some(subtopologies))
    });
    Ok(DescribedGroup::default()
        .with_group_state(wire::text(group.state))
        .with_group_epoch(group.group_epoch)
        .with_assignment_epoch(group.assignment_epoch)
        .with_assignor_name(Some(wire::text(group.assignor)))
        .with_topology(topology)
        .with_members(group.members.iter().map(member).collect()))
}

fn subtopology(subtopology: &ottla_coordinator::Subtopology) -> Subtopology {
    let topic = |topic: &InternalTopic| {
        TopicInfo::default()
            .with_name(wire::topic_name(&topic.name))
            .with_partitions(topic.partitions)
            .with_replication_factor(topic.replication_factor)
            .with_topic_configs(pairs(&topic.configs))
    };
    Subtopology::default()
        .with_subtopology_id(wire::text(&subtopology.id))
        .with_source_topics(subtopology.source_topics.iter().map(wire::topic_name).collect())
        .with_repartition_sink_topics(subtopology.repartition_sinks.iter().map(wire::topic_name).collect())
        .with_state_changelog_topics(subtopology.changelog_topics.iter().map(topic).collect())
        .with_repartition_source_topics(subtopology.repartition_sources.iter().map(topic).collect())
}

fn member(described: &DescribedStreamsMember) -> Member {
    let member = &described.member;
    let endpoint =
        member.endpoint.as_ref().map(|it| Endpoint::default().with_host(wire::text(&it.host)).with_port(it.port));
    Member::default()
        .with_member_id(wire::text(&described.member_id))
        .with_member_epoch(described.member_epoch)
        .with_instance_id(member.instance_id.as_ref().map(wire::text))
        .with_rack_id(member.rack_id.as_ref().map(wire::text))
        .with_client_id(wire::text(&member.client_id))
        .with_client_host(wire::text(&member.client_host))
        .with_topology_epoch(member.topology_epoch)
        .with_process_id(wire::text(&member.process_id))
        .with_user_endpoint(endpoint)
        .with_client_tags(pairs(&member.client_tags))
        .with_task_offsets(offsets(&described.changelog_offsets.offsets))
        .with_task_end_offsets(offsets(&described.changelog_offsets.end_offsets))
        .with_assignment(assignment(&described.assignment))
        .with_target_assignment(assignment(&described.target))
}

fn assignment(tasks: &Tasks) -> Assignment {
    let ids = |(id, partitions)| TaskIds::default().with_subtopology_id(wire::text(id)).with_partitions(partitions);
    let of_role = |role| by_subtopology(tasks, role).into_iter().map(ids).collect();
    Assignment::default().with_active_tasks(of_role(Role::Active)).with_standby_tasks(of_role(Role::Standby))
}

fn offsets(offsets: &TaskOffsets) -> Vec<TaskOffset> {
    Vec::from_iter(offsets.iter().map(|(task, offset)| {
        let of_subtopology = TaskOffset::default().with_subtopology_id(wire::text(&task.subtopology));
        of_subtopology.with_partition(task.partition).with_offset(*offset)
    }))
}

fn pairs(pairs: &[(Arc<str>, Arc<str>)]) -> Vec<KeyValue> {
    pairs
        .iter()
        .map(|(key, value)| KeyValue::default().with_key(wire::text(key)).with_value(wire::text(value)))
        .collect()
}
