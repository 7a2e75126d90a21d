//! [`DeletedTopics`]: the ids of the topics that were deleted lately, for brokers that were down then.
//!
//! Absence from an image proves no deletion, because the metadata may have been restored. An id in this list does.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_base::{TopicId, TopicName};

use crate::{Image, Record, RemoveTopicRecord, TopicRecord};

/// The number of deletions that an image keeps. Each takes about 50 bytes in a snapshot.
const TOPICS_MAX: usize = 10_000;

/// The newest deletions, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeletedTopics(Arc<VecDeque<TopicId>>);

impl Image {
    /// True if a record has deleted this topic, and no adoption or restore has brought it back.
    pub fn has_deleted(&self, topic_id: TopicId) -> bool {
        self.topics.by_id(topic_id).is_none() && self.deleted_topics.0.contains(&topic_id)
    }
}

impl DeletedTopics {
    pub(crate) fn push(&mut self, topic_id: TopicId) {
        let ids = Arc::make_mut(&mut self.0);
        if ids.len() == TOPICS_MAX {
            ids.pop_front();
        }
        ids.push_back(topic_id);
    }

    /// The records for a snapshot, which create and remove each topic, so that every release can apply them. They must
    /// precede those of all other topics.
    pub(crate) fn records(&self) -> impl Iterator<Item = Record> {
        let name = TopicName::new("deleted").expect("it is a legal name");
        self.0.iter().flat_map(move |&topic_id| {
            let created = Record::Topic(TopicRecord { name: name.clone(), topic_id });
            [created, Record::RemoveTopic(RemoveTopicRecord { topic_id })]
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;
    use crate::testing::{Cluster, name, new_topic};
    use crate::{DeleteTopics, TopicReference};

    #[test]
    fn a_deletion_outlasts_snapshots_and_namesakes_but_not_the_return_of_its_topic() {
        let mut cluster = Cluster::of(1);
        let backup = cluster.image.clone();
        cluster.create(new_topic("deleted", 1, 1)).unwrap();
        let topic_id = cluster.image.topics.by_name("deleted").unwrap().topic_id;
        cluster.submit(&DeleteTopics { topics: vec![TopicReference::Name(name("deleted"))] });
        cluster.create(new_topic("deleted", 1, 1)).unwrap();

        assert!(cluster.through_snapshot().has_deleted(topic_id));
        assert_eq!(cluster.through_snapshot(), cluster.image);
        assert!(!backup.has_deleted(topic_id), "metadata that only lacks the topic");

        cluster.image.apply_record(&Record::Topic(TopicRecord { name: name("adopted"), topic_id }));
        assert!(!cluster.through_snapshot().has_deleted(topic_id));
    }

    #[test]
    fn only_the_newest_deletions_are_kept() {
        let id = |number: usize| TopicId(Uuid((number as u128).to_be_bytes()));
        let mut image = Image::empty();

        (0..=TOPICS_MAX).for_each(|number| image.deleted_topics.push(id(number)));

        assert_eq!([0, 1, TOPICS_MAX].map(|number| image.has_deleted(id(number))), [false, true, true]);
    }
}
