//! A partition that share groups read as a queue. The queues themselves live above this crate.
//!
//! - `due.rs`: the due index, which tells queues the effect of the records' headers.
//! - `retention.rs`: the records that retention must leave, and the limit of a queue that keeps its unfinished ones.
//!
//! The locks are taken in the order index, folder, state.

mod due;
mod records;
mod retention;
#[cfg(test)]
mod tests;

use ottla_base::{LeaderEpoch, Offset};
use ottla_storage::DueIndex;
use parking_lot::Mutex;

/// The state that a partition has for queues.
#[derive(Default)]
pub(crate) struct QueueSupport {
    /// `None` until it is first needed.
    index: Mutex<Option<Box<DueIndex>>>,
    /// The last [`Partition::keep_from`](crate::Partition::keep_from).
    unfinished_from: Mutex<Option<(LeaderEpoch, Offset)>>,
}
