//! [`TopicPartition`], and collections of partitions.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

/// Partition numbers, by topic.
pub type Partitions = BTreeMap<String, Vec<i32>>;

/// A value for each partition.
pub type ByPartition<T> = BTreeMap<TopicPartition, T>;

/// A partition as a user names it. It may not exist, and the topic's name may be illegal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema, derive_more::Display)]
#[display("{topic}-{partition}")]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
}

impl TopicPartition {
    /// Partition `partition` of `topic`.
    pub fn new(topic: impl Into<String>, partition: i32) -> TopicPartition {
        TopicPartition { topic: topic.into(), partition }
    }
}

/// Groups `partitions` by topic.
pub(crate) fn by_topic<'a>(partitions: impl IntoIterator<Item = &'a TopicPartition>) -> Partitions {
    let mut topics = Partitions::new();
    for TopicPartition { topic, partition } in partitions {
        topics.entry(topic.clone()).or_default().push(*partition);
    }
    topics
}
