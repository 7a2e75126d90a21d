//! [`GroupMetrics`]: the state of a group, for the metrics.

use std::time::Duration;

use ottla_base::{Offset, TopicPartition};
use ottla_coordinator::FetchedOffset;
use ottla_metadata::Image;

use super::GroupCoordinator;
use crate::Coordinators;

/// The longest wait for a shard's lock. Its holder is quicker unless the disk hangs, and then the shard's groups are left out.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);

/// The state of a group that this node coordinates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetrics {
    /// The group's id.
    pub group_id: String,
    /// Kafka's name of the group's state.
    pub state: &'static str,
    /// The committed offsets of topics that exist. They may not be on every in-sync replica yet.
    pub committed: Vec<(TopicPartition, Offset)>,
}

impl Coordinators {
    /// The groups that this node coordinates, by shard and id. This does not wait for a disk: the groups of a shard that is blocked by one
    /// are left out, as are those of shards that are still loading.
    pub fn metrics(&self, image: &Image) -> Vec<GroupMetrics> {
        let shards = self.groups.all();
        shards.iter().filter_map(|shard| shard.inspect(LOCK_WAIT_MAX, |it| metrics_of(it, image))).flatten().collect()
    }
}

fn metrics_of(GroupCoordinator { shard, .. }: &GroupCoordinator, image: &Image) -> Vec<GroupMetrics> {
    let current = |FetchedOffset { topic_partition, committed, .. }| {
        let topic = image.topics.by_name(topic_partition.topic.as_str())?;
        Some((topic_partition, committed.filter(|offset| offset.is_for(topic.topic_id))?.offset))
    };
    let metrics = |listed: ottla_coordinator::ListedGroup| {
        let committed = shard.fetch_offsets(&listed.group_id, None).response.into_iter();
        GroupMetrics {
            state: listed.state.as_str(),
            committed: committed.filter_map(current).collect(),
            group_id: listed.group_id.to_string(),
        }
    };
    shard.list_groups().response.into_iter().map(metrics).collect()
}
