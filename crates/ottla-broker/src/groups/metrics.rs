//! The progress of the groups that this node coordinates, for metrics and reports.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::TopicId;
use ottla_coordinator::{GroupProgress, PartitionId};
use ottla_metadata::Image;

use crate::Coordinators;

/// The longest wait for a shard's lock on a thread that has other work. Its holder is quicker unless the disk hangs.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);

/// The same on a worker.
const WORKER_LOCK_WAIT_MAX: Duration = Duration::from_millis(20);

type ShareGroupTopic = (Arc<str>, usize, TopicId);
type StateKeys = (PartitionId, Vec<Bytes>);

impl Coordinators {
    /// Kafka's name of the state of each group that this node coordinates. The groups of a shard that is loading, or is
    /// blocked by a disk, are left out.
    pub fn group_states(&self) -> Vec<&'static str> {
        let shards = self.groups.all();
        let listed =
            shards.iter().filter_map(|shard| shard.inspect(LOCK_WAIT_MAX, |it| it.shard.list_groups().response));
        listed.flatten().map(|group| group.state.as_str()).collect()
    }

    /// The progress of the group `group_id` or of all, in topics that exist, and true if no shard had to be left out.
    /// Call it on a worker.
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
                // OffsetFetch cannot tell a negative offset from none, and consumers take it for none.
                offset.offset.0 >= 0
                    && topic.is_some_and(|topic| offset.topic_id.is_none_or(|topic_id| topic_id == topic.topic_id))
            });
        }
        (groups, is_complete)
    }

    /// Each share group with its member count and one of its topics, by shard; `None` for a shard that is left out.
    /// Call it on a worker.
    pub(crate) fn share_group_topics(&self) -> Vec<Option<Vec<ShareGroupTopic>>> {
        let shards = self.groups.all();
        shards.iter().map(|shard| shard.inspect(WORKER_LOCK_WAIT_MAX, |it| it.shard.share_group_topics())).collect()
    }

    /// The keys with `prefix` in `__queue_state`, by shard; `None` for a shard that is left out. Call it on a worker.
    pub(crate) fn state_keys(&self, prefix: &'static [u8]) -> Vec<Option<Vec<StateKeys>>> {
        let shards = self.queue_states.all();
        shards
            .iter()
            .map(|shard| shard.inspect(WORKER_LOCK_WAIT_MAX, |it| it.0.keys_with_prefix(prefix).collect()))
            .collect()
    }
}
