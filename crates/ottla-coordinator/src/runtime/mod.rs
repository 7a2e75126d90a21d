//! The runtime of all coordinators: a [`StateMachine`] whose records are in one partition that this node leads.
//!
//! An operation *decides* on the current state, *appends* its records as one batch, and *applies* them once they are appended; a failed
//! append applies nothing. A load applies the records of the log in the same way. The runtime knows neither groups nor transactions.

mod deadlines;
mod journal;
mod load;
mod machine;
mod partition_for;
mod writer;

pub(crate) use deadlines::Deadlines;
pub(crate) use journal::{Journal, RETRY_DELAY};
pub use load::{LoadError, LoadReport, SkippedRecord};
pub use machine::Producer;
pub(crate) use machine::StateMachine;
pub use partition_for::partition_for;
pub use writer::{PartitionWriter, ReadError};
