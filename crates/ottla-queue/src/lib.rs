//! The rules of queues. A *queue* is one share group's progress in one partition.
//!
//! - `queue/`: [`Queue`], which takes records in, hands them out, and handles acknowledgements and deadlines by its [`Policy`].
//! - `open_set.rs`: the records that a queue has taken in and not finished. `rate.rs`: the limit of deliveries per second.
//! - `partition_queues.rs`: [`PartitionQueues`], all queues of a partition, which are loaded and written together.
//! - `stored.rs`: the keys and values in `__queue_state`.
//!
//! ```text
//!              reserve           grant            deliver          accept
//!   ──► ready ────────► reserved ─────► granted ─────────► held ──────────► finished
//!        ▲  ▲              │ revoke        │ revoke         │ release, expiry    ▲
//!        │  └──────────────┴───────────────┘                ├──► DLQ-pending ────┘
//!        └─────────────────────── paused ◄──────────────────┘    (rejected, or out of attempts)
//! ```
//!
//! A fetch reads the records while they are *reserved*, and waits for the write of their delivery while they are *granted*.
//!
//! **Architecture invariant:** this crate knows no log and no request, reads no clock and waits for nothing. Its caller tells no client of
//! a change before [`PartitionQueues::take_changes`] has returned it and it is durable.

mod open_set;
mod partition_queues;
mod policy;
mod queue;
mod rate;
mod stored;
#[cfg(test)]
mod tests;

pub use open_set::{Cause, Counts, Ticket};
pub use partition_queues::PartitionQueues;
pub use policy::Policy;
pub use queue::{AckError, AckKind, Acknowledgement, Acquired, Cursors, DlqPending, Queue, Suspicion, Want};
pub use rate::RateLimit;
pub use stored::{Change, Malformed};
