//! Describes a topic: its partitions, their offsets, and its config overrides.

use std::collections::BTreeMap;

use ottla_base::{CollectMap as _, Uuid};
use schemars::JsonSchema;
use serde::Serialize;

use super::{Partition, Topic};
use crate::configs::{Resource, Source};
use crate::offsets::OffsetSpec;
use crate::{Admin, Result};

/// A topic with its offsets and config overrides.
#[derive(Debug, Serialize, JsonSchema)]
pub struct TopicDescription {
    /// The topic's name.
    pub topic: String,
    /// The topic's id.
    #[schemars(with = "String")]
    pub topic_id: Uuid,
    /// True for the cluster's own topics.
    pub internal: bool,
    /// The config overrides. The value of a sensitive one is `None`.
    pub settings: BTreeMap<String, Option<String>>,
    /// The partitions, in ascending order.
    pub partitions: Vec<PartitionDescription>,
}

/// A partition with its offsets.
#[derive(Debug, Serialize, JsonSchema)]
pub struct PartitionDescription {
    /// Leader and replicas.
    #[serde(flatten)]
    pub metadata: Partition,
    /// The log start offset; `None` if the leader is unavailable.
    pub start_offset: Option<i64>,
    /// The first offset on the leader's disk, if earlier records are only in the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_start_offset: Option<i64>,
    /// The high watermark; `None` if the leader is unavailable.
    pub end_offset: Option<i64>,
}

impl Admin {
    /// Describes a topic, including its offline partitions. Errors: [`Error::UnknownTopic`](crate::Error::UnknownTopic).
    pub async fn describe_topic(&self, name: &str) -> Result<TopicDescription> {
        let topic = self.topic(name).await?;
        let partitions = self.describe_partitions(&topic).await;
        let configs = self.describe_configs(&Resource::Topic(name.to_owned())).await?;
        let overrides = configs.into_iter().filter(|config| config.source == Source::Topic);
        Ok(TopicDescription {
            topic: name.to_owned(),
            topic_id: topic.id,
            internal: topic.is_internal,
            settings: overrides.map(|config| (config.name, config.value)).collect_map(),
            partitions,
        })
    }

    /// Adds the offsets to the partitions of `topic`, whose metadata was just fetched.
    pub async fn describe_partitions(&self, topic: &Topic) -> Vec<PartitionDescription> {
        let numbers = topic.partition_numbers();
        let look_up = |spec| self.look_up_available(&topic.name, &numbers, spec);
        let (local_starts, starts, ends) = futures_util::future::join3(
            look_up(OffsetSpec::EarliestLocal),
            look_up(OffsetSpec::Earliest),
            look_up(OffsetSpec::Latest),
        )
        .await;
        let partition = |metadata: &Partition| {
            let [local_start, start_offset, end_offset] =
                [&local_starts, &starts, &ends].map(|it| it.get(&metadata.partition).copied());
            let local_start_offset = local_start.filter(|local| start_offset.is_some_and(|start| start < *local));
            PartitionDescription { metadata: metadata.clone(), start_offset, local_start_offset, end_offset }
        };
        topic.partitions.iter().map(partition).collect()
    }
}
