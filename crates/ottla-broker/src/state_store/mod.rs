//! [`StateStore`]: the state of queues and streams in `__queue_state`, wherever its shards are led.
//!
//! - `lease.rs`: [`StateLease`], by which a partition's leader loads and writes its state.
//! - `messages.rs`: the calls to a shard, and their replies.

mod lease;
mod messages;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::{Clock, Instant, LeaderEpoch, Now, Offset, TopicId};
use ottla_coordinator::{DeletedPartition, LoadError, LoadReport, PartitionId, QueueStateShard};
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use prost::Message;

pub(crate) use lease::{StateLease, StoredState, leadership_ends};
pub use messages::StateVersion;

use self::messages::{Entry, StateCall, StateCalls, StateReplies, StateReply};
use crate::cluster::inter_broker::InterBroker;
use crate::cluster::links::Links;
use crate::coordinators::{Coordinator, Leadership, ReplicaWriter, partition_of};
use crate::error::Failure;
use crate::topics::creation::TopicCreator;
use crate::topics::internal::QUEUE_STATE;
use crate::{BrokerConfig, BrokerParts, ClusterView, Coordinators};

/// Routes loads and writes to their shards, and serves those for the shards of this broker.
pub struct StateStore {
    config: BrokerConfig,
    cluster: ClusterView,
    coordinators: Arc<Coordinators>,
    topic_creator: Arc<TopicCreator>,
    links: Arc<Links<StateCall>>,
}

/// A loaded shard of `__queue_state`.
pub(crate) struct QueueStore(pub(crate) QueueStateShard<ReplicaWriter>);

/// True if the topic exists, or a restore is about to create it.
fn may_have_state(image: &Image, topic_id: TopicId) -> bool {
    image.topics.by_id(topic_id).is_some() || image.backup.restore.as_ref().is_some_and(|it| it.id == topic_id.0)
}

impl StateStore {
    pub(crate) fn new(parts: &BrokerParts, brokers: &InterBroker, topic_creator: Arc<TopicCreator>) -> StateStore {
        StateStore {
            config: parts.config.clone(),
            cluster: parts.cluster.clone(),
            coordinators: parts.coordinators.clone(),
            topic_creator,
            links: Links::new(brokers.clone()),
        }
    }

    /// Waits until `__queue_state` is deleted. That voids every load, and only a new one creates the topic again.
    pub(crate) async fn deletion(&self) {
        let mut known = None;
        let is_deleted = move |image: &Image| {
            let current = image.topics.by_name(QUEUE_STATE).map(|topic| topic.topic_id);
            known = known.or(current);
            known != current
        };
        self.cluster.published().satisfies(is_deleted).await;
    }

    /// Serves the encoded calls of another broker.
    pub async fn serve_calls(self: Arc<Self>, body: Bytes) -> Result<Bytes, ErrorCode> {
        // Decoding a slice copies the entries, which the shard keeps, out of the connection's buffer.
        let calls = StateCalls::decode(&body[..]).unwrap_or_default().calls;
        drop(body);
        let failed = |code: ErrorCode| StateReply { error_code: code.code().into(), ..StateReply::default() };
        let results = join_all(calls.into_iter().map(|call| self.serve(call))).await;
        let replies = results.into_iter().map(|result| result.unwrap_or_else(failed)).collect();
        Ok(StateReplies { replies }.encode_to_vec().into())
    }

    /// True if the state of `id` has `key`.
    pub(crate) async fn contains(&self, id: PartitionId, key: &[u8]) -> Result<bool, ErrorCode> {
        Ok(self.peek(id, key).await?.entries.iter().any(|entry| entry.key == key))
    }

    /// The version of the state of `id`, if it has any.
    pub(crate) async fn version(&self, id: PartitionId) -> Result<Option<StateVersion>, ErrorCode> {
        // No key begins like this.
        Ok(self.peek(id, &[u8::MAX]).await?.version)
    }

    /// The state of `id` at one moment.
    pub(crate) async fn snapshot(&self, id: PartitionId) -> Result<(Option<StateVersion>, StoredState), ErrorCode> {
        let reply = self.peek(id, &[]).await?;
        Ok((reply.version, StoredState(reply.entries)))
    }

    /// Reads the entries whose keys begin with `prefix`, and fences nobody.
    async fn peek(&self, id: PartitionId, prefix: &[u8]) -> Result<StateReply, ErrorCode> {
        if self.cluster.image().topics.by_name(QUEUE_STATE).is_none() {
            return Ok(StateReply::default());
        }
        self.call(StateCall { peeked: Some(Bytes::copy_from_slice(prefix)), ..StateCall::about(id) }).await
    }

    async fn call(&self, call: StateCall) -> Result<StateReply, ErrorCode> {
        let shard = partition_of(QUEUE_STATE, &call.shard_key()?, &self.cluster.image());
        let leader = move |image: &Image| image.topics.by_name(QUEUE_STATE)?.partition(shard?)?.leader;
        let to = leader(&self.cluster.image()).ok_or(ErrorCode::CoordinatorNotAvailable)?;
        if to == self.cluster.broker_id() {
            return self.serve(call).await;
        }
        let reply = tokio::select! {
            biased;
            reply = self.links.send(to, call) => reply.ok_or(ErrorCode::NetworkException)?,
            () = self.cluster.published().satisfies(move |image| leader(image) != Some(to)) => {
                return Err(ErrorCode::NotCoordinator);
            }
        };
        match i16::try_from(reply.error_code).ok().and_then(ErrorCode::from_code) {
            Some(ErrorCode::None) => Ok(reply),
            code => Err(code.unwrap_or(ErrorCode::UnknownServerError)),
        }
    }

    async fn serve(&self, call: StateCall) -> Result<StateReply, ErrorCode> {
        let id = call.partition_id()?;
        let image = self.cluster.image();
        let hosted = self.coordinators.queue_states.of_key(&self.cluster, &call.shard_key()?)?;
        let (reply, wait_for) = hosted.operate(|QueueStore(shard), now| {
            if let Some(prefix) = &call.peeked {
                let entries =
                    shard.peek(id, prefix).map(|(key, value)| Entry { key: key.clone(), value: Some(value.clone()) });
                let version = shard.version(id).map(|(token, sequence)| StateVersion { token, sequence });
                return (
                    Ok(StateReply { entries: entries.collect(), version, ..StateReply::default() }),
                    shard.end_offset(),
                );
            }

            let reply = match call.token {
                Some(token) => shard.write(id, call.into_write(token), now.wall).map(|()| StateReply::default()),
                None => {
                    // Topics may have been deleted while the shard had no leader. After an error, the next load tries
                    // again. After a recovery, a missing topic may only be forgotten, and may be adopted.
                    if !image.may_be_outdated() {
                        let _ = shard.sweep(image.metadata_offset, |id| may_have_state(&image, id), now.wall);
                    }
                    let leader_epoch = LeaderEpoch(call.leader_epoch);
                    let metadata_offset = Offset(call.metadata_offset);
                    shard.lease(id, leader_epoch, metadata_offset, now.wall).map(StateReply::of)
                }
            };
            (reply.map_err(|error| Failure::from(error).code), shard.end_offset())
        })?;
        let wait_max = self.config.at_startup().share_groups.share_coordinator_write_timeout;
        let reached = timer::rare_timeout(wait_max, hosted.leadership().reaches(wait_for)).await;
        reached.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))?;
        Ok(StateReply { has_losses: !hosted.leadership().partition.losses().is_empty(), ..reply? })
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
