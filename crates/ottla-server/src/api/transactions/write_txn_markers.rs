//! WriteTxnMarkers (key 27): appends the markers that end transactions. Coordinators send it, and so do operators who abort a transaction
//! that no coordinator knows (KIP-664).
//!
//! Versions 1 and 2. 2 names the version of each transaction, by which a late marker is recognised (KIP-1228).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{PartitionIndex, ProducerEpoch, ProducerId};
use ottla_broker::partitions::acknowledged;
use ottla_broker::transactions::{Stamp, markers};
use ottla_broker::{Broker, wire};
use ottla_metadata::AclOperation;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use ottla_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use ottla_records::{EndTxnMarker, TransactionResult};
use ottla_replica::{AppendResult, Marker, MarkerTerms, Partition};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The time that the markers of a request have to reach all in-sync replicas.
const ACKNOWLEDGEMENT_MAX: Duration = Duration::from_secs(5);

impl Handler for WriteTxnMarkersRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn is_from_broker(broker: &Broker, request: &WriteTxnMarkersRequest) -> bool {
        let first = request.markers.first().and_then(|marker| marker.topics.first());
        first.is_some_and(|topic| Stamp::of(&broker.cluster, &topic.unknown_tagged_fields).is_some())
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: WriteTxnMarkersRequest) -> Outcome<WriteTxnMarkersResponse> {
    if !call.rights.allows(AclOperation::Alter, Resource::CLUSTER)
        && let Err(code) = call.rights.check(AclOperation::ClusterAction, Resource::CLUSTER)
    {
        return Outcome::Done(response(&request, std::iter::repeat(code)));
    }
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::LaterAlone(Box::pin(async move {
        let _memory = memory;
        let mut appended = Vec::new();
        for marker in &request.markers {
            for topic in &marker.topics {
                let stamp = Stamp::of(&broker.cluster, &topic.unknown_tagged_fields);
                for index in &topic.partition_indexes {
                    appended.push(append(&broker, marker, topic, PartitionIndex(*index), stamp).await);
                    tokio::task::consume_budget().await;
                }
            }
        }
        response(&request, join_all(appended.into_iter().map(code_when_acknowledged)).await.into_iter())
    }))
}

/// Has no deadline: a marker that was appended after the response would be as late as one that the network has held up.
async fn append(
    broker: &Broker,
    marker: &WritableTxnMarker,
    topic: &WritableTxnMarkerTopic,
    index: PartitionIndex,
    stamp: Option<Stamp>,
) -> Result<(Arc<Partition>, AppendResult), ErrorCode> {
    let partition = broker.partitions.get(&topic.name, index).map_err(|failure| failure.code)?;
    if stamp.is_some_and(|stamp| stamp.topic_id != partition.topic_id()) {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    if !(0..EndTxnMarker::PRODUCER_RESET.0).contains(&marker.producer_id.0) || marker.producer_epoch < 0 {
        return Err(ErrorCode::InvalidRequest);
    }
    let marker = Marker {
        producer_id: ProducerId(marker.producer_id.0),
        producer_epoch: ProducerEpoch(marker.producer_epoch),
        result: if marker.transaction_result { TransactionResult::Commit } else { TransactionResult::Abort },
        coordinator_epoch: marker.coordinator_epoch,
        has_raised_epoch: marker.transaction_version >= 2,
    };
    let terms = MarkerTerms { leader_epoch: stamp.map(|it| it.leader_epoch), sender: stamp.map(|it| it.sender) };
    let appended = markers::write(&broker.transactions, &partition, marker, terms).await?;
    Ok((partition, appended))
}

async fn code_when_acknowledged(appended: Result<(Arc<Partition>, AppendResult), ErrorCode>) -> ErrorCode {
    let (partition, appended) = match appended {
        Ok(appended) => appended,
        Err(code) => return code,
    };
    match timer::timeout(ACKNOWLEDGEMENT_MAX, acknowledged(&partition, &appended)).await {
        Ok(Ok(())) => ErrorCode::None,
        Ok(Err(failure)) => failure.code,
        Err(_) => ErrorCode::RequestTimedOut,
    }
}

/// The response that has `codes` for the partitions, in the order of the request.
fn response(request: &WriteTxnMarkersRequest, mut codes: impl Iterator<Item = ErrorCode>) -> WriteTxnMarkersResponse {
    let mut topic = |topic: &WritableTxnMarkerTopic| {
        let partitions = topic.partition_indexes.iter().zip(&mut codes).map(|(index, code)| {
            WritableTxnMarkerPartitionResult::default().with_partition_index(*index).with_error_code(code.code())
        });
        let name = wire::topic_name(topic.name.as_str());
        WritableTxnMarkerTopicResult::default().with_name(name).with_partitions(partitions.collect())
    };
    let markers = request.markers.iter().map(|marker| {
        let topics = marker.topics.iter().map(&mut topic).collect();
        WritableTxnMarkerResult::default().with_producer_id(marker.producer_id).with_topics(topics)
    });
    WriteTxnMarkersResponse::default().with_markers(markers.collect())
}
