//! [`DataDirectory`]: a temporary directory for the logs of a cluster.

use std::path::{Path, PathBuf};
use std::thread;

use anyhow::Result;

use crate::disk;

/// A file system that discards freed blocks waits for the device at each file, which takes one thread minutes for 30,000 replicas.
const REMOVING_THREADS: usize = 32;

#[derive(Debug)]
pub(super) struct DataDirectory {
    path: PathBuf,
    is_kept: bool,
}

impl DataDirectory {
    /// Creates a directory below `parent`. Dropping the result removes it, unless it `is_kept`.
    pub(super) fn new(parent: &Path, is_kept: bool) -> Result<DataDirectory> {
        Ok(DataDirectory { path: disk::temporary_directory(parent)?.keep(), is_kept })
    }

    /// Creates a directory below this one, which is kept if this one is.
    pub(super) fn child(&self) -> Result<DataDirectory> {
        DataDirectory::new(&self.path, self.is_kept)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for DataDirectory {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        let entries = |path: &Path| Vec::from_iter(path.read_dir().into_iter().flatten().flatten().map(|it| it.path()));
        let partitions: Vec<PathBuf> = entries(&self.path).iter().flat_map(|log_dir| entries(log_dir)).collect();
        thread::scope(|scope| {
            for share in partitions.chunks(partitions.len().div_ceil(REMOVING_THREADS).max(1)) {
                // Whatever remains is removed or reported below.
                scope.spawn(move || share.iter().for_each(|partition| _ = disk::remove(partition)));
            }
        });
        if let Err(error) = disk::remove(&self.path) {
            eprintln!("{error:#}");
        }
    }
}
