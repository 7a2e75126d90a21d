//! [`Ledger`]: the state that the cluster has acknowledged, and must therefore have.

use std::collections::BTreeMap;

use super::wire::{Partition, Record};

/// All partitions of the users' topics, and the offset of the one group.
#[derive(Clone, Default)]
pub(super) struct Ledger {
    pub(super) logs: BTreeMap<Partition, Log>,
    pub(super) committed_offset: Option<i64>,
}

/// The expected content of a partition.
#[derive(Clone, Default)]
pub(super) struct Log {
    pub(super) start_offset: i64,
    pub(super) end_offset: i64,
    pub(super) records: BTreeMap<i64, Record>,
}

impl Ledger {
    /// The log of `partition`, which is empty if the partition is new.
    pub(super) fn log(&mut self, partition: Partition) -> &mut Log {
        self.logs.entry(partition).or_default()
    }

    pub(super) fn remove_topic(&mut self, topic: &str) {
        self.logs.retain(|(name, _), _| *name != topic);
    }
}

impl Log {
    pub(super) fn append(&mut self, record: Record) {
        self.records.insert(self.end_offset, record);
        self.end_offset += 1;
    }

    /// Expects the records before `offset` to be gone.
    pub(super) fn delete_before(&mut self, offset: i64) {
        self.records = self.records.split_off(&offset);
        self.start_offset = offset;
    }
}
