//! [`ReadPositions`]: how far consumer groups, queues and Redis streams have got in each partition.
//!
//! Their state outlives a partition that the metadata has forgotten, and may be its only trace. If the partition then issued the
//! same offsets again, they would skip its new records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{Offset, PartitionIndex, TopicId, TopicName};
use ottla_coordinator::{PartitionId, Record, split_state_key};

use crate::Coordinators;
use crate::state_copy::is_place_of_turns;
use crate::streams::groups::stream_of;
use crate::topics::internal::{CONSUMER_OFFSETS, QUEUE_STATE};

/// The longest wait for the lock of a shard.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(200);

/// The positions, and their kinds of readers.
#[derive(Debug, Default)]
pub struct ReadPositions {
    /// The highest offset that each partition is known to have reached. Zero only proves that it has existed.
    pub(super) reached: BTreeMap<PartitionId, Offset>,
    /// The topics that Redis clients have used.
    pub streams: BTreeSet<TopicId>,
    /// The groups that have had queues.
    pub share_groups: BTreeSet<String>,
}

impl ReadPositions {
    /// The topics that store them.
    pub const TOPICS: [&str; 2] = [CONSUMER_OFFSETS, QUEUE_STATE];

    /// The positions in one topic, by partition.
    pub fn of(&self, topic_id: TopicId) -> impl Iterator<Item = (PartitionIndex, Offset)> {
        let partitions = (topic_id, PartitionIndex(0))..=(topic_id, PartitionIndex(i32::MAX));
        self.reached.range(partitions).map(|((_, index), offset)| (*index, *offset))
    }

    /// Adds a record of one of [`ReadPositions::TOPICS`].
    pub fn add_record(&mut self, topic: &str, key: &[u8], value: &[u8]) {
        if topic == QUEUE_STATE {
            if let Some((state_id, key)) = split_state_key(key) {
                self.add_state(state_id, key, value);
            }
        } else if let Ok(Record::OffsetCommit { topic_partition, value: Some(commit), .. }) =
            Record::decode(Some(key), Some(value))
            && let Some(topic_id) = commit.topic_id
        {
            self.raise((topic_id, topic_partition.partition), commit.offset);
        }
    }

    /// Adds the wanted partitions from the shards of this broker, and returns false if one is not loaded. `id_of` is for the
    /// commits of older versions, which have no topic id. Blocks.
    pub(super) fn add_shards(
        &mut self,
        coordinators: &Coordinators,
        id_of: impl Fn(&TopicName) -> Option<TopicId>,
        is_wanted: impl Fn(PartitionId) -> bool,
    ) -> bool {
        let mut is_complete = true;
        for shard in coordinators.groups.all() {
            let groups = shard.inspect(LOCK_WAIT_MAX, |it| it.shard.progress(None));
            is_complete &= groups.is_some();
            for commit in groups.into_iter().flatten().flat_map(|group| group.offsets) {
                let name = commit.topic_partition;
                if let Some(topic_id) = commit.topic_id.or_else(|| id_of(&name.topic))
                    && is_wanted((topic_id, name.partition))
                {
                    self.raise((topic_id, name.partition), commit.offset);
                }
            }
        }

        for shard in coordinators.queue_states.all() {
            let inspected = shard.inspect(LOCK_WAIT_MAX, |store| {
                for state_id in store.0.partitions().filter(|id| is_wanted(stream_of(*id).unwrap_or(*id))) {
                    store.0.peek(state_id, &Bytes::new()).for_each(|(key, value)| self.add_state(state_id, key, value));
                }
            });
            is_complete &= inspected.is_some();
        }
        is_complete
    }

    pub(super) fn raise(&mut self, id: PartitionId, offset: Offset) {
        let highest = self.reached.entry(id).or_default();
        *highest = offset.max(*highest);
    }

    fn add_state(&mut self, state_id: PartitionId, key: &[u8], value: &[u8]) {
        if let Some(id @ (topic_id, _)) = stream_of(state_id) {
            self.streams.insert(topic_id);
            self.raise(id, ottla_stream::reached_offset(key, value).unwrap_or_default());
        } else if !is_place_of_turns(state_id) {
            self.share_groups.extend(ottla_queue::copy::group_of(key));
            self.raise(state_id, ottla_queue::reached_offset(key, value).unwrap_or_default());
        }
    }
}
