//! Gathers what the metadata and the log directories know of a replica's log, for storage's table of decisions.

use ottla_base::{BrokerId, DirectoryId, TopicId, TopicPartition};
use ottla_metadata::{Image, Partition as PartitionImage, Topic};
use ottla_replica::PartitionConfig;
use ottla_storage::{Assignment, Checkpoint, LogHistory, Place, Redundancy, Standing, read_topic_id};

use super::partition_config::holds_jobs;
use crate::logs::{DirectoryLogs, NodeLogs};

/// The metadata with which a replica's log is compared when it is opened.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expected<'a> {
    pub(super) image: &'a Image,
    pub(super) topic: &'a Topic,
    pub(super) partition: &'a PartitionImage,
    pub(super) broker_id: BrokerId,
    /// True if the replica is from before the restart, so that it may have had records.
    pub(super) is_old: bool,
}

impl Expected<'_> {
    pub(super) fn directory(&self) -> DirectoryId {
        self.partition.directory_of(self.broker_id).expect("a replica has its directory")
    }

    pub(super) fn is_replicated(&self) -> bool {
        self.partition.replicas.len() > 1
    }

    /// True if another broker is in the ISR or the ELR.
    pub(super) fn others_have_it(&self) -> bool {
        self.partition.isr.iter().chain(&self.partition.elr).any(|id| *id != self.broker_id)
    }

    /// The terms of the replica called `name` in `logs`.
    pub(super) fn assignment(
        &self,
        logs: &DirectoryLogs,
        name: &TopicPartition,
        config: &PartitionConfig,
    ) -> Assignment {
        let redundancy = if self.is_replicated() {
            Redundancy::Replicas
        } else if self.topic.is_mirrored() {
            Redundancy::MirrorSource
        } else if self.may_be_elsewhere() && !logs.may_have_records(name) {
            Redundancy::ForgottenReplica
        } else {
            Redundancy::None
        };
        Assignment {
            redundancy,
            standing: self.standing(),
            leader_epoch: self.partition.leader_epoch,
            has_durable_acks: self.partition.durable_acks,
            is_queue: holds_jobs(config),
        }
    }

    fn standing(&self) -> Standing {
        let PartitionImage { isr, elr, last_known_elr, .. } = self.partition;
        if !self.is_old {
            Standing::New
        } else if self.may_be_elsewhere() {
            if self.may_all_be_old() { Standing::AmongOldCopies } else { Standing::Unproven }
        } else if [isr, elr, last_known_elr].iter().any(|members| members.contains(&self.broker_id)) {
            Standing::InSync
        } else {
            Standing::Unproven
        }
    }

    /// True if a recovery may have undone a reassignment, so that another broker has the records.
    fn may_be_elsewhere(&self) -> bool {
        self.image.was_recovered() && awaits_election(self.image, self.partition)
    }

    fn may_all_be_old(&self) -> bool {
        let PartitionImage { replicas, last_known_elr, .. } = self.partition;
        let last_in_sync = if last_known_elr.is_empty() { replicas } else { last_known_elr };
        let starts = self.image.recovered_starts();
        let was_admitted = |directory| starts.iter().any(|start| !start.is_chosen && start.directory == directory);
        last_in_sync.iter().all(|id| self.partition.directory_of(*id).is_some_and(was_admitted))
    }
}

/// True if no replica is known to be complete, as after a quorum recovery, so that the controller compares their logs.
pub(super) fn awaits_election(image: &Image, partition: &PartitionImage) -> bool {
    image.metadata_level() >= 2 && partition.leader.is_none() && partition.isr.is_empty() && partition.elr.is_empty()
}

/// The history of the log called `name`, which is about to be claimed in `logs`.
pub(super) fn history(
    node_logs: &NodeLogs,
    logs: &DirectoryLogs,
    name: &TopicPartition,
    expected: &Expected<'_>,
) -> ottla_storage::Result<LogHistory> {
    let topic_id = expected.topic.topic_id;
    let directory = logs.directory();
    let without_checkpoints = LogHistory {
        deleted_end: node_logs.all().iter().filter_map(|it| it.deleted_end(name, topic_id)).max(),
        epoch_jump: logs.epoch_jump(name, topic_id),
        was_clean: directory.clean_shutdown().is_some(),
        had_placeholder: logs.had_placeholder(name, topic_id),
        earlier_copies: directory.is_old_copy().then(|| directory.old_copy_count().saturating_sub(1)),
        place: place(node_logs, logs, name, expected.directory()),
        ..LogHistory::default()
    };

    let checkpoints = logs.checkpoints();
    let history = LogHistory {
        log_start_offset: checkpoints.entry(Checkpoint::LogStartOffset, name),
        recovery_point: checkpoints.entry(Checkpoint::RecoveryPoint, name),
        high_watermark: checkpoints.entry(Checkpoint::HighWatermark, name),
        has_lost_recovery_point: checkpoints.were_lost(),
        ..without_checkpoints
    };
    let has_entry = history.log_start_offset.or(history.recovery_point).or(history.high_watermark).is_some();
    if !expected.is_old || !(has_entry || history.has_lost_recovery_point) {
        return Ok(without_checkpoints);
    }
    if logs.holds(name, topic_id) {
        return Ok(history);
    }

    // The checkpoints may be those of a deleted topic of the same name.
    logs.set_misplaced_log_aside(name, topic_id)?;
    let disk = &**directory.disk();
    let folder = directory.partition_path(name);
    if disk.entry(&folder)?.is_some() {
        let is_of_other_topic = read_topic_id(disk, &folder)?.is_some_and(|found| found != topic_id);
        return Ok(if is_of_other_topic { without_checkpoints } else { history });
    }
    if !history.was_clean && !logs.has_held(name, topic_id) && has_deleted_namesake(logs, name, topic_id)? {
        return Ok(without_checkpoints);
    }
    Ok(LogHistory { has_vanished: true, ..history })
}

fn place(node_logs: &NodeLogs, logs: &DirectoryLogs, name: &TopicPartition, assigned: DirectoryId) -> Place {
    if logs.directory().id() == assigned {
        return Place::Assigned;
    }
    let Some(source) = node_logs.all().iter().find(|it| it.directory().id() == assigned) else {
        return Place::Stranded;
    };
    Place::Moved {
        recovery_point: source.checkpoints().entry(Checkpoint::RecoveryPoint, name),
        was_clean: source.directory().clean_shutdown().is_some(),
    }
}

/// True if the checkpoints may still have the entries of a deleted topic of the same name.
fn has_deleted_namesake(logs: &DirectoryLogs, name: &TopicPartition, topic_id: TopicId) -> ottla_storage::Result<bool> {
    let name = name.to_string();
    for folder in logs.directory().folders()?.to_delete {
        if folder.file_stem().is_some_and(|stem| *stem == *name)
            && read_topic_id(&**logs.directory().disk(), &folder)? != Some(topic_id)
        {
            return Ok(true);
        }
    }
    Ok(false)
}
