//! Removes the files of replicas that are no longer assigned to this node.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{TopicId, TopicPartition};

use super::replica_store::ReplicaStore;
use crate::logs::{DirectoryLogs, Removal};

/// A replica that is no longer assigned to this node.
pub(super) struct RemovedReplica {
    pub(super) name: TopicPartition,
    pub(super) topic_id: TopicId,
    pub(super) delay: Duration,
    /// True if the partition lives on elsewhere.
    pub(super) is_reassigned: bool,
}

impl ReplicaStore {
    /// Removes replicas that have been stopped. Their directories are renamed now, so that topics of the same names can be created. They
    /// are deleted after `file.delete.delay.ms`, so that readers can finish, or at once if disk space is low.
    pub(super) fn remove(&self, removed: &[RemovedReplica]) {
        let mut moved_folders: Vec<(&Arc<DirectoryLogs>, PathBuf, Duration)> = Vec::new();
        for RemovedReplica { name, topic_id, delay, is_reassigned } in removed {
            let holders = self.logs.all().iter().filter(|logs| *is_reassigned && logs.holds(name, *topic_id));
            holders.for_each(|logs| logs.keep_cut_files(name));
            match self.logs.move_to_delete(name, *topic_id) {
                Ok(Some((logs, folder))) => moved_folders.push((logs, folder, *delay)),
                Ok(None) => {}
                Err(error) => tracing::error!(
                    code = "delete-failed",
                    partition = %name,
                    %error,
                    "failed to rename the directory of a deleted partition"
                ),
            }
        }
        for logs in self.logs.all() {
            let is_here = |of: &Arc<DirectoryLogs>| Arc::ptr_eq(of, logs);
            if moved_folders.iter().any(|(of, ..)| is_here(of))
                && let Err(error) = logs.directory().sync_names()
            {
                tracing::error!(
                    code = "delete-failed",
                    %error,
                    "failed to sync log directory; deleted partitions stay on disk until the next startup"
                );
                moved_folders.retain(|(of, ..)| !is_here(of));
            }
        }
        for (logs, folder, delay) in moved_folders {
            logs.remove(Removal::Folder(folder), self.clock.now() + delay);
        }
    }
}
