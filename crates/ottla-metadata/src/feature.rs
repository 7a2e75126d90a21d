//! Features: what all nodes of a cluster are able to do. The metadata has the level of each that is in use.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;
use serde::{Deserialize, Serialize};

use crate::Image;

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

/// The feature that has the [level of records](crate::Image::record_level) of a single node. It ends with level 1 of the metadata, and
/// clients do not see it.
pub(crate) const FOUNDING_FEATURE: &str = "ottla.founding.version";

/// The feature whose level determines the known metadata records.
pub const METADATA_FEATURE: &str = "ottla.metadata.version";

/// The levels of the metadata that this version reads. Level 1 is that of a cluster of one node.
pub const METADATA_LEVELS: LevelRange = LevelRange { min: 1, max: 4 };

/// The feature of transactions. Level 2 has those with an epoch for each transaction (KIP-890).
pub const TRANSACTION_FEATURE: &str = "transaction.version";

/// The feature of mirrors. Level 2 has the marks on copied ACLs.
pub const MIRROR_FEATURE: &str = "ottla.mirror.version";

/// The feature of the backup in a bucket. Level 4 has changes that take several entries of the log, as a large restore does.
pub const BACKUP_FEATURE: &str = "ottla.backup.version";

/// The feature of queues. At level 4 they alone know their dead jobs.
const QUEUE_FEATURE: &str = "ottla.queue.version";

/// The name of the schema registry's topic.
pub const REGISTRY_TOPIC: &str = "__schemas";

/// The name of the topic that holds the progress of share groups.
pub const QUEUE_STATE_TOPIC: &str = "__queue_state";

/// The feature that is set when the registry creates its topic: see
/// [`Image::registry_topic`](crate::Image::registry_topic). Clients do not see it.
pub(crate) const REGISTRY_TOPIC_FEATURE: &str = "ottla.registry.topic";

/// The feature that is set while deletion is paused only because of the migration: see
/// [`Image::may_be_outdated`](crate::Image::may_be_outdated). Clients do not see it.
pub(crate) const MIGRATION_PAUSE_FEATURE: &str = "ottla.migration.pause";

/// The lowest [level of records](crate::Image::record_level) on which this version runs.
pub(crate) const RECORD_LEVEL_MIN: i16 = 4;

/// Each feature but that of the metadata, with the lowest level on which this version runs, and the highest. The lowest is the previous
/// release's highest, to which `decide/migrate.rs` raises older metadata. A new cluster begins at the highest.
const FEATURES: [(&str, i16, i16); 9] = [
    ("group.version", 1, 1),
    ("share.version", 2, 2),
    ("streams.version", 1, 1),
    (TRANSACTION_FEATURE, 2, 2),
    (BACKUP_FEATURE, 3, 4),
    (MIRROR_FEATURE, 1, 2),
    (QUEUE_FEATURE, 3, 4),
    ("ottla.registry.version", 1, 1),
    ("ottla.storage.version", 1, 1),
];

impl LevelRange {
    /// Returns true if the range has `level`.
    pub fn contains(self, level: i16) -> bool {
        (self.min..=self.max).contains(&level)
    }
}

impl Image {
    /// True once no node can return that keeps a second ledger of dead jobs, in the consumer group `GROUP.redrive`.
    pub fn has_one_ledger(&self) -> bool {
        self.feature_level(QUEUE_FEATURE) >= 4
    }

    /// True if no broker keeps that ledger now, so that queues can take its letters over.
    pub fn may_adopt_letters(&self) -> bool {
        let supports = |features: &LevelRanges| features.get(QUEUE_FEATURE).is_some_and(|levels| levels.contains(4));
        self.has_one_ledger() || self.brokers.iter().all(|broker| supports(&broker.features))
    }
}

/// The features that this version supports.
pub fn supported_features() -> LevelRanges {
    let of_kafka = newest_levels().map(|(name, max)| (name, LevelRange { min: 0, max }));
    of_kafka.chain([(METADATA_FEATURE, METADATA_LEVELS)]).map(|(name, levels)| (name.to_owned(), levels)).collect_map()
}

/// The highest level of each feature but that of the metadata.
pub(crate) fn newest_levels() -> impl Iterator<Item = (&'static str, i16)> {
    FEATURES.into_iter().map(|(name, _, newest)| (name, newest))
}

/// The lowest level of each feature but that of the metadata.
pub(crate) fn oldest_levels() -> impl Iterator<Item = (&'static str, i16)> {
    FEATURES.into_iter().map(|(name, oldest, _)| (name, oldest))
}
