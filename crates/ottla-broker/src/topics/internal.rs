//! The names of the topics that brokers themselves write.

/// The name of the metadata log in Kafka. No topic can have it.
pub const CLUSTER_METADATA: &str = "__cluster_metadata";

/// The topic that holds groups and their committed offsets.
pub const CONSUMER_OFFSETS: &str = "__consumer_offsets";

/// The topic that holds the state of transactional ids.
pub const TRANSACTION_STATE: &str = "__transaction_state";

/// The topic that holds the progress of share groups.
pub const QUEUE_STATE: &str = "__queue_state";

/// Returns true if brokers themselves write the topic. Source: Kafka `Topic.isInternal`.
pub fn is_internal(topic: &str) -> bool {
    matches!(topic, CONSUMER_OFFSETS | TRANSACTION_STATE | QUEUE_STATE | "__share_group_state")
}
