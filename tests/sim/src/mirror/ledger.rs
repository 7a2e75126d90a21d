//! [`Ledger`]: all that the clients of one cluster have sent, were promised, and have read.

use std::collections::{BTreeMap, BTreeSet};

use ottla_protocol::registry::Stored;
use ottla_records::Batch;

use super::jobs::Progress;
use super::tombstones::Table;
use crate::journal::PartitionId;

/// The knowledge of one cluster's clients. Each record has a number of its own in the whole run.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The partition and fate of each record that was sent, by its number.
    pub(super) sent: BTreeMap<u64, (PartitionId, Fate)>,
    /// The number of the record at each offset that was acknowledged or read.
    records: BTreeMap<PartitionId, BTreeMap<i64, u64>>,
    /// The batches as they were first read, by their base offsets.
    pub(super) batches: BTreeMap<PartitionId, BTreeMap<i64, Batch>>,
    /// The offsets that a Fetch has left out before its first batch. It may do so only with producer resets.
    pub(super) omitted: BTreeSet<(PartitionId, i64)>,
    /// The highest offset that a DeleteRecords has named.
    pub(super) deleted: BTreeMap<PartitionId, i64>,
    /// The offsets that each group has tried to commit.
    pub(super) commits: BTreeMap<(&'static str, PartitionId), BTreeSet<i64>>,
    /// The jobs that were delivered, by their offsets.
    pub(super) jobs: BTreeMap<i64, Progress>,
    pub(super) table: Table,
    /// The schemas whose registration was confirmed.
    pub(super) schemas: Vec<Stored>,
    pub(super) acknowledged: usize,
    pub(super) polled: usize,
    pub(super) transactions: usize,
}

/// The state of a record's transaction, as its producer knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The record has none.
    Plain,
    /// No commit was requested.
    Uncommitted,
    /// A commit was requested, and not confirmed.
    Unknown,
    Committed,
}

impl Ledger {
    /// Notes that record `number` stands at `offset`. Errors: another one did.
    pub(super) fn on_record(&mut self, partition: PartitionId, offset: i64, number: u64) -> Result<(), String> {
        match *self.records.entry(partition).or_default().entry(offset).or_insert(number) {
            known if known == number => Ok(()),
            known => Err(format!("{partition} has record {number} at offset {offset}, where {known} was")),
        }
    }

    pub(super) fn set_fate(&mut self, numbers: &[u64], fate: Fate) {
        for number in numbers {
            self.sent.entry(*number).and_modify(|(_, known)| *known = fate);
        }
    }

    /// The offset and number of each record that is known, in order.
    pub(super) fn records(&self, partition: PartitionId) -> impl DoubleEndedIterator<Item = (i64, u64)> {
        self.records.get(&partition).into_iter().flatten().map(|(offset, number)| (*offset, *number))
    }

    pub(super) fn record_at(&self, partition: PartitionId, offset: i64) -> Option<u64> {
        self.records.get(&partition)?.get(&offset).copied()
    }

    /// The offset after the last record that is known.
    pub(super) fn end(&self, partition: PartitionId) -> i64 {
        self.records(partition).next_back().map_or(0, |(offset, _)| offset + 1)
    }

    /// The fate of a record, if it was sent to `partition` of this cluster.
    pub(super) fn fate(&self, partition: PartitionId, number: u64) -> Option<Fate> {
        self.sent.get(&number).filter(|(target, _)| *target == partition).map(|(_, fate)| *fate)
    }

    pub(super) fn deleted_below(&self, partition: PartitionId) -> i64 {
        self.deleted.get(&partition).copied().unwrap_or(0)
    }
}

/// The key of record `number`. Half of the records share three keys, so compaction removes most of those.
pub(super) fn key_of(number: u64) -> u64 {
    if number.is_multiple_of(2) { number % 6 } else { number }
}
