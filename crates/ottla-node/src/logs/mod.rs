//! The logs of a node: one [`DirectoryLogs`] for each log directory, all of them behind [`NodeLogs`].
//!
//! - `directories.rs`: opens and locks all log directories, or none.
//! - `node_logs.rs`: finds the directory that a partition's log is in, or is to be created in.
//! - `directory_logs.rs`: opens, deletes and moves aside the logs of one directory. `checkpoints.rs`: the checkpointed offsets of these
//!   logs. `removals.rs`: deleted files that wait to be removed.
//! - `moves.rs`: hands a log over from one directory to another.
//! - `recover.rs`: opens the logs that are there when the node starts.

mod checkpoints;
mod directories;
mod directory_logs;
pub(crate) mod disk_space;
pub(crate) mod failures;
mod moves;
mod node_logs;
mod recover;
mod removals;

pub(crate) use directories::LogDirectories;
pub(crate) use directory_logs::{DirectoryLogs, RecoveredLog};
pub(crate) use node_logs::{NodeLogs, PlaceError, open_segments_max};
pub(crate) use recover::recover;
pub(crate) use removals::Removal;
