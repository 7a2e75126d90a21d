//! Transactions: the state of each transactional id in one partition of `__transaction_state` (KIP-98, KIP-360, KIP-890).
//!
//! ```text
//!   InitProducerId ──► Empty ──► Ongoing ──► PrepareCommit ──► markers ──► CompleteCommit
//!                                 ▲   └────► PrepareAbort  ──► markers ──► CompleteAbort
//!                                 └──────────────── the next transaction ────────┘
//! ```
//!
//! - `state.rs`: [`Transaction`], the value of a record, and its transitions. `decide.rs`: the transition that each request asks for.
//! - `shard.rs`: [`TransactionShard`], which the broker calls. It records the transitions and keeps the deadlines.
//! - `transactions.rs`: the state machine. `tally.rs`: the memory and the counts of all shards of a node.
//!
//! The prepare record decides a transaction. The shard sends no marker itself: it hands out an [`Ending`], and is told when that is done.

mod decide;
mod error;
mod shard;
mod state;
mod tally;
#[cfg(test)]
mod tests;
mod transactions;

pub use decide::{AddPartitions, EndTransaction, InitProducer, NewProducerId};
pub use error::TransactionError;
pub use shard::{Ending, Reply, TransactionConfig, TransactionShard};
pub use state::{Transaction, TransactionState, TransactionVersion};
pub use tally::Tally;
