//! Counts the dead jobs of share groups. A group is counted by the node that coordinates its [`Place`]s, so by one node
//! only.

use std::sync::Arc;

use ottla_base::{Lane, PartitionIndex, TopicPartition};
use ottla_metadata::Image;
use ottla_net::offload;
use ottla_protocol::redrive::{Place, place_group};
use ottla_protocol::report::{Position, Probe};

use super::{Reports, positions};
use crate::queues::settings_of;

/// The number of dead jobs of each group, sorted by id. A group is left out while a position in its dead-letter topic
/// is unknown.
pub(super) async fn count(reports: &Arc<Reports>) -> Vec<(String, u64)> {
    let image = reports.cluster.image();
    let reading = reports.clone();
    if image.group_configs.is_empty() {
        return Vec::new();
    }
    let groups: Vec<_> = offload(&*reports.workers, Lane::Reports, move || {
        image.group_configs.keys().filter_map(|id| Some((id.clone(), places(&reading, &image, id)?))).collect()
    })
    .await;
    let probes = Vec::from_iter(groups.iter().flat_map(|(_, places)| places).map(|(probe, _)| probe.clone()));
    let mut positions = positions::in_cluster(reports, probes).await.into_iter();
    let mut counts = Vec::new();
    for (group_id, places) in groups {
        let logs = Vec::from_iter(positions.by_ref().take(places.len()));
        let left = places.into_iter().zip(logs).map(|((_, place), log)| Some(count_left(place, log?)));
        counts.extend(left.sum::<Option<u64>>().map(|count| (group_id, count)));
    }
    counts
}

fn count_left(mut place: Place, log: Position) -> u64 {
    if let Some(end) = log.epoch_end {
        place.truncate(end);
    }
    place.count_left(&(log.start..log.end)).saturating_sub(log.markers.unsigned_abs())
}

/// The place of a group in each partition of its dead-letter topic, with the probe for it; `None` if it has no such
/// topic, or another node has the places.
fn places(reports: &Reports, image: &Image, group_id: &str) -> Option<Vec<(Probe, Place)>> {
    let topic = image.topics.by_name(&settings_of(&reports.queues, group_id).dead_letter_topic?)?;
    let names =
        (0..).take(topic.partitions.len()).map(|index| TopicPartition::new(topic.name.clone(), PartitionIndex(index)));
    let offsets = reports.coordinators.committed_offsets(&place_group(group_id), &Vec::from_iter(names), image)?;
    let places = offsets.into_iter().map(|fetched| {
        let committed = fetched.committed.filter(|it| it.topic_id.is_none_or(|id| id == topic.topic_id));
        let place = committed.map(|it| Place::read(it.offset.0, &it.metadata)).unwrap_or_default();
        let probe = Probe {
            topic: topic.name.to_string(),
            partition: fetched.topic_partition.partition.0,
            committed: place.offset(),
            processed: None,
            leader_epoch: place.leader_epoch(topic.topic_id.0),
        };
        (probe, place)
    });
    Some(places.collect())
}
