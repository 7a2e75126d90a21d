//! [`LockedDirectory`]: a log directory that belongs to this node and is locked, but not yet changed by this start.
//!
//! A node with several directories locks and checks all of them before it opens any. If one of them is unusable the start fails, and the
//! others are still as the last run left them. The owner is checked before the directory is locked as well as after, because the lock is
//! a file: a directory that belongs to Apache Kafka or to another node is not changed at all.
//!
//! A first start writes the manifest before `meta.properties` (see [`LogDirectory::open`](super::LogDirectory::open)), so a directory
//! that has the latter, and none of Ottla's own files, is Kafka's.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::{BrokerId, DirectoryId};

use crate::directory::folders::{PartitionFolders, list_folders};
use crate::directory::journal_files;
use crate::directory::open_error::OpenError;
use crate::directory::{hard_links, links};
use crate::disk::{self, Disk, Lock, ensure_dir, read_file};
use crate::formats::meta_properties::{META_PROPERTIES_FILE, MetaProperties};
use crate::formats::own_files::{LOCK_FILE, SMALL_FILE_LEN_MAX};
use crate::formats::partition_folder::QUORUM_FOLDER;
use crate::manifest::{fence, store};

/// The options of [`LogDirectory::open`](super::LogDirectory::open).
#[derive(Clone, Debug)]
pub struct LogDirectoryOptions {
    /// The directory's path; it is created if it is missing.
    pub path: PathBuf,
    /// `node.id`.
    pub node_id: BrokerId,
    /// The size of the [`Ballast`](crate::Ballast), in bytes; 0 for none.
    pub ballast_bytes: u64,
}

/// A log directory that is locked and whose owner is known. Dropping it releases the lock.
#[derive(Debug)]
pub struct LockedDirectory {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) path: PathBuf,
    pub(crate) node_id: BrokerId,
    pub(crate) ballast_bytes: u64,
    /// `None` for a new directory.
    pub(crate) properties: Option<MetaProperties>,
    pub(crate) lock: Box<dyn Lock>,
}

impl LockedDirectory {
    /// Locks the log directory at `options.path`, and creates it if it is missing. Apart from the folder, the lock files and a rename
    /// that a crash has interrupted, nothing is written, and nothing at all if the directory belongs to another node or to Apache Kafka.
    pub fn lock(disk: Arc<dyn Disk>, options: LogDirectoryOptions) -> Result<LockedDirectory, OpenError> {
        let LogDirectoryOptions { path, node_id, ballast_bytes } = options;
        if read_identity(&*disk, &path, node_id)?.is_some() {
            hard_links::check(&*disk, &path)?;
        }
        ensure_dir(&*disk, &path)?;
        let locked = disk.lock(&path.join(LOCK_FILE));
        let lock = locked.map_err(|cause| OpenError::Locked { path: path.clone(), cause })?;
        // Another process may have taken the directory over between the first check and the lock.
        let properties = read_identity(&*disk, &path, node_id)?;

        disk.undo_unfinished_renames(&path)?;
        disk.undo_unfinished_renames(&path.join(QUORUM_FOLDER))?;

        let mut locks = links::lock_targets(&*disk, &path)?;
        locks.push(lock);
        let lock = Box::new(locks);
        Ok(LockedDirectory { disk, path, node_id, ballast_bytes, properties, lock })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The cluster that the directory belongs to; `None` for a new directory.
    pub fn cluster_id(&self) -> Option<&str> {
        self.properties.as_ref().map(|properties| properties.cluster_id.as_str())
    }

    /// The directory's id; `None` for a new directory, and for one whose `meta.properties` has no id.
    pub fn id(&self) -> Option<DirectoryId> {
        self.properties.as_ref().and_then(|properties| properties.directory_id)
    }

    /// Lists the partitions' folders.
    pub fn folders(&self) -> disk::Result<PartitionFolders> {
        list_folders(&*self.disk, &self.path)
    }
}

/// What a log directory of a cluster tells without being locked.
#[derive(Clone, Debug)]
pub struct UnopenedDirectory {
    /// Its `meta.properties`.
    pub properties: MetaProperties,
    /// True if a release before 0.6 can start on it.
    pub admits_older_releases: bool,
}

impl UnopenedDirectory {
    /// Reads the log directory of node `node_id` at `path`; `None` if it is new. Unlike a lock, this changes no file.
    pub fn read(disk: &dyn Disk, path: &Path, node_id: BrokerId) -> Result<Option<UnopenedDirectory>, OpenError> {
        let Some(properties) = read_identity(disk, path, node_id)? else { return Ok(None) };
        let admits_older_releases = matches!(fence::read(disk, path), Ok(Some(fence)) if !fence.is_closed);
        Ok(Some(UnopenedDirectory { properties, admits_older_releases }))
    }
}

impl Lock for Vec<Box<dyn Lock>> {}

/// Reads the directory's identity and checks that it belongs to this node; `None` if the directory is new. Writes nothing.
fn read_identity(disk: &dyn Disk, path: &Path, node_id: BrokerId) -> Result<Option<MetaProperties>, OpenError> {
    if disk.entry(path)?.is_none() {
        return Ok(None);
    }
    let Some(properties) = read_meta_properties(disk, path)? else {
        let is_empty = list_folders(disk, path)?.live.is_empty();
        return if is_empty { Ok(None) } else { Err(OpenError::Anonymous { path: path.into() }) };
    };
    // The manifest is looked for after the properties were read, because a first start writes it before them.
    if !store::exists(disk, path)? {
        if let Some(id) = journal_files::id_in_files(disk, path)? {
            return Err(OpenError::StartCounterLost { path: path.into(), journal: fence::journal_text(id.0) });
        }
        let MetaProperties { cluster_id, node_id, .. } = properties;
        let partitions = list_folders(disk, path)?.live.len();
        return Err(OpenError::Foreign { path: path.into(), node_id, cluster_id, partitions });
    }
    if properties.node_id != node_id {
        return Err(OpenError::OtherNode { path: path.into(), found: properties.node_id, expected: node_id });
    }
    Ok(Some(properties))
}

pub(super) fn read_meta_properties(disk: &dyn Disk, directory: &Path) -> Result<Option<MetaProperties>, OpenError> {
    let path = directory.join(META_PROPERTIES_FILE);
    let bytes = read_file(disk, &path, SMALL_FILE_LEN_MAX)?;
    let decoded = bytes.map(|bytes| MetaProperties::decode(&bytes)).transpose();
    decoded.map_err(|problem| OpenError::MetaProperties { path, problem })
}
