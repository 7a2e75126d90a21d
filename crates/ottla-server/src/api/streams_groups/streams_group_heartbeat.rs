//! StreamsGroupHeartbeat (key 88): a thread of a Kafka Streams application joins, stays, leaves, and learns its tasks (KIP-1071).
//!
//! Versions 0 and 1. 1 has a wider recovery lag, and can ask for a description of the topology, which only a plug-in of Kafka's does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{Endpoints, Error, Role, StatusCode, StreamsReply, StreamsStatus, Tasks, by_subtopology};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::streams_group_heartbeat_response::{
    Endpoint, EndpointToPartitions, Status, TaskIds, TopicPartition,
};
use ottla_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::{internal_topics, request};
use crate::api::access::Access;
use crate::api::common::assigned_groups::check_protocol;
use crate::api::common::mutations::Mutations;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The time between a member's reports of its changelog offsets, which is Kafka's.
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;

/// The lag at which a warm-up task would count as caught up, which is Kafka's.
const ACCEPTABLE_RECOVERY_LAG: i64 = 10_000;

impl Handler for StreamsGroupHeartbeatRequest {
    const ACCESS: Access<Self> =
        Access::Group(AclOperation::Read, |request| &request.group_id, |_, failure, _| rejection(failure.code.into()));
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut StreamsGroupHeartbeatResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: StreamsGroupHeartbeatRequest,
) -> Outcome<StreamsGroupHeartbeatResponse> {
    let beat = match check_served(broker).and_then(|()| request::read(&broker.image(), &call, &request)) {
        Ok(beat) => beat,
        Err(failure) => return Outcome::Done(rejection(failure)),
    };
    let query = broker.query_group(&beat.group_id, |shard, now| shard.streams_heartbeat(&beat, now));

    let mutations = Mutations::new(&broker.quotas, &call, 0);
    let (broker, rights, group_id, member_id) = (broker.clone(), call.rights, beat.group_id, beat.member_id);
    Outcome::begun(async move {
        let mut reply = match query.acknowledged().await {
            Ok(Ok(reply)) => reply,
            Ok(Err(Error::OtherGroupType)) => return rejection(other_type(&group_id)),
            Ok(Err(error)) => return rejection(error.into()),
            Err(code) => return rejection(code.into()),
        };
        if !reply.missing_topics.is_empty()
            && let Err(reason) = internal_topics::create(&broker, &rights, mutations, &reply.missing_topics).await
        {
            add_creation_failure(&broker, &group_id, &mut reply, &reason);
        }
        response(reply).with_member_id(wire::text(member_id))
    })
}

pub(super) fn check_served(broker: &Broker) -> Result<(), Failure> {
    check_protocol(broker, "streams")
}

fn other_type(group_id: &str) -> Failure {
    let remedy = "To switch from the classic protocol, stop all instances and wait until the group is Empty";
    Failure::new(ErrorCode::GroupIdNotFound, format!("Group {group_id} is not a streams group. {remedy}."))
}

/// Tells the member why its topics are still missing. Its next heartbeat tries again, so that comes no sooner than usual.
fn add_creation_failure(broker: &Broker, group_id: &str, reply: &mut StreamsReply, reason: &str) {
    let statuses = reply.statuses.iter_mut().filter(|status| status.code == StatusCode::MissingInternalTopics);
    statuses.for_each(|status| status.detail.push_str(reason));

    let image = broker.image();
    let configs = image.group_configs.get(group_id).map(Arc::as_ref);
    reply.heartbeat_interval = broker.settings().streams_groups.of_group(configs).heartbeat_interval;
}

fn response(reply: StreamsReply) -> StreamsGroupHeartbeatResponse {
    let status =
        |it: StreamsStatus| Status::default().with_status_code(it.code as i8).with_status_detail(wire::text(it.detail));
    let response = StreamsGroupHeartbeatResponse::default()
        .with_member_epoch(reply.member_epoch)
        .with_status(Some(reply.statuses.into_iter().map(status).collect()));
    if reply.member_epoch < 0 {
        return response;
    }

    response
        .with_heartbeat_interval_ms(i32::try_from(reply.heartbeat_interval.as_millis()).unwrap_or(i32::MAX))
        .with_task_offset_interval_ms(TASK_OFFSET_INTERVAL_MS)
        .with_acceptable_recovery_lag(ACCEPTABLE_RECOVERY_LAG)
        .with_active_tasks(reply.tasks.as_ref().map(|tasks| task_ids(tasks, Role::Active)))
        .with_standby_tasks(reply.tasks.as_ref().map(|tasks| task_ids(tasks, Role::Standby)))
        .with_warmup_tasks(reply.tasks.as_ref().map(|_| Vec::new()))
        .with_endpoint_information_epoch(reply.endpoints_epoch)
        .with_partitions_by_user_endpoint(reply.endpoints.as_deref().map(endpoints))
}

fn task_ids(tasks: &Tasks, role: Role) -> Vec<TaskIds> {
    let ids = |(id, partitions)| TaskIds::default().with_subtopology_id(wire::text(id)).with_partitions(partitions);
    by_subtopology(tasks, role).into_iter().map(ids).collect()
}

fn endpoints(endpoints: &Endpoints) -> Vec<EndpointToPartitions> {
    let topics = |topics: &BTreeMap<Arc<str>, BTreeSet<i32>>| {
        Vec::from_iter(topics.iter().map(|(name, partitions)| {
            TopicPartition::default()
                .with_topic(wire::topic_name(name))
                .with_partitions(partitions.iter().copied().collect())
        }))
    };
    Vec::from_iter(endpoints.entries.iter().map(|(endpoint, partitions)| {
        EndpointToPartitions::default()
            .with_user_endpoint(Endpoint::default().with_host(wire::text(&endpoint.host)).with_port(endpoint.port))
            .with_active_partitions(topics(&partitions.active))
            .with_standby_partitions(topics(&partitions.standby))
    }))
}

fn rejection(failure: Failure) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
