//! A partition's log on disk; the only crate that owns files.
//!
//! [`disk`] is the seam to the file system. [`log_directory`] manages one entry of `log.dirs`, which starts as a [`LockedDirectory`].
//! [`flush`] makes writes durable. [`inspect`] reads a log's files for command-line tools.
//!
//! **Architecture invariant:** storage knows no leader, ISR, group or request; its callers check leadership and epochs first. It reads
//! time only from the clock that it is given, starts no thread, and does blocking positional I/O only through [`disk::Disk`].

mod allocation;
mod ballast;
mod batch_walk;
pub mod checkpoint_file;
mod clean;
mod clean_shutdown;
mod config;
mod directory_health;
pub mod disk;
mod disk_room;
mod environment;
mod epochs;
mod error;
mod file_by_name;
mod file_copy;
mod file_names;
pub mod flush;
mod handover;
mod index;
pub mod inspect;
mod locked_directory;
mod log;
pub mod log_directory;
mod meta_properties;
mod partition_folder;
mod partition_metadata;
mod producers;
mod reader;
mod recovery;
mod room_guard;
mod segment;
mod segment_cache;
mod snapshot_file;

pub use ballast::{BALLAST_FILE, Ballast};
pub use clean::{Compaction, CompactionOptions, CompactionReport, CompactionStep, Deletion, Reason, SwapError};
pub use clean_shutdown::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
pub use config::{CompactionConfig, LogConfig};
pub use directory_health::{DirectoryFailure, DirectoryHealth, FailureListener, FullDiskListener};
pub use disk_room::{DiskRoom, FullDisk};
pub use environment::LogEnvironment;
pub use error::{Error, Result};
pub use flush::{FlushKey, FlushPlan, FlushTicket, Flushable, Flusher, FlusherSeams};
pub use handover::settle_moves;
pub use index::txn::AbortedTxn;
pub use locked_directory::LockedDirectory;
pub use log::{AppendInfo, Condition, FutureLog, Log, LogOpenOptions, RecoveryPoint};
pub use log_directory::{
    Checkpoint, CheckpointError, LogDirectory, LogDirectoryOptions, OpenError, PartitionFolders, ReplaceError,
};
pub use meta_properties::{META_PROPERTIES_FILE, MalformedMetaProperties, MetaProperties};
pub use partition_folder::{PartitionFolder, QUORUM_FOLDER};
pub use partition_metadata::read_topic_id;
pub use producers::ActiveProducer;
pub use reader::{Access, LogReader, Read, ReadRequest, TimestampOffset};
pub use recovery::{Cut, RecoveryReport};
pub use room_guard::RoomGuard;
