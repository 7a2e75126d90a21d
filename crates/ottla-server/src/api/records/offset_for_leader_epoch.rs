//! OffsetForLeaderEpoch (key 23): the end offset of a leader epoch (KIP-101). After a change of leaders, consumers use it to check that the
//! records they have read still exist (KIP-320).
//!
//! Versions 2 to 4. 3 adds the replica id of the requester, 4 is flexible. The response has the largest epoch that is at most the requested
//! one. As in Kafka, it is (-1, -1) without an error if the request names no epoch or one that the log does not know.

use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, PartitionIndex};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use ottla_protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use ottla_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for OffsetForLeaderEpochRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: OffsetForLeaderEpochRequest,
) -> Outcome<OffsetForLeaderEpochResponse> {
    let is_node = call.rights.allows(AclOperation::ClusterAction, Resource::CLUSTER);
    let topic = |topic: OffsetForLeaderTopic| {
        let allowed =
            if is_node { Ok(()) } else { call.rights.check(AclOperation::Describe, Resource::topic(&topic.topic)) };
        let partitions = topic.partitions.iter().map(|partition| {
            let end =
                allowed.map_err(Failure::from).and_then(|()| find_epoch_end(broker, topic.topic.as_str(), partition));
            partition_response(partition.partition, end)
        });
        let partitions = partitions.collect();
        OffsetForLeaderTopicResult::default().with_topic(topic.topic).with_partitions(partitions)
    };
    let topics = request.topics.into_iter().map(topic).collect();
    Outcome::Done(OffsetForLeaderEpochResponse::default().with_topics(topics))
}

fn find_epoch_end(
    broker: &Broker,
    topic: &str,
    requested: &OffsetForLeaderPartition,
) -> Result<Option<(LeaderEpoch, Offset)>, Failure> {
    let partition = broker.partitions.get(topic, PartitionIndex(requested.partition))?;
    let current = partition.check_leader_epoch(wire::named_epoch(requested.current_leader_epoch))?;
    match wire::named_epoch(requested.leader_epoch) {
        Some(epoch) => Ok(partition.end_offset_for_epoch(epoch, Some(current))?),
        None => Ok(None),
    }
}

fn partition_response(index: i32, end: Result<Option<(LeaderEpoch, Offset)>, Failure>) -> EpochEndOffset {
    let response = EpochEndOffset::default().with_partition(index);
    match end {
        Ok(Some((epoch, end))) => response.with_leader_epoch(epoch.0).with_end_offset(end.0),
        Ok(None) => response,
        Err(failure) => response.with_error_code(failure.code.code()),
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::ErrorCode;

    use super::*;

    #[test]
    fn an_unknown_epoch_has_no_end_and_no_error() {
        let found = partition_response(4, Ok(Some((LeaderEpoch(2), Offset(10)))));
        assert_eq!((found.partition, found.error_code, found.leader_epoch, found.end_offset), (4, 0, 2, 10));
        let unknown = partition_response(4, Ok(None));
        assert_eq!((unknown.error_code, unknown.leader_epoch, unknown.end_offset), (0, -1, -1));
        let fenced = partition_response(4, Err(ErrorCode::FencedLeaderEpoch.into()));
        assert_eq!((fenced.error_code, fenced.leader_epoch, fenced.end_offset), (74, -1, -1));
    }
}
