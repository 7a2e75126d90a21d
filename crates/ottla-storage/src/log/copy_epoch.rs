//! The *copy epoch* of a compacted log that a follower fills from its beginning: the leader epoch in which its records were fetched.
//!
//! It stands in the file `copy-epoch` until the replica is in sync. Format, text: a line with the epoch.

use std::path::Path;

use ottla_base::LeaderEpoch;

use super::Log;
use crate::disk::{self, Cause, Disk, atomic_write, remove_if_there};
use crate::error::Result;

const FILE_NAME: &str = "copy-epoch";

impl Log {
    /// The copy epoch, if the replica has not been in sync since it began to copy.
    pub fn copy_epoch(&self) -> Option<LeaderEpoch> {
        self.copy_epoch
    }

    /// Sets the copy epoch, durably. Errors: `Disk`.
    pub fn set_copy_epoch(&mut self, epoch: LeaderEpoch) -> Result<()> {
        // After an error the file may be there, and has to be removed like any other.
        self.copy_epoch = Some(LeaderEpoch::NONE);
        atomic_write(self.disk(), &self.directory.join(FILE_NAME), format!("{}\n", epoch.0).as_bytes())?;
        self.copy_epoch = Some(epoch);
        Ok(())
    }

    /// Removes the copy epoch. The next flush makes that durable. Returns true if there was one.
    pub(super) fn forget_copy_epoch(&mut self) -> Result<bool> {
        if self.copy_epoch.is_some() {
            remove_if_there(self.disk(), &self.directory.join(FILE_NAME))?;
            self.dirty_files.mark_folder();
        }
        Ok(self.copy_epoch.take().is_some())
    }
}

/// Reads the copy epoch in `directory`. A damaged file stands for an epoch that no leader has.
pub(super) fn read(disk: &dyn Disk, directory: &Path) -> disk::Result<Option<LeaderEpoch>> {
    let decode = |bytes: &[u8]| str::from_utf8(bytes).ok()?.trim_end().parse().ok().map(LeaderEpoch);
    match disk::read_file(disk, &directory.join(FILE_NAME), 16) {
        Err(error) if matches!(error.cause(), Cause::TooLarge { .. }) => Ok(Some(LeaderEpoch::NONE)),
        bytes => Ok(bytes?.map(|bytes| decode(&bytes).unwrap_or(LeaderEpoch::NONE))),
    }
}
