//! Deletes the files of replicas that are no longer assigned to this node, or sets them aside. Only a record deletes.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, LeaderEpoch, TopicId, TopicPartition};
use ottla_metadata::{Image, Partition as PartitionImage};
use ottla_replica::Partition;
use ottla_storage::{StrayDeletion, StrayReason, delete_stray};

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
    /// It stays until a remaining replica is verified (`replica_monitor/retired.rs`).
    Retire {
        /// The last leader epoch, if the replica was in the ISR.
        in_sync_epoch: Option<LeaderEpoch>,
    },
}

impl Disposal {
    /// Decides on a replica of `older`. `newer` is the same partition in `image`, if it still exists.
    pub(super) fn of(
        broker_id: BrokerId,
        image: &Image,
        recorded: Option<Recorded>,
        older: &PartitionImage,
        newer: Option<&PartitionImage>,
    ) -> Disposal {
        let Some(recorded) = recorded else { return Disposal::SetAside(StrayReason::Forgotten) };
        let Some(newer) = newer else { return Disposal::Delete(DeletionReason::TopicDeleted(recorded)) };
        // An adoption copies nothing from here.
        if is_adoption(older, newer) || image.may_be_outdated() {
            return Disposal::SetAside(StrayReason::Reassigned);
        }
        let was_in_sync = older.isr.contains(&broker_id);
        if was_in_sync && has_fresh_copy(older, newer) {
            return Disposal::Delete(DeletionReason::Reassigned(recorded));
        }
        Disposal::Retire { in_sync_epoch: was_in_sync.then_some(older.leader_epoch) }
    }
}

/// True if a new replica has just caught up. It has verified each batch as it copied.
fn has_fresh_copy(older: &PartitionImage, newer: &PartitionImage) -> bool {
    let is_new = |id| !older.replicas.contains(id) || older.adding.contains(id);
    older.unclean_epoch == newer.unclean_epoch && newer.isr.iter().any(|id| is_new(id) && !older.isr.contains(id))
}

impl ReplicaStore {
    /// Removes replicas that have been stopped. Their directories are renamed now, so that topics of the same names can be created. They
    /// are deleted after `file.delete.delay.ms`, so that readers can finish, or at once if disk space is low.
    pub(super) fn remove(&self, removed: &[RemovedReplica]) {
        let mut moved_folders: Vec<(&Arc<DirectoryLogs>, &RemovedReplica, Removal)> = Vec::new();
        for replica @ RemovedReplica { name, topic_id, .. } in removed {
            self.dispose_of_evicted(replica);
            let Some(reason) = self.keep_if_needed(replica) else { continue };
            let is_reassigned = !matches!(reason, DeletionReason::TopicDeleted(_));
            let holders = self.logs.all().iter().filter(|logs| is_reassigned && logs.holds(name, *topic_id));
            holders.for_each(|logs| logs.keep_cut_files(name));
            match self.logs.move_to_delete(name, *topic_id, reason) {
                Ok(Some((logs, folder))) => moved_folders.push((logs, replica, Removal::Folder(folder, reason))),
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
            let names = Vec::from_iter(moved_folders.iter().filter(|(of, ..)| is_here(of)).map(|(_, it, _)| &it.name));
            if names.is_empty() {
                continue;
            }

            if let Err(error) = logs.directory().sync_names() {
                tracing::error!(
                    code = "delete-failed",
                    %error,
                    "failed to sync log directory; deleted partitions stay on disk until the next startup"
                );
                moved_folders.retain(|(of, ..)| !is_here(of));
            } else if let Err(error) = logs.checkpoints().forget_deleted(names.into_iter()) {
                tracing::debug!(%error, "failed to remove deleted partitions from the manifest; the next checkpoint does");
            }
        }
        for (logs, replica, removal) in moved_folders {
            logs.remove(removal, self.clock.now() + replica.delay);
        }
    }

    /// Removes the replicas that were deleted or reassigned before `image`, the first one since the start.
    pub(super) fn remove_leftovers(&self, image: &Image) {
        for logs in self.logs.all() {
            if let Err(error) = logs.remove_leftovers(image) {
                tracing::error!(
                    code = "delete-failed",
                    error = format!("{error:#}"),
                    "failed to remove the replicas that were deleted or reassigned before the startup"
                );
            }
        }
    }

    /// The replica can no longer compare its evicted records with the bucket.
    fn dispose_of_evicted(&self, RemovedReplica { replica, disposal, .. }: &RemovedReplica) {
        let Some(replica) = replica else { return };
        for aside in replica.records_awaiting_bucket() {
            let is_here = |logs: &&Arc<DirectoryLogs>| aside.path().parent() == Some(logs.directory().path());
            let Some(logs) = self.logs.all().iter().find(is_here) else { continue };
            let disposed = match disposal {
                Disposal::Delete(DeletionReason::TopicDeleted(_)) => {
                    delete_stray(&**logs.directory().disk(), aside.path(), StrayDeletion::TopicDeleted)
                        .map(drop)
                        .map_err(Into::into)
                }
                Disposal::Delete(_) | Disposal::SetAside(_) | Disposal::Retire { .. } => {
                    logs.retire_set_aside(&aside, replica.retirement(None))
                }
            };
            if let Err(error) = disposed {
                tracing::error!(code = "delete-failed", %error, "failed to remove deleted files");
            }
        }
    }

    /// Sets the replica aside, or returns the reason that permits its deletion.
    fn keep_if_needed(&self, removed: &RemovedReplica) -> Option<DeletionReason> {
        let RemovedReplica { name, topic_id, replica, .. } = removed;
        // The report of a loss is in the replica's directory.
        let has_losses = replica
            .as_ref()
            .is_some_and(|replica| !replica.losses().is_empty() || replica.with_log(|log| log.has_pending_loss()));
        // The files of an earlier loss may have come back after the new replica has copied past them.
        let has_had_losses = || {
            let former = replica.as_ref().map(|replica| replica.with_log(|log| log.unreported_losses()));
            former.is_some_and(|former| former.map_or(true, |losses| !losses.is_empty()))
        };
        let is_empty = || !has_losses && !self.logs.all().iter().any(|logs| logs.may_have_records(name));
        match removed.disposal {
            Disposal::Delete(DeletionReason::Reassigned(_)) if has_losses || has_had_losses() => {
                self.retire(removed, None)
            }
            Disposal::Delete(reason) => return Some(reason),
            Disposal::SetAside(StrayReason::Reassigned) | Disposal::Retire { .. } if is_empty() => {
                return Some(DeletionReason::Empty);
            }
            Disposal::SetAside(reason) => self.keep(removed, |logs| logs.set_aside(name, *topic_id, reason)),
            Disposal::Retire { in_sync_epoch } => self.retire(removed, in_sync_epoch),
        }
        None
    }

    fn retire(&self, removed: &RemovedReplica, in_sync_epoch: Option<LeaderEpoch>) {
        self.keep(removed, |logs| {
            logs.retire_replica(match &removed.replica {
                Some(replica) => replica.retirement(in_sync_epoch),
                None => logs.checkpointed_retirement(&removed.name, removed.topic_id, in_sync_epoch),
            })
        });
    }

    fn keep(
        &self,
        RemovedReplica { name, replica, .. }: &RemovedReplica,
        rename: impl Fn(&DirectoryLogs) -> anyhow::Result<()>,
    ) {
        for logs in self.logs.all() {
            if let Some(replica) = replica {
                logs.sync_stopped(replica);
            }
            if let Err(error) = rename(logs) {
                tracing::error!(code = "stray-partition", partition = %name, %error, "failed to set a replica aside");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(replicas: &[i32], isr: &[i32], adding: &[i32]) -> PartitionImage {
        let [replicas, isr, adding] =
            [replicas, isr, adding].map(|ids| Vec::from_iter(ids.iter().copied().map(BrokerId)));
        PartitionImage { adding, ..PartitionImage::new(replicas, Vec::new(), isr) }
    }

    #[test]
    fn only_a_new_replica_that_has_just_caught_up_is_a_fresh_copy() {
        let moved = partition(&[2], &[2], &[]);
        assert!(has_fresh_copy(&partition(&[2, 1], &[1], &[2]), &moved));
        assert!(has_fresh_copy(&partition(&[1], &[1], &[]), &moved), "images were skipped");
        assert!(!has_fresh_copy(&partition(&[1, 2], &[1, 2], &[]), &moved), "it shrank");
        assert!(!has_fresh_copy(&partition(&[1, 2], &[1], &[]), &moved), "an old follower caught up");
        assert!(!has_fresh_copy(&partition(&[1, 3, 2], &[1, 2], &[1, 3]), &moved), "it was cancelled");
        assert!(!has_fresh_copy(&partition(&[2, 3, 1], &[1, 2], &[2, 3]), &moved), "the copy may be old");
    }
}
