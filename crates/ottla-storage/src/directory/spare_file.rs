//! [`SpareFile`]: a hidden file that vouches for a checkpoint, and that older versions do not keep current.
//!
//! While such a version may still start on the directory, the name ends in `.tmp`, so that it removes the file. An operator's
//! clean-up would do the same, so the file drops the suffix once there is no way back.

use std::path::PathBuf;

use super::{LogDirectory, ReplaceError};
use crate::disk::{self, TEMPORARY_SUFFIX, read_file};
use crate::formats::checkpoint_file::CHECKPOINT_LEN_MAX;

/// The file under either name. Its methods block.
#[derive(Debug)]
pub(super) struct SpareFile {
    permanent_name: &'static str,
    is_permanent: bool,
}

impl SpareFile {
    /// Beside a permanent file, one with the suffix is from an interrupted write or from a backup.
    pub(super) fn find(directory: &LogDirectory, permanent_name: &'static str) -> SpareFile {
        let is_permanent = !matches!(directory.disk.entry(&directory.path.join(permanent_name)), Ok(None));
        SpareFile { permanent_name, is_permanent }
    }

    /// The name that an older version removes.
    pub(super) fn temporary_name(permanent_name: &str) -> String {
        format!("{permanent_name}{TEMPORARY_SUFFIX}")
    }

    pub(super) fn read(&self, directory: &LogDirectory) -> disk::Result<Option<Vec<u8>>> {
        read_file(&*directory.disk, &self.path(directory), CHECKPOINT_LEN_MAX)
    }

    pub(super) fn replace(&self, directory: &LogDirectory, bytes: &[u8]) -> Result<(), ReplaceError> {
        directory.replace_file(&self.name(), bytes)
    }

    /// Drops the suffix, durably.
    pub(super) fn make_permanent(&mut self, directory: &LogDirectory) -> disk::Result<()> {
        if self.is_permanent {
            return Ok(());
        }

        match directory.disk.rename(&self.path(directory), &directory.path.join(self.permanent_name)) {
            Err(error) if !error.is_not_found() => return Err(error),
            _ => self.is_permanent = true,
        }
        directory.sync_names()
    }

    fn path(&self, directory: &LogDirectory) -> PathBuf {
        directory.path.join(self.name())
    }

    fn name(&self) -> String {
        if self.is_permanent { self.permanent_name.to_owned() } else { SpareFile::temporary_name(self.permanent_name) }
    }
}
