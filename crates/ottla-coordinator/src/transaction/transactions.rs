//! [`Transactions`]: the transactional ids of a shard. Each record replaces the state of one.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::Offset;

use super::{Tally, Transaction};
use crate::record::{DecodeError, Encoded, TransactionRecord};
use crate::runtime::StateMachine;

/// The memory of a transactional id without its name and partitions, and that of each partition, with their places in the maps.
const ID_BYTES: usize = 256;
const PARTITION_BYTES: usize = 64;

/// The transactional ids of a shard.
#[derive(Debug)]
pub(super) struct Transactions {
    by_id: BTreeMap<Arc<str>, Entry>,
    tally: Arc<Tally>,
}

/// The state of one transactional id.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) transaction: Transaction,
    /// The offset after its last record.
    pub(super) end_offset: Offset,
    /// False if the transaction is complete, and the log has it as prepared.
    pub(super) is_recorded: bool,
}

impl Transactions {
    pub(super) fn new(tally: Arc<Tally>) -> Transactions {
        Transactions { by_id: BTreeMap::new(), tally }
    }

    pub(super) fn get(&self, transactional_id: &str) -> Option<&Entry> {
        self.by_id.get(transactional_id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Entry)> {
        self.by_id.iter()
    }

    /// Replaces or removes the state of an id.
    pub(super) fn set(&mut self, transactional_id: &Arc<str>, entry: Option<Entry>) {
        let size = |entry: &Entry| size_in_bytes(transactional_id, &entry.transaction);
        let taken = entry.as_ref().map_or(0, size);
        let replaced = match entry {
            Some(entry) => self.by_id.insert(transactional_id.clone(), entry),
            None => self.by_id.remove(transactional_id),
        };
        self.tally.exchange(replaced.as_ref().map_or(0, size), taken);
    }
}

/// The memory that the state of an id takes.
pub(super) fn size_in_bytes(transactional_id: &str, transaction: &Transaction) -> usize {
    ID_BYTES + transactional_id.len() + PARTITION_BYTES * transaction.partitions.len()
}

impl StateMachine for Transactions {
    type Record = TransactionRecord;

    fn encode(record: &TransactionRecord) -> Encoded {
        record.encode()
    }

    fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<TransactionRecord, DecodeError> {
        TransactionRecord::decode(key, value)
    }

    fn apply(&mut self, TransactionRecord { transactional_id, value }: TransactionRecord, offset: Offset) {
        let entry = value.map(|transaction| Entry { transaction, end_offset: offset + 1, is_recorded: true });
        self.set(&transactional_id, entry);
    }
}

impl Drop for Transactions {
    fn drop(&mut self) {
        self.tally.exchange(self.iter().map(|(id, entry)| size_in_bytes(id, &entry.transaction)).sum(), 0);
    }
}
