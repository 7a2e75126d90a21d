//! The names of the topics that brokers themselves write.

use ottla_metadata::{Image, QUEUE_STATE_TOPIC, REGISTRY_TOPIC};

/// The name of the metadata log in Kafka. No topic can have it.
pub const CLUSTER_METADATA: &str = "__cluster_metadata";

/// The topic that holds groups and their committed offsets.
pub const CONSUMER_OFFSETS: &str = "__consumer_offsets";

/// The topic that holds the state of transactional ids.
pub const TRANSACTION_STATE: &str = "__transaction_state";

/// The topic that holds the progress of share groups.
pub const QUEUE_STATE: &str = QUEUE_STATE_TOPIC;

/// Returns true if brokers themselves write the topic. Source: Kafka `Topic.isInternal`.
pub fn is_internal(topic: &str) -> bool {
    matches!(topic, CONSUMER_OFFSETS | TRANSACTION_STATE | QUEUE_STATE | REGISTRY_TOPIC | "__share_group_state")
}

/// Returns true if the topic only has the state of groups, producers or workers, which clients cause by connecting.
pub fn is_client_state(topic: &str) -> bool {
    matches!(topic, CONSUMER_OFFSETS | TRANSACTION_STATE | QUEUE_STATE)
}

/// Returns true for a topic that has the registry's name, but that a user created with an older version. It stays an
/// ordinary topic.
pub fn is_users(image: &Image, topic: &str) -> bool {
    topic == REGISTRY_TOPIC && image.topics.by_name(topic).is_some() && image.registry_topic().is_none()
}

/// Like [`is_internal`], but false if the topic [`is_users`].
pub fn is_internal_in(image: &Image, topic: &str) -> bool {
    is_internal(topic) && !is_users(image, topic)
}
