//! OffsetDelete (key 47): deletes a group's offsets of topics that it does not subscribe to any more (KIP-496).
//!
//! Version 0.

use std::sync::Arc;

use ottla_base::PartitionIndex;
use ottla_broker::audit::Attempts;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::DeleteOffsets;
use ottla_metadata::AclOperation;
use ottla_protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use ottla_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use ottla_security::acl::Resource;
use ottla_security::audit::Change;

use crate::api::access::Access;
use crate::api::common::by_partition::RequestedPartitions;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for OffsetDeleteRequest {
    const ACCESS: Access<Self> = Access::Group(
        AclOperation::Delete,
        |request| &request.group_id,
        |_, failure, _| OffsetDeleteResponse::default().with_error_code(failure.code.code()),
    );
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: OffsetDeleteRequest) -> Outcome<OffsetDeleteResponse> {
    let image = broker.image();
    let topics = request.topics.iter().map(|topic| {
        let allowed = call.rights.check(AclOperation::Read, Resource::topic(&topic.name));
        let indexes = topic.partitions.iter().map(|partition| PartitionIndex(partition.partition_index));
        let partitions =
            indexes.map(|index| (index, allowed.and_then(|()| wire::existing_partition(&image, &topic.name, index))));
        (topic.name.to_string(), partitions.collect())
    });
    let (requested, partitions) = RequestedPartitions::read(topics);
    let delete = DeleteOffsets { group_id: request.group_id.to_string(), partitions };

    let mut attempts = Attempts::new(&broker.authorization, call.connection);
    if !delete.partitions.is_empty() {
        let topics = wire::distinct(delete.partitions.iter().map(|partition| partition.topic.to_string()));
        attempts.add((), Change::OffsetsDeleted { group: delete.group_id.clone(), topics });
    }

    let query = broker.query_group(&delete.group_id, |shard, now| shard.delete_offsets(&delete, now));
    let response = move |reply: Result<_, Failure>| match reply {
        Ok(results) => {
            let topics = requested.codes(Ok(results)).map(|(name, partitions)| {
                let partition = |(index, code): (PartitionIndex, ottla_protocol::ErrorCode)| {
                    OffsetDeleteResponsePartition::default().with_partition_index(index.0).with_error_code(code.code())
                };
                OffsetDeleteResponseTopic::default()
                    .with_name(wire::topic_name(name))
                    .with_partitions(partitions.into_iter().map(partition).collect())
            });
            OffsetDeleteResponse::default().with_topics(topics.collect())
        }
        Err(failure) => OffsetDeleteResponse::default().with_error_code(failure.code.code()),
    };
    Outcome::begun(async move {
        let response = response(query.acknowledged().await.map_err(Failure::from).and_then(|reply| Ok(reply?)));
        let codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code);
        let code = codes.min_by_key(|code| *code != 0).unwrap_or(response.error_code);

        attempts.settle(vec![((), code)]).await;
        response
    })
}
