//! Reads a StreamsGroupHeartbeat request into the coordinator's types.

use std::sync::Arc;

use ottla_base::{CollectMap as _, TopicName};
use ottla_broker::error::Failure;
use ottla_broker::topics::internal::{CLUSTER_METADATA, is_internal_in};
use ottla_broker::wire;
use ottla_coordinator::{
    CopartitionGroup, Endpoint, InternalTopic, Role, StreamsHeartbeat, Subtopology, Task, TaskOffsets, Tasks, Topology,
};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{StrBytes, StreamsGroupHeartbeatRequest, streams_group_heartbeat_request as sent};
use ottla_security::acl::Resource;

use crate::api::handler::Call;

/// Errors: STREAMS_INVALID_TOPOLOGY and TOPIC_AUTHORIZATION_FAILED for the names of topics; INVALID_REQUEST for the parts of the protocol
/// that Kafka does not support yet either.
pub(super) fn read(
    image: &Image,
    call: &Call<'_>,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<StreamsHeartbeat, Failure> {
    let topology = request.topology.as_ref().map(topology).transpose()?;
    if let Some(topology) = &topology {
        check_topics(image, call, topology)?;
    }

    let endpoint = |sent: &sent::Endpoint| Endpoint { host: text(&sent.host), port: sent.port };
    Ok(StreamsHeartbeat {
        group_id: request.group_id.to_string(),
        member_id: text(&request.member_id),
        member_epoch: request.member_epoch,
        endpoints_epoch: request.endpoint_information_epoch,
        instance_id: request.instance_id.as_ref().map(text),
        rack_id: request.rack_id.as_ref().map(text),
        client_id: call.client_id.as_ref().map(text).unwrap_or_default(),
        client_host: wire::client_host(call.connection.peer_address).into(),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|timeout_ms| *timeout_ms != -1),
        topology: topology.map(Arc::new),
        owned: owned(request)?,
        process_id: request.process_id.as_ref().map(text),
        endpoint: request.user_endpoint.as_ref().map(endpoint),
        client_tags: request.client_tags.as_deref().map(pairs),
        task_offsets: request.task_offsets.as_deref().map(offsets),
        task_end_offsets: request.task_end_offsets.as_deref().map(offsets),
        requests_shutdown: request.shutdown_application,
    })
}

/// The messages are Kafka's.
fn check_topics(image: &Image, call: &Call<'_>, topology: &Topology) -> Result<(), Failure> {
    let names = wire::distinct(topology.topic_names().map(Arc::as_ref));
    let listed = |is_wrong: &dyn Fn(&str) -> bool| {
        let wrong = Vec::from_iter(names.iter().copied().filter(|name| is_wrong(name)));
        (!wrong.is_empty()).then(|| wrong.join(","))
    };

    if let Some(names) = listed(&|name| is_internal_in(image, name) || name == CLUSTER_METADATA) {
        let message = format!("Use of Kafka internal topics {names} in a Kafka Streams topology is prohibited.");
        return Err(Failure::new(ErrorCode::StreamsInvalidTopology, message));
    }
    if let Some(names) = listed(&|name| TopicName::new(name).is_err()) {
        let message = format!("Topic names {names} are not valid topic names.");
        return Err(Failure::new(ErrorCode::StreamsInvalidTopology, message));
    }
    Ok(names.iter().try_for_each(|name| call.rights.check(AclOperation::Describe, Resource::topic(name)))?)
}

fn topology(sent: &sent::Topology) -> Result<Topology, Failure> {
    if sent.subtopologies.iter().any(|subtopology| !subtopology.source_topic_regex.is_empty()) {
        return Err(invalid("Regular expressions for source topics are not supported yet."));
    }
    Ok(Topology { epoch: sent.epoch, subtopologies: sent.subtopologies.iter().map(subtopology).collect() })
}

fn subtopology(sent: &sent::Subtopology) -> Subtopology {
    let topic = |sent: &sent::TopicInfo| InternalTopic {
        name: text(&sent.name),
        partitions: sent.partitions,
        replication_factor: sent.replication_factor,
        configs: pairs(&sent.topic_configs),
    };
    let group = |sent: &sent::CopartitionGroup| CopartitionGroup {
        source_topics: sent.source_topics.clone(),
        repartition_sources: sent.repartition_source_topics.clone(),
    };
    Subtopology {
        id: text(&sent.subtopology_id),
        source_topics: sent.source_topics.iter().map(|name| text(name)).collect(),
        changelog_topics: sent.state_changelog_topics.iter().map(topic).collect(),
        repartition_sinks: sent.repartition_sink_topics.iter().map(|name| text(name)).collect(),
        repartition_sources: sent.repartition_source_topics.iter().map(topic).collect(),
        copartition_groups: sent.copartition_groups.iter().map(group).collect(),
    }
}

fn owned(request: &StreamsGroupHeartbeatRequest) -> Result<Option<Tasks>, Failure> {
    let (active, standby) = match (&request.active_tasks, &request.standby_tasks, request.warmup_tasks.as_deref()) {
        (_, _, Some([_, ..])) => return Err(invalid("WarmupTasks are not supported yet.")),
        (Some(active), Some(standby), Some([])) => (active, standby),
        (None, None, None) => return Ok(None),
        _ => return Err(invalid("If one task-type is non-null, all must be non-null.")),
    };

    let mut tasks = Tasks::new();
    for (role, list) in [(Role::Standby, standby), (Role::Active, active)] {
        for sent in list {
            let subtopology = text(&sent.subtopology_id);
            let task = |partition: &i32| (Task { subtopology: subtopology.clone(), partition: *partition }, role);
            tasks.extend(sent.partitions.iter().map(task));
        }
    }
    Ok(Some(tasks))
}

fn offsets(sent: &[sent::TaskOffset]) -> TaskOffsets {
    sent.iter()
        .map(|it| (Task { subtopology: text(&it.subtopology_id), partition: it.partition }, it.offset))
        .collect_map()
}

fn pairs(sent: &[sent::KeyValue]) -> Vec<(Arc<str>, Arc<str>)> {
    sent.iter().map(|pair| (text(&pair.key), text(&pair.value))).collect()
}

fn text(text: &StrBytes) -> Arc<str> {
    text.as_str().into()
}

fn invalid(message: &str) -> Failure {
    Failure::new(ErrorCode::InvalidRequest, message)
}
