//! [`Tally`]: the memory that the transactional ids of a node take, and the counts of their transactions.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use ottla_records::TransactionResult;

/// The sums over all shards of a node.
#[derive(Debug, Default)]
pub struct Tally {
    held_bytes: AtomicUsize,
    committed: AtomicU64,
    aborted: AtomicU64,
    timed_out: AtomicU64,
}

impl Tally {
    /// The memory of all transactional ids, in bytes.
    pub fn held_bytes(&self) -> usize {
        self.held_bytes.load(Relaxed)
    }

    /// The number of transactions that were committed.
    pub fn committed(&self) -> u64 {
        self.committed.load(Relaxed)
    }

    /// The number of transactions that their producer, or its successor, has aborted.
    pub fn aborted(&self) -> u64 {
        self.aborted.load(Relaxed)
    }

    /// The number of transactions that were aborted at their timeout.
    pub fn timed_out(&self) -> u64 {
        self.timed_out.load(Relaxed)
    }

    pub(super) fn exchange(&self, returned_bytes: usize, taken_bytes: usize) {
        self.held_bytes.fetch_add(taken_bytes, Relaxed);
        self.held_bytes.fetch_sub(returned_bytes, Relaxed);
    }

    pub(super) fn on_decided(&self, result: TransactionResult) {
        match result {
            TransactionResult::Commit => self.committed.fetch_add(1, Relaxed),
            TransactionResult::Abort => self.aborted.fetch_add(1, Relaxed),
        };
    }

    pub(super) fn on_timeout(&self) {
        self.timed_out.fetch_add(1, Relaxed);
    }
}
