//! Counts the dead jobs of share groups: those that their queues track, and the earlier letters after their [`Place`]s. A group is
//! counted by the node that coordinates its places, so by one node only.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, Lane, PartitionIndex, TopicPartition};
use ottla_metadata::Image;
use ottla_net::{offload, timer};
use ottla_protocol::dead::{Tally, tracked_from};
use ottla_protocol::messages::{DescribeClusterRequest, DescribeClusterResponse};
use ottla_protocol::redrive::{Place, place_group};
use ottla_protocol::report::{Position, Probe, QueueReport, Report, ReportRequest, Selection};

use super::{Reports, positions, readers};
use crate::ClusterView;
use crate::cluster::links::BatchedRequest;
use crate::coordinators::partition_of;
use crate::queues::settings_of;
use crate::topics::internal::CONSUMER_OFFSETS;

/// The time that a coordinator has to measure its queues.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(3);

/// A request for the queues of all share groups that a broker coordinates.
pub(super) struct AllQueues;

/// The number of dead jobs of each group, sorted by id. A group is left out while one of its queues, or a position in its
/// dead-letter topic, is unknown.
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

    let group_ids = Vec::from_iter(groups.iter().map(|(group_id, _)| group_id.as_str()));
    let tallies = tallies(reports, &group_ids).await;
    let groups = Vec::from_iter(groups.into_iter().zip(tallies).filter_map(|(group, tallies)| Some((group, tallies?))));

    // Each partition is probed at the place, and at the first tracked letter.
    let mut probes = Vec::new();
    for ((_, places), tallies) in &groups {
        for (probe, _) in places {
            let committed = tracked_from(tallies, probe.partition).unwrap_or(probe.committed);
            probes.extend([probe.clone(), Probe { committed, ..probe.clone() }]);
        }
    }
    let mut positions = positions::in_cluster(reports, probes).await.into_iter();

    let mut counts = Vec::new();
    for ((group_id, places), tallies) in groups {
        let logs = Vec::from_iter(positions.by_ref().take(2 * places.len()));
        let untracked = places.into_iter().zip(logs.chunks(2)).map(|((probe, place), logs)| {
            let tracked = tracked_from(&tallies, probe.partition).zip(logs[1]);
            Some(count_untracked(place, logs[0]?, tracked))
        });
        let tracked: u64 = tallies.iter().map(|tally| tally.count).sum();
        counts.extend(untracked.sum::<Option<u64>>().map(|untracked| (group_id, tracked + untracked)));
    }
    counts
}

/// The letters after `place` in `log`, and before the offset and the position of the `tracked` ones.
fn count_untracked(mut place: Place, log: Position, tracked: Option<(i64, Position)>) -> u64 {
    if let Some(end) = log.epoch_end {
        place.truncate(end);
    }
    let (end, later_markers) = tracked.map_or((log.end, 0), |(from, position)| (from.min(log.end), position.markers));
    place.count_left(&(log.start..end)).saturating_sub(log.markers.abs_diff(later_markers))
}

/// The tallies of all queues of each of `group_ids`, from their coordinators.
async fn tallies(reports: &Arc<Reports>, group_ids: &[&str]) -> Vec<Option<Vec<Tally>>> {
    let image = reports.cluster.image();
    let coordinators = Vec::from_iter(group_ids.iter().map(|group_id| coordinator_of(&image, group_id)));
    let asked = BTreeSet::from_iter(coordinators.iter().flatten().copied());
    let replies = join_all(asked.iter().map(|coordinator| queues_of(reports, *coordinator))).await;
    let queues = BTreeMap::from_iter(asked.into_iter().zip(replies));

    let tallies_of = |(group_id, coordinator): (&&str, Option<BrokerId>)| {
        let all = queues[&coordinator?].as_ref()?;
        let later = &all[all.partition_point(|queue| queue.group.as_str() < *group_id)..];
        let own = later.iter().take_while(|queue| queue.group == *group_id);
        own.clone().all(|queue| !queue.lag.is_partial).then(|| own.flat_map(|queue| queue.dead.clone()).collect())
    };
    group_ids.iter().zip(coordinators).map(tallies_of).collect()
}

fn coordinator_of(image: &Image, group_id: &str) -> Option<BrokerId> {
    let partition = partition_of(CONSUMER_OFFSETS, group_id, image)?;
    image.topics.by_name(CONSUMER_OFFSETS)?.partition(partition)?.leader
}

/// The queues that `coordinator` knows, sorted by group; `None` if some may be missing.
async fn queues_of(reports: &Arc<Reports>, coordinator: BrokerId) -> Option<Vec<QueueReport>> {
    if coordinator != reports.cluster.broker_id() {
        return timer::timeout(REQUEST_TIME_MAX, reports.queue_links.send(coordinator, AllQueues)).await.ok()??;
    }
    let queues = readers::queues(reports, Some(&Selection::All)).await;
    (!queues.is_partial).then(|| queues.items.clone())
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

impl BatchedRequest for AllQueues {
    type Request = DescribeClusterRequest;
    type Reply = Option<Vec<QueueReport>>;

    const VERSION: i16 = 0;
    const PURPOSE: &'static str = "dead-jobs";
    const TIMEOUT: Duration = REQUEST_TIME_MAX;
    const WEIGHT_MAX: usize = 1;

    fn request(_: &[AllQueues], cluster: &ClusterView, _: u64) -> Option<DescribeClusterRequest> {
        let probes = Some((cluster.proof()?, Vec::new()));
        Some(ReportRequest { probes, queues: Some(Selection::All), ..ReportRequest::default() }.to_wire())
    }

    fn replies(_: &[AllQueues], response: &DescribeClusterResponse) -> Vec<Self::Reply> {
        Vec::from_iter(Report::of(response).map(|report| (!report.lacks_groups).then_some(report.queues)))
    }
}
