//! DescribeProducers (key 61): the idempotent producers that a replica knows, leader or follower (KIP-664).
//!
//! Version 0. A partition that is named twice is answered once. Source: Kafka `KafkaApis.handleDescribeProducersRequest`.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{CollectMap as _, PartitionIndex, TopicName};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use ottla_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};
use ottla_protocol::{ErrorCode, tags};
use ottla_security::acl::Resource;
use ottla_storage::ActiveProducer;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for DescribeProducersRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: DescribeProducersRequest,
) -> Outcome<DescribeProducersResponse> {
    let mut seen = BTreeSet::new();
    let topics = request.topics.iter().map(|topic| {
        let name = topic.name.as_str();
        let allowed = call.rights.check(AclOperation::Read, Resource::topic(name));
        let indexes = topic.partition_indexes.iter().copied().filter(|index| seen.insert((name, *index)));
        let partitions = indexes.map(|index| partition_response(index, describe(broker, name, index, allowed)));
        TopicResponse::default().with_name(wire::topic_name(name)).with_partitions(partitions.collect())
    });
    Outcome::Done(DescribeProducersResponse::default().with_topics(topics.collect()))
}

fn describe(
    broker: &Broker,
    topic: &str,
    index: i32,
    allowed: Result<(), ErrorCode>,
) -> Result<PartitionResponse, Failure> {
    // Kafka's message quotes the name. With one for each partition, a short request could cause a huge response.
    TopicName::new(topic).map_err(|_| ErrorCode::InvalidTopic)?;
    allowed?;
    let partition = broker.partitions.get(topic, PartitionIndex(index))?;
    let mark = partition.is_mirrored().then(|| (tags::MIRRORED_PRODUCERS, Bytes::new()));
    let producers = partition.active_producers()?.iter().map(producer_state).collect();
    Ok(PartitionResponse::default().with_active_producers(producers).with_unknown_tagged_fields(mark.collect_map()))
}

fn partition_response(index: i32, described: Result<PartitionResponse, Failure>) -> PartitionResponse {
    let rejection = |failure: Failure| PartitionResponse::default().with_error_code(failure.code.code());
    described.unwrap_or_else(rejection).with_partition_index(index)
}

fn producer_state(producer: &ActiveProducer) -> ProducerState {
    ProducerState::default()
        .with_producer_id(producer.producer_id.0.into())
        .with_producer_epoch(producer.producer_epoch.0.into())
        .with_last_sequence(producer.last_sequence)
        .with_last_timestamp(producer.last_timestamp.0)
        .with_coordinator_epoch(producer.coordinator_epoch)
        .with_current_txn_start_offset(producer.transaction.map_or(-1, |offset| offset.0))
}
