//! The side of a restore. It stores the readers' progress under the id of a topic that does not exist yet, so no client meets the topic
//! without it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_base::{LeaderEpoch, PartitionIndex, TopicId, TopicName, TopicPartition};
use ottla_coordinator::{CommitOffsets, OffsetToCommit, PartitionId, split_state_key};
use ottla_net::{Backoff, timer};
use ottla_protocol::ErrorCode;
use ottla_queue::Malformed;
use ottla_queue::copy::Entries;

use super::{StateCopy, is_place_of_turns};
use crate::coordinators::Query;
use crate::error::Failure;
use crate::state_store::StateLease;
use crate::streams::groups::stream_of;

/// The most states that are stored at a time, and the time for each.
const CONCURRENT_MAX: usize = 32;
const STORE_MAX: Duration = Duration::from_secs(30);

/// The queues and the Redis stream of one topic, as a backup has them.
#[derive(Debug)]
pub struct SavedState {
    topic_id: TopicId,
    /// The entries by their place in `__queue_state`.
    places: BTreeMap<PartitionIndex, Entries>,
}

impl SavedState {
    /// No state yet, of the topic that had `topic_id`.
    pub fn of(topic_id: TopicId) -> SavedState {
        SavedState { topic_id, places: BTreeMap::new() }
    }

    /// Applies the next record of `__queue_state`, which may be about any topic.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some((place, key)) = split_state_key(key) else { return };
        // An empty key is that of a lease.
        if place.0 != self.topic_id || key.is_empty() || is_place_of_turns(place) {
            return;
        }

        let entries = self.places.entry(place.1).or_default();
        match value {
            Some(value) => entries.insert(key.to_vec(), value.to_vec()),
            None => entries.remove(key),
        };
    }

    /// The groups that have queues.
    pub fn share_groups(&self) -> BTreeSet<String> {
        let of_queues = self.places.iter().filter(|(index, _)| stream_of((self.topic_id, **index)).is_none());
        let keys = of_queues.flat_map(|(_, entries)| entries.keys());
        keys.filter_map(|key| ottla_queue::copy::group_of(key).ok()).collect()
    }

    /// Gives the queues of the group `from` to `to`, which has none or is the same, and drops all schedules.
    pub fn rename(&mut self, from: &str, to: &str) -> Result<(), Malformed> {
        for (index, entries) in &mut self.places {
            if stream_of((self.topic_id, *index)).is_none() {
                *entries = ottla_queue::copy::renamed(std::mem::take(entries), from, to)?;
            }
        }
        Ok(())
    }
}

impl StateCopy {
    /// Stores `saved` for the topic that the running restore is about to create. It may be repeated.
    pub async fn restore(&self, name: &TopicName, topic_id: TopicId, saved: SavedState) -> Result<(), ErrorCode> {
        let places = saved.places.into_iter().filter(|(_, entries)| !entries.is_empty());
        let writes =
            Vec::from_iter(places.map(|(index, entries)| self.store_in_time(name, (topic_id, index), entries)));
        stream::iter(writes).buffered(CONCURRENT_MAX).try_collect().await
    }

    async fn store_in_time(&self, name: &TopicName, place: PartitionId, entries: Entries) -> Result<(), ErrorCode> {
        let stored = timer::timeout(STORE_MAX, Box::pin(self.store_saved(name, place, entries))).await;
        stored.unwrap_or(Err(ErrorCode::RequestTimedOut))
    }

    async fn store_saved(&self, name: &TopicName, place: PartitionId, entries: Entries) -> Result<(), ErrorCode> {
        let partition = TopicPartition::new(name.clone(), stream_of(place).unwrap_or(place).1);
        let mut backoff = Backoff::default();
        // A restored topic begins in a later epoch. So its leader's load fences a broker that is late with this.
        let (mut lease, _) = loop {
            match StateLease::load_once(&self.store, place, partition.clone(), LeaderEpoch(0)).await {
                Ok(loaded) => break loaded,
                Err(code @ ErrorCode::FencedLeaderEpoch) => return Err(code),
                // The load may have created `__queue_state`, whose shards are still loading.
                Err(_) => backoff.wait().await,
            }
        };

        let changes = entries.into_iter().map(|(key, value)| (key, Some(value))).collect();
        lease.write(changes).await.map_err(|_| ErrorCode::FencedLeaderEpoch)
    }

    /// Stores the `offsets` of a group that this broker coordinates. Errors: GROUP_ID_NOT_FOUND if the id is a share group's by now.
    pub async fn restore_offsets(&self, group_id: String, offsets: Vec<OffsetToCommit>) -> Result<(), ErrorCode> {
        let request = CommitOffsets {
            group_id,
            member_id: String::new(),
            group_instance_id: None,
            generation_id: -1,
            retention: None,
            offsets,
        };
        let query = Query::on_group(&self.coordinators, &self.cluster, &request.group_id, |shard, now| {
            shard.restore_offsets(&request, now)
        });
        query.acknowledged().await?.map_err(|error| match error {
            ottla_coordinator::Error::OtherGroupType => ErrorCode::GroupIdNotFound,
            error => Failure::from(error).code,
        })
    }
}
