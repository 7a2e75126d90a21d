//! [`GroupFigures`]: the state of a group, for the metrics.

use std::time::Duration;

use ottla_base::{Offset, TopicPartition};

use super::GroupCoordinator;
use crate::Coordinators;

/// The longest wait for a shard's lock. Its holder is quicker unless the disk hangs, and then the shard's groups are left out.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);

/// The state of a group that this node coordinates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupFigures {
    /// The group's id.
    pub group_id: String,
    /// Kafka's name of the group's state.
    pub state: &'static str,
    /// The committed offsets. They may not be on every in-sync replica yet.
    pub committed: Vec<(TopicPartition, Offset)>,
}

impl Coordinators {
    /// The groups that this node coordinates, by shard and id. This does not wait for a disk: the groups of a shard that is blocked by one
    /// are left out, as are those of shards that are still loading.
    pub fn figures(&self) -> Vec<GroupFigures> {
        self.groups.all().iter().filter_map(|shard| shard.inspect(LOCK_WAIT_MAX, figures_of)).flatten().collect()
    }
}

fn figures_of(GroupCoordinator { shard, .. }: &GroupCoordinator) -> Vec<GroupFigures> {
    let figures = |listed: ottla_coordinator::ListedGroup| {
        let committed = shard.fetch_offsets(&listed.group_id, None).response.into_iter();
        GroupFigures {
            state: listed.state.as_str(),
            committed: committed.filter_map(|(partition, offset)| Some((partition, offset?.offset))).collect(),
            group_id: listed.group_id.to_string(),
        }
    };
    shard.list_groups().response.into_iter().map(figures).collect()
}
