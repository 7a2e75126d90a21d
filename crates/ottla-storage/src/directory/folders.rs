//! [`PartitionFolders`]: the folders of a log directory by kind.

use std::path::{Path, PathBuf};

use ottla_base::TopicPartition;

use super::restored_log::RestoredLog;
use crate::disk::{self, Disk};
use crate::formats::partition_folder::PartitionFolder;
use crate::manifest::{Manifest, Rows};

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

/// Lists a log `directory` that is not open.
pub(super) fn list_folders(disk: &dyn Disk, directory: &Path) -> disk::Result<PartitionFolders> {
    // The opening reports an unreadable manifest.
    let rows = Manifest::read(disk, directory).ok().flatten().map(|manifest| manifest.rows);
    list_folders_of(disk, directory, &rows.unwrap_or_default())
}

/// The `rows` save a look into each folder, and know the partitions that have lost all their files.
pub(super) fn list_folders_of(disk: &dyn Disk, directory: &Path, rows: &Rows) -> disk::Result<PartitionFolders> {
    let is_partition =
        |name: &TopicPartition, path: &Path| rows.contains_key(name) || PartitionFolder::may_hold_log(disk, path);

    let mut folders = PartitionFolders::default();
    for entry in disk.list(directory)?.into_iter().filter(|entry| entry.is_dir) {
        let path = directory.join(&entry.name);
        match PartitionFolder::parse(&entry.name) {
            Some(PartitionFolder::Live(partition)) if is_partition(&partition, &path) => folders.live.push(partition),
            Some(PartitionFolder::Live(_)) => folders.unknown.push(path),
            Some(PartitionFolder::Delete) => folders.to_delete.push(path),
            Some(PartitionFolder::Stray) => folders.stray.push(path),
            Some(PartitionFolder::Future) => folders.future.push(path),
            None if RestoredLog::parse(directory, &entry.name).is_some() => {}
            None => folders.unknown.push(path),
        }
    }
    folders.live.sort();
    Ok(folders)
}
