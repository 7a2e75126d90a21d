//! Topics and their partitions, as an image holds them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerId, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionIndex, Timestamp, TopicId, TopicName};

use super::Configs;
use super::shards::Shards;
use crate::{Candidate, LeaderRecoveryState, LogStart, TopicMirror};

/// All topics. A clone shares everything with its original.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topics {
    by_id: Shards<TopicId, Arc<Topic>>,
    by_name: Shards<TopicName, TopicId>,
}

/// One topic. Any change, even of its dynamic settings, replaces it as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The topic's name.
    pub name: TopicName,
    /// The topic's id.
    pub topic_id: TopicId,
    /// The topic's partitions, by partition index.
    pub partitions: Vec<Arc<Partition>>,
    /// The topic's dynamic settings.
    pub configs: Configs,
    /// The number of replicas that each partition gets once there are enough brokers; `None` if it has them.
    pub wanted_replicas: Option<i16>,
    /// The state of its copy, if a mirror has created it.
    pub mirror: Option<Arc<TopicMirror>>,
    /// The log start of each tiered partition.
    pub log_starts: Arc<BTreeMap<PartitionIndex, LogStart>>,
}

/// One partition. [`Record::Partition`](crate::Record::Partition) stores all its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The assignment, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The log directory of each of `replicas`, in the same order.
    pub directories: Vec<DirectoryId>,
    /// The in-sync replicas: a subset of `replicas` that includes the leader, if there is one.
    pub isr: Vec<BrokerId>,
    /// Eligible leader replicas (KIP-966): they left an ISR that fell below `min.insync.replicas`, and hold everything that was
    /// acknowledged.
    pub elr: Vec<BrokerId>,
    /// The last leader, if `isr` and `elr` are empty. After a quorum recovery, their former members.
    pub last_known_elr: Vec<BrokerId>,
    /// The leader.
    pub leader: Option<BrokerId>,
    /// The epoch of the current leader, or of the last one.
    pub leader_epoch: LeaderEpoch,
    /// The number of changes of the partition so far.
    pub partition_epoch: PartitionEpoch,
    /// The state of the leader's recovery from an unclean election.
    pub recovery_state: LeaderRecoveryState,
    /// True if the high watermark and the ISR depend on a replica's data on disk; false if on its data in memory.
    pub durable_acks: bool,
    /// The `replicas` that are being added, and are not in sync yet. Level 2.
    pub adding: Vec<BrokerId>,
    /// The `replicas` that leave once those in `adding` are in sync. Level 2.
    pub removing: Vec<BrokerId>,
    /// While the partition has no leader: the replicas that are back, of which one is elected if no sound in-sync
    /// replica returns. Level 2.
    pub candidates: Vec<Candidate>,
    /// The last epoch whose leader was not known to have all acknowledged records. A replica that returns at any later
    /// time learns from it that the older records which it has to truncate may have been acknowledged.
    pub unclean_epoch: Option<LeaderEpoch>,
}

/// The topics that differ between two images; see [`Image::changed_topics`](crate::Image::changed_topics).
#[derive(Clone, Debug, Default)]
pub struct TopicChanges {
    /// Topics that only the older image has. A topic that was deleted and created again is here and in `created`.
    pub deleted: Vec<Arc<Topic>>,
    /// Topics that only the newer image has.
    pub created: Vec<Arc<Topic>>,
    /// Topics that both images have and that differ, as pairs of the older and the newer one. Unchanged partitions are the same `Arc`.
    pub changed: Vec<(Arc<Topic>, Arc<Topic>)>,
}

/// The bytes of a topic's name in metrics, which have `_` for `.`. They are equal for topics that [collide](TopicName::collides_with).
pub(crate) fn metric_name(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().map(|byte| if byte == b'.' { b'_' } else { byte })
}

impl Topics {
    /// The topic with this id.
    pub fn by_id(&self, topic_id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&topic_id)
    }

    /// The topic with this name.
    pub fn by_name(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_id(*self.by_name.get(name)?)
    }

    /// The name of another topic that would have the same name as `name` in metrics.
    pub fn collision(&self, name: &TopicName) -> Option<&TopicName> {
        self.by_name.neighbours(name).find(|other| *other != name && other.collides_with(name))
    }

    /// All topics, in the same order on every node.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_id.values()
    }

    /// The number of topics. O(1).
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// True if there are no topics.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn put(&mut self, topic: Topic) {
        self.by_name.insert(topic.name.clone(), topic.topic_id);
        self.by_id.insert(topic.topic_id, Arc::new(topic));
    }

    /// The topic, for changes of anything but its name and id. Copies the topic first if another image shares it.
    pub(crate) fn get_mut(&mut self, topic_id: TopicId) -> Option<&mut Topic> {
        self.by_id.get_mut(&topic_id).map(Arc::make_mut)
    }

    pub(crate) fn remove(&mut self, topic_id: TopicId) -> Option<Arc<Topic>> {
        let topic = self.by_id.remove(&topic_id)?;
        self.by_name.remove(&topic.name);
        Some(topic)
    }

    pub(crate) fn changed_since(&self, older: &Topics) -> TopicChanges {
        let mut changes = TopicChanges::default();
        for (new_part, old_part) in self.by_id.parts_changed_since(&older.by_id) {
            changes
                .deleted
                .extend(old_part.iter().filter(|(id, _)| !new_part.contains_key(id)).map(|(_, t)| t.clone()));
            for (topic_id, new) in new_part {
                match old_part.get(topic_id) {
                    None => changes.created.push(new.clone()),
                    Some(old) if Arc::ptr_eq(old, new) => {}
                    Some(old) => changes.changed.push((old.clone(), new.clone())),
                }
            }
        }
        changes
    }
}

impl Topic {
    /// The time at which a mirror's failover has paused the topic's deletion, while that lasts.
    pub fn deletion_paused_at(&self) -> Option<Timestamp> {
        let paused_at = Timestamp(self.configs.get(super::DELETION_PAUSED_AT)?.trim().parse().ok()?);
        (paused_at != Timestamp::NONE).then_some(paused_at)
    }

    /// True if it has `retention.until.finished=true`, as the topic of a queue does.
    pub fn keeps_unfinished_jobs(&self) -> bool {
        self.configs.get("retention.until.finished").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// The partition with this index.
    pub fn partition(&self, partition: PartitionIndex) -> Option<&Arc<Partition>> {
        usize::try_from(partition.0).ok().and_then(|index| self.partitions.get(index))
    }

    /// The partitions with their indexes, in ascending order.
    pub fn indexed_partitions(&self) -> impl Iterator<Item = (PartitionIndex, &Arc<Partition>)> {
        (0..).map(PartitionIndex).zip(&self.partitions)
    }

    /// The number of replicas of each partition, taken from the first one.
    pub fn replication_factor(&self) -> usize {
        self.partitions.first().map_or(0, |partition| partition.replication_factor())
    }
}

impl Partition {
    /// A partition in its first epoch, with durable acks. The first of `isr` leads it.
    pub fn new(replicas: Vec<BrokerId>, directories: Vec<DirectoryId>, isr: Vec<BrokerId>) -> Partition {
        Partition {
            leader: isr.first().copied(),
            replicas,
            directories,
            isr,
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            recovery_state: LeaderRecoveryState::Recovered,
            durable_acks: true,
            adding: Vec::new(),
            removing: Vec::new(),
            candidates: Vec::new(),
            unclean_epoch: None,
        }
    }

    /// The number of replicas. During a reassignment it is the smaller one of before and after, because replicas that come or go need not
    /// be in sync.
    pub fn replication_factor(&self) -> usize {
        self.replicas.len() - self.adding.len().max(self.removing.len())
    }

    /// The log directory in which `broker_id` keeps its replica, if it has one.
    pub fn directory_of(&self, broker_id: BrokerId) -> Option<DirectoryId> {
        let position = self.replicas.iter().position(|replica| *replica == broker_id)?;
        self.directories.get(position).copied()
    }
}
