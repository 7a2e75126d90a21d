//! Converts the domain's names and ids to those in messages and back. Responses always get copies: a slice of the
//! request would keep the connection's receive buffer from being reused while the response waits.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ottla_base::{LeaderEpoch, PartitionIndex, ProducerEpoch, ProducerId, TopicId, TopicPartition, Uuid};
use ottla_coordinator::Producer;
use ottla_metadata::Image;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{self, StrBytes};

/// `text` as a string in a message.
pub fn text(text: impl ToString) -> StrBytes {
    StrBytes::from_string(text.to_string())
}

/// `name` as a topic name in a message.
pub fn topic_name(name: impl ToString) -> messages::TopicName {
    messages::TopicName(text(name))
}

/// `topic_id` as a topic id in a message.
#[inline]
pub fn topic_id(topic_id: TopicId) -> messages::Uuid {
    messages::Uuid::from_bytes(topic_id.0.0)
}

/// The topic id in a message; `None` for the nil id, which means that the field is not set.
#[inline]
pub fn named_topic_id(id: messages::Uuid) -> Option<TopicId> {
    (!id.is_nil()).then(|| TopicId(Uuid(id.into_bytes())))
}

/// The name of the topic whose id is in a message. Errors: UNKNOWN_TOPIC_ID.
pub fn name_of_topic(image: &Image, id: messages::Uuid) -> Result<&str, ErrorCode> {
    let topic = named_topic_id(id).and_then(|id| image.topics.by_id(id));
    topic.map(|topic| topic.name.as_str()).ok_or(ErrorCode::UnknownTopicId)
}

/// The leader epoch in a message; `None` for a negative one, which means that the field is not set.
#[inline]
pub fn named_epoch(epoch: i32) -> Option<LeaderEpoch> {
    (epoch >= 0).then_some(LeaderEpoch(epoch))
}

/// The producer that a message names.
pub fn producer(id: messages::ProducerId, epoch: i16) -> Producer {
    Producer { id: ProducerId(id.0), epoch: ProducerEpoch(epoch) }
}

/// The items without repetitions, in the order in which they first occur. Otherwise a small request that repeats one
/// item could cause a response of any size.
pub fn distinct<T: Ord + Clone>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    distinct_by(items, T::clone)
}

/// [`distinct`] for items that are equal if their `key` is.
pub fn distinct_by<T, K: Ord>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<T> {
    let mut seen = BTreeSet::new();
    items.into_iter().filter(|item| seen.insert(key(item))).collect()
}

/// A duration in a message, in milliseconds. A negative one counts as zero.
#[inline]
pub fn millis(millis: i32) -> Duration {
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

/// The partition that a message names, if it exists in `image`. Errors: UNKNOWN_TOPIC_OR_PARTITION.
pub fn existing_partition(image: &Image, topic: &str, index: PartitionIndex) -> Result<TopicPartition, ErrorCode> {
    let topic = image.topics.by_name(topic).filter(|topic| topic.partition(index).is_some());
    let partition = topic.map(|topic| TopicPartition::new(topic.name.clone(), index));
    partition.ok_or(ErrorCode::UnknownTopicOrPartition)
}

/// The one way to write the IP address `text`; `None` if it is none.
pub fn canonical_address(text: &str) -> Option<String> {
    Some(text.parse::<IpAddr>().ok()?.to_canonical().to_string())
}

/// A client's address in Java's notation, which Kafka's tools show.
pub fn client_host(address: SocketAddr) -> String {
    format!("/{}", address.ip().to_canonical())
}
