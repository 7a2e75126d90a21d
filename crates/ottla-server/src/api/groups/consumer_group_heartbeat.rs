//! ConsumerGroupHeartbeat (key 68): a member of a consumer group joins, stays, leaves, and learns which partitions it may read (KIP-848).
//!
//! Versions 0 and 1. 1 can subscribe by a regular expression, and members choose their own ids (KIP-1082).

use std::cell::OnceCell;
use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicId, Uuid};
use ottla_broker::error::Failure;
use ottla_broker::groups::compile_expression;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{ConsumerHeartbeat, ConsumerReply, Partitions, by_topic};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::consumer_group_heartbeat_request::TopicPartitions as OwnedPartitions;
use ottla_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, StrBytes};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::common::assigned_groups::{check_protocol, check_subscribed};
use crate::api::common::queries::respond;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The longest regular expression, which is the longest that its record has room for.
const EXPRESSION_LEN_MAX: usize = i16::MAX as usize;

impl Handler for ConsumerGroupHeartbeatRequest {
    const ACCESS: Access<Self> =
        Access::Group(AclOperation::Read, |request| &request.group_id, |_, failure, _| refusal(failure.code.into()));
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut ConsumerGroupHeartbeatResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: ConsumerGroupHeartbeatRequest,
) -> Outcome<ConsumerGroupHeartbeatResponse> {
    if let Err(failure) = check_served(broker).and_then(|()| check_subscription(&call, &request)) {
        return Outcome::Done(refusal(failure));
    }
    let beat = heartbeat(&call, request);
    let may_describe = may_describe(broker, &call.rights);
    let query = broker.query_group(&beat.group_id, |shard, now| shard.consumer_heartbeat(&beat, &may_describe, now));
    respond(query, |reply| reply.map_or_else(refusal, response))
}

/// The check of the topics that an expression matches. The result stands until the metadata changes again, so the ACLs must not be older
/// than the topics: they are read at the first call, and not at the request's arrival.
pub(crate) fn may_describe(broker: &Broker, rights: &Rights) -> impl Fn(&str) -> bool {
    let renewed = OnceCell::new();
    move |topic| {
        let renewed = renewed.get_or_init(|| broker.authorization.renew(rights));
        renewed.as_ref().unwrap_or(rights).allows(AclOperation::Describe, Resource::topic(topic))
    }
}

pub(super) fn check_served(broker: &Broker) -> Result<(), Failure> {
    check_protocol(broker, "consumer")
}

fn check_subscription(call: &Call<'_>, request: &ConsumerGroupHeartbeatRequest) -> Result<(), Failure> {
    check_subscribed(&call.rights, request.subscribed_topic_names.as_deref())?;
    match request.subscribed_topic_regex.as_deref().filter(|expression| !expression.is_empty()) {
        Some(expression) if expression.len() > EXPRESSION_LEN_MAX || compile_expression(expression).is_none() => {
            let message = "the regular expression is not in RE2's syntax, or too large";
            Err(Failure::new(ErrorCode::InvalidRegularExpression, message))
        }
        _ => Ok(()),
    }
}

fn heartbeat(call: &Call<'_>, request: ConsumerGroupHeartbeatRequest) -> ConsumerHeartbeat {
    let text = |text: Option<StrBytes>| text.map(|text| text.to_string());
    ConsumerHeartbeat {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        requires_member_id: call.version >= 1,
        member_epoch: request.member_epoch,
        instance_id: text(request.instance_id),
        rack_id: text(request.rack_id),
        client_id: text(call.client_id.clone()).unwrap_or_default(),
        client_host: wire::client_host(call.connection.peer_address),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|timeout_ms| *timeout_ms != -1),
        topics: request.subscribed_topic_names.map(|names| names.iter().map(|name| name.to_string()).collect()),
        expression: text(request.subscribed_topic_regex),
        assignor: text(request.server_assignor),
        owned: request.topic_partitions.map(owned),
    }
}

fn owned(topics: Vec<OwnedPartitions>) -> Partitions {
    let partitions = |topic: OwnedPartitions| {
        let topic_id = TopicId(Uuid(topic.topic_id.into_bytes()));
        topic.partitions.into_iter().map(move |index| (topic_id, PartitionIndex(index)))
    };
    topics.into_iter().flat_map(partitions).collect()
}

fn response(reply: ConsumerReply) -> ConsumerGroupHeartbeatResponse {
    let topic = |(id, indexes)| TopicPartitions::default().with_topic_id(wire::topic_id(id)).with_partitions(indexes);
    let assignment =
        |it: Partitions| Assignment::default().with_topic_partitions(by_topic(&it).into_iter().map(topic).collect());
    ConsumerGroupHeartbeatResponse::default()
        .with_member_id(Some(wire::text(reply.member_id)))
        .with_member_epoch(reply.member_epoch)
        .with_heartbeat_interval_ms(i32::try_from(reply.heartbeat_interval.as_millis()).unwrap_or(i32::MAX))
        .with_assignment(reply.assignment.map(assignment))
}

fn refusal(failure: Failure) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
