//! [`Partitions`]: a set of partitions, named by the ids of their topics.

use std::collections::BTreeSet;

use ottla_base::{PartitionIndex, TopicId};

/// A partition. One of a topic that is deleted and created again is another partition.
pub type PartitionId = (TopicId, PartitionIndex);

/// A set of partitions.
pub type Partitions = BTreeSet<PartitionId>;

/// Groups ordered partitions by their topics, as messages and records have them.
pub fn by_topic<'a>(partitions: impl IntoIterator<Item = &'a PartitionId>) -> Vec<(TopicId, Vec<i32>)> {
    let mut topics = Vec::<(TopicId, Vec<i32>)>::new();
    for (topic_id, index) in partitions {
        match topics.last_mut() {
            Some((last, indexes)) if last == topic_id => indexes.push(index.0),
            _ => topics.push((*topic_id, vec![index.0])),
        }
    }
    topics
}
