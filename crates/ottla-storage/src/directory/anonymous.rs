//! [`AnonymousDirectory`]: a log directory that Ottla has used, and whose `meta.properties` is lost or corrupt.

use std::path::{Path, PathBuf};

use ottla_base::{DirectoryId, TopicPartition};

use super::OpenError;
use super::folders::list_folders;
use super::lock::read_meta_properties;
use crate::disk::{self, Disk, Lock, atomic_write};
use crate::formats::own_files::LOCK_FILE;
use crate::manifest::{Manifest, store};
use crate::{META_PROPERTIES_FILE, MetaProperties, QUORUM_FOLDER};

/// A log directory without an identity. It stays locked until this value is dropped.
#[derive(Debug)]
pub struct AnonymousDirectory {
    /// The directory's path.
    pub path: PathBuf,
    /// The partitions in it.
    pub partitions: Vec<TopicPartition>,
    /// The id that its manifest has.
    pub id: Option<DirectoryId>,
    _lock: Box<dyn Lock>,
}

impl AnonymousDirectory {
    /// Returns `None` for a directory that has its identity, is new, or may be Apache Kafka's.
    pub fn lock(disk: &dyn Disk, path: &Path) -> Result<Option<AnonymousDirectory>, OpenError> {
        if !store::exists(disk, path)? {
            return Ok(None);
        }
        let lock = disk.lock(&path.join(LOCK_FILE)).map_err(|cause| OpenError::Locked { path: path.into(), cause })?;
        let partitions = list_folders(disk, path)?.live;
        let id = Manifest::read(disk, path)?.map(|manifest| manifest.header.directory_id);
        let is_anonymous = match read_meta_properties(disk, path) {
            Ok(Some(_)) => false,
            Ok(None) => !partitions.is_empty() || disk.entry(&path.join(QUORUM_FOLDER))?.is_some(),
            Err(OpenError::MetaProperties { .. }) => true,
            Err(OpenError::Disk(error)) if error.is_loss() => true,
            Err(error) => return Err(error),
        };
        Ok(is_anonymous.then(|| AnonymousDirectory { path: path.into(), partitions, id, _lock: lock }))
    }

    /// Writes `meta.properties`, durably. A corrupt one stays, with `.damaged` behind its name.
    pub fn identify(&self, disk: &dyn Disk, properties: &MetaProperties) -> disk::Result<()> {
        let file = self.path.join(META_PROPERTIES_FILE);
        if disk.entry(&file)?.is_some() {
            disk.rename(&file, &self.path.join(format!("{META_PROPERTIES_FILE}.damaged")))?;
        }
        atomic_write(disk, &file, &properties.encode())
    }
}
