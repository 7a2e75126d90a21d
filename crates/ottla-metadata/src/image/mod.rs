//! [`Image`]: the cluster's metadata at one offset of its log, immutable.
//!
//! Brokers and the controller hold the same image once they have applied the same entries. Subscribers find changes by comparing two images
//! ([`Image::changed_topics`]), so they may skip any number of images between them.

mod acl_marks;
mod acls;
mod brokers;
mod credentials;
mod deleted_topics;
mod former_epochs;
mod history;
pub(crate) mod recovered_starts;
mod shards;
mod topics;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{BrokerId, DirectoryId, Generation, Offset, PartitionIndex, ProducerId, Timestamp, TopicId, Uuid};

pub use acl_marks::AclMarks;
pub use acls::Acls;
pub use brokers::{Broker, Brokers, DeletionDefaults};
pub use credentials::Credentials;
pub(crate) use deleted_topics::DeletedTopics;
pub use history::{HistoryPosition, Relation};
pub(crate) use topics::metric_name;
pub use topics::{Partition, Topic, TopicChanges, Topics};

use crate::feature::{FOUNDING_FEATURE, MIGRATION_PAUSE_FEATURE, REGISTRY_TOPIC_FEATURE, newest_levels};
use crate::{
    ClientQuotas, ConfigResource, FragmentRecord, GenerationRecord, METADATA_FEATURE, METADATA_LEVELS, Mirrors,
    REGISTRY_TOPIC, RegisterControllerRecord, TermRecord,
};

/// The setting of the cluster that suspends all deletion by policy.
pub const DELETION_PAUSED: &str = "deletion.paused";

/// The setting of a topic that suspends its retention and compaction.
pub const DELETION_PAUSED_AT: &str = "deletion.paused.at";

/// The setting of the cluster that has the time of the last recovery or restore.
pub(crate) const RECOVERED_AT: &str = "recovered.at";

/// The setting of the cluster that has the lowest id for new schemas.
pub const SCHEMA_ID_MIN: &str = "schema.registry.id.min";

/// The cluster setting that lists the users whose sessions in the console have been ended.
pub const CONSOLE_LOGOUTS: &str = "console.logouts";

/// The dynamic settings of a [`ConfigResource`], by name.
pub type Configs = Arc<BTreeMap<String, String>>;

/// The cluster's metadata at one offset of its log. A clone costs a few reference counts.
#[derive(Clone, Debug, PartialEq)]
pub struct Image {
    /// The Raft index of the last applied entry with records, -1 if there is none. Blank and membership entries do not change it, so two
    /// images with the same offset are equal.
    pub metadata_offset: Offset,
    /// The cluster's id; `None` only before the first entry.
    pub cluster_id: Option<Uuid>,
    /// The finalized features and their levels.
    pub features: Arc<BTreeMap<String, i16>>,
    /// The topics, with their partitions and dynamic settings.
    pub topics: Topics,
    /// The registered brokers.
    pub brokers: Brokers,
    /// The dynamic settings of each broker, and with the key `None` those of all brokers.
    pub broker_configs: Arc<BTreeMap<Option<BrokerId>, Configs>>,
    /// The dynamic settings of groups, by their ids.
    pub group_configs: Arc<BTreeMap<String, Configs>>,
    /// The settings of the subscriptions to clients' metrics, by their names.
    pub client_metrics: Arc<BTreeMap<String, Configs>>,
    /// The first producer id that has not been allocated.
    pub next_producer_id: ProducerId,
    /// The generation of the metadata log, with its secret; `None` at metadata level 1.
    pub generation: Option<Arc<GenerationRecord>>,
    /// The newest terms of active controllers, the oldest first.
    pub terms: Arc<Vec<TermRecord>>,
    /// The registered controllers, by id. Empty at metadata level 1.
    pub controllers: Arc<BTreeMap<BrokerId, Arc<RegisterControllerRecord>>>,
    /// The ACLs. Two images have the same pointer if no ACL has changed between them.
    pub acls: Arc<Acls>,
    /// The ACLs that mirrors have created.
    pub acl_marks: AclMarks,
    /// The SCRAM users and delegation tokens.
    pub credentials: Credentials,
    /// The quotas of clients.
    pub client_quotas: ClientQuotas,
    /// The links from other clusters.
    pub mirrors: Mirrors,
    /// The state of the backup.
    pub backup: Arc<crate::Backup>,
    /// See [`Image::has_deleted`].
    pub deleted_topics: DeletedTopics,
    /// The leader epochs of deleted topics.
    pub former_epochs: former_epochs::FormerEpochs,
    /// The beginning of a change that takes several entries. It has no effect yet.
    pub fragments: Vec<FragmentRecord>,
}

impl Image {
    /// The image before the first entry.
    pub fn empty() -> Image {
        Image {
            metadata_offset: Offset(-1),
            cluster_id: None,
            features: Arc::default(),
            topics: Topics::default(),
            brokers: Brokers::default(),
            broker_configs: Arc::default(),
            group_configs: Arc::default(),
            client_metrics: Arc::default(),
            next_producer_id: ProducerId(0),
            generation: None,
            terms: Arc::default(),
            controllers: Arc::default(),
            acls: Arc::default(),
            acl_marks: AclMarks::default(),
            credentials: Credentials::default(),
            client_quotas: Arc::default(),
            mirrors: Arc::default(),
            backup: Arc::default(),
            deleted_topics: DeletedTopics::default(),
            former_epochs: Default::default(),
            fragments: Vec::new(),
        }
    }

    /// The level of the metadata: 1 for a node that has always been alone. Source of the idea: Kafka's `metadata.version`.
    pub fn metadata_level(&self) -> i16 {
        self.features.get(METADATA_FEATURE).copied().unwrap_or(METADATA_LEVELS.min)
    }

    /// The level of a feature that is in use; 0 if it is not. A node that has always been alone has no other node to wait for, and uses
    /// the newest level of each of Kafka's features without a record.
    pub fn feature_level(&self, feature: &str) -> i16 {
        let of_one = || newest_levels().find(|(name, _)| *name == feature && self.metadata_level() < 2);
        self.features.get(feature).copied().or_else(|| Some(of_one()?.1)).unwrap_or(0)
    }

    /// The highest level of which records may be written. That is the metadata's, except on a single node.
    pub(crate) fn record_level(&self) -> i16 {
        self.features.get(FOUNDING_FEATURE).copied().unwrap_or_else(|| self.metadata_level())
    }

    /// The topic of the schema registry. A topic of that name which a user created with an older version is not it.
    pub fn registry_topic(&self) -> Option<&Arc<Topic>> {
        self.topics.by_name(REGISTRY_TOPIC).filter(|_| self.features.contains_key(REGISTRY_TOPIC_FEATURE))
    }

    /// The generation of the metadata log. Only together with it does an offset say which metadata somebody has.
    pub fn generation_id(&self) -> Option<Generation> {
        self.generation.as_ref().map(|record| record.generation)
    }

    /// Returns true while no policy may delete anything, as after a recovery or a restore.
    pub fn is_deletion_paused(&self) -> bool {
        self.cluster_setting(DELETION_PAUSED).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// True while deletion is paused because metadata or the state of queues may have been lost. The migration's pause has lost nothing.
    pub fn may_be_outdated(&self) -> bool {
        self.is_deletion_paused() && !self.features.contains_key(MIGRATION_PAUSE_FEATURE)
    }

    /// The topics whose deletion waits for an operator since a failover, each with the time of that. O(topics).
    pub fn topics_with_paused_deletion(&self) -> impl Iterator<Item = (&Arc<Topic>, Timestamp)> {
        self.topics
            .iter()
            .filter(|topic| !topic.is_mirrored())
            .filter_map(|topic| Some((topic, topic.deletion_paused_at()?)))
    }

    /// True while the queues in a topic may lack settings, so that no default may skip or drop a job.
    pub fn may_lack_queue_settings(&self, topic_id: TopicId) -> bool {
        let is_paused = |topic: &Arc<Topic>| topic.deletion_paused_at().is_some() && topic.keeps_unfinished_jobs();
        self.may_be_outdated() || self.topics.by_id(topic_id).is_some_and(is_paused)
    }

    /// The lowest id that a new schema may get.
    pub fn schema_id_min(&self) -> i32 {
        self.cluster_setting(SCHEMA_ID_MIN).and_then(|value| value.parse().ok()).unwrap_or(1)
    }

    /// The value of [`CONSOLE_LOGOUTS`].
    pub fn console_logouts(&self) -> &str {
        self.cluster_setting(CONSOLE_LOGOUTS).unwrap_or_default()
    }

    pub(crate) fn cluster_setting(&self, name: &str) -> Option<&str> {
        Some(self.broker_configs.get(&None)?.get(name)?.trim())
    }

    /// The number of brokers that the cluster has, with those that have not joined it yet but are known as controllers.
    pub fn expected_brokers(&self) -> usize {
        let controllers = self.controllers.values().filter(|it| it.is_broker).map(|it| it.controller_id);
        self.brokers.iter().map(|broker| broker.broker_id).chain(controllers).collect::<BTreeSet<_>>().len()
    }

    /// The topics that differ between `older` and this image, in O(changed) and not O(topics).
    pub fn changed_topics(&self, older: &Image) -> TopicChanges {
        self.topics.changed_since(&older.topics)
    }

    /// The partition, if it exists.
    pub fn partition(&self, topic_id: TopicId, partition: PartitionIndex) -> Option<&Arc<Partition>> {
        self.topics.by_id(topic_id)?.partition(partition)
    }

    /// The dynamic settings of `resource`, by name. Empty if there are none, or no such resource.
    pub fn configs(&self, resource: &ConfigResource) -> Configs {
        let configs = match resource {
            ConfigResource::Topic(name) => self.topics.by_name(name.as_str()).map(|topic| &topic.configs),
            ConfigResource::Broker(broker_id) => self.broker_configs.get(&Some(*broker_id)),
            ConfigResource::ClusterDefault => self.broker_configs.get(&None),
            ConfigResource::Group(name) => self.group_configs.get(name),
            ConfigResource::ClientMetrics(name) => self.client_metrics.get(name),
        };
        configs.cloned().unwrap_or_default()
    }

    /// True if a replica of `broker_id` in `directory` may go on leading and being in an ISR.
    pub fn is_active(&self, broker_id: BrokerId, directory: DirectoryId) -> bool {
        self.brokers.get(broker_id).is_some_and(|broker| broker.serves(directory))
    }

    /// True if a replica of `broker_id` in `directory` may become the leader, and join an ISR.
    pub fn may_join(&self, broker_id: BrokerId, directory: DirectoryId) -> bool {
        self.brokers.get(broker_id).is_some_and(|broker| broker.may_join(directory))
    }
}

impl Default for Image {
    fn default() -> Image {
        Image::empty()
    }
}
