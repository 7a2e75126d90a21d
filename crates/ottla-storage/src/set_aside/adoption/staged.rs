//! Finds, adds and installs the [`StagedLog`]s of a log directory.

use std::path::{Path, PathBuf};

use ottla_base::TopicPartition;

use crate::directory::staged_log::StagedLog;
use crate::disk::{self, atomic_write, read_file};
use crate::formats::own_files::SMALL_FILE_LEN_MAX;
use crate::{LogDirectory, StrayDeletion, delete_stray};

const MARK: &str = "adoption";

impl LogDirectory {
    /// Finds the staged logs among the `strays` at startup. One that cannot be read stays an ordinary stray.
    pub fn load_staged(&self, strays: &[PathBuf]) {
        for path in strays {
            if let Ok(Some(bytes)) = read_file(&**self.disk(), &path.join(MARK), SMALL_FILE_LEN_MAX) {
                self.staged.lock().extend(StagedLog::decode(path, &bytes));
            }
        }
    }

    /// The staged logs. Does no I/O.
    pub fn staged(&self) -> Vec<StagedLog> {
        self.staged.lock().clone()
    }

    /// Makes `staged` the directory of `partition`, which must have none. [`LogDirectory::sync_names`] has to follow.
    pub fn install(&self, staged: &StagedLog, partition: &TopicPartition) -> disk::Result<()> {
        let folder = self.partition_path(partition);
        self.disk().rename(&staged.path, &folder)?;
        self.staged.lock().retain(|other| other != staged);
        Ok(())
    }

    /// Turns the closed log in `unfinished` into `staged`, durably. It replaces earlier copies of the same source.
    pub(super) fn add_staged(&self, unfinished: &Path, staged: StagedLog) -> disk::Result<()> {
        let disk = &**self.disk();
        let earlier = Vec::from_iter(self.staged.lock().extract_if(.., |other| other.source == staged.source));
        for other in earlier {
            if disk.entry(&other.path)?.is_some() {
                delete_stray(disk, &other.path, StrayDeletion::Restaged)?;
            }
        }
        atomic_write(disk, &unfinished.join(MARK), staged.encode().as_bytes())?;
        disk.rename(unfinished, &staged.path)?;
        self.sync_names()?;
        self.staged.lock().push(staged);
        Ok(())
    }
}
