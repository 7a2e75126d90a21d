//! [`LogDirectory`]: one entry of `log.dirs`, locked and identified, with its health.
//!
//! It owns the small files beside the partitions' folders, and the names of those folders. Their content belongs to [`crate::log`]. A
//! start takes these steps; those of the first line are in [`crate::directory::lock`] and change no data:
//!
//! ```text
//! read meta.properties -> lock -> read meta.properties again
//!     -> raise the start counter -> write meta.properties if new -> remove the clean-shutdown mark
//!     -> replay the journal -> open the logs
//! ```

pub(crate) mod anonymous;
pub(crate) mod ballast;
pub mod departures;
pub(crate) mod disk_space;
pub mod epoch_jumps;
pub(crate) mod handover;
mod hard_links;
pub(crate) mod health;
pub mod held_partitions;
pub(crate) mod links;
pub(crate) mod lock;
pub mod log_start_limits;
mod old_copy;
mod open_error;
pub(crate) mod partition_folder;
mod partition_number;
pub(crate) mod removal;
mod revisions;
pub(crate) mod runs;
mod scrub_checkpoint;
pub(crate) mod shared_files;
pub(crate) mod space_guard;
mod spare_file;
pub mod spare_losses;
pub mod spare_recovery_points;
pub(crate) mod spare_topic_id;
mod start_counter;
pub mod stray_listing;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::{BrokerId, DirectoryId, Entropy, Offset, Timestamp, TopicPartition, Uuid};
use parking_lot::Mutex;

use crate::StagedLog;
use crate::directory::ballast::Ballast;
use crate::directory::health::{DirectoryFailure, DirectoryHealth};
use crate::directory::lock::LockedDirectory;
use crate::directory::partition_folder::PartitionFolder;
use crate::directory::revisions::Revisions;
use crate::directory::space_guard::SpaceGuard;
use crate::directory::spare_file::SpareFile;
use crate::directory::start_counter::StartCounter;
use crate::disk::{self, Disk, FileSystem, Lock, atomic_write, read_file};
use crate::formats::checkpoint_file;
use crate::formats::checkpoint_file::{CHECKPOINT_LEN_MAX, MalformedCheckpoint};
use crate::formats::clean_shutdown::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
use crate::formats::meta_properties::{META_PROPERTIES_FILE, MetaProperties};
use crate::formats::own_files;

pub use open_error::OpenError;

/// The file that counts the starts on the directory. Kafka's log directories do not have it, which tells them apart from Ottla's.
pub(crate) const START_COUNTER_FILE: &str = ".start_counter";
/// The id of a new directory, until `meta.properties` has it: see [`LogDirectory::keep_id`]. Its name has no dot in front, so that
/// `rm -r data/*` removes it with the log of the votes that were given under it.
const DIRECTORY_ID_FILE: &str = "directory.id";
/// The largest length, in bytes, at which one of the directory's small files is still read.
pub(crate) const SMALL_FILE_LEN_MAX: u64 = 64 << 10;

/// The options of [`LogDirectory::open`].
#[derive(Clone, Debug)]
pub struct LogDirectoryOptions {
    /// The directory's path; it is created if it is missing.
    pub path: PathBuf,
    /// `node.id`.
    pub node_id: BrokerId,
    /// The size of the [`Ballast`], in bytes; 0 for none.
    pub ballast_bytes: u64,
}

/// The reason that a checkpoint was not read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// The checkpoint is damaged.
    #[error("read {}: {problem}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The damage.
        problem: MalformedCheckpoint,
    },
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] disk::Error),
}

/// The reason that one of the directory's small files was not replaced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplaceError {
    /// The disk is full even without the ballast, or no file descriptor is left. The caller tries again later. The file has either its old
    /// or its new content.
    #[error(transparent)]
    NotNow(disk::Error),
    /// The directory is offline, perhaps because of this very write. The file has either its old or its new content.
    #[error("the log directory is offline: {0}")]
    Offline(DirectoryFailure),
}

/// A file with one offset for each partition of the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Checkpoint {
    /// The offset from which recovery checks a log: all records below it are on disk.
    RecoveryPoint,
    /// The log start offset, which is the first that is not deleted.
    LogStartOffset,
    /// The high watermark.
    HighWatermark,
}

impl Checkpoint {
    /// The file's name, the same as in Kafka.
    pub fn file_name(self) -> &'static str {
        match self {
            Checkpoint::RecoveryPoint => "recovery-point-offset-checkpoint",
            Checkpoint::LogStartOffset => "log-start-offset-checkpoint",
            Checkpoint::HighWatermark => "replication-offset-checkpoint",
        }
    }
}

/// The folders of a log directory by kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionFolders {
    /// The partitions, in order.
    pub live: Vec<TopicPartition>,
    /// Deleted partitions that still have to be removed.
    pub to_delete: Vec<PathBuf>,
    /// Partitions that were moved aside for the operator.
    pub stray: Vec<PathBuf>,
    /// Unfinished copies of partitions that move here.
    pub future: Vec<PathBuf>,
    /// Folders of other kinds. They are never changed.
    pub unknown: Vec<PathBuf>,
}

/// One log directory. It stays locked until this value is dropped.
#[derive(Debug)]
pub struct LogDirectory {
    path: PathBuf,
    disk: Arc<dyn Disk>,
    file_system: Arc<dyn FileSystem>,
    flusher_file_system: Arc<dyn FileSystem>,
    health: DirectoryHealth,
    ballast: Arc<Ballast>,
    space_guard: Arc<SpaceGuard>,
    node_id: BrokerId,
    directory_id: DirectoryId,
    /// `None` in a new directory until the node's cluster is known.
    cluster_id: Mutex<Option<String>>,
    start_counter: StartCounter,
    revisions: Revisions,
    is_new: bool,
    clean_shutdown: Option<CleanShutdown>,
    last_active_at: Option<Timestamp>,
    /// The logs that wait for their adoption.
    pub(crate) staged: Mutex<Vec<StagedLog>>,
    /// The last field, so that the lock is released last.
    _lock: Box<dyn Lock>,
}

impl LogDirectory {
    /// Opens the log directory at `options.path`, and creates it if it is missing. Checks that it belongs to this node, locks it, raises
    /// the start counter, and removes the mark of a clean shutdown so that a crash from now on is noticed. Both changes are durable on
    /// return. A node with several directories locks all of them with [`LockedDirectory::lock`] before it opens any.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: LogDirectoryOptions,
        cluster_id: Option<&str>,
        entropy: &dyn Entropy,
    ) -> Result<LogDirectory, OpenError> {
        LockedDirectory::lock(disk, options)?.open(cluster_id, entropy)
    }

    /// Opens a directory that is locked: see [`LogDirectory::open`].
    pub(crate) fn open_locked(
        locked: LockedDirectory,
        cluster_id: Option<&str>,
        entropy: &dyn Entropy,
    ) -> Result<LogDirectory, OpenError> {
        let LockedDirectory { disk, path, node_id, ballast_bytes, properties: existing, lock } = locked;
        if let (Some(existing), Some(cluster_id)) = (&existing, cluster_id) {
            check_cluster(&path, &existing.cluster_id, cluster_id)?;
        }
        let (file_system, flusher_file_system) = (disk.file_system(&path)?, disk.file_system(&path)?);
        remove_temporary_files(&*disk, &path)?;
        links::claim_targets(&*disk, &path)?;
        hard_links::claim(&*disk, &path)?;
        shared_files::separate_all(&*disk, &path).map_err(OpenError::SharedFile)?;
        let is_new = existing.is_none();
        if is_new {
            // Hidden files survive `rm -r data/*`.
            for name in [
                spare_recovery_points::FILE_NAME,
                &SpareFile::temporary_name(spare_recovery_points::FILE_NAME),
                held_partitions::FILE_NAME,
                spare_losses::FILE_NAME,
                epoch_jumps::FILE_NAME,
                runs::FILE_NAME,
            ] {
                disk::remove_if_there(&*disk, &path.join(name))?;
            }
        }
        let existing_id = existing.as_ref().and_then(|existing| existing.directory_id);
        let directory_id = match existing_id {
            Some(id) => id,
            None => read_kept_id(&*disk, &path)?.unwrap_or_else(|| DirectoryId(Uuid::random(entropy))),
        };
        let cluster_id = existing.map(|existing| existing.cluster_id).or_else(|| cluster_id.map(str::to_owned));

        let ballast = Arc::new(Ballast::new(disk.clone(), file_system.clone(), &path, ballast_bytes)?);
        // Written before meta.properties, since a directory with meta.properties and no counter is taken for Apache Kafka's.
        let start_counter = StartCounter::count_start(&*disk, &ballast, &path)?;
        if let Some(cluster_id) = cluster_id.as_ref().filter(|_| existing_id.is_none()) {
            let properties =
                MetaProperties { cluster_id: cluster_id.clone(), node_id, directory_id: Some(directory_id) };
            write_meta_properties(&*disk, &ballast, &path, &properties)?;
        }
        let last_active_at = last_active_at(&*disk, &path);
        let clean_shutdown = take_clean_shutdown(&*disk, &path)?;
        let health = DirectoryHealth::default();
        Ok(LogDirectory {
            space_guard: Arc::new(SpaceGuard::new(&path, file_system.clone(), health.clone())),
            path,
            disk,
            file_system,
            flusher_file_system,
            health,
            ballast,
            node_id,
            directory_id,
            cluster_id: Mutex::new(cluster_id),
            start_counter,
            revisions: Revisions::default(),
            is_new,
            clean_shutdown,
            last_active_at,
            staged: Mutex::default(),
            _lock: lock,
        })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The absolute path without a slash at its end, by which clients name the directory.
    pub fn absolute_path(&self) -> PathBuf {
        std::path::absolute(&self.path).map_or_else(|_| self.path.clone(), |path| path.components().collect())
    }

    /// The disk that holds the directory.
    pub fn disk(&self) -> &Arc<dyn Disk> {
        &self.disk
    }

    /// The directory's file system, opened before anything was written.
    pub fn file_system(&self) -> &Arc<dyn FileSystem> {
        &self.file_system
    }

    /// A second handle to the same file system, for the flusher alone. Linux reports a failed write once per descriptor: if two callers
    /// synced through the same one, only one of them would see the error, and the other would take the lost data for durable.
    pub fn flusher_file_system(&self) -> &Arc<dyn FileSystem> {
        &self.flusher_file_system
    }

    /// The directory's health: in service or offline.
    pub fn health(&self) -> &DirectoryHealth {
        &self.health
    }

    /// The disk space that is kept in reserve for a full disk.
    pub fn ballast(&self) -> &Arc<Ballast> {
        &self.ballast
    }

    /// The guard that refuses records before the disk is really full.
    pub fn space_guard(&self) -> &Arc<SpaceGuard> {
        &self.space_guard
    }

    /// The directory's id. In a new directory it is durable once the cluster is known: after [`LogDirectory::open`] if that was given the
    /// cluster's id, and otherwise after [`LogDirectory::adopt_cluster`] or [`LogDirectory::keep_id`].
    pub fn id(&self) -> DirectoryId {
        self.directory_id
    }

    /// The node that the directory belongs to.
    pub fn node_id(&self) -> BrokerId {
        self.node_id
    }

    /// The cluster that the directory belongs to; `None` for a new directory whose cluster is not known yet.
    pub fn cluster_id(&self) -> Option<String> {
        self.cluster_id.lock().clone()
    }

    /// Returns true if the directory had no `meta.properties` before this start.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// The last time at which the previous run is known to have been running.
    pub fn last_active_at(&self) -> Option<Timestamp> {
        self.last_active_at
    }

    /// The mark that the last run left at its clean shutdown; `None` after a crash, and in a new directory.
    pub fn clean_shutdown(&self) -> Option<CleanShutdown> {
        self.clean_shutdown
    }

    /// Makes the id of a new directory durable before the cluster is known. A voter does this before it tells others the id, because with
    /// another one it would be another voter.
    pub fn keep_id(&self) -> Result<(), ReplaceError> {
        match self.cluster_id() {
            Some(_) => Ok(()),
            None => self.replace_file(DIRECTORY_ID_FILE, format!("{}\n", self.directory_id).as_bytes()),
        }
    }

    /// Writes `cluster_id` and the directory's id to `meta.properties`, durably. Does nothing if the directory belongs to that cluster
    /// already. Errors: `OtherCluster` if it belongs to another one.
    pub fn adopt_cluster(&self, cluster_id: &str) -> Result<(), OpenError> {
        let mut known = self.cluster_id.lock();
        if let Some(found) = &*known {
            return check_cluster(&self.path, found, cluster_id);
        }
        let (cluster_id, directory_id) = (cluster_id.to_owned(), Some(self.directory_id));
        let properties = MetaProperties { cluster_id: cluster_id.clone(), node_id: self.node_id, directory_id };
        write_meta_properties(&*self.disk, &self.ballast, &self.path, &properties)?;
        *known = Some(cluster_id);
        Ok(())
    }

    /// Writes the mark of a clean shutdown, durably. Call it last, after all logs are flushed and all checkpoints written. A directory that
    /// is offline gets no mark.
    pub fn mark_clean_shutdown(&self, mark: CleanShutdown) -> Result<(), ReplaceError> {
        self.replace_file(CLEAN_SHUTDOWN_FILE, &mark.encode())
    }

    /// Reads a checkpoint; empty if there is none yet.
    pub fn read_checkpoint(&self, checkpoint: Checkpoint) -> Result<BTreeMap<TopicPartition, Offset>, CheckpointError> {
        let path = self.path.join(checkpoint.file_name());
        match read_file(&*self.disk, &path, CHECKPOINT_LEN_MAX)? {
            None => Ok(BTreeMap::new()),
            Some(bytes) => {
                checkpoint_file::decode_offsets(&bytes).map_err(|problem| CheckpointError::Malformed { path, problem })
            }
        }
    }

    /// Replaces a checkpoint, durably. Works on a full disk too, thanks to the ballast.
    pub fn write_checkpoint(
        &self,
        checkpoint: Checkpoint,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), ReplaceError> {
        self.replace_file(checkpoint.file_name(), &checkpoint_file::encode_offsets(offsets))?;
        if checkpoint == Checkpoint::RecoveryPoint {
            self.revisions.on_change();
        }
        Ok(())
    }

    /// Lists the partitions' folders.
    pub fn folders(&self) -> disk::Result<PartitionFolders> {
        list_folders(&*self.disk, &self.path)
    }

    /// The folder of `partition`, whether it exists or not.
    pub fn partition_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    /// Renames the partition's folder so that it counts as deleted, and returns its new path. Open files stay readable. No file may be
    /// created through the old path any more.
    ///
    /// The new name is durable after [`LogDirectory::sync_names`], which can cover any number of partitions. Until then the caller must not
    /// remove any of the files ([`removal::remove_log_folder`]), or a crash could bring back an incomplete partition.
    pub fn move_to_delete(&self, partition: &TopicPartition, entropy: &dyn Entropy) -> disk::Result<PathBuf> {
        self.move_aside(partition, PartitionFolder::delete_name(partition, entropy))
    }

    /// Moves the partition's folder aside, durably, so that the operator can inspect it. Returns its new path.
    pub fn move_to_stray(&self, partition: &TopicPartition, entropy: &dyn Entropy) -> disk::Result<PathBuf> {
        let aside = self.move_aside(partition, PartitionFolder::stray_name(partition, entropy))?;
        self.sync_names()?;
        Ok(aside)
    }

    /// Makes the names of all partitions' folders durable.
    pub fn sync_names(&self) -> disk::Result<()> {
        self.disk.sync_dir(&self.path)
    }

    fn move_aside(&self, partition: &TopicPartition, name: String) -> disk::Result<PathBuf> {
        let aside = self.path.join(name);
        self.disk.rename(&self.partition_path(partition), &aside)?;
        Ok(aside)
    }

    /// Replaces a file durably, with the help of the ballast. An error other than a lack of space or of descriptors takes the directory
    /// offline, because it may have been a failed sync.
    pub fn replace_file(&self, name: &str, bytes: &[u8]) -> Result<(), ReplaceError> {
        if let Some(failure) = self.health.failure() {
            return Err(ReplaceError::Offline(failure));
        }
        let written = self.ballast.with_room(|| atomic_write(&*self.disk, &self.path.join(name), bytes));
        written.map_err(|error| {
            if error.is_no_space() || error.is_out_of_descriptors() {
                return ReplaceError::NotNow(error);
            }
            let failure = DirectoryFailure::Disk(error);
            self.health.fail(failure.clone());
            ReplaceError::Offline(failure)
        })
    }
}

fn write_meta_properties(
    disk: &dyn Disk,
    ballast: &Ballast,
    directory: &Path,
    properties: &MetaProperties,
) -> disk::Result<()> {
    ballast.with_room(|| atomic_write(disk, &directory.join(META_PROPERTIES_FILE), &properties.encode()))
}

fn check_cluster(path: &Path, found: &str, expected: &str) -> Result<(), OpenError> {
    if found == expected {
        return Ok(());
    }
    Err(OpenError::OtherCluster { path: path.into(), found: found.to_owned(), expected: expected.to_owned() })
}

fn read_kept_id(disk: &dyn Disk, directory: &Path) -> disk::Result<Option<DirectoryId>> {
    let bytes = read_file(disk, &directory.join(DIRECTORY_ID_FILE), SMALL_FILE_LEN_MAX)?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&bytes).trim().parse().ok().map(DirectoryId))
}

fn take_clean_shutdown(disk: &dyn Disk, directory: &Path) -> disk::Result<Option<CleanShutdown>> {
    let path = directory.join(CLEAN_SHUTDOWN_FILE);
    let Some(bytes) = read_file(disk, &path, SMALL_FILE_LEN_MAX)? else {
        return Ok(None);
    };
    disk.remove_file(&path)?;
    disk.sync_dir(directory)?;
    Ok(CleanShutdown::decode(&bytes))
}

fn last_active_at(disk: &dyn Disk, directory: &Path) -> Option<Timestamp> {
    let names = [CLEAN_SHUTDOWN_FILE, Checkpoint::RecoveryPoint.file_name()];
    names.iter().filter_map(|name| disk.modified_at(&directory.join(name)).ok()?).max()
}

/// Removes the temporary files that a crash left while a file was being replaced.
fn remove_temporary_files(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    let spares = [log_start_limits::FILE_NAME, spare_recovery_points::FILE_NAME].map(SpareFile::temporary_name);
    let mut entries = disk.list(directory)?;
    entries.retain(|entry| !spares.contains(&entry.name));
    for entry in entries.iter().filter(|entry| !entry.is_dir && own_files::is_temporary_of_log_directory(&entry.name)) {
        disk.remove_file(&directory.join(&entry.name))?;
    }
    Ok(())
}

pub(crate) fn list_folders(disk: &dyn Disk, directory: &Path) -> disk::Result<PartitionFolders> {
    let mut folders = PartitionFolders::default();
    for entry in disk.list(directory)?.into_iter().filter(|entry| entry.is_dir) {
        let path = directory.join(&entry.name);
        match PartitionFolder::parse(&entry.name) {
            Some(PartitionFolder::Live(partition)) => folders.live.push(partition),
            Some(PartitionFolder::Delete) => folders.to_delete.push(path),
            Some(PartitionFolder::Stray) => folders.stray.push(path),
            Some(PartitionFolder::Future) => folders.future.push(path),
            None if crate::RestoredLog::parse(directory, &entry.name).is_some() => {}
            None => folders.unknown.push(path),
        }
    }
    folders.live.sort();
    Ok(folders)
}

#[cfg(test)]
mod tests;
