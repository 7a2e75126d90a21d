//! Features: what all nodes of a cluster are able to do. The metadata has the level of each that is in use.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;
use serde::{Deserialize, Serialize};

/// The levels of a feature that a version of Ottla supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LevelRange {
    /// The lowest level.
    pub min: i16,
    /// The highest level.
    pub max: i16,
}

/// The supported levels of each feature, by its name.
pub type LevelRanges = BTreeMap<String, LevelRange>;

/// The feature that has the newest level of the version that founded a single node: see
/// [`Image::record_level`](crate::Image::record_level). It ends with level 1 of the metadata, and clients do not see it.
pub const FOUNDING_FEATURE: &str = "ottla.founding.version";

/// The feature whose level determines the known metadata records.
pub const METADATA_FEATURE: &str = "ottla.metadata.version";

/// The levels of the metadata that this version reads and writes. Level 1 is that of a cluster of one node.
pub const METADATA_LEVELS: LevelRange = LevelRange { min: 1, max: 4 };

/// The feature of transactions. A cluster has none at level 0, because it may have nodes that cannot end them. Level 1 has those in which
/// clients add partitions themselves, and level 2 also those with an epoch for each transaction (KIP-890).
pub const TRANSACTION_FEATURE: &str = "transaction.version";

/// The feature of groups. Level 1 has those whose coordinator assigns the partitions (KIP-848), whose records older nodes cannot load.
pub const GROUP_FEATURE: &str = "group.version";

/// The feature of share groups (KIP-932), whose records older nodes cannot load. Level 2 adds dead letters (KIP-1191).
pub const SHARE_FEATURE: &str = "share.version";

/// The feature of streams groups (KIP-1071), whose records older nodes cannot load.
pub const STREAMS_FEATURE: &str = "streams.version";

/// The feature of what older nodes would ignore in a queue. Level 1 has cancellations, schedules, pauses, order by key, and the
/// history of jobs. Level 2 has priorities, ids, and schedules that skip ticks. Level 3 has the limit on active jobs, and
/// dead jobs that the leader tracks.
pub const QUEUE_FEATURE: &str = "ottla.queue.version";

/// The feature of the schema registry. Older nodes cannot host it, and do not protect its topic.
pub const REGISTRY_FEATURE: &str = "ottla.registry.version";

/// The feature of mirrors, whose records older nodes cannot read, and whose markers they would not obey. Level 2 has
/// the marks on copied ACLs.
pub const MIRROR_FEATURE: &str = "ottla.mirror.version";

/// The feature of the backup in a bucket, whose record older nodes cannot read. Level 2 adds tiered storage, level 3
/// restored topics that share chunks, and level 4 changes that take several entries of the log, as a large restore does.
pub const BACKUP_FEATURE: &str = "ottla.backup.version";

/// The feature of log directories that have only a manifest. Until then, each shutdown also writes the files that older nodes need.
pub const STORAGE_FEATURE: &str = "ottla.storage.version";

/// The name of the schema registry's topic.
pub const REGISTRY_TOPIC: &str = "__schemas";

/// The name of the topic that holds the progress of share groups.
pub const QUEUE_STATE_TOPIC: &str = "__queue_state";

/// The feature that is set when the registry creates its topic: see
/// [`Image::registry_topic`](crate::Image::registry_topic). Clients do not see it.
pub(crate) const REGISTRY_TOPIC_FEATURE: &str = "ottla.registry.topic";

/// Kafka's features that this version has, each with its highest level. A new cluster begins at these levels.
const KAFKA_FEATURES: &[(&str, i16)] =
    &[(GROUP_FEATURE, 1), (SHARE_FEATURE, 2), (STREAMS_FEATURE, 1), (TRANSACTION_FEATURE, 2)];

impl LevelRange {
    /// Returns true if the range has `level`.
    pub fn contains(self, level: i16) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

/// The features that this version supports.
pub fn supported_features() -> LevelRanges {
    let of_kafka = newest_levels().map(|(name, max)| (name, LevelRange { min: 0, max }));
    of_kafka.chain([(METADATA_FEATURE, METADATA_LEVELS)]).map(|(name, levels)| (name.to_owned(), levels)).collect_map()
}

/// The highest level of each feature but that of the metadata.
pub(crate) fn newest_levels() -> impl Iterator<Item = (&'static str, i16)> {
    KAFKA_FEATURES.iter().copied().chain([
        (BACKUP_FEATURE, 4),
        (MIRROR_FEATURE, 2),
        (QUEUE_FEATURE, 3),
        (REGISTRY_FEATURE, 1),
        (STORAGE_FEATURE, 1),
    ])
}
