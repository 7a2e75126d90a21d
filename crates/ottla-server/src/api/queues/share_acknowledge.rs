//! ShareAcknowledge (key 79): acknowledges records without a fetch (KIP-932). Version 2 adds the renewal of locks (KIP-1222).
//!
//! The request also carries [internal calls](crate::api::internal_calls).

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::queues::{self, FINAL_EPOCH};
use ottla_broker::{Broker, wire};
use ottla_net::timer;
use ottla_protocol::job::AckNote;
use ottla_protocol::messages::share_acknowledge_response::{
    LeaderIdAndEpoch, NodeEndpoint, PartitionData, ShareAcknowledgeTopicResponse,
};
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::{ErrorCode, tags};

use super::member_request::{acknowledgements, by_topic, member_of, partition_id};
use crate::api::access::Access;
use crate::api::common::current_leaders::{CurrentLeaders, is_due};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};
use crate::api::internal_calls::{InternalCall, is_proven};

type Served = Result<Outcome<ShareAcknowledgeResponse>, Failure>;

impl Handler for ShareAcknowledgeRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut ShareAcknowledgeResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.responses.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.map(|partition| &mut partition.error_code).chain([&mut response.error_code])
    }

    fn name_leaders(response: &mut ShareAcknowledgeResponse, _: i16, mut leaders: CurrentLeaders) {
        for topic in &mut response.responses {
            for partition in topic.partitions.iter_mut().filter(|it| is_due(it.error_code)) {
                let (id, epoch) =
                    leaders.find("", topic.topic_id, partition.partition_index).unwrap_or(((-1).into(), -1));
                partition.current_leader = LeaderIdAndEpoch::default().with_leader_id(id.0).with_leader_epoch(epoch);
            }
        }
        let node = |(id, host, port, rack)| {
            NodeEndpoint::default().with_node_id(id).with_host(host).with_port(port).with_rack(rack)
        };
        response.node_endpoints = leaders.into_nodes().map(node).collect();
    }

    fn is_from_broker(broker: &Broker, request: &ShareAcknowledgeRequest) -> bool {
        is_proven(&broker.cluster, &request.unknown_tagged_fields)
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ShareAcknowledgeRequest) -> Outcome<ShareAcknowledgeResponse> {
    if let Some(internal) = InternalCall::find(&request.unknown_tagged_fields) {
        return internal.handle(broker, call, &request.unknown_tagged_fields);
    }
    serve_member(broker, call, &request).unwrap_or_else(|Failure { code, message, .. }| {
        let response = ShareAcknowledgeResponse::default().with_error_code(code.code());
        Outcome::Done(response.with_error_message(message.map(wire::text)))
    })
}

fn serve_member(broker: &Arc<Broker>, call: Call<'_>, request: &ShareAcknowledgeRequest) -> Served {
    let member = member_of(&call.rights, request.group_id.as_ref(), request.member_id.as_ref())?;
    let session = broker.queues.continue_session(member, request.share_session_epoch)?;
    let batches = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let batches = partition.acknowledgement_batches.iter();
            let batches = batches.map(|it| {
                (it.first_offset, it.last_offset, &it.acknowledge_types[..], AckNote::of(&it.unknown_tagged_fields))
            });
            (partition_id(topic.topic_id, partition.partition_index), batches)
        })
    });
    let acks = acknowledgements(batches, request.is_renew_ack);
    let is_strict = request.unknown_tagged_fields.contains_key(&tags::STRICT_ACKNOWLEDGEMENT);
    let lock_ms =
        queues::settings_of(&broker.queues, member.0).lock_duration.as_millis().try_into().unwrap_or(i32::MAX);
    let host = broker.queues.clone();
    let closes = request.share_session_epoch == FINAL_EPOCH;
    let Call { rights, memory, .. } = call;
    Ok(Outcome::begun(async move {
        let mut acknowledged = queues::acknowledge(&host, &rights, &session, acks, is_strict).await;
        drop(memory);
        if closes {
            acknowledged.close(&host, &session);
        }
        let results = acknowledged.confirmed(timer::now() + queues::wait_max(&host)).await;
        let partitions = results.into_iter().map(|(id, result)| {
            let Failure { code, message, .. } = result.err().unwrap_or(ErrorCode::None.into());
            let partition = PartitionData::default().with_partition_index(id.1.0).with_error_code(code.code());
            (id, partition.with_error_message(message.map(wire::text)))
        });
        let topic =
            |(id, partitions)| ShareAcknowledgeTopicResponse::default().with_topic_id(id).with_partitions(partitions);
        ShareAcknowledgeResponse::default()
            .with_acquisition_lock_timeout_ms(lock_ms)
            .with_responses(by_topic(partitions).into_iter().map(topic).collect())
    }))
}
