//! Puts a staged log in the place of a replica, once the metadata has its adoption.

use ottla_base::{BrokerId, TopicId, TopicPartition};
use ottla_metadata::Partition as PartitionImage;
use ottla_storage::StagedLog;

use super::replica_store::ReplicaStore;
use crate::logs::DirectoryLogs;

/// The most elections between an adoption and its installation. Each restart of this broker causes a few.
const ELECTIONS_MAX: i32 = 500;

/// A staged log whose adoption the controller has decided.
pub(super) struct Adopted<'a> {
    logs: &'a DirectoryLogs,
    staged: StagedLog,
}

/// An election takes one epoch of each kind, whereas an adoption skips leader epochs.
pub(super) fn is_adoption(older: &PartitionImage, newer: &PartitionImage) -> bool {
    newer.leader_epoch.0 - older.leader_epoch.0 > newer.partition_epoch.0 - older.partition_epoch.0
}

impl ReplicaStore {
    /// The staged log that `partition` waits for. Does no I/O unless there is one.
    ///
    /// It replaces a log with records only if the change from `older` is its very adoption, because elections can also
    /// reach the epoch of a log that was staged and never adopted.
    pub(super) fn adopted(
        &self,
        broker_id: BrokerId,
        name: &TopicPartition,
        topic_id: TopicId,
        older: Option<&PartitionImage>,
        partition: &PartitionImage,
    ) -> Option<Adopted<'_>> {
        if partition.isr.iter().chain(&partition.elr).any(|id| *id != broker_id) {
            return None;
        }
        let is_decided = |staged: &StagedLog| {
            let elections = partition.leader_epoch.0.saturating_sub(staged.leader_epoch.0);
            (staged.topic_id, staged.partition) == (topic_id, name.partition) && (0..ELECTIONS_MAX).contains(&elections)
        };
        let all = self.logs.all();
        let logs = all.iter().find(|logs| Some(logs.directory().id()) == partition.directory_of(broker_id))?;
        let staged = logs.directory().staged().into_iter().filter(is_decided).max_by_key(|it| it.leader_epoch)?;
        let is_occupied = all.iter().any(|logs| logs.holds(name, topic_id) && logs.may_have_records(name));
        let may_replace = partition.leader == Some(broker_id)
            && partition.leader_epoch == staged.leader_epoch
            && older.is_some_and(|older| is_adoption(older, partition));
        (!is_occupied || may_replace).then_some(Adopted { logs, staged })
    }

    /// Installs the log of a partition that is not open, and then runs `open`. It can be retried after an error.
    pub(super) fn install<T>(
        &self,
        Adopted { logs, staged }: Adopted<'_>,
        name: &TopicPartition,
        open: impl FnOnce() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        self.logs.all().iter().try_for_each(|logs| logs.vacate(name))?;
        let opened = logs.install(&staged, name).and_then(|()| open());
        logs.checkpoints().end_arrival(name);
        opened
    }
}
