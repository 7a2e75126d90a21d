//! The consumer group `GROUP.redrive`, which has a [`Place`] for each partition of the dead-letter topic of `GROUP`.
//!
//! The committed offset is the first letter that may be dead. **The metadata is stored**: the distances from that offset of later letters
//! that are not, and then a leader epoch with the id of its topic, as in `2,5,7@TOPIC_ID`. The first format has no epoch.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Offset, TopicId, TopicPartition, Uuid};
use ottla_coordinator::{CommittedOffset, PartitionId};
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::adoption::{Adoption, AdoptionAction, AdoptionReply, Place};
use ottla_protocol::queue::{QueueAction, QueueReply};

use super::call;
use crate::coordinators::{Query, partition_of};
use crate::error::Failure;
use crate::queues::commands::ask;
use crate::queues::{Queues, settings_of};
use crate::topics::internal::CONSUMER_OFFSETS;

/// The least time between two searches for groups to delete.
const SEARCH_PAUSE: Duration = Duration::from_secs(2);

/// A place was committed for a thousand years, which tells it from the offset of a user's group with the same name.
const RETENTION_MS_MIN: i64 = 900 * 365 * 86_400_000;

/// Deletes each `GROUP.redrive` that this broker coordinates, once no queue needs it and the cluster cannot go back. Runs until the node
/// stops.
pub async fn delete_places(host: Arc<Queues>) {
    let mut images = host.cluster.published().clone();
    loop {
        let mut is_done = true;
        for group_id in groups_to_search(&host) {
            is_done &= delete_if_unused(&host, &group_id).await.unwrap_or(false);
        }
        if is_done && !images.changed().await {
            return;
        }
        timer::sleep(SEARCH_PAUSE).await;
    }
}

/// Asks for the place of `group_id` in the partition `log`.
pub(super) async fn fetch(host: &Arc<Queues>, group_id: &str, log: PartitionId) -> Result<Place, Failure> {
    let Some(to) = shard_of(&host.cluster.image(), &place_group(group_id)) else { return Ok(Place::default()) };
    match call(host, group_id, to, AdoptionAction::ReadPlace(log.0, log.1)).await? {
        AdoptionReply::Place(place) => Ok(place),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

/// Answers [`fetch`].
pub(super) async fn read(host: &Queues, group_id: &str, log: PartitionId) -> Result<AdoptionReply, Failure> {
    let topic = host.cluster.image().topics.by_id(log.0).ok_or(ErrorCode::UnknownTopicId)?.name.clone();
    let offsets = committed(host, group_id, Some(&[TopicPartition::new(topic, log.1)])).await?;

    let committed = offsets.into_iter().find(|committed| committed.is_for(log.0));
    Ok(AdoptionReply::Place(committed.map(|it| parse(it.offset, &it.metadata, log.0)).unwrap_or_default()))
}

/// The topics in which `group_id`, which this broker coordinates, has queues.
pub(super) async fn list_topics(host: &Queues, group_id: &str) -> Result<AdoptionReply, Failure> {
    let query = Query::on_group(&host.coordinators, &host.cluster, group_id, |shard, _| shard.queue_topics(group_id));
    Ok(AdoptionReply::Topics(query.acknowledged().await?.unwrap_or_default()))
}

/// The groups with a dead-letter topic whose places, if they have any, this broker may delete.
fn groups_to_search(host: &Queues) -> Vec<String> {
    let image = host.cluster.image();
    let is_here = |group_id: &str| {
        let leader = shard_of(&image, &place_group(group_id)).and_then(|shard| host.cluster.leader_of(shard));
        leader == Some(host.cluster.broker_id())
    };
    let has_own_letters = |group_id: &str| {
        let topic = settings_of(host, group_id).dead_letter_topic;
        topic.and_then(|name| image.topics.by_name(&name)).is_some_and(|topic| !topic.is_mirrored())
    };

    let groups = image.group_configs.keys().filter(|_| image.has_one_ledger());
    groups.filter(|group_id| is_here(group_id) && has_own_letters(group_id)).cloned().collect()
}

/// Returns false while a queue of `group_id` still needs its places.
async fn delete_if_unused(host: &Arc<Queues>, group_id: &str) -> Result<bool, Failure> {
    let offsets = committed(host, group_id, None).await?;
    let is_place = |it: &CommittedOffset| {
        it.expire_timestamp.is_some_and(|end| end.0.saturating_sub(it.commit_timestamp.0) >= RETENTION_MS_MIN)
    };
    if !offsets.iter().any(is_place) {
        return Ok(true);
    }

    for partition in partitions_of(host, group_id).await? {
        let reply = ask(host, group_id, partition, QueueAction::Describe).await?;
        if matches!(reply, QueueReply::Status(status) if status.adoption != Adoption::Done) {
            return Ok(false);
        }
    }

    let group = place_group(group_id);
    let query =
        Query::on_group(&host.coordinators, &host.cluster, &group, |shard, now| shard.delete_group(&group, now));
    query.acknowledged().await??;
    Ok(true)
}

/// The partitions in which `group_id` may have queues.
async fn partitions_of(host: &Arc<Queues>, group_id: &str) -> Result<Vec<PartitionId>, Failure> {
    let to = shard_of(&host.cluster.image(), group_id).ok_or(ErrorCode::CoordinatorNotAvailable)?;
    let AdoptionReply::Topics(topic_ids) = call(host, group_id, to, AdoptionAction::ListTopics).await? else {
        return Err(ErrorCode::UnknownServerError.into());
    };

    let image = host.cluster.image();
    let topics = topic_ids.into_iter().filter_map(|topic_id| image.topics.by_id(topic_id));
    Ok(topics.flat_map(|topic| topic.indexed_partitions().map(|(index, _)| (topic.topic_id, index))).collect())
}

/// The offsets that the group of the places of `group_id` has in `partitions`, or in all.
async fn committed(
    host: &Queues,
    group_id: &str,
    partitions: Option<&[TopicPartition]>,
) -> Result<Vec<CommittedOffset>, Failure> {
    let group = place_group(group_id);
    let query =
        Query::on_group(&host.coordinators, &host.cluster, &group, |shard, _| shard.fetch_offsets(&group, partitions));
    Ok(query.acknowledged().await?.into_iter().filter_map(|fetched| fetched.committed).collect())
}

fn place_group(group_id: &str) -> String {
    format!("{group_id}.redrive")
}

/// The partition of `__consumer_offsets` that has `group`; `None` while no group exists.
fn shard_of(image: &Image, group: &str) -> Option<PartitionId> {
    Some((image.topics.by_name(CONSUMER_OFFSETS)?.topic_id, partition_of(CONSUMER_OFFSETS, group, image)?))
}

/// A mirror has copied places with the epochs of another topic than `topic_id`.
fn parse(offset: Offset, metadata: &str, topic_id: TopicId) -> Place {
    let next = offset.max(Offset::ZERO);
    let single = |distance: &str| Some(Offset(next.0.saturating_add(distance.parse::<u32>().ok()?.into())));
    let own_epoch = |text: &str| {
        let (epoch, topic) = text.split_once('@')?;
        epoch.parse().ok().filter(|_| topic.parse::<Uuid>().is_ok_and(|id| id == topic_id.0))
    };

    let parts = || metadata.split(',');
    Place { next, singles: parts().filter_map(single).collect(), leader_epoch: parts().find_map(own_epoch) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_has_single_letters_and_an_epoch_that_counts_only_in_its_topic() {
        let (own, other) = (TopicId(Uuid([7; 16])), TopicId(Uuid([8; 16])));
        let metadata = format!("2,5,3@{}", own.0);
        let place = Place { next: Offset(10), singles: [12, 15].map(Offset).into(), leader_epoch: None };

        assert_eq!(parse(Offset(10), "2,5", own), place);
        assert_eq!(parse(Offset(10), &metadata, other), place);
        assert_eq!(parse(Offset(10), &metadata, own), Place { leader_epoch: Some(3), ..place });
        assert_eq!(parse(Offset(-1), "", own), Place::default());
    }
}
