//! DescribeQuorum (key 55): the voters of the metadata quorum, and how far each has its log (KIP-595).
//!
//! Versions 0 to 2. 1 adds times (KIP-836), 2 error messages, directories and addresses (KIP-853). The active controller describes the
//! quorum, whichever broker is asked.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::error::Failure;
use ottla_broker::topics::internal::CLUSTER_METADATA;
use ottla_broker::{Broker, wire};
use ottla_controller::{QuorumDescription, QuorumMember, QuorumRequest, QuorumResponse};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_quorum_response::{Listener, Node, PartitionData, ReplicaState, TopicData};
use ottla_protocol::messages::{self, DescribeQuorumRequest, DescribeQuorumResponse, Uuid};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The time that the response may take. The request names none.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The first version that has directories and addresses.
const DIRECTORIES_FROM: i16 = 2;

impl Handler for DescribeQuorumRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Describe, |_, failure, _| refused(&failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DescribeQuorumRequest) -> Outcome<DescribeQuorumResponse> {
    if !is_of_metadata(&request) {
        return Outcome::Done(unknown_partitions(&request));
    }
    let (version, broker) = (call.version, broker.clone());
    Outcome::later(async move {
        match broker.controller.ask_quorum(QuorumRequest::Describe, TIMEOUT).await {
            Ok(QuorumResponse::Description(quorum)) => response(version, &broker.image(), &quorum),
            Ok(QuorumResponse::Changed(_)) => refused(&ErrorCode::UnknownServerError.into()),
            Err(failure) => refused(&failure),
        }
    })
}

/// Returns true if the request names the only partition of the metadata log, and no other.
fn is_of_metadata(request: &DescribeQuorumRequest) -> bool {
    let [topic] = &*request.topics else { return false };
    topic.topic_name.as_str() == CLUSTER_METADATA && matches!(&*topic.partitions, [only] if only.partition_index == 0)
}

/// The response about partitions that have no quorum. Source: Kafka `DescribeQuorumRequest.getPartitionLevelErrorResponse`.
fn unknown_partitions(request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
    let topics = request.topics.iter().map(|topic| {
        let partition = |partition: &messages::describe_quorum_request::PartitionData| {
            PartitionData::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(ErrorCode::UnknownTopicOrPartition.code())
        };
        TopicData::default()
            .with_topic_name(wire::topic_name(topic.topic_name.as_str()))
            .with_partitions(topic.partitions.iter().map(partition).collect())
    });
    DescribeQuorumResponse::default().with_topics(topics.collect())
}

fn refused(failure: &Failure) -> DescribeQuorumResponse {
    DescribeQuorumResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.as_ref().map(wire::text))
}

fn response(version: i16, image: &Image, quorum: &QuorumDescription) -> DescribeQuorumResponse {
    let members = |members: &[QuorumMember]| members.iter().map(|member| replica(version, member)).collect();
    let partition = PartitionData::default()
        .with_leader_id(messages::BrokerId(quorum.leader_id.0))
        .with_leader_epoch(quorum.leader_epoch.0)
        .with_high_watermark(quorum.high_watermark.0)
        .with_current_voters(members(&quorum.voters))
        .with_observers(members(&quorum.observers));
    let topic =
        TopicData::default().with_topic_name(wire::topic_name(CLUSTER_METADATA)).with_partitions(vec![partition]);
    let response = DescribeQuorumResponse::default().with_topics(vec![topic]);
    // Kafka's tool expects each voter here, also one without addresses.
    let nodes = quorum.voters.iter().chain(&quorum.observers).map(|member| node(image, member));
    if version >= DIRECTORIES_FROM { response.with_nodes(nodes.collect()) } else { response }
}

fn replica(version: i16, member: &QuorumMember) -> ReplicaState {
    let directory_id = if version >= DIRECTORIES_FROM { member.directory_id.0.0 } else { [0; 16] };
    ReplicaState::default()
        .with_replica_id(messages::BrokerId(member.node_id.0))
        .with_replica_directory_id(Uuid::from_bytes(directory_id))
        .with_log_end_offset(member.log_end_offset.map_or(-1, |offset| offset.0))
        .with_last_fetch_timestamp(member.last_fetch.map_or(-1, |time| time.0))
        .with_last_caught_up_timestamp(member.last_caught_up.map_or(-1, |time| time.0))
}

fn node(image: &Image, member: &QuorumMember) -> Node {
    let listeners = image.controllers.get(&member.node_id).map_or(&[][..], |controller| &controller.listeners);
    let listener = |listener: &ottla_metadata::Listener| {
        let (name, host) = (wire::text(&listener.name), wire::text(&listener.host));
        Listener::default().with_name(name).with_host(host).with_port(listener.port)
    };
    // A listener that is bound to IPv4 and IPv6 is registered twice. In the response its name is a key.
    let listeners = wire::distinct_by(listeners, |listener| listener.name.clone());
    Node::default()
        .with_node_id(messages::BrokerId(member.node_id.0))
        .with_listeners(listeners.into_iter().map(listener).collect())
}
