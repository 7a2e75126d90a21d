//! [`Handle::start_over`]: a controller that has missed a [recovery](crate::recovery::recover) of its quorum gets the metadata anew.
//!
//! A mark in the quorum's folder has the next start empty the folder. The mark goes last, so that a start that was cut off is repeated.

use std::io;
use std::path::Path;
use std::sync::Arc;

use ottla_base::Lane;
use ottla_storage::disk::{self, Disk, atomic_write};

use super::rebuild::Remains;
use super::repair::{ABSTAINING, SETTING_ASIDE, rename_metadata};
use crate::raft::job;
use crate::raft::quorum_state::{PROGRESS_FILE, STATE_FILE};
use crate::{Handle, StartError};

const MARK: &str = "start-over";

/// The extension of the old log and snapshot. They may have changes that the recovered metadata lacks.
const SUPERSEDED: &str = "superseded";

/// The files with the voter's own state. Any others may be an operator's copies, and stay.
const STATE_FILES: [&str; 5] = [STATE_FILE, PROGRESS_FILE, SETTING_ASIDE, ABSTAINING, Remains::UNFINISHED_FILE];

impl Handle {
    /// Gives up this controller's metadata log, for which the cluster has no use any more: it has gone on from that of another controller.
    /// The controller [fails](Handle::failed), and begins with an empty log at its next start. The node's partitions are kept.
    ///
    /// Errors: the disk has failed.
    pub async fn start_over(&self) -> Result<(), StartError> {
        let directory = self.inner.options.directory.clone();
        let (disk, mark) = (self.inner.disk.clone(), directory.join(MARK));
        let write = move || atomic_write(&*disk, &mark, b"");
        let written = job::run(&self.inner.workers, Lane::Background, write).await;
        let written = written.and_then(|written| written.map_err(io::Error::other));
        written.map_err(|error| StartError::Files { directory, reason: error.to_string() })?;
        let reason = "the quorum was recovered without this node: restart it, and it replicates the recovered metadata";
        self.fail(reason.to_owned());
        Ok(())
    }
}

/// Empties the quorum's folder if it has the mark. Blocks.
pub(crate) fn empty_if_marked(disk: &Arc<dyn Disk>, directory: &Path) -> disk::Result<()> {
    if !disk.list(directory)?.iter().any(|entry| entry.name == MARK) {
        return Ok(());
    }

    rename_metadata(disk, directory, SUPERSEDED)?;
    for entry in disk.list(directory)?.iter().filter(|entry| STATE_FILES.contains(&entry.name.as_str())) {
        disk.remove_file(&directory.join(&entry.name))?;
    }
    disk.sync_dir(directory)?;
    disk.remove_file(&directory.join(MARK))?;
    disk.sync_dir(directory)?;
    tracing::info!("the quorum was recovered without this node; set the local metadata log aside");
    Ok(())
}
