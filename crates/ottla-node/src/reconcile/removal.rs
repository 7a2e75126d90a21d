//! Deletes the files of replicas that are no longer assigned to this node, or sets them aside. Only a record deletes.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{TopicId, TopicPartition};
use ottla_metadata::{Image, Partition as PartitionImage};
use ottla_replica::Partition;
use ottla_storage::StrayReason;

use super::adoption::is_adoption;
use super::replica_store::ReplicaStore;
use crate::logs::{DeletionReason, DirectoryLogs, Recorded, Removal};

/// A replica that is no longer assigned to this node.
pub(super) struct RemovedReplica {
    pub(super) name: TopicPartition,
    pub(super) topic_id: TopicId,
    pub(super) delay: Duration,
    /// The stopped replica, if it was open.
    pub(super) replica: Option<Arc<Partition>>,
    pub(super) disposal: Disposal,
}

/// The fate of a removed replica's files.
#[derive(Clone, Copy, Debug)]
pub(super) enum Disposal {
    Delete(DeletionReason),
    SetAside(StrayReason),
}

impl Disposal {
    /// Decides on a replica of `older`. `newer` is the same partition in `image`, if it still exists.
    pub(super) fn of(
        image: &Image,
        recorded: Option<Recorded>,
        older: &PartitionImage,
        newer: Option<&PartitionImage>,
    ) -> Disposal {
        let Some(recorded) = recorded else { return Disposal::SetAside(StrayReason::Forgotten) };
        let Some(newer) = newer else { return Disposal::Delete(DeletionReason::TopicDeleted(recorded)) };
        // An adoption copies nothing from here.
        if is_adoption(older, newer) || image.is_deletion_paused() {
            return Disposal::SetAside(StrayReason::Reassigned);
        }
        Disposal::Delete(DeletionReason::Reassigned(recorded))
    }
}

impl ReplicaStore {
    /// Removes replicas that have been stopped. Their directories are renamed now, so that topics of the same names can be created. They
    /// are deleted after `file.delete.delay.ms`, so that readers can finish, or at once if disk space is low.
    pub(super) fn remove(&self, removed: &[RemovedReplica]) {
        let mut moved_folders: Vec<(&Arc<DirectoryLogs>, Removal, Duration)> = Vec::new();
        for replica @ RemovedReplica { name, topic_id, delay, .. } in removed {
            let is_empty = || !self.logs.all().iter().any(|logs| logs.may_have_records(name));
            let reason = match replica.disposal {
                Disposal::Delete(reason) => reason,
                Disposal::SetAside(StrayReason::Reassigned) if is_empty() => DeletionReason::Empty,
                Disposal::SetAside(reason) => {
                    self.set_aside(replica, reason);
                    continue;
                }
            };
            let is_reassigned = !matches!(reason, DeletionReason::TopicDeleted(_));
            let holders = self.logs.all().iter().filter(|logs| is_reassigned && logs.holds(name, *topic_id));
            holders.for_each(|logs| logs.keep_cut_files(name));
            match self.logs.move_to_delete(name, *topic_id, reason) {
                Ok(Some((logs, folder))) => moved_folders.push((logs, Removal::Folder(folder, reason), *delay)),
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
        for (logs, removal, delay) in moved_folders {
            logs.remove(removal, self.clock.now() + delay);
        }
    }

    fn set_aside(&self, RemovedReplica { name, topic_id, replica, .. }: &RemovedReplica, reason: StrayReason) {
        for logs in self.logs.all() {
            if let Some(replica) = replica {
                logs.sync_stopped(replica);
            }
            if let Err(error) = logs.set_aside(name, *topic_id, reason) {
                tracing::error!(code = "stray-partition", partition = %name, %error, "failed to set a replica aside");
            }
        }
    }
}
