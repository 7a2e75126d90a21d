//! The log directories' part in the move of a replica: the handover at its end, the removal of the original, and its restart after a
//! node's restart. Everything here blocks.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use ottla_base::{Clock, DirectoryId, Instant, Offset, PartitionIndex};
use ottla_metadata::{Image, Topic};
use ottla_replica::{Error, Partition, Replicas};
use ottla_storage::directory::stray_listing;
use ottla_storage::disk;
use ottla_storage::{DirectoryFailure, PartitionFolder, read_topic_id};

use super::{DeletionReason, DirectoryLogs, NodeLogs, Removal};

impl NodeLogs {
    /// Switches a replica to its copy, which has caught up. Returns its new directory; `None` if it cannot switch now. After an error the
    /// caller cancels the move.
    pub(crate) fn finish_move(
        &self,
        partition: &Arc<Partition>,
        clock: &dyn Clock,
    ) -> anyhow::Result<Option<DirectoryId>> {
        let Some(future) = partition.future() else { return Ok(None) };
        let (name, now, target) = (partition.topic_partition(), clock.wall(), future.directory.id());
        let from = self.all().iter().find(|logs| partition.is_in(logs.directory())).context("find its directory")?;
        let to = self.all().iter().find(|logs| logs.directory().id() == target).context("find its new directory")?;
        ensure!(!to.checkpoints().is_unopened(name), "a directory of that name already exists");
        from.note_departures([(partition.topic_id(), name.partition, target)])?;
        let Some(mut switch) = partition.begin_switch(from.directory(), &future, now)? else { return Ok(None) };

        let arriving = to.checkpoints().begin_arrival(partition).map_err(anyhow::Error::from);
        let committed = arriving.and_then(|()| Ok(switch.commit(to.durability(name), now)?));
        committed.inspect_err(|_| to.checkpoints().end_arrival(name))?;
        // After an error from here on, only the next start can tell which directory counts. Both have all records, if no more are appended.
        let original = from.retire(name).inspect_err(|error| fail(from, partition, error))?;
        if let Err(error) = to.adopt(partition) {
            fail(to, partition, &error);
            return Ok(Some(target));
        }
        match to.directory().health().failure() {
            Some(failure) => partition.go_offline(&failure),
            // If the old directory has just taken the replica offline, the controller must keep counting it as one of that directory.
            None => ensure!(
                !matches!(partition.leader_epoch(), Err(Error::DirectoryOffline(_))),
                "its directory has failed"
            ),
        }
        drop(switch);
        tracing::info!(
            partition = %name,
            directory = %to.directory().path().display(),
            "moved replica to another log directory"
        );
        from.remove(
            Removal::Folder(original, DeletionReason::Moved),
            clock.now() + partition.config().log.file_delete_delay,
        );
        Ok(Some(target))
    }

    /// Restarts the moves that were unfinished at shutdown. Their old copies are removed: the originals may have been truncated or
    /// compacted since. A copy is set aside instead if its original is missing or may have lost records,
    /// and until it is verified if the original is the only replica.
    pub(crate) fn resume_moves(&self, replicas: &Replicas, image: &Image, clock: &dyn Clock) {
        for logs in self.all() {
            for folder in logs.directory().folders().unwrap_or_default().future {
                let partition = partition_of(logs, &folder, image)
                    .and_then(|(topic, index)| replicas.get(topic.name.as_str(), index));
                let may_be_needed = match &partition {
                    Some(original) => original.may_have_lost_below(Offset::MAX),
                    None => stray_listing::has_records(&**logs.directory().disk(), &folder).unwrap_or(true),
                };
                if may_be_needed {
                    logs.set_copy_aside(&folder, partition.is_some());
                } else if let Some(original) = partition.as_ref().filter(|original| original.is_only_replica()) {
                    logs.hold_copy(&folder, original);
                } else {
                    Removal::Folder(folder, DeletionReason::OutdatedCopy).run(logs.directory());
                }
                if let Some(partition) = partition
                    && let Err(error) = partition.begin_move(logs.directory(), clock.wall())
                {
                    tracing::warn!(
                        code = "replica-move-failed",
                        partition = %partition.topic_partition(),
                        %error,
                        "failed to resume moving replica to another log directory"
                    );
                }
            }
        }
    }
}

impl DirectoryLogs {
    /// Removes the deleted files that are due at `now`. The original of a move is set aside instead if the partition's only
    /// replica has lost records since.
    pub(crate) fn remove_due(&self, replicas: &Replicas, image: &Image, now: Instant) {
        for removal in self.removals().take_due(self.directory(), now) {
            match removal {
                Removal::Folder(folder, DeletionReason::Moved | DeletionReason::Resumed)
                    if may_be_last_copy(self, &folder, replicas, image) =>
                {
                    self.set_original_aside(&folder);
                }
                removal => removal.run(self.directory()),
            }
        }
    }
}

/// True if `folder` has records of a partition whose only replica is on this broker, and is offline or incomplete.
fn may_be_last_copy(logs: &DirectoryLogs, folder: &Path, replicas: &Replicas, image: &Image) -> bool {
    let Some((topic, index)) = partition_of(logs, folder, image) else { return false };
    let is_sole = topic.partition(index).is_some_and(|it| it.replicas == [logs.directory().node_id()]);

    is_sole
        && replicas.get(topic.name.as_str(), index).is_none_or(|replica| replica.may_have_lost_below(Offset::MAX))
        && stray_listing::log_has_records(&**logs.directory().disk(), folder).unwrap_or(true)
}

/// The partition of either side of a move, if the metadata has its topic.
fn partition_of<'a>(logs: &DirectoryLogs, folder: &Path, image: &'a Image) -> Option<(&'a Topic, PartitionIndex)> {
    let topic = image.topics.by_id(read_topic_id(&**logs.directory().disk(), folder).ok()??)?;
    Some((topic, PartitionFolder::future_index(folder.file_name()?.to_str()?)?))
}

fn fail(logs: &DirectoryLogs, partition: &Partition, error: &disk::Error) {
    let failure = DirectoryFailure::Disk(error.clone());
    partition.go_offline(&failure);
    logs.directory().health().fail(failure);
}

#[cfg(test)]
mod tests;
