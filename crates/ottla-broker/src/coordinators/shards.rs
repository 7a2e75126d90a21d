//! [`Shards`]: the coordinators of one kind on this node, one for each partition of their topic that it leads.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicPartition};
use ottla_coordinator::{DeletedPartition, partition_for};
use ottla_metadata::Image;
use ottla_protocol::ErrorCode;
use parking_lot::RwLock;

use super::{Coordinator, CoordinatorSeams, Hosted, Leadership};
use crate::ClusterView;

/// The hosted shards of one kind. A *key* is a group id or a transactional id.
pub struct Shards<C: Coordinator> {
    shared: Arc<C::Shared>,
    by_partition: RwLock<BTreeMap<PartitionIndex, Arc<Hosted<C>>>>,
}

impl<C: Coordinator> Shards<C> {
    pub(crate) fn new(shared: C::Shared) -> Shards<C> {
        Shards { shared: Arc::new(shared), by_partition: RwLock::default() }
    }

    /// The settings and seams of all shards.
    pub(crate) fn shared(&self) -> &C::Shared {
        &self.shared
    }

    /// Starts the shard of the partition that the node has begun to lead, if that is of the shards' topic.
    pub fn lead(&self, leadership: &Leadership, seams: &CoordinatorSeams) {
        let TopicPartition { topic, partition } = leadership.partition.topic_partition();
        if topic.as_str() != C::TOPIC {
            return;
        }
        let mut shards = self.by_partition.write();
        if shards.get(partition).is_some_and(|shard| shard.leadership().leader_epoch == leadership.leader_epoch) {
            return;
        }
        let new = Arc::new(Hosted::<C>::new(leadership.clone(), seams.clock.clone()));
        seams.scope.spawn(new.clone().run(self.shared.clone(), seams.workers.clone()));
        if let Some(old) = shards.insert(*partition, new) {
            old.resign();
        }
    }

    /// Ends the shard of `partition`, if there is one.
    pub fn leave(&self, partition: &TopicPartition) {
        let is_ours = partition.topic.as_str() == C::TOPIC;
        let shard = is_ours.then(|| self.by_partition.write().remove(&partition.partition)).flatten();
        if let Some(shard) = shard {
            shard.resign();
        }
    }

    /// Ends all shards.
    pub(crate) fn resign(&self) {
        let shards = std::mem::take(&mut *self.by_partition.write());
        shards.values().for_each(|shard| shard.resign());
    }

    /// Tells all shards that `partitions` are deleted.
    pub(crate) fn forget(&self, partitions: &[DeletedPartition]) {
        self.all().iter().for_each(|shard| shard.forget_partitions(partitions));
    }

    /// All hosted shards, by partition.
    pub fn all(&self) -> Vec<Arc<Hosted<C>>> {
        self.by_partition.read().values().cloned().collect()
    }

    /// The shard of a partition. Errors: NOT_COORDINATOR if this node does not host it.
    pub fn of_partition(&self, partition: PartitionIndex) -> Result<Arc<Hosted<C>>, ErrorCode> {
        self.by_partition.read().get(&partition).cloned().ok_or(ErrorCode::NotCoordinator)
    }

    /// The shard that coordinates `key`. Errors: NOT_COORDINATOR if this node does not host it, or if another node may
    /// do so by now.
    pub fn of_key(&self, cluster: &ClusterView, key: &str) -> Result<Arc<Hosted<C>>, ErrorCode> {
        let image = cluster.image();
        let partition = partition_of(C::TOPIC, key, &image).filter(|it| !cluster.may_have_lost(&image, C::TOPIC, *it));
        self.of_partition(partition.ok_or(ErrorCode::NotCoordinator)?)
    }
}

/// The partition of `topic` that `key` belongs to; `None` while the topic does not exist.
pub fn partition_of(topic: &str, key: &str, image: &Image) -> Option<PartitionIndex> {
    let partitions = image.topics.by_name(topic)?.partitions.len();
    Some(partition_for(key, i32::try_from(partitions).expect("a topic has fewer than 2^31 partitions")))
}

impl<C: Coordinator> fmt::Debug for Shards<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.all()).finish()
    }
}
