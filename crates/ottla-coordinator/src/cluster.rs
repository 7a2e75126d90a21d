//! [`Cluster`]: the metadata and the settings on which the assignment of a consumer, share or streams group depends.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};
use ottla_protocol::consumer::NamedPartitions;

use crate::partitions::{PartitionId, Partitions, by_topic};
use crate::{ConsumerConfig, ShareConfig, StreamsConfig};

/// The cluster, as this node knows it. Its methods are called under a shard's lock, and do not wait.
pub trait Cluster: Debug + Send + Sync {
    /// The topics now. They are never older than those of an earlier call.
    fn topics(&self) -> Box<dyn Topics>;

    /// The settings that are in effect for a consumer group.
    fn consumer_config(&self, group_id: &str) -> ConsumerConfig;

    /// The settings that are in effect for a share group.
    fn share_config(&self, group_id: &str) -> ShareConfig;

    /// The settings that are in effect for a streams group.
    fn streams_config(&self, group_id: &str) -> StreamsConfig;

    /// Time for which an offset is kept after its group has lost its last member, or after its commit:
    /// `offsets.retention.minutes`.
    fn offsets_retention(&self) -> Duration;

    /// The end of the last pause of deletion. It is known by the time that [`Topics::is_deletion_paused`] turns false.
    fn deletion_resumed_at(&self) -> Option<Timestamp>;

    /// The time of the last recovery or restore; [`Timestamp::NONE`] without one.
    fn recovered_at(&self) -> Timestamp;

    /// The part of the wall-clock time that does not count for expiry, because it may be a wrong jump.
    fn clock_lead(&self) -> Duration;
}

/// The topics at one offset of the metadata.
pub trait Topics {
    /// The offset. Topics, racks and rights do not change while it is the same.
    fn metadata_offset(&self) -> Offset;

    /// True while nothing may expire. A topic that is missing then may have been forgotten, and may come back.
    fn is_deletion_paused(&self) -> bool;

    /// The id of the topic with this name, and its number of partitions.
    fn find(&self, name: &str) -> Option<(TopicId, i32)>;

    /// The name of the topic with this id.
    fn name_of(&self, topic_id: TopicId) -> Option<Arc<str>>;

    /// The leader epoch of a partition, if a recovery may have skipped to it.
    fn skipped_epoch(&self, partition: PartitionId) -> Option<LeaderEpoch>;

    /// The racks of a partition's replicas.
    fn racks(&self, partition: PartitionId) -> BTreeSet<String>;

    /// The names that a regular expression matches as a whole; none if it is not valid.
    fn matching(&self, expression: &str) -> Vec<Arc<str>>;
}

impl dyn Topics + '_ {
    /// The ids of named partitions. Topics that do not exist are left out.
    pub(crate) fn identify(&self, named: &NamedPartitions) -> Partitions {
        let known = named.iter().filter_map(|(name, indexes)| Some((self.find(name)?.0, indexes)));
        known.flat_map(|(id, indexes)| indexes.iter().map(move |index| (id, PartitionIndex(*index)))).collect()
    }

    /// The names of ordered partitions. Topics that no longer exist are left out.
    pub(crate) fn name<'a>(&self, partitions: impl IntoIterator<Item = &'a PartitionId>) -> NamedPartitions {
        by_topic(partitions).into_iter().filter_map(|(id, indexes)| Some((self.name_of(id)?, indexes))).collect()
    }
}
