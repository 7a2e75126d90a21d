//! DescribeShareGroupOffsets (key 90): the start offsets of share groups, which the partitions' leaders know (KIP-932).
//!
//! Versions 0 and 1. 1 adds the lag (KIP-1226). As in Kafka, a group, a topic or a partition that does not exist is no error, but has no
//! offset. Repeated groups, topics and partitions are described once.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use ottla_base::{PartitionIndex, TopicId};
use ottla_broker::error::Failure;
use ottla_broker::groups::command_leaders;
use ottla_broker::queues::check_group;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as RequestedGroup;
use ottla_protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as Group, DescribeShareGroupOffsetsResponsePartition as Partition,
    DescribeShareGroupOffsetsResponseTopic as Topic,
};
use ottla_protocol::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use ottla_protocol::queue::{QueueAction, QueueCommand, QueueReply};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The longest time that a group waits for a partition that has no leader, or whose queues are loading.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The most groups of a request whose leaders are asked at a time.
const GROUPS_AT_ONCE: usize = 16;

impl Handler for DescribeShareGroupOffsetsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: DescribeShareGroupOffsetsRequest,
) -> Outcome<DescribeShareGroupOffsetsResponse> {
    let (broker, Call { rights, memory, .. }) = (broker.clone(), call);
    Outcome::LaterAlone(Box::pin(async move {
        let requested = wire::distinct_by(request.groups, |group| group.group_id.clone());
        let groups = stream::iter(requested).map(|group| describe(&broker, &rights, group));
        let groups = groups.buffered(GROUPS_AT_ONCE).collect().await;
        drop(memory);
        DescribeShareGroupOffsetsResponse::default().with_groups(groups)
    }))
}

async fn describe(broker: &Arc<Broker>, rights: &Rights, requested: RequestedGroup) -> Group {
    let group = Group::default().with_group_id(requested.group_id.clone());
    match topics(broker, rights, &requested).await {
        Ok(mut topics) => {
            ask_leaders(broker, &requested.group_id, &mut topics).await;
            group.with_topics(topics)
        }
        Err(failure) => group.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text)),
    }
}

/// The topics of the response, without offsets.
async fn topics(broker: &Broker, rights: &Rights, requested: &RequestedGroup) -> Result<Vec<Topic>, Failure> {
    let group_id = requested.group_id.as_str();
    check_group(group_id)?;
    rights.check(AclOperation::Describe, Resource::group(group_id))?;
    let Some(named) = &requested.topics else {
        let known = broker.query_group(group_id, |shard, _| shard.queue_topics(group_id)).acknowledged().await?;
        return Ok(visible_topics(&broker.image(), rights, &known.unwrap_or_default()));
    };
    let image = broker.image();
    let topics = wire::distinct_by(named, |topic| topic.topic_name.clone()).into_iter().map(|named| {
        let partitions = wire::distinct(named.partitions.iter().copied()).into_iter().map(without_offset);
        let topic = Topic::default().with_topic_name(named.topic_name.clone());
        if let Err(code) = rights.check(AclOperation::Describe, Resource::topic(&named.topic_name)) {
            return topic.with_partitions(partitions.map(|it| failed(it, Failure::unauthorized(code))).collect());
        }
        let topic_id = image.topics.by_name(&named.topic_name).map(|topic| wire::topic_id(topic.topic_id));
        topic.with_topic_id(topic_id.unwrap_or_default()).with_partitions(partitions.collect())
    });
    Ok(topics.collect())
}

/// Those of `topic_ids` that exist and that the client may describe, by name and with all their partitions.
fn visible_topics(image: &Image, rights: &Rights, topic_ids: &[TopicId]) -> Vec<Topic> {
    let mut topics = Vec::from_iter(topic_ids.iter().filter_map(|topic_id| image.topics.by_id(*topic_id)));
    topics.retain(|topic| rights.allows(AclOperation::Describe, Resource::topic(topic.name.as_str())));
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    let described = topics.into_iter().map(|topic| {
        Topic::default()
            .with_topic_name(wire::topic_name(&topic.name))
            .with_topic_id(wire::topic_id(topic.topic_id))
            .with_partitions(topic.indexed_partitions().map(|(index, _)| without_offset(index.0)).collect())
    });
    described.collect()
}

/// Fills in the offsets of the partitions that exist. A topic that the client may not describe has no id.
async fn ask_leaders(broker: &Arc<Broker>, group_id: &str, topics: &mut [Topic]) {
    let (image, mut commands, mut asked) = (broker.image(), Vec::new(), Vec::new());
    for topic in topics {
        let Some(topic_id) = wire::named_topic_id(topic.topic_id) else { continue };
        for described in &mut topic.partitions {
            let partition = PartitionIndex(described.partition_index);
            if image.partition(topic_id, partition).is_some() {
                commands.push(QueueCommand {
                    group_id: group_id.to_owned(),
                    topic_id,
                    partition,
                    action: QueueAction::Describe,
                });
                asked.push(described);
            }
        }
    }
    for (described, result) in asked.into_iter().zip(command_leaders(&broker.queues, commands, WAIT_MAX, || true).await)
    {
        match result {
            Ok(QueueReply::Status(status)) => {
                let lag = status.waiting + status.active + status.retrying + status.dying;
                *described = std::mem::take(described)
                    .with_start_offset(status.start_offset.0)
                    .with_leader_epoch(status.leader_epoch)
                    .with_lag(i64::try_from(lag).unwrap_or(i64::MAX));
            }
            Ok(_) => {}
            Err(code) => described.error_code = code,
        }
    }
}

fn without_offset(index: i32) -> Partition {
    Partition::default().with_partition_index(index).with_start_offset(-1)
}

fn failed(partition: Partition, failure: Failure) -> Partition {
    partition.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text))
}
