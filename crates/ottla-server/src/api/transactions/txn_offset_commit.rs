//! TxnOffsetCommit (key 28): commits a group's offsets as part of a transaction. They count once the transaction commits (KIP-98).
//!
//! Versions 0 to 6. 2 adds the leader epoch (KIP-320); 3 is flexible and names the member, so that one that has lost its partitions is
//! fenced (KIP-447); 4 knows TRANSACTION_ABORTABLE. With 5 the broker adds the group's partition of `__consumer_offsets` to the
//! transaction; with earlier ones it verifies that the producer has done so with AddOffsetsToTxn (KIP-890). 6 names topics by id, and knows
//! GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319).

use std::sync::Arc;

use ottla_base::{Offset, PartitionIndex, ProducerEpoch, ProducerId};
use ottla_broker::coordinators::Query;
use ottla_broker::transactions::{Generation, Writer, verify_partition};
use ottla_broker::{Broker, wire};
use ottla_coordinator::{CommitOffsets, ItemResults, OffsetToCommit, Producer};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::txn_offset_commit_request::TxnOffsetCommitRequestPartition;
use ottla_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use ottla_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse, Uuid};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::common::by_partition::RequestedPartitions;
use crate::api::common::queries::respond;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that names topics by id.
const TOPIC_IDS_FROM: i16 = 6;

impl Handler for TxnOffsetCommitRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut TxnOffsetCommitResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.map(|partition| &mut partition.error_code)
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: TxnOffsetCommitRequest) -> Outcome<TxnOffsetCommitResponse> {
    let (partitions, offsets) = read(&broker.image(), &call, &request);
    let topic_ids = Vec::from_iter(request.topics.iter().map(|topic| topic.topic_id));
    if offsets.is_empty() {
        return Outcome::Done(response(partitions, topic_ids, Ok(Vec::new())));
    }
    let shard = match broker.coordinators.groups.of_key(&broker.cluster, &request.group_id) {
        Ok(shard) => shard,
        Err(code) => return Outcome::Done(response(partitions, topic_ids, Err(code))),
    };
    let producer = Producer { id: ProducerId(request.producer_id.0), epoch: ProducerEpoch(request.producer_epoch) };
    let commit = CommitOffsets {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
        generation_id: request.generation_id_or_member_epoch,
        retention: None,
        offsets,
    };
    let finish = |query: Query<ItemResults>| {
        respond(query, move |reply| response(partitions, topic_ids, reply.map_err(|failure| failure.code)))
    };
    let partition = shard.leadership().partition.clone();
    if partition.is_in_transaction(producer.id, producer.epoch) {
        return finish(shard.commit_in_transaction(&commit, producer, None));
    }
    let writer = Writer {
        transactional_id: request.transactional_id.to_string(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        generation: generation(call.version),
    };
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::Unfinished(Box::pin(async move {
        let enlisted = verify_partition(&broker.transactions, &writer, &[partition])
            .await
            .pop()
            .expect("there is a result for the partition");
        let query = match enlisted {
            Ok(guard) => shard.commit_in_transaction(&commit, producer, Some(&guard)),
            Err(failure) => Query::rejected(failure.code),
        };
        drop(memory);
        finish(query)
    }))
}

fn generation(version: i16) -> Generation {
    match version {
        ..=3 => Generation::Explicit,
        4 => Generation::Abortable,
        5.. => Generation::Implicit,
    }
}

/// The partitions of the request, and the offsets of those that exist and that the client may commit.
fn read(
    image: &Image,
    call: &Call<'_>,
    request: &TxnOffsetCommitRequest,
) -> (RequestedPartitions, Vec<OffsetToCommit>) {
    let rights = &call.rights;
    let allowed = rights
        .check(AclOperation::Write, Resource::transactional_id(&request.transactional_id))
        .and_then(|()| rights.check(AclOperation::Read, Resource::group(&request.group_id)));
    RequestedPartitions::read(request.topics.iter().map(|topic| {
        let name = allowed.and_then(|()| match call.version {
            ..TOPIC_IDS_FROM => Ok(topic.name.as_str()),
            _ => wire::name_of_topic(image, topic.topic_id),
        });
        let name = name.and_then(|name| rights.check(AclOperation::Read, Resource::topic(name)).map(|()| name));
        let topic_id = name.ok().and_then(|name| image.topics.by_name(name)).map(|topic| topic.topic_id);
        let offset = |requested: &TxnOffsetCommitRequestPartition| {
            let index = PartitionIndex(requested.partition_index);
            let partition = name.and_then(|name| wire::existing_partition(image, name, index));
            let offset = partition.map(|topic_partition| OffsetToCommit {
                topic_partition,
                topic_id,
                offset: Offset(requested.committed_offset),
                leader_epoch: wire::named_epoch(requested.committed_leader_epoch),
                metadata: requested.committed_metadata.as_ref().map(ToString::to_string).unwrap_or_default(),
            });
            (index, offset)
        };
        (topic.name.to_string(), topic.partitions.iter().map(offset).collect())
    }))
}

fn response(
    partitions: RequestedPartitions,
    topic_ids: Vec<Uuid>,
    replies: Result<Vec<Result<(), ottla_coordinator::Error>>, ErrorCode>,
) -> TxnOffsetCommitResponse {
    let topics = partitions.codes(replies).zip(topic_ids).map(|((name, partitions), topic_id)| {
        let partition = |(index, code): (PartitionIndex, ErrorCode)| {
            TxnOffsetCommitResponsePartition::default().with_partition_index(index.0).with_error_code(code.code())
        };
        TxnOffsetCommitResponseTopic::default()
            .with_name(wire::topic_name(name))
            .with_topic_id(topic_id)
            .with_partitions(partitions.into_iter().map(partition).collect())
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}
