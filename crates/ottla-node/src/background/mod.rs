//! The units that work on the logs in the background. They end with the node's task scope.
//!
//! - `housekeeping.rs`: [`Housekeeping`]: checkpoints, retention, and the check for overdue syncs.
//! - `journal_eraser.rs`: removes deleted records from the journal.
//! - `write_buffers.rs`: drains the logs' write buffers within a second.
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
mod write_buffers;

pub(crate) use cleaner::{CleanerMetrics, LogCleaner};
pub(crate) use clock_monitor::ClockMonitor;
pub(crate) use due_indexer::DueIndexer;
pub(crate) use housekeeping::Housekeeping;
pub(crate) use mover::ReplicaMover;
pub(crate) use write_buffers::start_draining_write_buffers;
