//! [`PartitionConfig`]: the settings of a partition.

use ottla_records::Rules;
use ottla_storage::LogConfig;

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
}
