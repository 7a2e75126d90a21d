//! [`LogDirectory`]: one entry of `log.dirs`, locked and identified, with its health.
//!
//! It owns the small files beside the partitions' folders, and the names of those folders. Their content belongs to [`crate::log`]. A
//! start takes these steps; those of the first line are in [`crate::directory::lock`] and change no data:
//!
//! ```text
//! read meta.properties -> lock -> read meta.properties again
//!     -> migrate if old -> read the manifest -> count the start in it -> write meta.properties if new
//!     -> replay the journal -> open the logs
//! ```

pub(crate) mod anonymous;
pub(crate) mod disk_space;
pub(crate) mod folders;
mod hard_links;
pub(crate) mod health;
pub(crate) mod journal_files;
pub(crate) mod links;
pub(crate) mod lock;
mod open_error;
mod partition_markers;
pub(crate) mod removal;
pub(crate) mod restored_log;
mod scrub_checkpoint;
pub(crate) mod shared_files;
mod siblings;
pub(crate) mod space_guard;
pub(crate) mod staged_log;
pub mod stray_listing;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_base::{BrokerId, DirectoryId, Entropy, Timestamp, TopicPartition, Uuid};
use parking_lot::Mutex;

use crate::ballast::Ballast;
use crate::directory::folders::{PartitionFolders, list_folders_of};
use crate::directory::health::DirectoryHealth;
use crate::directory::journal_files::{JournalId, Names};
use crate::directory::lock::LockedDirectory;
use crate::directory::space_guard::SpaceGuard;
use crate::directory::staged_log::StagedLog;
use crate::disk::{self, Disk, FileSystem, Lock, TEMPORARY_SUFFIX, atomic_write, read_file};
use crate::error::DirectoryFailure;
use crate::formats::clean_shutdown::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
use crate::formats::meta_properties::{META_PROPERTIES_FILE, MetaProperties};
use crate::formats::own_files::{SMALL_FILE_LEN_MAX, is_small_file};
use crate::formats::partition_folder::PartitionFolder;
use crate::manifest::store::ManifestStore;
use crate::manifest::{Checkpoint, MANIFEST_FILES, Manifest, ManifestError, fence};
use crate::migrate;

pub use lock::LogDirectoryOptions;
pub use open_error::OpenError;

/// The id of a new directory, until `meta.properties` has it: see [`LogDirectory::keep_id`]. Its name has no dot in front, so that
/// `rm -r data/*` removes it with the log of the votes that were given under it.
const DIRECTORY_ID_FILE: &str = "directory.id";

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
    manifest: ManifestStore,
    clean_shutdown: Option<CleanShutdown>,
    has_alternate_journal_names: AtomicBool,
    is_new: bool,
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
    fn open_locked(
        locked: LockedDirectory,
        cluster_id: Option<&str>,
        entropy: &dyn Entropy,
    ) -> Result<LogDirectory, OpenError> {
        let LockedDirectory { disk, path, node_id, ballast_bytes, properties: existing, lock } = locked;
        if let (Some(existing), Some(cluster_id)) = (&existing, cluster_id) {
            check_cluster(&path, &existing.cluster_id, cluster_id)?;
        }
        let (file_system, flusher_file_system) = (disk.file_system(&path)?, disk.file_system(&path)?);
        links::claim_targets(&*disk, &path)?;
        shared_files::separate_all(&*disk, &path).map_err(OpenError::SharedFile)?;

        let is_new = existing.is_none();
        let existing_id = existing.as_ref().and_then(|existing| existing.directory_id);
        let directory_id = match existing_id {
            Some(id) => id,
            None => read_kept_id(&*disk, &path)?.unwrap_or_else(|| DirectoryId(Uuid::random(entropy))),
        };
        let cluster_id = existing.map(|existing| existing.cluster_id).or_else(|| cluster_id.map(str::to_owned));

        let ballast = Arc::new(Ballast::new(disk.clone(), file_system.clone(), &path, ballast_bytes)?);
        let last_active_at = last_active_at(&*disk, &path);
        let fence = fence::read(&*disk, &path);
        if let Ok(Some(fence)) = fence {
            migrate::run(&*disk, &ballast, &path, directory_id, is_new, fence)?;
        }
        // Written before meta.properties, since a directory with only that is taken for Apache Kafka's.
        let (manifest, clean_shutdown) =
            ManifestStore::open(disk.clone(), ballast.clone(), &path, directory_id, is_new, fence)?;
        if let Some(cluster_id) = cluster_id.as_ref().filter(|_| existing_id.is_none()) {
            let properties =
                MetaProperties { cluster_id: cluster_id.clone(), node_id, directory_id: Some(directory_id) };
            write_meta_properties(&*disk, &ballast, &path, &properties)?;
        }

        remove_leftover_files(&*disk, &path)?;
        hard_links::claim(&*disk, &path)?;
        let has_alternate_journal_names = Names::find(&*disk, &path)? == Names::Alternate;
        if has_alternate_journal_names {
            journal_files::rename_files(&*disk, &path)?;
        }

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
            manifest,
            clean_shutdown,
            has_alternate_journal_names: AtomicBool::new(has_alternate_journal_names),
            is_new,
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

    /// A time at which an earlier run is known to have been running: at the earliest, that of the last clean shutdown.
    pub fn last_active_at(&self) -> Option<Timestamp> {
        self.last_active_at
    }

    /// The mark that the last run left at its clean shutdown; `None` after a crash, and in a new directory.
    pub fn clean_shutdown(&self) -> Option<CleanShutdown> {
        self.clean_shutdown
    }

    /// The manifest after its last change. Does not block.
    pub fn manifest(&self) -> Arc<Manifest> {
        self.manifest.current()
    }

    /// Applies `change` to the manifest, durably, like [`LogDirectory::replace_file`]. `change` must take no lock.
    pub fn update_manifest(&self, change: impl FnOnce(&mut Manifest)) -> Result<(), ReplaceError> {
        self.write(|| self.manifest.update(change))
    }

    /// Applies `change` to the manifest in memory. The next update writes it.
    pub fn amend_manifest(&self, change: impl FnOnce(&mut Manifest)) {
        self.manifest.amend(change);
    }

    /// False if the manifest on disk may differ from that in memory, as after a failed update.
    pub fn is_manifest_durable(&self) -> bool {
        self.manifest.is_durable()
    }

    /// The other log directories that the one at `path` has ever been used with. It need not be open.
    pub fn noted_directories(disk: &dyn Disk, path: &Path) -> Result<Vec<DirectoryId>, ManifestError> {
        migrate::read_siblings(disk, path)
    }

    /// The number of this start. It is larger than that of every earlier start on this directory.
    pub fn start_counter(&self) -> u64 {
        self.manifest().header.start_counter
    }

    /// Raises the start counter to `start_counter`, durably; does nothing if it is that high already. A node gives all its directories the
    /// same counter, so that the counter does not go back when one of them is removed.
    pub fn raise_start_counter(&self, start_counter: u64) -> disk::Result<()> {
        self.manifest.update(|it| it.header.start_counter = it.header.start_counter.max(start_counter))
    }

    /// The journal that counts, if there is one.
    pub(crate) fn journal_id(&self) -> Option<JournalId> {
        self.manifest().header.journal.map(JournalId)
    }

    /// Makes `id` the journal that counts, durably.
    pub(crate) fn set_journal_id(&self, id: Option<JournalId>) -> Result<(), ReplaceError> {
        self.update_manifest(|manifest| manifest.header.journal = id.map(|id| id.0))
    }

    pub(crate) fn journal_names(&self) -> Names {
        if self.has_alternate_journal_names.load(Ordering::Acquire) { Names::Alternate } else { Names::Usual }
    }

    /// Changes the names under which the journal is looked for. The caller renames its files.
    pub(crate) fn use_alternate_journal_names(&self) {
        self.has_alternate_journal_names.store(true, Ordering::Release);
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

    /// Records a clean shutdown, durably. Call it last, after all logs are flushed and the manifest has their offsets. A directory that is
    /// offline gets no mark.
    pub fn mark_clean_shutdown(&self, mark: CleanShutdown) -> Result<(), ReplaceError> {
        self.write(|| self.manifest.close(mark))
    }

    /// Restores the mark of a clean shutdown that the opening has removed. It is for callers that have opened no log.
    pub fn leave_as_found(&self) -> Result<(), ReplaceError> {
        self.clean_shutdown.map_or(Ok(()), |mark| self.mark_clean_shutdown(mark))
    }

    /// Lists the partitions' folders.
    pub fn folders(&self) -> disk::Result<PartitionFolders> {
        list_folders_of(&*self.disk, &self.path, &self.manifest().rows)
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
        self.write(|| self.ballast.with_room(|| atomic_write(&*self.disk, &self.path.join(name), bytes)))
    }

    fn write(&self, write: impl FnOnce() -> disk::Result<()>) -> Result<(), ReplaceError> {
        if let Some(failure) = self.health.failure() {
            return Err(ReplaceError::Offline(failure));
        }
        write().map_err(|error| {
            if error.is_no_space() || error.is_out_of_descriptors() {
                return ReplaceError::NotNow(error);
            }
            let failure = DirectoryFailure::Disk(error);
            self.health.fail(failure.clone());
            ReplaceError::Offline(failure)
        })
    }
}

impl LockedDirectory {
    /// Opens the directory for this run: see [`LogDirectory::open`]. `cluster_id` is the node's cluster, if it is already known.
    pub fn open(self, cluster_id: Option<&str>, entropy: &dyn Entropy) -> Result<LogDirectory, OpenError> {
        LogDirectory::open_locked(self, cluster_id, entropy)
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

fn last_active_at(disk: &dyn Disk, directory: &Path) -> Option<Timestamp> {
    // Not the manifest, which a failed start on a wrong clock would have written too.
    let names = [CLEAN_SHUTDOWN_FILE, Checkpoint::RecoveryPoint.file_name(), Checkpoint::LogStartOffset.file_name()];
    names.iter().filter_map(|name| disk.modified_at(&directory.join(name)).ok()?).max()
}

/// Removes the temporary files that a crash left while a file was being replaced, and those that a migration has made obsolete.
fn remove_leftover_files(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    let is_leftover = |name: &str| is_temporary(name) || migrate::is_obsolete(name);
    for entry in disk.list(directory)?.iter().filter(|entry| !entry.is_dir && is_leftover(&entry.name)) {
        disk.remove_file(&directory.join(&entry.name))?;
    }
    Ok(())
}

fn is_temporary(name: &str) -> bool {
    let Some(name) = name.strip_suffix(TEMPORARY_SUFFIX) else { return false };
    name.starts_with('.')
        || name.ends_with("-checkpoint")
        || [META_PROPERTIES_FILE, DIRECTORY_ID_FILE].contains(&name)
        || MANIFEST_FILES.contains(&name)
        || is_small_file(name)
}

#[cfg(test)]
mod tests;
