//! OffsetCommit (key 8): commits a group's offsets. They are on disk on every in-sync replica when the response comes.
//!
//! Versions 2 to 10. 2 to 4 can set a retention time, 6 adds the leader epoch (KIP-320), 7 knows static members (KIP-345), 8 is flexible; 9
//! (KIP-848) returns GROUP_ID_NOT_FOUND for a missing group, for which earlier versions return ILLEGAL_GENERATION; 10 names topics by id.
//!
//! An offset is recorded with the id of the topic that has the name at the time. A topic that is created later under the same name does not
//! inherit it.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Offset, PartitionIndex, TopicPartition};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{CommitOffsets, GroupShard, OffsetToCommit};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_commit_request::OffsetCommitRequestPartition;
use ottla_protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use ottla_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, Uuid};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::common::by_partition::RequestedPartitions;
use crate::api::common::queries::respond;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that knows the members of consumer groups.
const MEMBER_EPOCHS_FROM: i16 = 9;

/// The first version that names topics by id.
const TOPIC_IDS_FROM: i16 = 10;

impl Handler for OffsetCommitRequest {
    const ACCESS: Access<Self> = Access::Group(AclOperation::Read, |request| &request.group_id, refusal);
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut OffsetCommitResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.map(|partition| &mut partition.error_code)
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: OffsetCommitRequest) -> Outcome<OffsetCommitResponse> {
    let image = broker.image();
    let topics = request.topics.iter().map(|topic| {
        let name = match call.version {
            ..TOPIC_IDS_FROM => Ok(topic.name.as_str()),
            _ => wire::name_of_topic(&image, topic.topic_id),
        };
        let allowed = name.and_then(|name| call.rights.check(AclOperation::Read, Resource::topic(name)).map(|()| name));
        let offset = |requested: &OffsetCommitRequestPartition| {
            let index = PartitionIndex(requested.partition_index);
            let partition = allowed.and_then(|name| wire::existing_partition(&image, name, index));
            (index, partition.map(|partition| offset_to_commit(&image, partition, requested)))
        };
        (topic.name.to_string(), topic.partitions.iter().map(offset).collect())
    });
    let (partitions, offsets) = RequestedPartitions::read(topics);
    let topic_ids = topic_ids(&request);
    if offsets.is_empty() {
        return Outcome::Done(response(partitions, topic_ids, Ok(Vec::new())));
    }
    let commit = CommitOffsets {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
        generation_id: request.generation_id_or_member_epoch,
        retention: u64::try_from(request.retention_time_ms).ok().map(Duration::from_millis),
        offsets,
    };
    let apply =
        if call.version < MEMBER_EPOCHS_FROM { GroupShard::commit_classic_offsets } else { GroupShard::commit_offsets };
    let query = broker.query_group(&commit.group_id, |shard, now| apply(shard, &commit, now));
    respond(query, move |reply| response(partitions, topic_ids, reply.map_err(|failure| failure.code)))
}

fn offset_to_commit(
    image: &Image,
    topic_partition: TopicPartition,
    requested: &OffsetCommitRequestPartition,
) -> OffsetToCommit {
    OffsetToCommit {
        topic_id: image.topics.by_name(topic_partition.topic.as_str()).map(|topic| topic.topic_id),
        topic_partition,
        offset: Offset(requested.committed_offset),
        leader_epoch: wire::named_epoch(requested.committed_leader_epoch),
        metadata: requested.committed_metadata.as_ref().map(ToString::to_string).unwrap_or_default(),
    }
}

/// The ids of the request's topics, which are nil where it has names.
fn topic_ids(request: &OffsetCommitRequest) -> Vec<Uuid> {
    request.topics.iter().map(|topic| topic.topic_id).collect()
}

fn response(
    partitions: RequestedPartitions,
    topic_ids: Vec<Uuid>,
    replies: Result<Vec<Result<(), ottla_coordinator::Error>>, ErrorCode>,
) -> OffsetCommitResponse {
    let topics = partitions.codes(replies).zip(topic_ids).map(|((name, partitions), topic_id)| {
        let partition = |(index, code): (PartitionIndex, ErrorCode)| {
            OffsetCommitResponsePartition::default().with_partition_index(index.0).with_error_code(code.code())
        };
        OffsetCommitResponseTopic::default()
            .with_name(wire::topic_name(name))
            .with_topic_id(topic_id)
            .with_partitions(partitions.into_iter().map(partition).collect())
    });
    OffsetCommitResponse::default().with_topics(topics.filter(|topic| !topic.partitions.is_empty()).collect())
}

fn refusal(request: &OffsetCommitRequest, failure: Failure, _: i16) -> OffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| (PartitionIndex(it.partition_index), Ok(())));
        (topic.name.to_string(), partitions.collect())
    });
    response(RequestedPartitions::read(topics).0, topic_ids(request), Err(failure.code))
}
