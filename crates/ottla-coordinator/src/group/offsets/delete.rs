//! OffsetDelete (KIP-496): deletes offsets of topics that a group no longer reads. The offsets of deleted topics go too.
//!
//! Source: Kafka `OffsetMetadataManager.deleteOffsets`, `ClassicGroup.validateOffsetDelete`.

use std::sync::Arc;

use ottla_base::{TopicId, TopicPartition};

use super::{Decision, Offsets};
use crate::Error;
use crate::group::{Group, Kind};
use crate::record::Record;

/// An OffsetDelete request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteOffsets {
    /// The group.
    pub group_id: String,
    /// The partitions whose offsets are deleted. A partition without an offset is no error.
    pub partitions: Vec<TopicPartition>,
}

/// A partition of a topic that has been deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedPartition {
    /// The id that the topic had.
    pub topic_id: TopicId,
    /// The partition. Another topic may have its name by now.
    pub topic_partition: TopicPartition,
}

impl Offsets {
    /// Returns true if there are offsets under the name of `deleted`, and none of them was committed for another topic of that name.
    pub(crate) fn are_of(&self, deleted: &DeletedPartition) -> bool {
        let mut offsets = self.all_of(&deleted.topic_partition).peekable();
        offsets.peek().is_some() && offsets.all(|offset| offset.is_for(deleted.topic_id))
    }
}

impl Group {
    /// Returns one result for each partition, and the tombstones. Errors: `NonEmptyGroup`.
    pub(crate) fn delete_offsets(&self, group_id: &Arc<str>, partitions: &[TopicPartition]) -> Result<Decision, Error> {
        if !self.classic.is_empty() && !self.classic.is_consumer_group() {
            return Err(Error::NonEmptyGroup);
        }
        let is_subscribed = self.subscriptions();
        let check = |partition: &TopicPartition| match is_subscribed(partition) {
            true => Err(Error::SubscribedToTopic { topic: partition.topic.clone() }),
            false => Ok(()),
        };
        let results: Vec<_> = partitions.iter().map(check).collect();
        let allowed = partitions.iter().zip(&results).filter(|(_, result)| result.is_ok());
        let known = allowed.filter(|(partition, _)| self.offsets.all_of(partition).next().is_some());
        let records = known.map(|(partition, _)| Record::offset_tombstone(group_id, partition)).collect();
        Ok(Decision { results, records })
    }

    /// A predicate that is true if the group reads a partition's topic. A consumer group whose subscriptions are not known counts as
    /// reading all topics.
    pub(super) fn subscriptions(&self) -> impl Fn(&TopicPartition) -> bool + use<> {
        let (topics, is_consumer_group) = match self.kind() {
            Kind::Consumer(group) => (group.subscribed_topics(), true),
            Kind::Streams(group) => (Some(group.subscribed_topics()), true),
            Kind::Classic(_) | Kind::Share(_) => (self.classic.subscribed_topics(), self.classic.is_consumer_group()),
        };
        move |partition| match &topics {
            Some(topics) => topics.contains(partition.topic.as_str()),
            None => is_consumer_group,
        }
    }
}
