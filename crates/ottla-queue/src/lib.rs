//! The rules of queues. A *queue* is one share group's progress in one partition.
//!
//! - `queue/`: [`Queue`], which takes records in, hands them out, and handles acknowledgements and deadlines by its [`Policy`].
//! - `open_set.rs`: the records that a queue has taken in and not finished. `rate.rs`: the limit of deliveries per second.
//! - `key_order.rs`: the order among the records of a key. `history.rs`: the reasons and outcomes of jobs. `dead_set.rs`: the dead ones.
//! - `partition_queues.rs`: [`PartitionQueues`], all queues of a partition, which are loaded and written together.
//! - `schedule/`: [`Schedules`], the repeating jobs of a partition.
//! - `stored.rs`, `stored_dead.rs`: the keys and values in `__queue_state`. `stored_map.rs`: a map of such entries.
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
//! In a queue that is ordered by key, a record is *blocked* before it is ready for the first time. One with a priority is
//! *outranked* after a delay, until no more urgent record waits.
//!
//! **Architecture invariant:** this crate knows no log and no request, reads no clock and waits for nothing. Its caller tells no client of
//! a change before [`PartitionQueues::take_changes`] has returned it and it is durable.

pub mod copy;
mod dead_set;
mod history;
mod key_order;
mod open_set;
mod partition_queues;
mod policy;
mod queue;
mod rate;
mod schedule;
mod stored;
mod stored_dead;
mod stored_map;
#[cfg(test)]
mod tests;

pub use dead_set::{DeadJob, IdHash};
pub use key_order::KeyHash;
pub use open_set::{Cause, Counts, Ticket};
pub use partition_queues::PartitionQueues;
pub use policy::Policy;
pub use queue::{
    AckError, AckKind, Acknowledgement, Acquired, Corrections, Cursors, DlqPending, Lane, LetterLog, NoRoom, Queue,
    Suspicion, Want,
};
pub use rate::RateLimit;
pub use schedule::{CheckedSchedule, IntendedJob, Intent, InvalidSchedule, ScheduleId, Schedules};
pub use stored::{Change, Malformed, head_key, reached_offset};
