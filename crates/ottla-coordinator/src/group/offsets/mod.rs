//! [`Offsets`]: the offsets that a group has committed, at once or in transactions. They are derived from the log alone.

mod advance;
mod commit;
mod delete;
mod expiry;
mod fetch;
mod pending;

use std::collections::BTreeMap;

use ottla_base::{PartitionIndex, TopicName, TopicPartition};

pub use advance::Advance;
use advance::Entry;
pub use commit::{CommitOffsets, OffsetToCommit};
pub use delete::{DeleteOffsets, DeletedPartition};
pub use fetch::FetchedOffset;
use pending::PendingOffset;

use crate::Error;
use crate::record::{CommittedOffset, Record};

/// The decision on the offsets of a request.
#[derive(Debug)]
pub(crate) struct Decision {
    /// One result for each offset or partition, in the request's order.
    pub(crate) results: Vec<Result<(), Error>>,
    /// The records that carry the decision out.
    pub(crate) records: Vec<Record>,
}

/// The committed offsets of one group. A topic without any is not in the map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Offsets {
    by_topic: BTreeMap<TopicName, BTreeMap<PartitionIndex, Entry>>,
    /// The offsets of open transactions, in the order of the log. A partition without any is not in the map.
    pending: BTreeMap<TopicPartition, Vec<PendingOffset>>,
}

impl Offsets {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_topic.is_empty() && !self.has_pending()
    }

    pub(crate) fn get(&self, topic_partition: &TopicPartition) -> Option<&CommittedOffset> {
        Some(&self.by_topic.get(&topic_partition.topic)?.get(&topic_partition.partition)?.committed)
    }

    /// Takes an offset that is later in the log than all others.
    pub(crate) fn put(&mut self, topic_partition: TopicPartition, offset: CommittedOffset) {
        self.pending.get_mut(&topic_partition).into_iter().flatten().for_each(|earlier| earlier.is_superseded = true);
        self.set(topic_partition, offset);
    }

    fn set(&mut self, topic_partition: TopicPartition, offset: CommittedOffset) {
        let TopicPartition { topic, partition } = topic_partition;
        let partitions = self.by_topic.entry(topic).or_default();
        let entry = Entry::after(partitions.get(&partition), offset);
        partitions.insert(partition, entry);
    }

    /// Removes the partition's offset, and those that are pending for it.
    pub(crate) fn remove(&mut self, topic_partition: &TopicPartition) {
        self.pending.remove(topic_partition);
        if let Some(partitions) = self.by_topic.get_mut(&topic_partition.topic) {
            partitions.remove(&topic_partition.partition);
            if partitions.is_empty() {
                self.by_topic.remove(&topic_partition.topic);
            }
        }
    }

    /// All offsets that count, ordered by topic and partition.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (TopicPartition, &CommittedOffset)> {
        self.with_advances().map(|(topic_partition, offset, _)| (topic_partition, offset))
    }

    /// The same, each with the commit that moved it there.
    pub(crate) fn with_advances(&self) -> impl Iterator<Item = (TopicPartition, &CommittedOffset, Option<Advance>)> {
        self.by_topic.iter().flat_map(|(topic, partitions)| {
            let named = |partition: &PartitionIndex| TopicPartition::new(topic.clone(), *partition);
            partitions.iter().map(move |(partition, entry)| (named(partition), &entry.committed, entry.advance))
        })
    }

    /// Called once the whole log is loaded.
    pub(crate) fn on_loaded(&mut self) {
        self.by_topic.values_mut().flat_map(BTreeMap::values_mut).for_each(Entry::on_loaded);
    }

    /// The partition's offset, and those that are pending for it.
    fn all_of(&self, topic_partition: &TopicPartition) -> impl Iterator<Item = &CommittedOffset> {
        let pending = self.pending.get(topic_partition).into_iter().flatten();
        self.get(topic_partition).into_iter().chain(pending.map(|pending| &pending.offset))
    }

    /// The partitions that have an offset, or a pending one.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = TopicPartition> {
        let only_pending = self.pending.keys().filter(|partition| self.get(partition).is_none());
        self.iter().map(|(topic_partition, _)| topic_partition).chain(only_pending.cloned())
    }
}
