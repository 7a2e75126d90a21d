//! The offsets that open transactions have committed. They count once their transaction commits (KIP-98).
//!
//! Of two offsets for a partition, the one that is later in the log wins, in whichever order they come to count. Compaction keeps that one,
//! so any other rule would give a shard other offsets after its next load.
//!
//! Source: Kafka `OffsetMetadataManager.replayEndTransactionMarker`.

use ottla_base::{ProducerId, TopicPartition};
use ottla_records::TransactionResult;

use super::Offsets;
use crate::record::CommittedOffset;

/// The last offset that an open transaction has committed for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingOffset {
    producer_id: ProducerId,
    pub(super) offset: CommittedOffset,
    /// True if an offset that is later in the log counts already.
    pub(super) is_superseded: bool,
}

impl Offsets {
    /// Returns true if an open transaction has committed an offset for the partition.
    pub(crate) fn is_pending(&self, topic_partition: &TopicPartition) -> bool {
        self.pending.contains_key(topic_partition)
    }

    /// Returns true if an open transaction has committed any offset.
    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(crate) fn put_pending(&mut self, topic_partition: TopicPartition, offset: CommittedOffset, by: ProducerId) {
        let pending = self.pending.entry(topic_partition).or_default();
        pending.retain(|earlier| earlier.producer_id != by);
        pending.push(PendingOffset { producer_id: by, offset, is_superseded: false });
    }

    /// Commits or drops the pending offset of a producer. There is none if it has been deleted meanwhile.
    pub(crate) fn end_pending(&mut self, topic_partition: TopicPartition, by: ProducerId, result: TransactionResult) {
        let Some(pending) = self.pending.get_mut(&topic_partition) else { return };
        let Some(position) = pending.iter().position(|it| it.producer_id == by) else { return };
        let ended = pending.remove(position);
        let counts = result == TransactionResult::Commit && !ended.is_superseded;
        pending[..position].iter_mut().for_each(|earlier| earlier.is_superseded |= counts);
        if pending.is_empty() {
            self.pending.remove(&topic_partition);
        }
        if counts {
            self.set(topic_partition, ended.offset);
        }
    }
}
