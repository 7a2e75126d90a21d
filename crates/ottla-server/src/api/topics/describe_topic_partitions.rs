//! DescribeTopicPartitions (key 75): topics and their partitions, page by page (KIP-966).
//!
//! Version 0. Topics are sorted by name. A response has a limited number of partitions, and then names the one that the next request begins
//! with. Source: Kafka `DescribeTopicPartitionsRequestHandler`, `KRaftMetadataCache.describeTopicResponse`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ottla_base::{BrokerId, CollectMap as _, TopicName};
use ottla_broker::topics::internal::{is_internal, is_internal_in};
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, Image, Topic};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_topic_partitions_request::TopicRequest;
use ottla_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use ottla_protocol::messages::{self, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::common::client_view::ClientView;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The version of Metadata whose descriptions of partitions this response has.
const METADATA_VERSION: i16 = 13;

impl Handler for DescribeTopicPartitionsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: DescribeTopicPartitionsRequest,
) -> Outcome<DescribeTopicPartitionsResponse> {
    let image = broker.image();
    let Some(mut topics) = requested_topics(&image, &request) else {
        return Outcome::Done(invalid_request(&request));
    };
    let view = ClientView::new(broker, &call, METADATA_VERSION);
    let limit = usize::try_from(request.response_partition_limit).unwrap_or(0);
    let limit = limit.min(broker.settings().network.max_request_partition_size_limit).max(1);
    let refused = take_refused(&call.rights, &mut topics, request.topics.is_empty());
    let mut response = page(&view, &image, topics, limit);
    for topic in &mut response.topics {
        let name = topic.name.as_ref().map_or("", |name| name.as_str());
        topic.topic_authorized_operations = call.rights.operations(Resource::topic(name));
    }
    response.topics.extend(refused);
    Outcome::Done(response)
}

/// Removes the topics that the client may not describe, and returns their errors. A listing of all topics has none.
fn take_refused(
    rights: &Rights,
    topics: &mut BTreeMap<&str, usize>,
    is_listing: bool,
) -> Vec<DescribeTopicPartitionsResponseTopic> {
    if is_listing {
        topics.retain(|name, _| rights.allows(AclOperation::Describe, Resource::topic(name)));
        return Vec::new();
    }
    let refused = topics.extract_if(.., |name, _| rights.check(AclOperation::Describe, Resource::topic(name)).is_err());
    let code = ErrorCode::TopicAuthorizationFailed.code();
    refused.map(|(name, _)| named(name).with_is_internal(false).with_error_code(code)).collect()
}

/// The topics to describe, by name, each with its first partition to describe. `None` if the cursor is invalid: its partition is negative,
/// or the request names topics, and not that of the cursor.
fn requested_topics<'a>(
    image: &'a Image,
    request: &'a DescribeTopicPartitionsRequest,
) -> Option<BTreeMap<&'a str, usize>> {
    let mut topics: BTreeMap<&str, usize> = match &*request.topics {
        [] => image.topics.iter().map(|topic| (topic.name.as_str(), 0)).collect_map(),
        topics => topics.iter().map(|topic| (topic.name.as_str(), 0)).collect_map(),
    };
    if let Some(cursor) = &request.cursor {
        let partition = usize::try_from(cursor.partition_index).ok()?;
        topics = topics.split_off(cursor.topic_name.as_str());
        match topics.get_mut(cursor.topic_name.as_str()) {
            Some(first) => *first = partition,
            None if request.topics.is_empty() => {}
            None => return None,
        }
    }
    Some(topics)
}

/// A response with `limit` partitions at the most.
fn page(
    view: &ClientView,
    image: &Image,
    topics: BTreeMap<&str, usize>,
    limit: usize,
) -> DescribeTopicPartitionsResponse {
    let (mut described, mut room) = (Vec::new(), limit);
    for (name, first) in topics {
        if room == 0 {
            return response(described).with_next_cursor(Some(cursor(name, 0)));
        }
        let Some(topic) = image.topics.by_name(name) else {
            described.push(missing_topic(name));
            continue;
        };
        let end = topic.partitions.len().min(first.saturating_add(room));
        let partitions = partitions(view, image, topic, first.min(end)..end);
        room -= partitions.len();
        let topic_id = wire::topic_id(topic.topic_id);
        let named = named(name).with_is_internal(is_internal_in(image, name));
        described.push(named.with_topic_id(topic_id).with_partitions(partitions));
        if end < topic.partitions.len() {
            return response(described).with_next_cursor(Some(cursor(name, end)));
        }
    }
    response(described)
}

fn partitions(
    view: &ClientView,
    image: &Image,
    topic: &Topic,
    range: Range<usize>,
) -> Vec<DescribeTopicPartitionsResponsePartition> {
    let ids = |ids: &[BrokerId]| Some(ids.iter().map(|id| messages::BrokerId(id.0)).collect());
    let eligible = topic.partitions[range.clone()].iter();
    let described = view.partitions(image, topic, range).into_iter().zip(eligible).map(|(seen, partition)| {
        // Unlike in Metadata, a missing leader is no error.
        DescribeTopicPartitionsResponsePartition::default()
            .with_partition_index(seen.partition_index)
            .with_leader_id(seen.leader_id)
            .with_leader_epoch(seen.leader_epoch)
            .with_replica_nodes(seen.replica_nodes)
            .with_isr_nodes(seen.isr_nodes)
            .with_eligible_leader_replicas(ids(&partition.elr))
            .with_last_known_elr(ids(&partition.last_known_elr))
            .with_offline_replicas(seen.offline_replicas)
    });
    described.collect()
}

fn response(topics: Vec<DescribeTopicPartitionsResponseTopic>) -> DescribeTopicPartitionsResponse {
    DescribeTopicPartitionsResponse::default().with_topics(topics).with_next_cursor(None)
}

fn cursor(topic: &str, partition: usize) -> Cursor {
    let partition = i32::try_from(partition).expect("partitions are numbered with 32 bits");
    Cursor::default().with_topic_name(wire::topic_name(topic)).with_partition_index(partition)
}

fn named(name: &str) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic::default()
        .with_name(Some(wire::topic_name(name)))
        .with_is_internal(is_internal(name))
}

fn missing_topic(name: &str) -> DescribeTopicPartitionsResponseTopic {
    let error = match TopicName::new(name) {
        Ok(_) => ErrorCode::UnknownTopicOrPartition,
        Err(_) => ErrorCode::InvalidTopic,
    };
    named(name).with_error_code(error.code())
}

/// The response to an invalid request: INVALID_REQUEST for each topic. Source: Kafka `DescribeTopicPartitionsRequest.getErrorResponse`.
fn invalid_request(request: &DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let error = ErrorCode::InvalidRequest.code();
    let topic = |topic: &TopicRequest| {
        DescribeTopicPartitionsResponseTopic::default()
            .with_error_code(error)
            .with_name(Some(wire::topic_name(topic.name.as_str())))
    };
    response(request.topics.iter().map(topic).collect())
}
