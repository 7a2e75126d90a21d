//! [`Removals`]: deleted files of a log directory that wait to be removed.

use std::path::PathBuf;

use ottla_base::Instant;
use ottla_storage::{Deletion, LogDirectory, RetiredReplica, remove_log_folder};
use parking_lot::Mutex;

use super::DeletionReason;

/// Deleted files that stay for a while, so that readers can finish.
#[derive(Debug)]
pub(crate) enum Removal {
    /// The directory of a deleted partition.
    Folder(PathBuf, DeletionReason),
    /// Segments that retention took out of their log.
    Segments(Deletion),
}

/// The deleted files of one log directory, each with the time when it is to be removed. A start adds the partition directories that it
/// finds.
#[derive(Debug, Default)]
pub(crate) struct Removals {
    waiting: Mutex<Vec<(Instant, Removal)>>,
    /// Replicas that have to be verified first, until the verifier takes them.
    pub(super) retired: Mutex<Vec<RetiredReplica>>,
}

impl Removals {
    /// Schedules `removal` for `due`.
    pub(crate) fn add(&self, due: Instant, removal: Removal) {
        self.waiting.lock().push((due, removal));
    }

    /// Returns true if nothing waits to be removed.
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.lock().is_empty()
    }

    /// Takes the removals that are due at `now`, or all if the disk is full.
    pub(super) fn take_due(&self, directory: &LogDirectory, now: Instant) -> Vec<Removal> {
        let is_full = directory.health().room().full.is_some();
        self.waiting.lock().extract_if(.., |(due, _)| is_full || *due <= now).map(|(_, removal)| removal).collect()
    }
}

impl Removal {
    /// Removes the files now. Blocks. An error is logged only: files that are left behind do no harm, and the next start retries.
    pub(crate) fn run(self, directory: &LogDirectory) {
        let removed: anyhow::Result<()> = match self {
            // The removal is not synced: if a crash undoes it, the next start finds the directory again.
            Removal::Folder(folder, reason) => {
                tracing::info!(path = %folder.display(), reason = reason.to_string(), "deleting partition directory");
                remove_log_folder(&**directory.disk(), &folder).map(drop).map_err(Into::into)
            }
            Removal::Segments(deletion) => deletion.remove().map_err(Into::into),
        };
        if let Err(error) = removed {
            tracing::error!(code = "delete-failed", error = format!("{error:#}"), "failed to remove deleted files");
        }
    }
}
