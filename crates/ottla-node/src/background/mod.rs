//! The units that work on the logs in the background. They end with the node's task scope.
//!
//! - `housekeeping.rs`: [`Housekeeping`]: checkpoints, retention, and the check for overdue syncs.
//! - `journal_eraser.rs`: removes deleted records from the journal.
//! - `cleaner.rs`: [`LogCleaner`], which compacts logs.
//! - `pause.rs`: tells retention and compaction if deletion is paused.
//! - `due_indexer.rs`: [`DueIndexer`], which indexes the delayed records of queues.
//! - `mover.rs`: [`ReplicaMover`], which moves replicas between log directories.
//! - `cluster_clock.rs`: [`ClockMonitor`], which compares the clock of retention and compaction with those of other brokers.
//! - `clock_jumps.rs`: keeps a jump of the clock from deleting records where no other broker can be asked.

mod cleaner;
mod clock_jumps;
mod cluster_clock;
mod due_indexer;
mod housekeeping;
mod journal_eraser;
mod mover;
mod pause;
mod stored_jumps;

pub(crate) use cleaner::{CleanerMetrics, LogCleaner};
pub(crate) use cluster_clock::{ClockMonitor, ClusterClock};
pub(crate) use due_indexer::DueIndexer;
pub(crate) use housekeeping::Housekeeping;
pub(crate) use mover::ReplicaMover;
pub(crate) use pause::is_deletion_paused;
