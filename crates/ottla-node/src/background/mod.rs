//! The units that work on the logs in the background. They end with the node's task scope.
//!
//! - `housekeeping.rs`: [`Housekeeping`]: checkpoints, retention, and the check for overdue syncs.
//! - `journal_eraser.rs`: removes deleted records from the journal.
//! - `cleaner.rs`: [`LogCleaner`], which compacts logs.
//! - `due_indexer.rs`: [`DueIndexer`], which indexes the delayed records of queues.
//! - `mover.rs`: [`ReplicaMover`], which moves replicas between log directories.
//! - `clock_monitor.rs`: [`ClockMonitor`], which compares the clock of retention and compaction with those of other brokers.

mod cleaner;
mod clock_monitor;
mod due_indexer;
mod housekeeping;
mod journal_eraser;
mod mover;

pub(crate) use cleaner::{CleanerMetrics, LogCleaner};
pub(crate) use clock_monitor::ClockMonitor;
pub(crate) use due_indexer::DueIndexer;
pub(crate) use housekeeping::Housekeeping;
pub(crate) use mover::ReplicaMover;
