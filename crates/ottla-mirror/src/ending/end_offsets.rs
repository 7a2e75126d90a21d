//! [`EndOffsets`]: the ends of mirrored topics on both sides, as their leaders tell them now.

use std::collections::{BTreeMap, BTreeSet};

use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_admin::{ByPartition, TopicPartition};
use ottla_base::{CollectMap as _, PartitionIndex, TopicId};
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_broker::wire;
use ottla_client::offsets::{self, Position};
use ottla_client::{ClusterClient, Topics};
use ottla_metadata::{CopyFailure, Mirror, MirroredPartition};
use ottla_protocol::messages::MetadataResponse;

use crate::context::Context;
use crate::divergence::{self, Agreement};
use crate::groups::Local;
use crate::problem;

/// The facts about some topics, by name.
#[derive(Clone, Debug, Default)]
pub(super) struct EndOffsets {
    pub(super) topics: BTreeMap<String, TopicFacts>,
}

/// A topic of [`EndOffsets`].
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

/// A partition of [`EndOffsets`]. An offset is `None` if the leader has not told it.
#[derive(Clone, Copy, Debug)]
pub(super) struct PartitionFacts {
    pub(super) has_begun: bool,
    /// True if the topic is compacted, and the first copy is not known to have all tombstones yet.
    pub(super) is_unconfirmed: bool,
    pub(super) failure: Option<CopyFailure>,
    pub(super) end: Option<i64>,
    pub(super) source_end: Option<i64>,
    pub(super) source_stable_end: Option<i64>,
    pub(super) agreement: Option<Agreement>,
}

/// The responses of all leaders.
struct Ends {
    local: ByPartition<i64>,
    source: ByPartition<i64>,
    stable: ByPartition<i64>,
    agreements: ByPartition<Agreement>,
}

impl EndOffsets {
    /// Lists those of `names` that are mirroring. This side is asked first, so it is ahead only if the source has lost
    /// records.
    pub(super) async fn fetch(
        context: &Context,
        mirror: &Mirror,
        names: BTreeSet<String>,
    ) -> Result<EndOffsets, Problem> {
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
        let high_watermarks = local.high_watermarks(&partitions).await;
        let ends = Ends {
            source: source_offsets(client, &counts, Position::End).await,
            stable: source_offsets(client, &counts, Position::StableEnd).await,
            agreements: divergence::check(context, client, &high_watermarks).await,
            local: high_watermarks,
        };
        let found = source_topics(&metadata);
        let facts = topics.iter().map(|(topic, copy)| {
            let name = topic.name.as_str();
            let is_compacted = context.is_compacted(topic);
            let partition = |index: PartitionIndex| {
                ends.of(&TopicPartition::new(name, index.0), copy.partition(index), is_compacted)
            };
            let partitions = topic.indexed_partitions().map(|(index, _)| partition(index)).collect();
            let source_topic_id = copy.topic.source_topic_id;
            (name.to_owned(), TopicFacts { source_topic_id, source: found.get(name).copied(), partitions })
        });
        Ok(EndOffsets { topics: facts.collect_map() })
    }
}

impl SourceTopic {
    /// False if the topic has been created again since it had the id `expected`.
    pub(super) fn is(&self, expected: Option<TopicId>) -> bool {
        self.topic_id.zip(expected).is_none_or(|(found, expected)| found == expected)
    }
}

impl Ends {
    fn of(&self, name: &TopicPartition, stored: &MirroredPartition, is_compacted: bool) -> PartitionFacts {
        PartitionFacts {
            has_begun: stored.start.is_some(),
            is_unconfirmed: is_compacted && stored.synced_end.is_none(),
            failure: stored.failure,
            end: self.local.get(name).copied(),
            source_end: self.source.get(name).copied(),
            source_stable_end: self.stable.get(name).copied(),
            agreement: self.agreements.get(name).copied(),
        }
    }
}

/// The topics that `metadata` describes.
pub(super) fn source_topics(metadata: &MetadataResponse) -> BTreeMap<&str, SourceTopic> {
    let found = metadata.topics.iter().filter(|topic| topic.error_code == 0).filter_map(|it| {
        let topic = SourceTopic { topic_id: wire::named_topic_id(it.topic_id), partition_count: it.partitions.len() };
        Some((it.name.as_ref()?.as_str(), topic))
    });
    found.collect_map()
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
    found.map(|(topic, (partition, offset))| (TopicPartition::new(topic.as_str(), partition), offset)).collect_map()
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
