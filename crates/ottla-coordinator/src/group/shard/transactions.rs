//! [`OpenTransactions`]: finds the pending offsets of a producer when its marker comes, and limits their memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{ProducerId, TopicPartition};

use crate::record::CommittedOffset;

/// The memory of a shard's pending offsets, in bytes, from which on it takes no more. That is some 30,000 offsets without metadata.
const PENDING_BYTES_MAX: usize = 16 << 20;

/// The memory that a pending offset takes beside its texts, in bytes.
const OFFSET_BYTES: usize = 512;

/// A group's id and a partition.
type OffsetKey = (Arc<str>, TopicPartition);

/// The transactions that have committed offsets in a shard, and have no marker yet.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenTransactions {
    /// The offsets of each transaction, with the bytes that they take.
    by_producer: BTreeMap<ProducerId, BTreeMap<OffsetKey, usize>>,
    bytes: usize,
}

impl OpenTransactions {
    /// Returns true if the shard takes no more pending offsets until a transaction has ended.
    pub(super) fn is_full(&self) -> bool {
        self.bytes >= PENDING_BYTES_MAX
    }

    pub(super) fn add(&mut self, producer_id: ProducerId, key: OffsetKey, offset: &CommittedOffset) {
        let bytes = OFFSET_BYTES + key.0.len() + offset.metadata.len();
        self.bytes += bytes;
        self.bytes -= self.by_producer.entry(producer_id).or_default().insert(key, bytes).unwrap_or(0);
    }

    /// Forgets the transaction of a producer, and returns the keys of its offsets.
    pub(super) fn end(&mut self, producer_id: ProducerId) -> impl Iterator<Item = OffsetKey> + use<> {
        let offsets = self.by_producer.remove(&producer_id).unwrap_or_default();
        self.bytes -= offsets.values().sum::<usize>();
        offsets.into_keys()
    }
}
