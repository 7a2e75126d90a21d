//! [`Unfinished`]: the file that marks a rebuild from incomplete metadata until it has ended.
//!
//! The new snapshot is intact, so after a crash nothing else would tell the operator that changes are gone.

use std::collections::BTreeSet;
use std::path::Path;

use ottla_controller::Remains;
use ottla_storage::disk::{Disk, Result, atomic_write, ensure_dir, read_file};
use serde::{Deserialize, Serialize};

/// The findings that a repeated rebuild cannot make again.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Unfinished {
    pub(super) missing_partitions: BTreeSet<String>,
    pub(super) dropped_topics: BTreeSet<String>,
}

impl Unfinished {
    /// Reads the file in the quorum's `directory`. A corrupt one still marks the rebuild.
    pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Unfinished>> {
        let bytes = read_file(disk, &directory.join(Remains::UNFINISHED_FILE), u64::MAX)?;
        Ok(bytes.map(|bytes| serde_json::from_slice(&bytes).unwrap_or_default()))
    }

    pub(super) fn write(&self, disk: &dyn Disk, directory: &Path) -> Result<()> {
        let bytes = serde_json::to_vec(self).expect("all keys are strings");
        ensure_dir(disk, directory)?;
        atomic_write(disk, &directory.join(Remains::UNFINISHED_FILE), &bytes)
    }

    pub(super) fn remove(disk: &dyn Disk, directory: &Path) -> Result<()> {
        disk.remove_file(&directory.join(Remains::UNFINISHED_FILE))?;
        disk.sync_dir(directory)
    }
}
