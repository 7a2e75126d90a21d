//! [`DataDirectory`]: a temporary directory for the logs of a cluster.

use std::path::{Path, PathBuf};
use std::{fs, thread};

use anyhow::{Context, Result};

/// A file system that discards freed blocks waits for the device at each file, which takes one thread minutes for
/// 30,000 replicas.
const REMOVING_THREADS: usize = 32;

#[derive(Debug)]
pub(crate) struct DataDirectory {
    path: PathBuf,
}

impl DataDirectory {
    /// Creates a directory below `parent`. Dropping the result removes it.
    pub(crate) fn new(parent: &Path) -> Result<DataDirectory> {
        let created = fs::create_dir_all(parent).and_then(|()| tempfile::TempDir::with_prefix_in("run-", parent));
        let created = created.with_context(|| format!("create a directory in {}", parent.display()))?;
        Ok(DataDirectory { path: created.keep() })
    }

    pub(crate) fn child(&self) -> Result<DataDirectory> {
        DataDirectory::new(&self.path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for DataDirectory {
    fn drop(&mut self) {
        let entries = |path: &Path| Vec::from_iter(path.read_dir().into_iter().flatten().flatten().map(|it| it.path()));
        let partitions: Vec<PathBuf> = entries(&self.path).iter().flat_map(|log_dir| entries(log_dir)).collect();
        thread::scope(|scope| {
            for share in partitions.chunks(partitions.len().div_ceil(REMOVING_THREADS).max(1)) {
                // Whatever remains is removed or reported below.
                scope.spawn(move || share.iter().for_each(|partition| _ = fs::remove_dir_all(partition)));
            }
        });
        if let Err(error) = fs::remove_dir_all(&self.path) {
            eprintln!("remove {}: {error}", self.path.display());
        }
    }
}
