//! Has a node's log directories note each other's state, so that a start can tell if one of them is an old copy.
//!
//! Each directory has a task of its own, so a disk that hangs delays no other. A node with one directory has none.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{Lane, Timestamp, Workers};
use ottla_net::{TaskScope, offload, timer};
use ottla_storage::{LogDirectory, ReplaceError};

use super::LogDirectories;

/// The time between two notes. A copy that lacks only the two intervals before a crash may go unnoticed.
const INTERVAL: Duration = Duration::from_secs(2);

/// The time that a start or a shutdown waits for the directories' writes.
const WAIT_MAX: Duration = Duration::from_secs(2);

impl LogDirectories {
    /// Begins the revisions of this run, and has the directories note them until the node stops.
    pub(super) async fn keep_noting_siblings(&self, workers: &Arc<dyn Workers>, scope: &TaskScope, now: Timestamp) {
        let all = self.witnesses();
        on_each(&all, &**workers, move |directory, _| directory.begin_revisions(now)).await;
        on_each(&all, &**workers, LogDirectory::note_siblings).await;
        for directory in all.iter() {
            let (directory, all) = (directory.clone(), all.clone());
            let (workers, stopping) = (workers.clone(), scope.stopping());
            scope.spawn(async move {
                tokio::select! {
                    biased;
                    () = stopping => (),
                    () = keep_noting(&directory, &all, &*workers) => (),
                }
            });
        }
    }

    /// Has the directories note the last revisions, after the logs were closed.
    pub(crate) async fn save_last_revisions(&self, workers: &dyn Workers) {
        on_each(&self.witnesses(), workers, LogDirectory::note_siblings).await;
    }

    /// All directories, if there are several.
    fn witnesses(&self) -> Vec<Arc<LogDirectory>> {
        if self.all().count() > 1 { self.all().cloned().collect() } else { Vec::new() }
    }
}

async fn keep_noting(directory: &Arc<LogDirectory>, all: &[Arc<LogDirectory>], workers: &dyn Workers) {
    while directory.health().failure().is_none() {
        timer::sleep(INTERVAL).await;
        if directory.has_unnoted_siblings(all) {
            on_one(directory, all, workers, LogDirectory::note_siblings).await;
        }
    }
}

/// A write to one of all directories.
trait Write: Fn(&LogDirectory, &[Arc<LogDirectory>]) -> Result<(), ReplaceError> + Copy + Send + 'static {}

impl<F: Fn(&LogDirectory, &[Arc<LogDirectory>]) -> Result<(), ReplaceError> + Copy + Send + 'static> Write for F {}

async fn on_each(all: &[Arc<LogDirectory>], workers: &dyn Workers, write: impl Write) {
    let online = all.iter().filter(|directory| directory.health().failure().is_none());
    _ = timer::timeout(WAIT_MAX, join_all(online.map(|directory| on_one(directory, all, workers, write)))).await;
}

async fn on_one(directory: &Arc<LogDirectory>, all: &[Arc<LogDirectory>], workers: &dyn Workers, write: impl Write) {
    let (directory, all) = (directory.clone(), all.to_vec());
    if let Err(error) = offload(workers, Lane::Background, move || write(&directory, &all)).await {
        tracing::debug!(%error, "failed to save the revisions of the log directories");
    }
}
