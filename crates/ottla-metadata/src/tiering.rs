//! [`LogStart`]: the log start offset of a tiered partition.
//!
//! The replicas of such a partition begin at a later, *local* start, and the records before that are in the bucket. So only the
//! metadata can say that those are deleted: no file that is missing on a disk does.

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use crate::Topic;

/// The setting of the cluster that lets topics evict segments.
pub const TIERING_ENABLE: &str = "tiering.enable";

/// The setting of the cluster that has the number of the point that a drill has restored.
pub(crate) const RECOVERED_POINT: &str = "recovered.point";

/// The decision that the records below an offset are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStart {
    /// The log start offset.
    pub offset: Offset,
    /// The epoch of the leader that has decided it. It deletes no record of a later epoch, which can have a lower offset after a loss.
    pub leader_epoch: LeaderEpoch,
}

/// See [`Record::LogStart`](crate::Record::LogStart).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogStartRecord {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// Its log start; `None` if it is no longer tiered.
    pub start: Option<LogStart>,
}

impl Topic {
    /// True if the bucket may have the only copy of some records.
    pub fn is_tiered(&self) -> bool {
        !self.log_starts.is_empty()
    }

    /// True if it has `remote.storage.enable=true`.
    pub fn has_remote_storage(&self) -> bool {
        self.configs.get("remote.storage.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }
}
