//! ShareGroupHeartbeat (key 76): a member of a share group joins, stays, leaves, and learns which partitions to fetch from (KIP-932).
//!
//! Version 1. Version 0 was a preview in Kafka 4.0.

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::queues::check_group;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{ConsumerReply, Partitions, ShareHeartbeat, by_topic};
use ottla_metadata::AclOperation;
use ottla_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use crate::api::access::Access;
use crate::api::common::assigned_groups::check_subscribed;
use crate::api::common::queries::respond;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for ShareGroupHeartbeatRequest {
    const ACCESS: Access<Self> =
        Access::Group(AclOperation::Read, |request| &request.group_id, |_, failure, _| refusal(failure.code.into()));
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut ShareGroupHeartbeatResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: ShareGroupHeartbeatRequest,
) -> Outcome<ShareGroupHeartbeatResponse> {
    let served = check_group(&request.group_id);
    let topics = request.subscribed_topic_names.as_deref();
    if let Err(failure) = served.and_then(|()| check_subscribed(&call.rights, topics)) {
        return Outcome::Done(refusal(failure));
    }
    let beat = ShareHeartbeat {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        member_epoch: request.member_epoch,
        rack_id: request.rack_id.map(|rack_id| rack_id.to_string()),
        client_id: call.client_id.as_deref().unwrap_or_default().to_owned(),
        client_host: wire::client_host(call.connection.peer_address),
        topics: request.subscribed_topic_names.map(|names| names.iter().map(|name| name.to_string()).collect()),
    };
    let query = broker.query_group(&beat.group_id, |shard, now| shard.share_heartbeat(&beat, now));
    respond(query, |reply| reply.map_or_else(refusal, response))
}

fn response(reply: ConsumerReply) -> ShareGroupHeartbeatResponse {
    let topic = |(id, indexes)| TopicPartitions::default().with_topic_id(wire::topic_id(id)).with_partitions(indexes);
    let assignment =
        |it: Partitions| Assignment::default().with_topic_partitions(by_topic(&it).into_iter().map(topic).collect());
    ShareGroupHeartbeatResponse::default()
        .with_member_id(Some(wire::text(reply.member_id)))
        .with_member_epoch(reply.member_epoch)
        .with_heartbeat_interval_ms(i32::try_from(reply.heartbeat_interval.as_millis()).unwrap_or(i32::MAX))
        .with_assignment(reply.assignment.map(assignment))
}

fn refusal(failure: Failure) -> ShareGroupHeartbeatResponse {
    ShareGroupHeartbeatResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
