//! The calls by which a partition's leader loads and writes its queues, or its stream, in `__queue_state`, and the shards that serve them.
//!
//! Calls to another broker travel as protobuf in a tagged field of ShareAcknowledge. **The numbers of their fields are on the wire.**

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::{Clock, Instant, LeaderEpoch, Now, Offset, PartitionIndex, TopicId, Uuid};
use ottla_coordinator::{
    DeletedPartition, LeasedState, LoadError, LoadReport, PartitionId, QueueStateShard, StateWrite,
};
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse};
use ottla_protocol::{ErrorCode, queue, tags};
use ottla_queue::Change;
use prost::Message;

use crate::cluster::links::BatchedRequest;
use crate::coordinators::{Coordinator, Leadership, ReplicaWriter, create_topic, partition_of};
use crate::error::Failure;
use crate::topics::internal::QUEUE_STATE;
use crate::{Broker, ClusterView};

/// The most bytes of changes in a request, which is well below the limit of a frame without records.
const PART_BYTES_MAX: usize = 1 << 20;

/// A loaded shard of `__queue_state`.
pub(crate) struct QueueStore(pub(crate) QueueStateShard<ReplicaWriter>);

/// A load, or a part of a write. [`QueueStateShard`] explains the fields.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct StateCall {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(int32, tag = "3")]
    leader_epoch: i32,
    #[prost(int64, tag = "4")]
    metadata_offset: i64,
    /// `None` for a load.
    #[prost(int64, optional, tag = "5")]
    token: Option<i64>,
    #[prost(int64, tag = "6")]
    sequence: i64,
    #[prost(message, repeated, tag = "7")]
    changes: Vec<Entry>,
    #[prost(uint64, tag = "8")]
    preceding: u64,
    #[prost(bool, tag = "9")]
    is_partial: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct StateReply {
    #[prost(int32, tag = "1")]
    error_code: i32,
    #[prost(int64, tag = "2")]
    token: i64,
    #[prost(message, repeated, tag = "3")]
    entries: Vec<Entry>,
}

#[derive(Clone, PartialEq, Message)]
struct Entry {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "2")]
    value: Option<Bytes>,
}

#[derive(Clone, PartialEq, Message)]
struct StateCalls {
    #[prost(message, repeated, tag = "1")]
    calls: Vec<StateCall>,
}

#[derive(Clone, PartialEq, Message)]
struct StateReplies {
    #[prost(message, repeated, tag = "1")]
    replies: Vec<StateReply>,
}

/// Loads the state of a partition that this broker leads in `leader_epoch`, and fences all earlier loads. The first one creates the topic.
pub(crate) async fn lease(broker: &Broker, id: PartitionId, epoch: LeaderEpoch) -> Result<LeasedState, ErrorCode> {
    create_topic(&broker.topic_creator, broker.settings(), QUEUE_STATE).await.map_err(|failure| failure.code)?;
    let metadata_offset = broker.image().metadata_offset.0;
    let reply = call(broker, StateCall { leader_epoch: epoch.0, metadata_offset, ..StateCall::about(id) }).await?;
    let entries = reply.entries.into_iter().map(|entry| (entry.key, entry.value.unwrap_or_default()));
    Ok(LeasedState { token: reply.token, entries: entries.collect() })
}

/// Waits until `__queue_state` is deleted. That voids every load, and only a new one creates the topic again.
pub(crate) async fn deletion(broker: &Broker) {
    let mut known = None;
    let is_deleted = move |image: &Image| {
        let current = image.topics.by_name(QUEUE_STATE).map(|topic| topic.topic_id);
        known = known.or(current);
        known != current
    };
    broker.cluster.published().satisfies(is_deleted).await;
}

/// The calls that make up the write of `changes`.
pub(crate) fn parts_of_write(id: PartitionId, token: i64, sequence: i64, changes: Vec<Change>) -> Vec<StateCall> {
    let new_part = |preceding| StateCall { token: Some(token), sequence, preceding, ..StateCall::about(id) };
    let (mut parts, mut part, mut bytes) = (Vec::new(), new_part(0), 0);
    for (preceding, (key, value)) in (0..).zip(changes) {
        if bytes >= PART_BYTES_MAX {
            parts.push(StateCall { is_partial: true, ..part });
            (part, bytes) = (new_part(preceding), 0);
        }
        let entry = Entry { key: key.into(), value: value.map(Bytes::from) };
        bytes += entry.encoded_len();
        part.changes.push(entry);
    }
    parts.push(part);
    parts
}

/// Makes a write durable. Errors: FENCED_LEADER_EPOCH is final; after any other, the same write must be repeated.
pub(crate) async fn write(broker: &Broker, parts: &[StateCall]) -> Result<(), ErrorCode> {
    for part in parts {
        call(broker, part.clone()).await?;
    }
    Ok(())
}

/// Serves the `calls` in the tagged field of another broker's request.
pub fn serve_state_calls(broker: Arc<Broker>, calls: &[u8]) -> impl Future<Output = ShareAcknowledgeResponse> + use<> {
    // Decoding a slice copies the entries, which the shard keeps, out of the connection's buffer.
    let calls = StateCalls::decode(calls).unwrap_or_default().calls;
    async move {
        let failed = |code: ErrorCode| StateReply { error_code: code.code().into(), ..StateReply::default() };
        let results = join_all(calls.into_iter().map(|call| serve(&broker, call))).await;
        let replies =
            StateReplies { replies: results.into_iter().map(|result| result.unwrap_or_else(failed)).collect() };
        ShareAcknowledgeResponse::default().with_unknown_tagged_field(tags::QUEUE_CALLS, replies.encode_to_vec().into())
    }
}

async fn call(broker: &Broker, call: StateCall) -> Result<StateReply, ErrorCode> {
    let shard = partition_of(QUEUE_STATE, &call.shard_key()?, &broker.image());
    let leader = move |image: &Image| image.topics.by_name(QUEUE_STATE)?.partition(shard?)?.leader;
    let to = leader(&broker.image()).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    if to == broker.broker_id() {
        return serve(broker, call).await;
    }
    let reply = tokio::select! {
        biased;
        reply = broker.queues.state_links.send(to, call) => reply.ok_or(ErrorCode::NetworkException)?,
        () = broker.cluster.published().satisfies(move |image| leader(image) != Some(to)) => {
            return Err(ErrorCode::NotCoordinator);
        }
    };
    match i16::try_from(reply.error_code).ok().and_then(ErrorCode::from_code) {
        Some(ErrorCode::None) => Ok(reply),
        code => Err(code.unwrap_or(ErrorCode::UnknownServerError)),
    }
}

async fn serve(broker: &Broker, call: StateCall) -> Result<StateReply, ErrorCode> {
    let (id, image) = (call.partition_id()?, broker.image());
    let hosted = broker.coordinators.queue_states.of_key(&broker.cluster, &call.shard_key()?)?;
    let (reply, wait_for) = hosted.operate(|QueueStore(shard), now| {
        let reply = match call.token {
            Some(token) => shard.write(id, call.into_write(token), now.wall).map(|()| StateReply::default()),
            None => {
                // Topics may have been deleted while the shard had no leader. After an error, the next load tries again.
                let _ = shard.sweep(image.metadata_offset, |id| image.topics.by_id(id).is_some(), now.wall);
                let (leader_epoch, metadata_offset) = (LeaderEpoch(call.leader_epoch), Offset(call.metadata_offset));
                shard.lease(id, leader_epoch, metadata_offset, now.wall).map(StateReply::of)
            }
        };
        (reply.map_err(|error| Failure::from(error).code), shard.end_offset())
    })?;
    let wait_max = broker.settings().share_groups.share_coordinator_write_timeout;
    let reached = timer::rare_timeout(wait_max, hosted.leadership().reaches(wait_for)).await;
    reached.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable)).and(reply)
}

impl StateCall {
    fn about((topic_id, partition): PartitionId) -> StateCall {
        StateCall { topic_id: topic_id.0.0.to_vec(), partition: partition.0, ..StateCall::default() }
    }

    fn partition_id(&self) -> Result<PartitionId, ErrorCode> {
        let topic_id = self.topic_id[..].try_into().map_err(|_| ErrorCode::InvalidRequest)?;
        Ok((TopicId(Uuid(topic_id)), PartitionIndex(self.partition)))
    }

    /// The key that chooses the shard. **It must never change**, or the stored state is not found.
    fn shard_key(&self) -> Result<String, ErrorCode> {
        let (topic_id, partition) = self.partition_id()?;
        Ok(format!("{}:{}", topic_id.0, partition.0))
    }

    fn into_write(self, token: i64) -> StateWrite {
        let changes = self.changes.into_iter().map(|entry| (entry.key, entry.value)).collect();
        let preceding = usize::try_from(self.preceding).unwrap_or(usize::MAX);
        StateWrite { token, sequence: self.sequence, changes, preceding, is_partial: self.is_partial }
    }
}

impl StateReply {
    fn of(LeasedState { token, entries }: LeasedState) -> StateReply {
        let entries = entries.into_iter().map(|(key, value)| Entry { key, value: Some(value) }).collect();
        StateReply { error_code: 0, token, entries }
    }
}

impl BatchedRequest for StateCall {
    type Request = ShareAcknowledgeRequest;
    type Reply = StateReply;

    const VERSION: i16 = 1;
    const PURPOSE: &'static str = "queue-state";
    const WEIGHT_MAX: usize = PART_BYTES_MAX;

    /// Few loads share a request, because their replies may be large.
    fn weight(&self) -> usize {
        if self.token.is_some() { self.encoded_len() } else { PART_BYTES_MAX / 8 }
    }

    fn request(items: &[StateCall], cluster: &ClusterView, _: u64) -> Option<ShareAcknowledgeRequest> {
        let calls = StateCalls { calls: items.to_vec() }.encode_to_vec();
        let mut request = ShareAcknowledgeRequest::default().with_unknown_tagged_field(tags::QUEUE_CALLS, calls.into());
        queue::prove(&mut request.unknown_tagged_fields, &cluster.proof()?);
        Some(request)
    }

    fn replies(_: &[StateCall], response: &ShareAcknowledgeResponse) -> Vec<StateReply> {
        let field = response.unknown_tagged_fields.get(&tags::QUEUE_CALLS);
        field.and_then(|field| StateReplies::decode(&field[..]).ok()).unwrap_or_default().replies
    }
}

impl Coordinator for QueueStore {
    const TOPIC: &'static str = QUEUE_STATE;

    /// `share.coordinator.load.buffer.size`.
    type Shared = usize;

    fn load(
        read_bytes_max: &usize,
        leadership: &Leadership,
        clock: &Arc<dyn Clock>,
    ) -> Result<(QueueStore, LoadReport), LoadError> {
        let writer = ReplicaWriter::new(leadership.partition.clone(), clock.clone(), *read_bytes_max);
        let (shard, report) = QueueStateShard::load(writer, leadership.leader_epoch)?;
        Ok((QueueStore(shard), report))
    }

    /// The shard has no deadlines.
    fn next_deadline(&self) -> Instant {
        Instant(Duration::MAX)
    }

    fn on_time(&mut self, _: Now) {}

    fn forget_partitions(&mut self, partitions: &[DeletedPartition], now: Now) {
        let deleted: BTreeSet<_> = partitions.iter().map(|partition| partition.topic_id).collect();
        // After an error, the next load of a partition tries again.
        let _ = self.0.sweep(Offset::MAX, |topic_id| !deleted.contains(&topic_id), now.wall);
    }

    fn resign(self) {}
}
