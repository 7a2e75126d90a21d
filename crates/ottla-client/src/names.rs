//! Names of topics and groups, as requests carry them.

use ottla_protocol::messages::{GroupId, StrBytes, TopicName};

/// A topic's name as requests carry it.
pub fn topic_name(topic: &str) -> TopicName {
    TopicName(StrBytes::from_string(topic.to_owned()))
}

/// A group id as requests carry it.
pub fn group_id(group: &str) -> GroupId {
    GroupId(StrBytes::from_string(group.to_owned()))
}
