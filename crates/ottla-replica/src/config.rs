//! [`PartitionConfig`]: the settings of a partition.

use ottla_records::Rules;
use ottla_storage::{LogConfig, Retention};

use crate::Throttled;

/// The settings of a partition, which the caller derives from the settings of its topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionConfig {
    /// The conditions that a produced batch must meet.
    pub rules: Rules,
    /// The settings of the log.
    pub log: LogConfig,
    /// `write.caching`: true if `acks=all` should wait for the page cache only. This is what the settings ask for; the metadata decides
    /// what is in force ([`crate::AckLevel`]).
    pub write_caching: bool,
    /// The partitions of the topic whose replication this node throttles.
    pub throttled: Throttled,
    /// The settings for share groups that read the partition as a queue.
    pub queue: QueueConfig,
    /// `redis.stream`: true if entries may have IDs that are ahead of the clock.
    pub is_stream: bool,
    /// The parts of records that must have a schema. The partition's callers check that.
    pub schema_validation: SchemaValidation,
    /// The settings for tiered storage, beside the log's local retention.
    pub tiering: TieringConfig,
}

/// The settings of tiering that are not the log's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TieringConfig {
    /// `remote.storage.enable`, in a cluster that has enabled tiering.
    pub is_requested: bool,
    /// True if the settings would allow tiering.
    pub is_possible: bool,
    /// True if the metadata may have gone back, perhaps to a time before the partition was tiered.
    pub may_be_forgotten: bool,
    /// `remote.copy.lag.*`: a closed segment is copied when it has reached either limit, or at once if there is none.
    pub copy_lag: Retention,
}

/// The checks of a topic's records against the schema registry. By default there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SchemaValidation {
    /// `confluent.key.schema.validation`.
    pub checks_keys: bool,
    /// `confluent.value.schema.validation`.
    pub checks_values: bool,
    /// The check of the bytes behind the schema's id.
    pub payloads: PayloadCheck,
}

/// The demand on the payload of a key or value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PayloadCheck {
    /// There is none.
    #[default]
    None,
    /// `schema.payload.validation`: it decodes.
    Decodes,
    /// `schema.json.validation`: JSON also satisfies its schema.
    Satisfies,
}

/// The settings of a topic that concern queues. By default it has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueConfig {
    /// `queue.headers`: true if queues obey the headers of [`ottla_base::queue_headers`].
    pub obeys_headers: bool,
    /// `queue.delay.max.ms`.
    pub delay_max_ms: i64,
    /// `queue.unique.window.ms`.
    pub unique_window_ms: i64,
    /// `retention.until.finished`.
    pub retains_until_finished: bool,
    /// `errors.deadletterqueue.group.enable`.
    pub takes_dead_letters: bool,
    /// True if the topic takes dead letters, or has a name with which it could later.
    pub may_have_dead_letters: bool,
}
