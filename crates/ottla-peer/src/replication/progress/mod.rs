//! Reports of what has become durable on a follower, to its leaders at once.
//!
//! Each Fetch says the same, but the one that follows the records is parked at the leader until there are more. Without a report, a
//! producer that waits for `acks=all` would wait as long. So a report only saves time, and a lost one does no harm. If the sync is
//! quick, the fetcher holds that Fetch back instead, and there is no report (`sync_wait.rs`).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use ottla_base::{BrokerEpoch, BrokerId, Clock, LeaderEpoch, Offset, PartitionIndex, TopicId, Workers, wakeups};
use ottla_metadata::Image;
use ottla_net::TaskScope;
use ottla_protocol::is_follower_proof;
use ottla_replica::{FetchPosition, Partition, ReplicaProgress, Replicas};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::messages::{PartitionProgress, REPLICA_PROGRESS, decode_high_watermarks, encode_progress};
use crate::{Connections, LeaderAddress, Purpose};

/// The time for an answer. Afterwards the next Fetch has told the leader.
const ANSWER_MAX: Duration = Duration::from_millis(500);

type Key = (TopicId, PartitionIndex);

/// Tells the leaders of the partitions that this broker follows what becomes durable here. Clones share it.
#[derive(Clone)]
pub struct ProgressReports {
    shared: Arc<Shared>,
}

struct Shared {
    connections: Connections,
    broker_epoch: BrokerEpoch,
    scope: TaskScope,
    /// The leader epoch in which each partition is followed.
    followed: Mutex<BTreeMap<Key, LeaderEpoch>>,
    inboxes: Mutex<BTreeMap<BrokerId, Arc<Inbox>>>,
}

/// A partition, and the position that its leader knows.
type Reported = (Arc<Partition>, FetchPosition);

/// The partitions that the task for one leader has not taken over yet.
#[derive(Default)]
struct Inbox {
    partitions: Mutex<Vec<Reported>>,
    arrived: Notify,
}

impl ProgressReports {
    /// Follows nothing yet. `connections` knows the addresses of the leaders, and `broker_epoch` is that of this broker's registration.
    /// `scope` must not be on the runtime of the quorum, since its tasks take the locks of partitions.
    pub fn new(connections: Connections, broker_epoch: BrokerEpoch, scope: TaskScope) -> ProgressReports {
        let (followed, inboxes) = (Mutex::default(), Mutex::default());
        ProgressReports { shared: Arc::new(Shared { connections, broker_epoch, scope, followed, inboxes }) }
    }

    /// Tells `leader` what becomes durable in `partition`, until the leader epoch ends. Call this after each [`Partition::apply_role`] that
    /// makes this broker a follower. Changes nothing if the epoch is the same.
    pub fn follow(&self, partition: &Arc<Partition>, leader: &LeaderAddress) {
        self.shared.connections.set_broker_address(leader.broker_id, leader.endpoint.clone());
        let Some(position) = partition.fetch_position() else { return };
        let before = self.shared.followed.lock().insert(key(partition), position.leader_epoch);
        if before != Some(position.leader_epoch) {
            let inbox = self.shared.inbox_for(leader.broker_id);
            inbox.partitions.lock().push((partition.clone(), position));
            inbox.arrived.notify_one();
        }
    }
}

impl Shared {
    /// The inbox of the task for `leader`.
    fn inbox_for(self: &Arc<Self>, leader: BrokerId) -> Arc<Inbox> {
        let begin = || {
            let inbox = Arc::new(Inbox::default());
            self.scope.spawn(self.clone().watch(leader, inbox.clone()));
            inbox
        };
        self.inboxes.lock().entry(leader).or_insert_with(begin).clone()
    }

    /// Sends one report after the other. What becomes durable meanwhile goes into the next one. One task waits for all partitions of the
    /// leader, so that a sync wakes it once.
    async fn watch(self: Arc<Self>, leader: BrokerId, inbox: Arc<Inbox>) {
        let mut waits = FuturesUnordered::new();
        loop {
            let mut due = tokio::select! {
                biased;
                () = inbox.arrived.notified() => std::mem::take(&mut *inbox.partitions.lock()),
                Some(first) = waits.next() => vec![first],
            };
            due.extend(std::iter::from_fn(|| waits.next().now_or_never().flatten()));
            let mut news = Vec::with_capacity(due.len());
            for (partition, reported) in due {
                let Some((position, wait)) = partition.watch_durable_offset(reported.leader_epoch) else {
                    self.forget(&partition, reported.leader_epoch);
                    continue;
                };
                if position.generation != reported.generation || position.durable_offset > reported.durable_offset {
                    news.push((partition.clone(), position));
                }
                waits.push(wait.map(move |_| (partition, position)));
            }
            if !news.is_empty() {
                self.report(leader, &news).await;
            }
        }
    }

    async fn report(&self, leader: BrokerId, news: &[Reported]) {
        let progress = news.iter().map(|(partition, position)| PartitionProgress {
            topic_id: partition.topic_id(),
            partition: partition.topic_partition().partition,
            leader_epoch: position.leader_epoch,
            generation: position.generation,
            durable_offset: position.durable_offset,
        });
        let Some(proof) = self.connections.follower_proof(self.broker_epoch) else { return };
        let report = encode_progress(self.broker_epoch, proof, progress);
        match self.connections.call(leader, Purpose::ReplicaProgress, REPLICA_PROGRESS, &report, ANSWER_MAX).await {
            Ok(answer) => {
                for ((partition, position), committed) in news.iter().zip(decode_high_watermarks(answer)) {
                    if let Some(high_watermark) = committed {
                        partition.on_leader_high_watermark(position.leader_epoch, high_watermark);
                    }
                }
            }
            Err(error) => tracing::debug!(%error, "failed to report flushed offsets to the leader"),
        }
    }

    /// Notes that `partition` is not followed in `leader_epoch` any more.
    fn forget(&self, partition: &Partition, leader_epoch: LeaderEpoch) {
        let mut followed = self.followed.lock();
        if followed.get(&key(partition)) == Some(&leader_epoch) {
            followed.remove(&key(partition));
        }
    }
}

/// True if `proof` shows that the sender of a report knows the secret of the cluster, as brokers do and clients do not.
pub(crate) fn is_follower(image: &Image, broker_id: BrokerId, broker_epoch: BrokerEpoch, proof: &[u8]) -> bool {
    let generation = image.generation.as_ref();
    generation.is_some_and(|record| is_follower_proof(&record.secret.0, broker_id.0, broker_epoch.0, proof))
}

fn key(partition: &Partition) -> Key {
    (partition.topic_id(), partition.topic_partition().partition)
}

/// The partitions of this node, for the requests of their other replicas.
#[derive(Debug)]
pub(crate) struct Leading {
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) workers: Arc<dyn Workers>,
}

impl Leading {
    pub(super) fn replica(&self, image: &Image, topic_id: TopicId, index: PartitionIndex) -> Option<Arc<Partition>> {
        let name = &image.topics.by_id(topic_id)?.name;
        self.replicas.get(name.as_str(), index).filter(|replica| replica.topic_id() == topic_id)
    }

    /// Notes the progress of a follower. Returns the high watermark of each partition; `None` for one that this node does not lead in that
    /// epoch.
    pub(crate) fn on_progress(
        &self,
        image: &Image,
        (broker_id, broker_epoch): (BrokerId, BrokerEpoch),
        progress: &[PartitionProgress],
    ) -> Vec<Option<Offset>> {
        let now = self.clock.now();
        let note = |progress: &PartitionProgress| {
            let PartitionProgress { topic_id, partition, leader_epoch, generation, durable_offset } = *progress;
            let partition = self.replica(image, topic_id, partition)?;
            let progress = ReplicaProgress { broker_id, broker_epoch, leader_epoch, generation, durable_offset };
            partition.on_replica_progress(&progress, now).ok()
        };
        wakeups::batch(|| progress.iter().map(note).collect())
    }
}

impl fmt::Debug for ProgressReports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProgressReports").field("followed", &self.shared.followed.lock().len()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
