//! [`NamedPartitions`]: the partitions that an administrator's request names, for a decision in which each has an outcome of its own.

use std::collections::BTreeMap;

use ottla_base::{PartitionIndex, TopicId};
use ottla_broker::error::Failure;
use ottla_metadata::{Error, Image};
use ottla_protocol::ErrorCode;

use super::by_topic::{TopicChange, outcomes};

/// The partitions of a request, in its order, each with the value that the request has for it. Those that do not exist are refused without
/// a decision.
pub(crate) struct NamedPartitions<T>(Vec<TopicChange<(String, i32), (TopicId, T)>>);

impl<T: Clone> NamedPartitions<T> {
    /// Finds partitions, given by their topics' names and their numbers.
    pub(crate) fn find<'a>(image: &Image, named: impl Iterator<Item = ((&'a str, i32), T)>) -> NamedPartitions<T> {
        NamedPartitions::check(image, named.map(|(partition, value)| (partition, Ok(value))))
    }

    /// Like [`NamedPartitions::find`]. A value may also be an error, by which the partition is refused if it exists.
    pub(crate) fn check<'a>(
        image: &Image,
        named: impl Iterator<Item = ((&'a str, i32), Result<T, Failure>)>,
    ) -> NamedPartitions<T> {
        let find = |((topic, index), value): ((&str, i32), Result<T, Failure>)| {
            let change = find(image, topic, index).and_then(|topic_id| Ok((topic_id, value?)));
            TopicChange { topic: (topic.to_owned(), index), change }
        };
        NamedPartitions(named.map(find).collect())
    }

    /// The partitions to decide on.
    pub(crate) fn found(&self) -> impl Iterator<Item = (TopicId, PartitionIndex, T)> {
        self.0.iter().filter_map(|TopicChange { topic: (_, index), change }| {
            let (topic_id, value) = change.clone().ok()?;
            Some((topic_id, PartitionIndex(*index), value))
        })
    }

    /// The outcome for each partition. `decided` is the controller's result for each of those [found](Self::found), or the error if it did
    /// not decide.
    pub(crate) fn outcomes(
        self,
        decided: Result<Vec<Result<(), Error>>, Failure>,
    ) -> Vec<((String, i32), Result<(), Failure>)> {
        outcomes(self.0, decided).map(|(partition, outcome)| (partition, outcome.map(drop))).collect()
    }
}

/// The id of the topic, if it has the partition. The messages are Kafka's (`ReplicationControlManager.electLeader`).
fn find(image: &Image, topic: &str, index: i32) -> Result<TopicId, Failure> {
    let unknown = |message: String| Failure::new(ErrorCode::UnknownTopicOrPartition, message);
    let found = image.topics.by_name(topic).ok_or_else(|| unknown(format!("No such topic as {topic}")))?;
    match found.partition(PartitionIndex(index)) {
        Some(_) => Ok(found.topic_id),
        None => Err(unknown(format!("No such partition as {topic}-{index}"))),
    }
}

/// Values of partitions, as responses have them: with each topic once, in the order in which they first occur.
pub(crate) fn by_topic<T>(partitions: Vec<((String, i32), T)>) -> Vec<(String, Vec<(i32, T)>)> {
    let (mut topics, mut places) = (Vec::new(), BTreeMap::new());
    for ((topic, index), value) in partitions {
        let place = *places.entry(topic).or_insert_with_key(|topic| {
            topics.push((topic.clone(), Vec::new()));
            topics.len() - 1
        });
        topics[place].1.push((index, value));
    }
    topics
}
