//! ListPartitionReassignments (key 46): the partitions that are moving to other brokers (KIP-455).
//!
//! Version 0. The response comes from the image that this broker has applied. What does not exist, or does not move, is left out.

use std::sync::Arc;

use ottla_base::{BrokerId, PartitionIndex};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, Partition, Topic};
use ottla_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use ottla_protocol::messages::{self, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for ListPartitionReassignmentsRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Describe, refusal);
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    _: Call<'_>,
    request: ListPartitionReassignmentsRequest,
) -> Outcome<ListPartitionReassignmentsResponse> {
    let image = broker.image();
    let topics: Vec<_> = match &request.topics {
        None => image.topics.iter().filter_map(|topic| moving(topic, topic.indexed_partitions())).collect(),
        Some(topics) => {
            let named = wire::distinct_by(topics, |topic| topic.name.as_str()).into_iter();
            let moving_of = named.filter_map(|named| {
                let topic = image.topics.by_name(&named.name)?;
                let indexes = wire::distinct(named.partition_indexes.iter().copied().map(PartitionIndex));
                moving(topic, indexes.into_iter().filter_map(|index| Some((index, topic.partition(index)?))))
            });
            moving_of.collect()
        }
    };
    Outcome::Done(ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics))
}

/// Those of a topic's `partitions` that are moving; `None` if there are none.
fn moving<'a>(
    topic: &Topic,
    partitions: impl Iterator<Item = (PartitionIndex, &'a Arc<Partition>)>,
) -> Option<OngoingTopicReassignment> {
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| messages::BrokerId(id.0)).collect();
    let moving = partitions
        .filter(|(_, partition)| !partition.adding.is_empty() || !partition.removing.is_empty())
        .map(|(index, partition)| {
            OngoingPartitionReassignment::default()
                .with_partition_index(index.0)
                .with_replicas(ids(&partition.replicas))
                .with_adding_replicas(ids(&partition.adding))
                .with_removing_replicas(ids(&partition.removing))
        });
    let moving: Vec<_> = moving.collect();
    let name = wire::topic_name(&topic.name);
    (!moving.is_empty()).then(|| OngoingTopicReassignment::default().with_name(name).with_partitions(moving))
}

fn refusal(
    request: &ListPartitionReassignmentsRequest,
    failure: Failure,
    _: i16,
) -> ListPartitionReassignmentsResponse {
    let partition = |index: &i32| OngoingPartitionReassignment::default().with_partition_index(*index);
    let topics = request.topics.iter().flatten().map(|topic| {
        OngoingTopicReassignment::default()
            .with_name(topic.name.clone())
            .with_partitions(topic.partition_indexes.iter().map(partition).collect())
    });
    ListPartitionReassignmentsResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
        .with_topics(topics.collect())
}
