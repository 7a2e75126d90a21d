//! Removes the replicas that were deleted or reassigned while the node was down, as it would have done at the time.
//! Any other log that no partition claims is set aside (`strays.rs`).

use ottla_base::{LeaderEpoch, TopicId, TopicPartition};
use ottla_metadata::Image;
use ottla_storage::directory::stray_listing;
use ottla_storage::{StrayDeletion, delete_stray, read_topic_id};

use super::DirectoryLogs;
use crate::logs::{DeletionReason, Recorded, Removal};

/// A log that the previous run had here.
struct Leftover {
    name: TopicPartition,
    topic_id: TopicId,
    last_epoch: Option<LeaderEpoch>,
}

impl DirectoryLogs {
    /// Acts on the first `image` after a start, before any log is claimed. After an error, the remaining logs are set aside.
    pub(crate) fn remove_leftovers(&self, image: &Image) -> anyhow::Result<()> {
        // An operator may have put an old copy here to get a deleted topic back.
        if self.reason_of_unknown().is_some()
            || self.directory.is_old_copy()
            || self.directory.health().failure().is_some()
        {
            return Ok(());
        }

        let mut deleted = Vec::new();
        for Leftover { name, topic_id, last_epoch } in self.leftovers(image) {
            if let Some(recorded) = Recorded::deletion_of(topic_id, image) {
                deleted.push((name, DeletionReason::TopicDeleted(recorded)));
            } else if image.partition(topic_id, name.partition).is_some() {
                self.leave_unopened(&name);
                self.retire_replica(self.checkpointed_retirement(&name, topic_id, last_epoch))?;
            }
        }
        self.delete_leftovers(deleted)?;
        self.delete_copies_of_deleted_topics(image)
    }

    /// The unclaimed logs of the previous run that `image` does not assign to this broker.
    fn leftovers(&self, image: &Image) -> Vec<Leftover> {
        let mut found = Vec::new();
        for (name, recovered) in self.unclaimed.lock().iter() {
            let log = &recovered.log;
            let Some(topic_id) = log.topic_id() else { continue };
            let partition = image.partition(topic_id, name.partition);
            if partition.is_none_or(|it| !it.replicas.contains(&self.directory.node_id())) {
                let last_epoch = log.epoch_at(log.log_end_offset() + -1);
                found.push(Leftover { name: name.clone(), topic_id, last_epoch });
            }
        }
        found.retain(|leftover| self.is_of_previous_run(leftover, image));
        found
    }

    /// False for a log that an operator may have put here, such as the backup of a deleted topic.
    fn is_of_previous_run(&self, Leftover { name, topic_id, .. }: &Leftover, image: &Image) -> bool {
        let manifest = self.directory.manifest();
        match manifest.rows.get(name).map(|row| row.deleted_end.and(row.topic_id)) {
            Some(Some(held)) => held == *topic_id,
            // The row has only the name, which may be a namesake's.
            Some(None) => image.topics.by_name(name.topic.as_str()).is_none_or(|topic| topic.topic_id == *topic_id),
            None => !self.may_have_records(name),
        }
    }

    fn delete_leftovers(&self, deleted: Vec<(TopicPartition, DeletionReason)>) -> anyhow::Result<()> {
        if deleted.is_empty() {
            return Ok(());
        }

        let mut removals = Vec::new();
        for (name, reason) in &deleted {
            self.leave_unopened(name);
            let folder = self.directory.ballast().with_room(|| self.mark_deleted(name, *reason))?;
            self.checkpoints.set_unopened(name, false);
            removals.push(Removal::Folder(folder, *reason));
        }
        self.directory.sync_names()?;
        self.checkpoints.forget_deleted(deleted.iter().map(|(name, _)| name))?;

        for removal in removals {
            self.remove(removal, self.clock.now());
        }
        Ok(())
    }

    /// Evicted segments go with their topic.
    fn delete_copies_of_deleted_topics(&self, image: &Image) -> anyhow::Result<()> {
        let disk = &**self.directory.disk();
        for stray in stray_listing::directories(disk, self.directory.path())? {
            if stray.awaits_bucket
                && read_topic_id(disk, &stray.path)?.is_some_and(|topic_id| image.has_deleted(topic_id))
            {
                delete_stray(disk, &stray.path, StrayDeletion::TopicDeleted)?;
            }
        }
        Ok(())
    }
}
