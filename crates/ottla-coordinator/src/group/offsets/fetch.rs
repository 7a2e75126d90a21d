//! OffsetFetch: the offsets of some partitions, or all offsets of a group.

use ottla_base::TopicPartition;

use super::Offsets;
use crate::record::CommittedOffset;

/// The state of a group's offset for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedOffset {
    /// The partition.
    pub topic_partition: TopicPartition,
    /// The offset that counts now, if there is one.
    pub committed: Option<CommittedOffset>,
    /// True if an open transaction has committed another. A consumer that began at `committed` could process records twice (KIP-447).
    pub is_pending: bool,
}

impl Offsets {
    /// The offsets of `partitions` in their order; without `partitions`, all that count.
    pub(crate) fn fetch(&self, partitions: Option<&[TopicPartition]>) -> Vec<FetchedOffset> {
        let fetched = |(topic_partition, committed): (TopicPartition, Option<&CommittedOffset>)| FetchedOffset {
            is_pending: self.is_pending(&topic_partition),
            committed: committed.cloned(),
            topic_partition,
        };
        match partitions {
            Some(partitions) => partitions.iter().map(|it| (it.clone(), self.get(it))).map(fetched).collect(),
            None => self.iter().map(|(partition, offset)| (partition, Some(offset))).map(fetched).collect(),
        }
    }
}
