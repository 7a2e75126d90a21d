//! [`Key`]: finds, creates and deletes the topic that a Redis key names.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use ottla_base::{CollectMap as _, PartitionIndex, TopicId, TopicName};
use ottla_coordinator::PartitionId;
use ottla_metadata::{CreateTopics, DeleteTopics, Image, NewTopic, Topic, TopicReference};
use ottla_net::{Backoff, timer};
use ottla_stream::{Error, key_of, topic_of};

use super::Streams;
use super::errors::error_of;
use super::leader::Work;
use super::remote;
use crate::error::Failure;
use crate::topics::internal::{CLUSTER_METADATA, is_internal};

/// The longest time that a command waits for the controller.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The longest time that a command waits for a broker to learn what the controller has decided. Without a quorum,
/// streams are still served.
const CATCH_UP_MAX: Duration = Duration::from_secs(2);

/// The setting that marks the topics which Redis commands have created.
const MARK: (&str, &str) = ("redis.stream", "true");

/// The settings of such a topic. Redis forgets nothing unasked, whatever the broker's defaults are.
const CONFIGS: [(&str, &str); 5] = [
    MARK,
    ("message.timestamp.type", "LogAppendTime"),
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
];

/// A topic, or one of its partitions.
#[derive(Clone)]
pub(super) struct Key {
    pub(super) topic: String,
    partition: Option<PartitionIndex>,
}

impl Key {
    pub(super) fn parse(key: &[u8]) -> Result<Key, Error> {
        let (topic, partition) = topic_of(key)?;
        if is_internal(&topic) || topic == CLUSTER_METADATA {
            return Err(Error::new(format!("ERR the topic '{topic}' is internal")));
        }
        Ok(Key { topic, partition })
    }

    /// The stream's partition, if it exists. Errors: the key names a topic that has several.
    pub(super) fn find(&self, image: &Image) -> Result<Option<PartitionId>, Error> {
        let Some(topic) = image.topics.by_name(&self.topic) else { return Ok(None) };
        match (self.partition, topic.partitions.len()) {
            (Some(index), _) => Ok(topic.partition(index).map(|_| (topic.topic_id, index))),
            (None, 1) => Ok(Some((topic.topic_id, PartitionIndex(0)))),
            (None, count) => {
                let name = &self.topic;
                let last = count - 1;
                Err(Error::new(format!(
                    "ERR the topic '{name}' has {count} partitions, and a stream is one of them: '{name}#0' to '{name}#{last}'"
                )))
            }
        }
    }

    /// Makes sure that a stream is not missing only because this broker has yet to learn of it: the client may have
    /// come from another.
    pub(super) async fn catch_up(&self, streams: &Streams) {
        let image = streams.cluster.image();
        if matches!(self.find(&image), Ok(None)) && image.brokers.iter().nth(1).is_some() {
            Box::pin(streams.controller.catch_up(CATCH_UP_MAX)).await;
        }
    }

    /// Creates the topic, unless it exists, and waits until this broker has applied it.
    pub(super) async fn create(&self, streams: &Streams) -> Result<(), Error> {
        if let Some(index) = self.partition {
            return Err(Error::new(format!(
                "ERR the key names partition {index} of the topic '{}', which does not exist",
                self.topic
            )));
        }
        let name = TopicName::new(&self.topic).map_err(|it| error_of(Failure::invalid_topic_name(&self.topic, &it)))?;
        let configs = CONFIGS.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect_map();
        let topic = NewTopic { name, partitions: 1, replication_factor: -1, assignments: Vec::new(), configs };
        let request = CreateTopics { topics: vec![topic], validate_only: false };
        match streams.topic_creator.create(request, WAIT_MAX).await.map_err(error_of)?.pop() {
            // Another client has created the topic meanwhile.
            Some(Ok(_) | Err(ottla_metadata::Error::TopicExists { .. })) | None => Ok(()),
            Some(Err(error)) => Err(error_of(error)),
        }
    }

    /// The topic that DEL deletes, if it exists. Errors: it has other partitions than the stream's.
    pub(super) fn whole_topic(&self, image: &Image) -> Result<Option<TopicId>, Error> {
        let Some((topic_id, _)) = self.find(image)? else { return Ok(None) };
        if image.topics.by_id(topic_id).is_some_and(|topic| topic.partitions.len() > 1) {
            return Err(Error::new("ERR one partition of a topic cannot be deleted; XTRIM can empty it"));
        }
        Ok(Some(topic_id))
    }
}

/// Returns true if the topic is known to be deleted. Its leader may have learnt that before this broker.
pub(super) async fn is_deleted(streams: &Streams, topic_id: TopicId) -> bool {
    Box::pin(streams.controller.catch_up(CATCH_UP_MAX)).await;
    streams.cluster.image().topics.by_id(topic_id).is_none()
}

/// The keys of the streams in `topic`.
pub(super) fn keys_of(topic: &Topic) -> impl Iterator<Item = Bytes> {
    let name = topic.name.as_str();
    let is_whole = topic.partitions.len() == 1;
    let partitions = topic.indexed_partitions().filter(move |_| !is_internal(name));
    partitions.map(move |(index, _)| key_of(name, (!is_whole).then_some(index)))
}

/// Returns true if `topic` was made for Redis clients.
pub fn is_marked(topic: &Topic) -> bool {
    topic.configs.get(MARK.0).is_some_and(|value| value.trim().eq_ignore_ascii_case(MARK.1))
}

/// Deletes topics, and waits until this broker and their leaders have applied that. Returns the number of those that
/// still existed.
pub(super) async fn delete(streams: &Streams, topics: &[TopicId]) -> Result<usize, Error> {
    if !streams.config.at_startup().topics.delete_topic_enable {
        return Err(Error::new("ERR streams cannot be deleted, because delete.topic.enable is false"));
    }
    let image = streams.cluster.image();
    if let Some(topic) = topics.iter().filter_map(|id| image.topics.by_id(*id)).find(|topic| topic.is_mirrored()) {
        return Err(Error::new(format!("ERR '{}' cannot be deleted: {}", topic.name, Topic::READ_ONLY)));
    }
    let timeout = streams.backup.before_deletion(topics.to_vec(), WAIT_MAX).await;

    let request = DeleteTopics { topics: topics.iter().copied().map(TopicReference::Id).collect() };
    let first = PartitionIndex(0);
    let leaders =
        topics.iter().filter_map(|&id| Some((image.partition(id, first)?.leader?, (id, first)))).collect_map();
    let results = streams.controller.decide(request, timeout).await.map_err(error_of)?;
    // A leader that is late would confirm the next XADD, into the deleted topic.
    let others = leaders.into_iter().filter(|(leader, _)| *leader != streams.cluster.broker_id());
    let has_dropped = async |(leader, id)| {
        let mut backoff = Backoff::default();
        while remote::run(streams, leader, id, Work::none()).await.is_ok() {
            backoff.wait().await;
        }
    };
    let _ = timer::timeout(CATCH_UP_MAX, join_all(others.map(has_dropped))).await;
    results.into_iter().try_fold(0, |deleted, result| match result {
        Ok(_) => Ok(deleted + 1),
        Err(ottla_metadata::Error::UnknownTopicId { .. }) => Ok(deleted),
        Err(error) => Err(error_of(error)),
    })
}
