//! [`Unserved`]: the partitions that this node leads by the metadata and could not open, mostly because the disk was
//! full.
//!
//! Clients see them as partitions without a leader, as in Kafka, and come back. The node goes on trying to open them.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::TopicPartition;
use parking_lot::RwLock;

/// The partitions that this node should lead and could not open. The node sets them, and responses depend on them.
#[derive(Debug, Default)]
pub struct Unserved {
    partitions: RwLock<Arc<BTreeSet<TopicPartition>>>,
}

impl Unserved {
    /// Replaces the set.
    pub fn set(&self, partitions: BTreeSet<TopicPartition>) {
        *self.partitions.write() = Arc::new(partitions);
    }

    /// The current set.
    pub fn get(&self) -> Arc<BTreeSet<TopicPartition>> {
        self.partitions.read().clone()
    }
}
