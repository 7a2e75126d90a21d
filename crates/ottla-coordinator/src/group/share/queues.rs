//! The topics in which a share group may have queues, and [`QueueWork`], which the coordinator has for their leaders.
//!
//! ```text
//!   a member subscribes, or an offset is set ──► known ──► DeleteShareGroupOffsets, DeleteGroups ──► deleting ──► forgotten
//! ```
//!
//! A topic is known before any member gets one of its partitions, so that a deletion finds all queues. The leaders create those at the
//! first fetch, where `share.auto.offset.reset` says. A partition that is added later is assigned only once it has a queue at offset 0,
//! because all its records are newer than the group. A topic is not assigned while its queues are being deleted.

use std::ops::Range;

use ottla_base::TopicId;

use super::{ShareGroup, topic_bytes};
use crate::record::{KnownTopic, QueueTopics, ShareRecord};
use crate::{Error, MemberMemory, Topics};

/// A change to the queues of a group in one topic. It may be made any number of times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueWork {
    /// The topic.
    pub topic_id: TopicId,
    /// The indexes of the partitions; none if the topic is deleted.
    pub partitions: Range<i32>,
    /// The change.
    pub change: QueueChange,
}

/// The change of a [`QueueWork`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueChange {
    /// Each partition gets a queue at offset 0, unless it has one.
    Create,
    /// The queues are deleted.
    Delete,
}

impl ShareGroup {
    /// The topics that members may read.
    pub(crate) fn known_topics(&self) -> impl Iterator<Item = TopicId> {
        self.own.topics.known.keys().copied()
    }

    /// The topics whose queues are being deleted.
    pub(crate) fn deleting_topics(&self) -> impl Iterator<Item = TopicId> {
        self.own.topics.deleting.keys().copied()
    }

    /// True if the group may have queues in the topic.
    pub(crate) fn has_topic(&self, topic_id: TopicId) -> bool {
        self.own.topics.known.contains_key(&topic_id) || self.own.topics.deleting.contains_key(&topic_id)
    }

    /// The record that makes those of `names` known that exist and are new to the group. Errors: `MemberMemoryFull`.
    pub(crate) fn decide_known<'a>(
        &self,
        names: impl IntoIterator<Item = &'a str>,
        topics: &dyn Topics,
        memory: &MemberMemory,
    ) -> Result<Option<ShareRecord>, Error> {
        let mut next = self.own.topics.clone();
        for name in names {
            if let Some((topic_id, partition_count)) = topics.find(name).filter(|(id, _)| !self.has_topic(*id)) {
                next.known.insert(topic_id, KnownTopic { name: name.into(), partition_count });
            }
        }
        memory.check([topic_bytes(&next)], topic_bytes(&self.own.topics))?;
        Ok(self.record_of(next))
    }

    /// The record that begins to delete the queues in those of `topic_ids` that are known.
    pub(crate) fn decide_queue_deletion(&self, topic_ids: &[TopicId]) -> Option<ShareRecord> {
        let mut next = self.own.topics.clone();
        for topic_id in topic_ids {
            next.deleting.extend(next.known.remove(topic_id).map(|topic| (*topic_id, topic.name)));
        }
        self.record_of(next)
    }

    /// The work that is left for the leaders. It also forgets deleted topics, so `topics` must not be older than the group's records.
    pub(crate) fn queue_work(&self, topics: &dyn Topics) -> Vec<QueueWork> {
        let count_of =
            |topic_id, name: &str| topics.find(name).filter(|(id, _)| *id == topic_id).map(|(_, count)| count);
        let deletion = |topic_id, count| QueueWork { topic_id, partitions: 0..count, change: QueueChange::Delete };
        let QueueTopics { known, deleting } = &self.own.topics;
        let of_known = known.iter().filter_map(|(&topic_id, topic)| match count_of(topic_id, &topic.name) {
            Some(count) if count > topic.partition_count => {
                Some(QueueWork { topic_id, partitions: topic.partition_count..count, change: QueueChange::Create })
            }
            Some(_) => None,
            None if topics.is_deletion_paused() => None,
            None => Some(deletion(topic_id, 0)),
        });
        of_known.chain(deleting.iter().map(|(&id, name)| deletion(id, count_of(id, name).unwrap_or(0)))).collect()
    }

    /// The record that the leaders have done some of the work of [`ShareGroup::queue_work`].
    pub(crate) fn decide_done(&self, done: &[QueueWork]) -> Option<ShareRecord> {
        let mut next = self.own.topics.clone();
        for QueueWork { topic_id, partitions, change } in done {
            match change {
                QueueChange::Create => {
                    next.known.entry(*topic_id).and_modify(|topic| topic.partition_count = partitions.end);
                }
                QueueChange::Delete => {
                    next.known.remove(topic_id);
                    next.deleting.remove(topic_id);
                }
            }
        }
        self.record_of(next)
    }

    /// The record that replaces the group's topics, if `next` are others.
    fn record_of(&self, next: QueueTopics) -> Option<ShareRecord> {
        (next != self.own.topics).then(|| ShareRecord::Topics(Some(next).filter(|it| *it != QueueTopics::default())))
    }
}
