//! AlterPartitionReassignments (key 45): moves partitions to other brokers, and cancels that (KIP-455).
//!
//! Versions 0 and 1. 1 can refuse a change of the number of replicas (KIP-860).

use std::sync::Arc;

use ottla_base::{BrokerId, PartitionIndex};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, AlterPartitionReassignments, Image, Partition, Reassignment};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use ottla_protocol::messages::{AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse};

use crate::api::access::Access;
use crate::api::common::named_partitions::{NamedPartitions, by_topic};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for AlterPartitionReassignmentsRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, refusal);
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: AlterPartitionReassignmentsRequest,
) -> Outcome<AlterPartitionReassignmentsResponse> {
    let may_change_factor = request.allow_replication_factor_change;
    let named = named_partitions(&broker.image(), &request);
    let (broker, timeout, memory) = (broker.clone(), wire::millis(request.timeout_ms), call.memory);
    Outcome::later(async move {
        // The partitions were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let reassignment = |(topic_id, partition, replicas)| Reassignment { topic_id, partition, replicas };
        let partitions: Vec<_> = named.found().map(reassignment).collect();
        let decided = match partitions.is_empty() {
            true => Ok(Vec::new()),
            false => broker.controller.decide(AlterPartitionReassignments { partitions }, timeout).await,
        };
        response(named.outcomes(decided)).with_allow_replication_factor_change(may_change_factor)
    })
}

/// The partitions of a request, each with its new replicas, or with `None` to cancel the reassignment in progress.
fn named_partitions(
    image: &Image,
    request: &AlterPartitionReassignmentsRequest,
) -> NamedPartitions<Option<Vec<BrokerId>>> {
    let partitions = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (&topic.name, p)));
    let named = partitions.map(|(topic, partition)| {
        let index = partition.partition_index;
        let replicas: Option<Vec<_>> =
            partition.replicas.as_ref().map(|replicas| replicas.iter().map(|id| BrokerId(id.0)).collect());
        let current = image.topics.by_name(topic).and_then(|topic| topic.partition(PartitionIndex(index)));
        let checked = match (&replicas, current) {
            (Some(replicas), Some(current)) if !request.allow_replication_factor_change => {
                check_factor(current, replicas.len())
            }
            _ => Ok(()),
        };
        ((topic.as_str(), index), checked.map(|()| replicas))
    });
    NamedPartitions::check(image, named)
}

/// Checks that a partition keeps its number of replicas. During a reassignment that is the number that it ends with. Source: Kafka
/// `ReplicationControlManager.validatePartitionReplicationFactorUnchanged`.
fn check_factor(partition: &Partition, requested: usize) -> Result<(), Failure> {
    let current = partition.replicas.len() - partition.removing.len();
    if requested == current {
        return Ok(());
    }
    let message = format!("The replication factor is changed from {current} to {requested}");
    Err(Failure::new(ErrorCode::InvalidReplicationFactor, message))
}

fn response(outcomes: Vec<((String, i32), Result<(), Failure>)>) -> AlterPartitionReassignmentsResponse {
    let partition = |(index, result): (i32, Result<(), Failure>)| {
        let partition = ReassignablePartitionResponse::default().with_partition_index(index).with_error_message(None);
        match result {
            Ok(()) => partition,
            Err(Failure { code, message, .. }) => {
                partition.with_error_code(code.code()).with_error_message(message.map(wire::text))
            }
        }
    };
    let topics = by_topic(outcomes).into_iter().map(|(topic, partitions)| {
        ReassignableTopicResponse::default()
            .with_name(wire::topic_name(topic))
            .with_partitions(partitions.into_iter().map(partition).collect())
    });
    AlterPartitionReassignmentsResponse::default().with_error_message(None).with_responses(topics.collect())
}

fn refusal(
    request: &AlterPartitionReassignmentsRequest,
    failure: Failure,
    _: i16,
) -> AlterPartitionReassignmentsResponse {
    let (code, message) = (failure.code.code(), failure.message.map(wire::text));
    let refused = ReassignablePartitionResponse::default().with_error_code(code).with_error_message(message.clone());
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| refused.clone().with_partition_index(it.partition_index));
        ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
    });
    AlterPartitionReassignmentsResponse::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_responses(topics.collect())
}
