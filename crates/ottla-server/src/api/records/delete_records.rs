//! DeleteRecords (key 21): deletes the records before an offset (KIP-107).
//!
//! Versions 0 to 2; 2 is flexible. The response waits until the new log start is on the disks of all replicas that could lead next. After
//! REQUEST_TIMED_OUT the deletion goes on, but a change of leaders may still undo it. Source: Kafka `ReplicaManager.deleteRecords`.
//!
//! The log start of a tiered partition is recorded in the metadata first.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{CollectMap as _, Lane, Offset, PartitionIndex, Wait, Wake};
use ottla_broker::audit::Attempts;
use ottla_broker::error::Failure;
use ottla_broker::topics::internal::is_internal_in;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, AlterBackup, LogStartChange, LogStartMove};
use ottla_net::{offload, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use ottla_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse, TopicName};
use ottla_security::acl::Resource;
use ottla_security::audit::Change;

use crate::api::access::Access;
use crate::api::common::sync_wait::{SyncWait, synced};
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The offset that stands for the high watermark.
const HIGH_WATERMARK: i64 = -1;

/// The shortest timeout. Kafka waits for no disk, so its clients get by with timeouts that leave no time for one.
const TIMEOUT_MIN: Duration = Duration::from_secs(5);

impl Handler for DeleteRecordsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut DeleteRecordsResponse) -> impl Iterator<Item = &mut i16> {
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        partitions.map(|partition| &mut partition.error_code)
    }
}

/// A value for each partition, by topic and number.
type ByPartition<T> = BTreeMap<TopicName, BTreeMap<i32, T>>;

/// A deletion that the leader has carried out.
struct Deletion {
    /// The wait for the local starts of all replicas.
    low_watermark: Wait,
    /// The log start of a tiered partition.
    recorded: Option<Offset>,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DeleteRecordsRequest) -> Outcome<DeleteRecordsResponse> {
    let deadline = timer::now() + wire::millis(request.timeout_ms).max(TIMEOUT_MIN);
    // Of a partition that is named twice the last offset counts, as in Kafka.
    let mut offsets = ByPartition::new();
    for topic in &request.topics {
        let named = topic.partitions.iter().map(|partition| (partition.partition_index, partition.offset));
        offsets.entry(wire::topic_name(topic.name.as_str())).or_default().extend(named);
    }
    let is_refused =
        |topic: &TopicName, _: &mut _| call.rights.check(AclOperation::Delete, Resource::topic(topic)).is_err();
    let refused: ByPartition<i64> = offsets.extract_if(.., is_refused).collect_map();

    let mut attempts = Attempts::new(&broker.authorization, call.connection);
    for (topic, before) in &offsets {
        attempts.add(topic.to_string(), Change::RecordsDeleted { topic: topic.to_string(), before: before.clone() });
    }

    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::LaterAlone(Box::pin(async move {
        let (_memory, workers) = (memory, broker.workers().clone());
        synced(sync_waits(&broker, &offsets)).await;
        record_log_starts(&broker, &mut offsets, deadline).await;
        let mut deletions = offload(&*workers, Lane::Append, move || delete_all(&broker, offsets)).await;
        for (topic, offsets) in refused {
            let errors = offsets.into_keys().map(|index| (index, Err(ErrorCode::TopicAuthorizationFailed)));
            deletions.insert(topic, errors.collect_map());
        }

        let response = response(deletions, deadline).await;
        attempts
            .settle(response.topics.iter().map(|topic| (topic.name.to_string(), outcome_of(topic))).collect())
            .await;
        response
    }))
}

/// The error code for the audit log. If only some partitions have failed, it is that of an unknown outcome.
fn outcome_of(topic: &DeleteRecordsTopicResult) -> i16 {
    let codes = topic.partitions.iter().map(|partition| partition.error_code);
    codes.reduce(|one, other| if one == other { one } else { ErrorCode::RequestTimedOut.code() }).unwrap_or(0)
}

/// The waits for records that were acknowledged with `acks=1` and are not below the high watermark yet. They can be deleted too.
fn sync_waits(broker: &Broker, offsets: &ByPartition<i64>) -> Vec<SyncWait> {
    let named = offsets.iter().flat_map(|(topic, offsets)| offsets.keys().map(move |index| (topic, *index)));
    let partitions = named.filter_map(|(topic, index)| broker.partitions.replicas().get(topic, PartitionIndex(index)));
    partitions.filter_map(|partition| SyncWait::new(&partition, partition.end_acknowledged_by_leader())).collect()
}

/// Has the controller record the new log starts of tiered partitions, and puts those in the place of [`HIGH_WATERMARK`]. Any failure
/// shows in the deletion that follows.
async fn record_log_starts(broker: &Broker, offsets: &mut ByPartition<i64>, deadline: timer::Instant) {
    let mut moves = Vec::new();
    for (topic, offsets) in offsets {
        for (index, offset) in offsets.iter_mut().filter(|(_, offset)| **offset >= HIGH_WATERMARK) {
            let replica = broker.partitions.replicas().get(topic, PartitionIndex(*index));
            let Some(replica) = replica.filter(|replica| replica.is_tiered()) else { continue };
            let (topic_id, partition) = (replica.topic_id(), PartitionIndex(*index));

            let wanted = (*offset != HIGH_WATERMARK).then_some(Offset(*offset));
            if let Ok(start) = offload(&**broker.workers(), Lane::Append, move || replica.check_deletion(wanted)).await
            {
                *offset = start.offset.0;
                moves.push(LogStartMove { topic_id, partition, change: LogStartChange::Advance(start) });
            }
        }
    }
    if !moves.is_empty() {
        let timeout = deadline.saturating_duration_since(timer::now()).max(TIMEOUT_MIN);
        let _ = broker.controller.decide(AlterBackup::MoveLogStarts(moves), timeout).await;
    }
}

fn delete_all(broker: &Broker, offsets: ByPartition<i64>) -> ByPartition<Result<Deletion, ErrorCode>> {
    let of_topic = |(topic, offsets): (TopicName, BTreeMap<i32, i64>)| {
        let delete = |(index, offset)| (index, delete(broker, &topic, index, offset).map_err(|failure| failure.code));
        let deletions = offsets.into_iter().map(delete).collect_map();
        (topic, deletions)
    };
    offsets.into_iter().map(of_topic).collect_map()
}

fn delete(broker: &Broker, topic: &str, index: i32, offset: i64) -> Result<Deletion, Failure> {
    let partition = broker.partitions.get(topic, PartitionIndex(index))?;
    let low_watermark = match offset {
        _ if is_internal_in(&broker.image(), topic) => return Err(ErrorCode::InvalidTopic.into()),
        HIGH_WATERMARK => partition.delete_records(None)?,
        0.. => partition.delete_records(Some(Offset(offset)))?,
        _ => return Err(ErrorCode::OffsetOutOfRange.into()),
    };
    Ok(Deletion { low_watermark, recorded: partition.recorded_start().map(|start| start.offset) })
}

async fn response(
    deletions: ByPartition<Result<Deletion, ErrorCode>>,
    deadline: timer::Instant,
) -> DeleteRecordsResponse {
    let mut topics = Vec::new();
    for (name, deletions) in deletions {
        let mut partitions = Vec::new();
        for (index, deletion) in deletions {
            let result = DeleteRecordsPartitionResult::default().with_partition_index(index);
            partitions.push(match low_watermark(deletion, deadline).await {
                Ok(offset) => result.with_low_watermark(offset.0),
                Err(code) => result.with_low_watermark(-1).with_error_code(code.code()),
            });
        }
        topics.push(DeleteRecordsTopicResult::default().with_name(name).with_partitions(partitions));
    }
    DeleteRecordsResponse::default().with_topics(topics)
}

async fn low_watermark(deletion: Result<Deletion, ErrorCode>, deadline: timer::Instant) -> Result<Offset, ErrorCode> {
    let Deletion { low_watermark, recorded } = deletion?;
    match timer::timeout(deadline.duration_since(timer::now()), low_watermark).await {
        Ok(Wake::Reached(offset)) => Ok(offset.min(recorded.unwrap_or(offset))),
        Ok(Wake::Interrupted) => Err(ErrorCode::NotLeaderOrFollower),
        Err(_) => Err(ErrorCode::RequestTimedOut),
    }
}
