//! A partition's log on disk; the only crate that owns files.
//!
//! - `log/`: [`Log`], one partition's log: append, truncate, close. `reader/`: reads it without its lock.
//! - `segment/`, `index/`, `producers/`: the parts of a log. `formats/`: Kafka's small files, markers, and their [`Survey`].
//! - `recovery/`: opens a log after a crash. `fate/`: decides what becomes of it. `clean/`: retention and compaction.
//! - `set_aside/`: [`SetAside`], the records that a truncation has taken out of a log.
//! - `restore/`: [`RestoringLog`], which is filled from a backup.
//! - `salvage/`: [`Salvage`], which removes the corrupt batches of a log that nothing can repair.
//! - [`directory`]: one entry of `log.dirs`, with its lock, health and disk space. [`flush`]: makes its writes durable.
//! - `ballast.rs`: its reserve for a full disk. `handover.rs`: the end of a move between two of them.
//! - [`manifest`]: what a log directory knows about itself and its partitions. `migrate/`: writes it for an older release's.
//! - `journal/`: [`Journal`], with which one sync serves small appends to many logs.
//! - `due/`: [`DueIndex`], the delayed records of a log that is read as a queue.
//! - [`disk`]: the seam to the file system. [`inspect`]: reads a log's files for command-line tools.
//!
//! **Architecture invariant:** storage knows no leader, ISR, group or request; its callers check leadership and epochs first. It reads
//! time only from the clock that it is given, starts no thread, and does blocking positional I/O only through [`disk::Disk`].

mod ballast;
mod clean;
mod config;
pub mod directory;
pub mod disk;
mod due;
mod environment;
mod error;
mod fate;
pub mod flush;
mod formats;
mod handover;
mod index;
pub mod inspect;
mod journal;
mod log;
pub mod manifest;
mod migrate;
mod producers;
mod reader;
mod recovery;
mod restore;
mod salvage;
mod segment;
mod set_aside;

pub use ballast::{BALLAST_FILE, Ballast};
pub use clean::{
    Compaction, CompactionOptions, CompactionReport, CompactionStep, Deletion, Expired, Reason, SwapError,
};
pub use config::{CompactionConfig, LogConfig, Retention};
pub use directory::anonymous::AnonymousDirectory;
pub use directory::disk_space::{DiskSpace, FullDisk};
pub use directory::folders::PartitionFolders;
pub use directory::health::{DirectoryHealth, FailureListener, FullDiskListener};
pub use directory::lock::LogDirectoryOptions;
pub use directory::lock::{LockedDirectory, UnopenedDirectory};
pub use directory::removal::{KeptFiles, remove_log_folder};
pub use directory::restored_log::{RestoreKey, RestoredLog};
pub use directory::shared_files::separate_partition;
pub use directory::space_guard::SpaceGuard;
pub use directory::staged_log::StagedLog;
pub use directory::{LogDirectory, OpenError, ReplaceError};
pub use due::{DueIndex, DueMerge};
pub use environment::LogEnvironment;
pub use error::{DirectoryFailure, Error, Result};
pub use fate::OFFSETS_SKIPPED;
pub use fate::facts::{Assignment, LogHistory, Place, Redundancy, Standing};
pub use flush::{FlushKey, FlushKind, FlushPlan, FlushTicket, Flushable, Flusher, FlusherSeams};
pub use formats::checkpoint_file;
pub use formats::clean_shutdown::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
pub use formats::condition::Condition;
pub use formats::meta_properties::{META_PROPERTIES_FILE, MalformedMetaProperties, MetaProperties};
pub use formats::partition_folder::{PartitionFolder, QUORUM_FOLDER};
pub use formats::partition_metadata::{mark_lacking, partition_created_at, read_topic_id};
pub use formats::stray_notes::SetAsideReason;
pub use formats::survey::Survey;
pub use handover::settle_moves;
pub use index::txn::AbortedTxn;
pub use journal::{Erasure, Journal, Replayed, Tail};
pub use log::tiered::LocalStart;
pub use log::token::FileToken;
pub use log::{
    AppendInfo, BatchDigest, CompactionReason, Comparison, FutureLog, Log, LogOpenOptions, LogOutline, LogStartReason,
    Preserved, RecoveryPoint, Repair, TruncationReason, is_epoch_jump,
};
pub use manifest::{Checkpoint, EpochJump, Manifest};
pub use producers::ActiveProducer;
pub use reader::{Access, LogReader, Read, ReadPacer, ReadRequest, RecordLocation, TimestampOffset};
pub use recovery::report::{Cut, RecoveryReport};
pub use restore::RestoringLog;
pub use salvage::{Salvage, SalvageReport};
pub use segment::buffer_pool::{BufferPool, BufferSizes};
pub use segment::fingerprint::has_foreign_segment;
pub use set_aside::{
    Coverage, EvictedRecords, Inventory, Replacement, RetiredCursor, RetiredReplica, Retirement, SetAside, Staging,
    StrayContent, StrayDeletion, StrayReason, StraySource, Verification, delete_stray,
};
