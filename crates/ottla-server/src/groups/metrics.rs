//! The progress of the groups that this node coordinates, for metrics and reports.

use std::time::Duration;

use ottla_base::TopicPartition;
use ottla_coordinator::{FetchedOffset, GroupProgress};
use ottla_metadata::Image;

use crate::Coordinators;

/// The longest wait for a shard's lock on a thread that has other work. Its holder is quicker unless the disk hangs.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);

/// The same on a worker.
const WORKER_LOCK_WAIT_MAX: Duration = Duration::from_millis(20);

impl Coordinators {
    /// Kafka's name of the state of each group that this node coordinates. The groups of a shard that is loading, or is blocked by a disk,
    /// are left out.
    pub fn group_states(&self) -> Vec<&'static str> {
        let shards = self.groups.all();
        let listed =
            shards.iter().filter_map(|shard| shard.inspect(LOCK_WAIT_MAX, |it| it.shard.list_groups().response));
        listed.flatten().map(|group| group.state.as_str()).collect()
    }

    /// The offsets of a group in `partitions`; `None` unless this node coordinates it. Call it on a worker.
    pub(crate) fn committed_offsets(
        &self,
        group_id: &str,
        partitions: &[TopicPartition],
        image: &Image,
    ) -> Option<Vec<FetchedOffset>> {
        let shard = self.of_group(group_id, image).ok()?;
        shard.inspect(WORKER_LOCK_WAIT_MAX, |it| it.shard.fetch_offsets(group_id, Some(partitions)).response)
    }

    /// The progress of the group `group_id` or of all, in topics that exist, and true if no shard had to be left out. Call it on a worker.
    pub(crate) fn group_progress(&self, group_id: Option<&str>, image: &Image) -> (Vec<GroupProgress>, bool) {
        let shards = match group_id {
            Some(group_id) => self.of_group(group_id, image).into_iter().collect(),
            None => self.groups.all(),
        };
        let inspected =
            shards.iter().map(|shard| shard.inspect(WORKER_LOCK_WAIT_MAX, |it| it.shard.progress(group_id)));
        let inspected = Vec::from_iter(inspected);
        let is_complete = inspected.iter().all(Option::is_some);
        let mut groups = Vec::from_iter(inspected.into_iter().flatten().flatten());
        for group in &mut groups {
            group.offsets.retain(|offset| {
                let topic = image.topics.by_name(offset.topic_partition.topic.as_str());
                topic.is_some_and(|topic| offset.topic_id.is_none_or(|topic_id| topic_id == topic.topic_id))
            });
        }
        (groups, is_complete)
    }
}
