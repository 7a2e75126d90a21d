//! The index in which the anomalies are looked up: the writer and the readers of each value, and the contents of each partition.
//!
//! Jepsen numbers a partition's versions without gaps and looks values up in that order. Here records carry their offsets, so the order is
//! that of the offsets themselves, and a value with two offsets does not confuse the checks of order. A client that moved from one offset
//! to another has skipped the records strictly between them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use crate::event::{Action, Key, Offset, OffsetKey, Outcome, Send, Value};
use crate::history::Operation;

/// An operation, by its index in [`Index::operations`].
pub type OperationId = usize;

/// A partition, reconstructed from the observations of all clients.
#[derive(Debug, Default)]
pub struct Partition {
    /// The values seen at each offset. They come from all polls, whatever their outcome, since a consumer must never see a record that may
    /// vanish, and from sends that definitely took place and have an offset. More than one value at an offset is an anomaly.
    pub log: BTreeMap<Offset, BTreeSet<Value>>,
    /// The same, by value. More than one offset is an anomaly.
    pub offsets: BTreeMap<Value, BTreeSet<Offset>>,
    /// The operation that sent each value.
    pub writers: BTreeMap<Value, OperationId>,
    /// The successful operations that polled each value.
    pub readers: BTreeMap<Value, Vec<OperationId>>,
    /// Values that were definitely written at an offset that consumers have passed, and that none has read.
    pub lost: BTreeMap<Value, Offset>,
    /// Offsets that hold a value that is not lost.
    live: BTreeSet<Offset>,
}

impl Partition {
    /// The first readable offset strictly between `after` and `before`, if there is any. Lost values do not count: they are reported as
    /// lost, and a consumer cannot be reported for not reading them.
    pub fn first_between(&self, after: Offset, before: Offset) -> Option<Offset> {
        if after >= before {
            return None;
        }
        self.live.range((Bound::Excluded(after), Bound::Excluded(before))).next().copied()
    }

    /// Values in the order of their first offsets. Only the smallest value at each offset counts.
    pub fn version_order(&self) -> Vec<Value> {
        let mut seen = BTreeSet::new();
        self.log.values().filter_map(|values| values.first().copied()).filter(|value| seen.insert(*value)).collect()
    }

    fn add(&mut self, offset: Offset, value: Value) {
        self.log.entry(offset).or_default().insert(value);
        self.offsets.entry(value).or_default().insert(offset);
    }

    /// Finds lost values. A value is lost if it was definitely written, no successful operation has polled it, and all its offsets are at
    /// or below the highest first offset of any value that was read.
    fn find_lost(&mut self, committed: &BTreeSet<Value>) {
        let first_offset = |value| self.offsets.get(value).and_then(BTreeSet::first).copied();
        let Some(bound) = self.readers.keys().filter_map(first_offset).max() else { return };
        for value in committed.iter().filter(|value| !self.readers.contains_key(value)) {
            if let Some(last) = self.offsets.get(value).and_then(BTreeSet::last).copied()
                && last <= bound
            {
                self.lost.insert(*value, last);
            }
        }
    }

    fn find_live(&mut self) {
        let holds_more_than_lost = |values: &BTreeSet<Value>| values.iter().any(|value| !self.lost.contains_key(value));
        self.live =
            self.log.iter().filter(|(_, values)| holds_more_than_lost(values)).map(|(offset, _)| *offset).collect();
    }
}

/// All operations of a history, and all partitions in them.
#[derive(Debug)]
pub struct Index<'h> {
    /// The operations in the order of their start.
    pub operations: Vec<Operation<'h>>,
    /// The partitions by key.
    pub partitions: BTreeMap<Key, Partition>,
    /// The transaction that sent each offset.
    pub offset_writers: BTreeMap<(OffsetKey, Value), OperationId>,
    /// For each transaction of which a record was read or an offset fetched, the end of the first successful operation that did so.
    pub first_seen: BTreeMap<OperationId, u64>,
}

impl<'h> Index<'h> {
    /// Builds the index in four passes: writers and readers, transactions that were seen, values that were therefore definitely written,
    /// and lost values.
    pub fn new(operations: Vec<Operation<'h>>) -> Self {
        let mut index = Self {
            operations,
            partitions: BTreeMap::new(),
            offset_writers: BTreeMap::new(),
            first_seen: BTreeMap::new(),
        };
        index.add_writers_and_readers();
        index.add_seen_transactions();
        let committed = index.add_committed_sends();
        for (key, partition) in &mut index.partitions {
            if let Some(committed) = committed.get(key) {
                partition.find_lost(committed);
            }
            partition.find_live();
        }
        index
    }

    /// True if `send`, a step of operation `id`, definitely took place. Outside of a transaction each record has an outcome of its own,
    /// and an offset is an acknowledgement. A transaction of unknown outcome took place if anything of it was seen.
    pub fn is_committed(&self, id: OperationId, send: &Send) -> bool {
        let operation = &self.operations[id];
        match (operation.outcome(), operation.action()) {
            (Outcome::Ok, _) => true,
            (Outcome::Fail | Outcome::Invoke, _) => false,
            (Outcome::Info, Action::Txn(_)) => self.first_seen.contains_key(&id),
            (Outcome::Info, _) => send.offset.is_some(),
        }
    }

    /// The first event that shows that transaction `id` has committed, unless it has failed.
    pub fn committed_since(&self, id: OperationId) -> Option<u64> {
        let (operation, seen) = (&self.operations[id], self.first_seen.get(&id).copied());
        match operation.outcome() {
            Outcome::Ok => Some(seen.unwrap_or(u64::MAX).min(operation.event().index)),
            Outcome::Info => seen,
            Outcome::Fail | Outcome::Invoke => None,
        }
    }

    /// The transaction that sent an offset.
    pub fn offset_writer(&self, key: OffsetKey, value: Value) -> Option<&Operation<'h>> {
        self.offset_writers.get(&(key, value)).map(|id| &self.operations[*id])
    }

    fn add_seen_transactions(&mut self) {
        for reader in self.operations.iter().filter(|operation| operation.is_ok()) {
            let (action, ended) = (reader.action(), reader.event().index);
            let of_records = action.polled().filter_map(|it| self.partitions[&it.key].writers.get(&it.value));
            let of_offsets = action.fetched_offsets().filter_map(|it| self.offset_writers.get(&(it.key, it.value?)));
            for &writer in of_records.chain(of_offsets) {
                if matches!(self.operations[writer].action(), Action::Txn(_)) {
                    let first = self.first_seen.entry(writer).or_insert(ended);
                    *first = ended.min(*first);
                }
            }
        }
    }

    fn add_writers_and_readers(&mut self) {
        for (id, operation) in self.operations.iter().enumerate() {
            for send in operation.action().sends() {
                self.partitions.entry(send.key).or_default().writers.insert(send.value, id);
            }
            self.offset_writers.extend(operation.action().sent_offsets().map(|sent| ((sent.key, sent.value), id)));
            for record in operation.action().polled() {
                let partition = self.partitions.entry(record.key).or_default();
                partition.add(record.offset, record.value);
                if operation.is_ok() {
                    partition.readers.entry(record.value).or_default().push(id);
                }
            }
        }
    }

    fn add_committed_sends(&mut self) -> BTreeMap<Key, BTreeSet<Value>> {
        let mut committed: BTreeMap<Key, BTreeSet<Value>> = BTreeMap::new();
        let mut places = Vec::new();
        for (id, operation) in self.operations.iter().enumerate() {
            for send in operation.action().sends().filter(|send| self.is_committed(id, send)) {
                committed.entry(send.key).or_default().insert(send.value);
                places.extend(send.offset.map(|offset| (send.key, offset, send.value)));
            }
        }
        for (key, offset, value) in places {
            self.partitions.entry(key).or_default().add(offset, value);
        }
        committed
    }
}
