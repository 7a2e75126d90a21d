//! [`Backup`]: the cluster's knowledge of its bucket, and the restore that is under way.
//!
//! A bucket cannot tell that it was emptied, rolled back or taken over. So the cluster *announces* each root before it writes it, and
//! *confirms* it afterwards. If the newest root in the bucket is any other, the backup stops.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{BrokerId, DirectoryId, LeaderEpoch, ProducerId, Timestamp, TopicId, TopicName, Uuid};
use serde::{Deserialize, Serialize};

use crate::{ConfigRecord, ConfigResource, Image, Record, Topic};

/// The setting that has a [`PendingTakeover`], as JSON.
pub(crate) const RECOVERED_TAKEOVER: &str = "recovered.takeover";

/// The state of the backup. [`Record::Backup`] stores all its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    /// The newest root that this cluster is known to have written.
    pub confirmed: Option<RootId>,
    /// The roots that may have followed it, the oldest first.
    pub announced: Vec<RootId>,
    /// The time of the newest complete restore point.
    pub newest_point_at: Option<Timestamp>,
    /// True while the cluster does not write to the bucket, as after a drill.
    pub is_detached: bool,
    /// The restore that brokers are downloading.
    pub restore: Option<Restore>,
    /// The ids of the last finished restores. Brokers install the logs that they have downloaded for these.
    pub restored: Vec<Uuid>,
}

/// The identity of a root, the object that describes a restore point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootId {
    /// Its place among the roots of the bucket, from 1.
    pub number: u64,
    /// A random id, which tells it from other attempts at that number.
    pub id: Uuid,
}

/// The wait of a restored cluster for the silence of the bucket's owner. The cluster is detached meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingTakeover {
    /// The restored point.
    pub point: RootId,
    /// True if the logs have all that the point has, so that its archives can be continued.
    pub continues_point: bool,
    /// The number of the bucket's last root when the restore began.
    pub last_root: u64,
}

/// A restore from the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// A random id, which is also that of a single restored topic.
    pub id: Uuid,
    /// The restore point.
    pub root: RootId,
    /// The time of its beginning.
    pub began_at: Timestamp,
    /// The part of the point that is restored.
    pub scope: RestoreScope,
    /// The brokers that get replicas.
    pub brokers: Vec<RestoreBroker>,
    /// The ids of the damaged objects that are left out.
    pub skipped: Vec<Uuid>,
    /// True if a single tiered topic shares the chunks of its evicted records with the point.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shares_chunks: bool,
}

/// The part of a restore point that is restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreScope {
    /// Everything, onto an empty cluster.
    Cluster {
        /// True if the cluster does not take the bucket over.
        is_drill: bool,
        /// The only topic that the cluster may have already. Its namesake in the point gets another name.
        audit_topic: Option<TopicName>,
    },
    /// One topic, with a new id.
    Topic {
        /// Its id in the point.
        source: TopicId,
        /// Its new name.
        name: TopicName,
    },
}

/// A broker as it was when a restore began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreBroker {
    /// Its id.
    pub broker_id: BrokerId,
    /// Its rack.
    pub rack: Option<String>,
    /// Its log directories; at least one.
    pub directories: Vec<DirectoryId>,
}

/// A topic that a restore creates.
#[derive(Clone, Debug)]
pub struct RestoredTopic {
    /// The topic in the restore point.
    pub source: Arc<Topic>,
    /// Its new name.
    pub name: TopicName,
    /// Its new id.
    pub topic_id: TopicId,
    /// The replicas of each partition, the leader first.
    pub placement: Vec<Vec<(BrokerId, DirectoryId)>>,
}

/// The highest ids and epochs that are known to have been issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuedIds {
    /// The highest epoch of any partition.
    pub leader_epoch: LeaderEpoch,
    /// The end of the producer ids.
    pub producer_id: ProducerId,
    /// The end of the schema ids.
    pub schema_id: i32,
}

impl Backup {
    /// True if a restore is going to create a topic with `name`, or needs the cluster to stay empty.
    pub(crate) fn reserves(&self, name: &TopicName) -> bool {
        self.restore.as_ref().is_some_and(|restore| match &restore.scope {
            RestoreScope::Cluster { audit_topic, .. } => audit_topic.as_ref() != Some(name),
            RestoreScope::Topic { name: reserved, .. } => reserved == name || reserved.collides_with(name),
        })
    }

    /// True while a whole cluster is being restored.
    pub fn is_restoring_cluster(&self) -> bool {
        matches!(self.restore, Some(Restore { scope: RestoreScope::Cluster { .. }, .. }))
    }
}

impl Restore {
    /// The topics that this restore makes of the point's metadata, `saved`. Brokers download by this result and the controller
    /// assigns by it, so it must be the same in all versions.
    pub fn topics(&self, saved: &Image) -> Vec<RestoredTopic> {
        let mut sources = Vec::from_iter(saved.topics.iter());
        sources.sort_by_key(|topic| &topic.name);

        let (mut topics, mut placed, mut load) = (Vec::new(), 0, BTreeMap::new());
        for source in sources {
            let Some((name, topic_id)) = self.identity_of(source) else { continue };
            // The coordinators of a former single node must not depend on one broker.
            let factor_min = if source.name.as_str().starts_with("__") { 3 } else { 1 };
            let factor = source.replication_factor().max(factor_min).min(self.brokers.len());
            let turns = placed..placed + source.partitions.len();
            placed = turns.end;
            let placement = turns.map(|turn| self.place(turn, factor, &mut load)).collect();
            topics.push(RestoredTopic { source: source.clone(), name, topic_id, placement });
        }
        topics
    }

    /// True if the records that a tiered partition had evicted stay in the bucket. Any other restore does not inherit their objects.
    pub fn keeps_tiers(&self) -> bool {
        match self.scope {
            RestoreScope::Cluster { .. } => self.skipped.is_empty(),
            RestoreScope::Topic { .. } => self.shares_chunks,
        }
    }

    fn identity_of(&self, topic: &Topic) -> Option<(TopicName, TopicId)> {
        match &self.scope {
            RestoreScope::Topic { source, name } => {
                (*source == topic.topic_id).then(|| (name.clone(), TopicId(self.id)))
            }
            RestoreScope::Cluster { audit_topic, .. } if audit_topic.as_ref() == Some(&topic.name) => {
                let name = format!("{:.200}.until-point-{}", topic.name.as_str(), self.root.number);
                Some((TopicName::new(&name).ok()?, topic.topic_id))
            }
            RestoreScope::Cluster { .. } => Some((topic.name.clone(), topic.topic_id)),
        }
    }

    /// Leaders go round the brokers. Each follower is the least loaded broker of the racks with the fewest replicas.
    fn place(&self, turn: usize, factor: usize, load: &mut BTreeMap<BrokerId, usize>) -> Vec<(BrokerId, DirectoryId)> {
        let mut others = Vec::from_iter(&self.brokers);
        others.rotate_left(turn % self.brokers.len());
        let mut chosen = vec![others.remove(0)];
        while chosen.len() < factor {
            let in_rack = |broker: &RestoreBroker| chosen.iter().filter(|it| it.rack == broker.rack).count();
            others.sort_by_key(|broker| (in_rack(broker), load.get(&broker.broker_id).copied()));
            chosen.push(others.remove(0));
        }

        let with_directory = |RestoreBroker { broker_id, directories, .. }: &RestoreBroker| {
            let replicas = load.entry(*broker_id).or_default();
            *replicas += 1;
            (*broker_id, directories[*replicas % directories.len()])
        };
        chosen.into_iter().map(with_directory).collect()
    }
}

impl IssuedIds {
    /// The higher value of each kind.
    #[must_use]
    pub fn max(self, other: IssuedIds) -> IssuedIds {
        IssuedIds {
            leader_epoch: self.leader_epoch.max(other.leader_epoch),
            producer_id: self.producer_id.max(other.producer_id),
            schema_id: self.schema_id.max(other.schema_id),
        }
    }
}

impl Image {
    /// The takeover of the bucket for which a restored cluster waits.
    pub fn pending_takeover(&self) -> Option<PendingTakeover> {
        let setting = self.cluster_setting(RECOVERED_TAKEOVER).filter(|_| self.backup.is_detached)?;
        serde_json::from_str(setting).ok()
    }

    /// The brokers that are neither fenced nor shutting down.
    pub fn running_brokers(&self) -> impl Iterator<Item = BrokerId> {
        self.brokers.unfenced().filter(|broker| !broker.shutting_down).map(|broker| broker.broker_id)
    }

    /// The snapshot for a restore point. It lacks the nodes, their own settings and the secret that they share, and the
    /// log starts, which a point takes at its own instant.
    pub fn snapshot_for_backup(&self) -> Vec<Record> {
        let mut records = Image { deleted_topics: Default::default(), ..self.clone() }.snapshot();
        records.retain(|record| {
            !matches!(
                record,
                Record::Generation(_)
                    | Record::Term(_)
                    | Record::RegisterController(_)
                    | Record::RegisterBroker(_)
                    | Record::Backup(_)
                    | Record::LogStart(_)
                    | Record::Fragment(_)
                    | Record::Config(ConfigRecord { resource: ConfigResource::Broker(_), .. })
            )
        });
        records
    }

    /// The ids and epochs that this image knows. O(partitions).
    pub fn issued_ids(&self) -> IssuedIds {
        let epochs = self.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.leader_epoch);
        IssuedIds {
            leader_epoch: epochs.fold(LeaderEpoch(0), Ord::max),
            producer_id: self.next_producer_id,
            schema_id: self.schema_id_min(),
        }
    }
}
