//! [`ReplicaStore`]: opens and creates the replicas of this node, in whatever log directory they are.

use std::sync::Arc;

use ottla_base::{Clock, DirectoryId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition, Workers};
use ottla_metadata::Image;
use ottla_replica::{Partition, PartitionConfig, Replicas};
use ottla_settings::LiveSettings;
use ottla_storage::{Checkpoint, Condition, RecoveryReport, ReplaceError, disk};
use parking_lot::Mutex;

use super::log_history::{
    allow_for_old_copy, allow_for_other_directory, decided_log_start, prepare_claim, with_unknown_end,
};
use super::partition_config::holds_jobs;
use crate::lifecycle::NodeContext;
use crate::logs::{DirectoryLogs, NodeLogs, PlacementError, RecoveredLog, Storage};

/// Opens, creates and deletes the replicas of this node.
#[derive(Debug)]
pub(super) struct ReplicaStore {
    pub(super) settings: LiveSettings,
    pub(super) logs: Arc<NodeLogs>,
    pub(super) replicas: Arc<Replicas>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) workers: Arc<dyn Workers>,
    /// Replicas that were created in another log directory than the metadata says, and are not reported to the controller yet.
    pub(super) misplaced: Mutex<Vec<(TopicId, PartitionIndex, DirectoryId)>>,
}

/// The metadata with which a replica's log is compared when it is opened.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expected {
    pub(super) directory: DirectoryId,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) is_replicated: bool,
    /// True if another broker is in the ISR or the ELR.
    pub(super) others_have_it: bool,
    /// True if this broker is, or was the last to be.
    pub(super) was_in_sync: bool,
    /// True if the replica is from before the restart, so that it may have had records.
    pub(super) is_old: bool,
    pub(super) has_durable_acks: bool,
    pub(super) is_mirrored: bool,
    /// True if a recovery may have undone a reassignment, so that another broker has the records.
    pub(super) may_be_elsewhere: bool,
    /// True if a recovery may have admitted old copies of all replicas that were in sync.
    pub(super) may_all_be_old: bool,
}

impl ReplicaStore {
    pub(super) fn new(context: &NodeContext, storage: &Storage) -> ReplicaStore {
        context.environment.workers.set_io_threads(context.live_settings.io_threads());
        ReplicaStore {
            settings: context.live_settings.clone(),
            logs: storage.logs.clone(),
            replicas: storage.replicas.clone(),
            clock: context.environment.clock.clone(),
            workers: context.environment.workers.clone(),
            misplaced: Mutex::default(),
        }
    }

    /// Opens the log of a replica that is not open, or creates it. Returns the replica, without a role, and true if its log is new.
    ///
    /// If the replica's directory is no longer in `log.dirs`, as after a disk was replaced, the replica is created empty in another one,
    /// provided that other brokers have its records.
    pub(super) fn open(
        &self,
        name: &TopicPartition,
        topic_id: TopicId,
        config: &PartitionConfig,
        expected: Expected,
    ) -> anyhow::Result<(Arc<Partition>, bool)> {
        let Expected { directory: assigned, others_have_it, .. } = expected;
        self.logs.resolve_duplicates(name, topic_id, assigned)?;
        let logs = match self.logs.place(name, topic_id, self.logs.last_directory(name, topic_id, assigned)) {
            Err(error @ PlacementError::NotInLogDirs(_)) if others_have_it => {
                tracing::warn!(
                    code = "log-dir-missing",
                    partition = %name,
                    "log directory of replica is missing; re-replicating from another broker"
                );
                self.logs.emptiest_directory().ok_or(error)?
            }
            placed => placed?,
        };
        let claimed = self.claim(logs, name, topic_id, config, expected).inspect_err(|error| {
            if let Some(cause) = no_space(error) {
                logs.directory().health().report_full_disk(cause, self.clock.wall());
            }
        });
        let RecoveredLog { log, recovered } = claimed?;
        report(name, &recovered, expected.is_replicated);
        let directory = logs.directory();
        if directory.id() != assigned && recovered.created {
            self.misplaced.lock().push((topic_id, name.partition, directory.id()));
        } else if directory.id() != assigned {
            tracing::info!(
                partition = %name,
                directory = %directory.path().display(),
                "found log in a different log directory than assigned; using it"
            );
        }
        let high_watermark = logs.checkpoints().get(Checkpoint::HighWatermark, name);
        let replica =
            Partition::new(name.clone(), topic_id, log, config.clone(), high_watermark, logs.durability(name));
        if expected.is_old && directory.clean_shutdown().is_none() {
            replica.on_unclean_shutdown();
        }
        self.replicas.insert(replica.clone());
        Ok((replica, recovered.created))
    }

    /// Has the log directories that `image` names remember the misplaced replicas, before these take records.
    pub(super) fn note_misplaced(&self, image: &Image) {
        let misplaced = self.misplaced.lock().clone();
        for logs in self.logs.all() {
            let directory = logs.directory();
            let assigned = |topic_id, index| image.partition(topic_id, index)?.directory_of(directory.node_id());
            let departed = misplaced.iter().filter(|(id, index, _)| assigned(*id, *index) == Some(directory.id()));
            let departed = Vec::from_iter(departed.copied());
            // A disk that hangs must not delay the roles of replicas on the others.
            if !departed.is_empty()
                && let Err(error) = logs.note_departures(departed)
            {
                tracing::debug!(%error, "failed to note the replicas that were created in other log directories");
            }
        }
    }

    /// Claims the log, and records its losses and doubts.
    fn claim(
        &self,
        logs: &DirectoryLogs,
        name: &TopicPartition,
        topic_id: TopicId,
        config: &PartitionConfig,
        expected: Expected,
    ) -> anyhow::Result<RecoveredLog> {
        let give_up = |error: &ottla_storage::Error| {
            logs.leave_unopened(name);
            if error.is_no_space() {
                // This makes space for the retry: retention frees nothing in a log that is not open.
                logs.release_ballast();
            }
        };
        let now = self.clock.wall();
        let mut history = prepare_claim(logs, name, topic_id, expected)?;
        let mut found = logs.claim(name, topic_id, &config.log)?;
        if let Some(start) = decided_log_start(&self.logs, logs, name, topic_id).filter(|_| expected.is_old) {
            found.log.restore_start_marker(start).inspect_err(give_up)?;
        }

        let is_queue = holds_jobs(config);
        while found.log.correct_gaps(&found.recovered, history.redundancy, is_queue).inspect_err(give_up)? {
            drop(found);
            logs.leave_unopened(name);
            found = logs.claim(name, topic_id, &config.log)?;
        }

        if let Some(jump) = logs.epoch_jump(name, topic_id) {
            found.log.find_abandoned_segments(jump, history.redundancy).inspect_err(give_up)?;
        }
        if expected.is_replicated {
            self.mark_doubts(logs, name, &mut found, expected).inspect_err(give_up)?;
        }
        if expected.is_old && !found.recovered.created && logs.directory().id() != expected.directory {
            let extended = allow_for_other_directory(&self.logs, logs, name, &found.log, expected, history);
            history = extended.inspect_err(give_up)?;
        }
        if expected.is_old && found.log.log_end_offset() > Offset::ZERO && logs.had_placeholder(name, topic_id) {
            // An operator has put these records here, perhaps from a backup.
            history = with_unknown_end(&found.log, expected, history);
        }
        if expected.is_old {
            history = allow_for_old_copy(logs, &found.log, expected, history).inspect_err(give_up)?;
        }
        if is_queue || expected.is_replicated {
            found.log.report_filled_gaps().inspect_err(give_up)?;
        }
        found.log.find_losses(&mut found.recovered, history, now).inspect_err(give_up)?;
        if expected.is_old && found.recovered.created {
            logs.recall_losses(name, &mut found.log).inspect_err(give_up)?;
        }
        Ok(found)
    }

    /// Puts a log in doubt, durably, if it may not be the one that was in sync.
    fn mark_doubts(
        &self,
        logs: &DirectoryLogs,
        name: &TopicPartition,
        RecoveredLog { log, recovered }: &mut RecoveredLog,
        expected: Expected,
    ) -> ottla_storage::Result<()> {
        let has_assigned_directory = self.logs.all().iter().any(|logs| logs.directory().id() == expected.directory);
        if expected.is_old && !has_assigned_directory && log.log_end_offset() == Offset::ZERO {
            log.mark_as_placeholder()?;
        }
        if recovered.created {
            return log.mark(if expected.is_old { Condition::Lacking } else { Condition::Sound });
        }
        if expected.has_durable_acks && log.log_end_offset() < logs.checkpoints().get(Checkpoint::HighWatermark, name) {
            log.mark(Condition::Lacking)?;
        }
        if logs.directory().id() != expected.directory {
            // If the assigned directory is here without the log, the log was probably moved out of it.
            log.mark(if has_assigned_directory { Condition::Suspect } else { Condition::Lacking })?;
        }
        Ok(())
    }
}

/// The disk's error if a partition could not be opened because the disk is full.
pub(super) fn no_space(error: &anyhow::Error) -> Option<&disk::Error> {
    let cause = match error.downcast_ref() {
        Some(ottla_storage::Error::Disk(cause)) => Some(cause),
        _ => match error.downcast_ref() {
            Some(ReplaceError::NotNow(cause)) => Some(cause),
            _ => error.downcast_ref(),
        },
    };
    cause.filter(|cause| cause.is_no_space())
}

/// Logs the corruption that recovery found in a log.
fn report(name: &TopicPartition, recovered: &RecoveryReport, is_replicated: bool) {
    if let Some(cut) = &recovered.cut {
        let kept_in = cut.kept_in.as_ref().map(|path| tracing::field::display(path.display()));
        // The recovery point is written only now and then, so it cannot be known if the end was durable.
        match cut.suspect {
            false => tracing::warn!(
                code = "log-truncated",
                partition = %name,
                offset = cut.at.0,
                bytes = cut.bytes,
                kept_in,
                "truncated a corrupt or incomplete batch at the end of the log after an unclean shutdown"
            ),
            true => tracing::warn!(
                code = "log-truncated-mid-segment",
                partition = %name,
                offset = cut.at.0,
                bytes = cut.bytes,
                kept_in,
                "truncated a corrupt batch and valid batches after it; acknowledged records may be among them"
            ),
        }
    }
    let outcome = |alone| if is_replicated { "re-replicating them from another broker" } else { alone };
    for gone in &recovered.missing {
        tracing::error!(
            code = "segments-missing",
            partition = %name,
            from = gone.start.0,
            to = gone.end.0,
            "segments with flushed records are missing; {}",
            outcome("continuing without them")
        );
    }
    if let Some(at) = recovered.corrupt_at {
        tracing::error!(
            code = "log-corrupt",
            partition = %name,
            offset = at.0,
            "flushed records are corrupt; {}",
            outcome("rejecting writes to the partition")
        );
    }
}
