//! [`ReplicaStore`]: opens and creates the replicas of this node, in whatever log directory they are.

use std::sync::Arc;

use ottla_base::{Clock, DirectoryId, PartitionIndex, TopicId, TopicPartition, Workers};
use ottla_metadata::Image;
use ottla_replica::{Partition, PartitionConfig, Replicas};
use ottla_settings::LiveSettings;
use ottla_storage::{Checkpoint, RecoveryReport, Redundancy, ReplaceError, disk};
use parking_lot::Mutex;

use super::log_history::{Expected, history};
use crate::context::NodeContext;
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
        config: &PartitionConfig,
        expected: &Expected<'_>,
    ) -> anyhow::Result<(Arc<Partition>, bool)> {
        let topic_id = expected.topic.topic_id;
        let assigned = expected.directory();
        self.logs.resolve_duplicates(name, topic_id, assigned)?;
        let logs = match self.logs.place(name, topic_id, self.logs.last_directory(name, topic_id, assigned)) {
            Err(error @ PlacementError::NotInLogDirs(_)) if expected.others_have_it() => {
                tracing::warn!(
                    code = "log-dir-missing",
                    partition = %name,
                    "log directory of replica is missing; re-replicating from another broker"
                );
                self.logs.emptiest_directory().ok_or(error)?
            }
            placed => placed?,
        };
        let claimed = self.claim(logs, name, config, expected).inspect_err(|error| {
            if let Some(cause) = no_space(error) {
                logs.directory().health().report_full_disk(cause, self.clock.wall());
            }
        });
        let RecoveredLog { log, recovered, .. } = claimed?;
        report(name, &recovered, expected.is_replicated());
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

    /// Claims the log, and has it record its losses and doubts.
    fn claim(
        &self,
        logs: &DirectoryLogs,
        name: &TopicPartition,
        config: &PartitionConfig,
        expected: &Expected<'_>,
    ) -> anyhow::Result<RecoveredLog> {
        let assignment = expected.assignment(logs, name, config);
        let history = history(&self.logs, logs, name, expected)?;
        if history.has_vanished && assignment.redundancy == Redundancy::None {
            // Recovery then records the loss. A new log would begin by erasing its checkpoints, which are the only evidence.
            logs.directory().disk().create_dir(&logs.directory().partition_path(name))?;
            logs.checkpoints().set_unopened(name, true);
        }

        let give_up = |error: &ottla_storage::Error| {
            logs.leave_unopened(name);
            if error.is_no_space() {
                // This makes space for the retry: retention frees nothing in a log that is not open.
                logs.release_ballast();
            }
        };
        loop {
            let mut found = logs.claim(name, expected.topic.topic_id, &config.log)?;
            let RecoveredLog { log, recovered, survey } = &mut found;
            if log.reconcile(survey, recovered, &history, &assignment, self.clock.wall()).inspect_err(give_up)? {
                logs.leave_unopened(name);
                continue;
            }

            if expected.is_old && recovered.created {
                logs.recall_losses(name, log).inspect_err(give_up)?;
            }
            return Ok(found);
        }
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
