//! [`Survey`]: the ends of mirrored topics on both sides, as their leaders tell them now.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use futures_util::future::join_all;
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::{ByPartition, TopicPartition};
use ottla_base::{LeaderEpoch, PartitionIndex, TopicId};
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_broker::wire;
use ottla_client::offsets::{self, Position};
use ottla_client::{ClusterClient, Topics, topic_name};
use ottla_metadata::{CopyFailure, Mirror, MirroredPartition, Topic, TopicMirror};
use ottla_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use ottla_protocol::messages::{BrokerId, MetadataResponse, OffsetForLeaderEpochRequest};

use crate::context::Context;
use crate::groups::Local;
use crate::problem;

/// Begins with the first version that consumers may send.
const EPOCH_END_VERSIONS: RangeInclusive<i16> = 3..=4;

/// The facts about some topics, by name.
#[derive(Clone, Debug, Default)]
pub(super) struct Survey {
    pub(super) topics: BTreeMap<String, TopicFacts>,
}

/// A topic of a [`Survey`].
#[derive(Clone, Debug)]
pub(super) struct TopicFacts {
    /// [`MirroredTopic::source_topic_id`](ottla_metadata::MirroredTopic::source_topic_id).
    pub(super) source_topic_id: Option<TopicId>,
    pub(super) source: Option<SourceTopic>,
    /// The partitions here, by index.
    pub(super) partitions: Vec<PartitionFacts>,
}

/// A topic in the source's metadata.
#[derive(Clone, Copy, Debug)]
pub(super) struct SourceTopic {
    pub(super) topic_id: Option<TopicId>,
    pub(super) partition_count: usize,
}

/// A partition of a [`Survey`]. An offset is `None` if the leader has not told it.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartitionFacts {
    pub(super) has_begun: bool,
    pub(super) failure: Option<CopyFailure>,
    pub(super) end: Option<i64>,
    pub(super) source_end: Option<i64>,
    pub(super) source_stable_end: Option<i64>,
    /// The offset at which the source's log leaves the newest epoch that was copied; `i64::MAX` if epochs tell nothing.
    pub(super) source_epoch_end: Option<i64>,
}

/// The responses of all leaders.
struct Ends {
    local: ByPartition<i64>,
    source: ByPartition<i64>,
    stable: ByPartition<i64>,
    of_epochs: ByPartition<i64>,
}

impl Survey {
    /// Surveys those of `names` that are mirroring. This side is asked first, so it is ahead only if the source has lost
    /// records.
    pub(super) async fn take(context: &Context, mirror: &Mirror, names: BTreeSet<String>) -> Result<Survey, Problem> {
        let source = context.sources.admin(&mirror.spec.source)?;
        let client = source.client();
        let metadata = client.metadata(Topics::All).await.map_err(|error| problem::of_cluster(&error))?;
        problem::check_cluster_id(mirror, &metadata)?;
        check_coordinators(&metadata)?;
        let local = Local::now(context, mirror).await?;
        let topics = Vec::from_iter(names.iter().filter_map(|name| local.topic(name)));
        let counts = Vec::from_iter(topics.iter().map(|(topic, _)| (topic.name.as_str(), topic.partitions.len())));
        let partitions = Vec::from_iter(topics.iter().flat_map(|(topic, _)| {
            topic.indexed_partitions().map(move |(index, _)| TopicPartition::new(topic.name.as_str(), index.0))
        }));
        let ends = Ends {
            local: local.high_watermarks(&partitions).await,
            source: source_offsets(client, &counts, Position::End).await,
            stable: source_offsets(client, &counts, Position::StableEnd).await,
            of_epochs: epoch_ends(client, &topics).await,
        };
        let found = source_topics(&metadata);
        let facts = topics.iter().map(|(topic, copy)| {
            let name = topic.name.as_str();
            let partition = |index: PartitionIndex| ends.of(&TopicPartition::new(name, index.0), copy.partition(index));
            let partitions = topic.indexed_partitions().map(|(index, _)| partition(index)).collect();
            let source_topic_id = copy.topic.source_topic_id;
            (name.to_owned(), TopicFacts { source_topic_id, source: found.get(name).copied(), partitions })
        });
        Ok(Survey { topics: facts.collect() })
    }
}

impl SourceTopic {
    /// False if the topic has been created again since it had the id `expected`.
    pub(super) fn is(&self, expected: Option<TopicId>) -> bool {
        self.topic_id.zip(expected).is_none_or(|(found, expected)| found == expected)
    }
}

impl Ends {
    fn of(&self, name: &TopicPartition, stored: &MirroredPartition) -> PartitionFacts {
        PartitionFacts {
            has_begun: stored.start.is_some(),
            failure: stored.failure,
            end: self.local.get(name).copied(),
            source_end: self.source.get(name).copied(),
            source_stable_end: self.stable.get(name).copied(),
            source_epoch_end: epoch_of(stored).map_or(Some(i64::MAX), |_| self.of_epochs.get(name).copied()),
        }
    }
}

/// The topics that `metadata` describes.
pub(super) fn source_topics(metadata: &MetadataResponse) -> BTreeMap<&str, SourceTopic> {
    let found = metadata.topics.iter().filter(|topic| topic.error_code == 0).filter_map(|it| {
        let topic = SourceTopic { topic_id: wire::named_topic_id(it.topic_id), partition_count: it.partitions.len() };
        Some((it.name.as_ref()?.as_str(), topic))
    });
    found.collect()
}

/// The offsets of `position` in `topics`, each of which comes with its partition count, as far as the leaders respond.
pub(super) async fn source_offsets(
    client: &ClusterClient,
    topics: &[(&str, usize)],
    position: Position,
) -> ByPartition<i64> {
    let indexes: Vec<i32> = (0..).take(topics.iter().map(|(_, count)| *count).max().unwrap_or(0)).collect();
    let topics = Vec::from_iter(topics.iter().map(|(name, count)| (*name, &indexes[..*count])));
    let found = offsets::known_in_topics(client, &topics, position).await.into_iter();
    let found = found.filter(|(_, (_, offset))| *offset >= 0);
    found.map(|(topic, (partition, offset))| (TopicPartition::new(topic.as_str(), partition), offset)).collect()
}

/// No broker lists the groups of an offline partition, so they would be left behind without an error.
fn check_coordinators(metadata: &MetadataResponse) -> Result<(), Problem> {
    let topic =
        metadata.topics.iter().find(|it| it.name.as_ref().is_some_and(|name| name.as_str() == CONSUMER_OFFSETS));
    let Some(offline) = topic.and_then(|topic| topic.partitions.iter().find(|it| it.leader_id.0 < 0)) else {
        return Ok(());
    };
    let index = offline.partition_index;
    let message =
        format!("some groups are unknown: partition {index} of {CONSUMER_OFFSETS} has no leader in the source");
    Err(Problem::new(ProblemKind::SourceUnreachable, message))
}

fn epoch_of(stored: &MirroredPartition) -> Option<LeaderEpoch> {
    stored.source_epoch.map(|seen| seen.epoch).filter(|epoch| epoch.0 >= 0)
}

/// Equal high watermarks prove too little: the source may have been truncated and written again a moment ago.
async fn epoch_ends(client: &ClusterClient, topics: &[(&Topic, &TopicMirror)]) -> ByPartition<i64> {
    let mut by_leader: BTreeMap<Option<BrokerId>, BTreeMap<&str, Vec<_>>> = BTreeMap::new();
    for (topic, copy) in topics {
        for (index, _) in topic.indexed_partitions() {
            let Some(epoch) = epoch_of(copy.partition(index)) else { continue };
            let partition = OffsetForLeaderPartition::default()
                .with_partition(index.0)
                .with_current_leader_epoch(-1)
                .with_leader_epoch(epoch.0);
            let name = topic.name.as_str();
            by_leader.entry(client.leader(name, index.0)).or_default().entry(name).or_default().push(partition);
        }
    }
    let calls = Vec::from_iter(by_leader.into_iter().map(|(leader, topics)| epoch_ends_at(client, leader, topics)));
    join_all(calls).await.into_iter().flatten().flatten().collect()
}

async fn epoch_ends_at(
    client: &ClusterClient,
    leader: Option<BrokerId>,
    topics: BTreeMap<&str, Vec<OffsetForLeaderPartition>>,
) -> Option<ByPartition<i64>> {
    let mut request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1));
    for (name, partitions) in topics {
        request.topics.push(OffsetForLeaderTopic::default().with_topic(topic_name(name)).with_partitions(partitions));
    }
    let broker = client.leader_connection(leader).await.ok()?;
    let response = broker.call(EPOCH_END_VERSIONS, &request).await.ok()?;
    let ends = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().filter(|it| it.error_code == 0).map(move |it| {
            let end = if it.end_offset < 0 { i64::MAX } else { it.end_offset };
            (TopicPartition::new(topic.topic.as_str(), it.partition), end)
        })
    });
    Some(ends.collect())
}
