//! [`ReplicaMover`]: copies replicas to other log directories of this node, one after the other, so that each frees its disk space soon.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Clock, DirectoryId, Lane, Workers};
use ottla_broker::MoveQueue;
use ottla_metadata::AssignDirectories;
use ottla_net::{offload, timer};
use ottla_replica::{CopyStep, Error, Partition};
use ottla_settings::LiveSettings;

use crate::context::NodeContext;
use crate::logs::{NodeLogs, Storage};
use crate::quorum::Quorum;

/// A throttled step copies the bytes of this time, and a changed throttle is noticed after it.
const TICK: Duration = Duration::from_millis(100);

/// The mover of one registration of this broker.
pub(crate) struct ReplicaMover {
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    queue: Arc<MoveQueue>,
    logs: Arc<NodeLogs>,
    settings: LiveSettings,
    quorum: Quorum,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
}

impl ReplicaMover {
    /// Resumes the moves that were unfinished at shutdown, and then works through the queue.
    pub(crate) async fn start(context: &NodeContext, quorum: &Quorum, storage: &Storage, broker_epoch: BrokerEpoch) {
        let mover = Arc::new(ReplicaMover {
            broker_id: context.node_id,
            broker_epoch,
            queue: storage.moves.clone(),
            logs: storage.logs.clone(),
            settings: context.live_settings.clone(),
            quorum: quorum.clone(),
            clock: context.environment.clock.clone(),
            workers: context.environment.workers.clone(),
        });
        let (this, replicas) = (mover.clone(), storage.replicas.clone());
        let resume = move || {
            this.logs.resume_moves(&replicas, &this.quorum.image(), &*this.clock);
            replicas.all().into_iter().for_each(|partition| this.queue.push(partition));
        };
        offload(&*mover.workers, Lane::Background, resume).await;
        context.scope.spawn(async move {
            loop {
                let partition = mover.queue.pop().await;
                mover.work_on(&partition).await;
                if partition.future().is_some() {
                    timer::sleep(TICK).await;
                    mover.queue.push(partition);
                }
            }
        });
    }

    /// Copies until the move is over, or has to wait.
    async fn work_on(self: &Arc<Self>, partition: &Arc<Partition>) {
        loop {
            let (this, moving, began_at) = (self.clone(), partition.clone(), timer::now());
            let step = move || this.step(&moving).map_err(|error| give_up(&moving, &error));
            let Ok((CopyStep::Behind(bytes) | CopyStep::CaughtUp(bytes), arrived_in)) =
                offload(&*self.workers, Lane::Background, step).await
            else {
                return;
            };
            if let Some(directory) = arrived_in {
                self.report_directory(partition, directory).await;
            }
            self.throttle(bytes, began_at).await;
        }
    }

    /// Copies some records, and switches to the copy if they were the last. Also returns the new directory then. Blocks.
    fn step(&self, partition: &Arc<Partition>) -> anyhow::Result<(CopyStep, Option<DirectoryId>)> {
        match partition.copy((self.rate() * TICK.as_secs_f64()) as usize, self.clock.wall())? {
            step @ CopyStep::CaughtUp(_) => Ok((step, self.logs.finish_move(partition, &*self.clock)?)),
            step @ (CopyStep::Behind(_) | CopyStep::Idle) => Ok((step, None)),
        }
    }

    /// `replica.alter.log.dirs.io.max.bytes.per.second`.
    fn rate(&self) -> f64 {
        self.settings.get().storage.replica_alter_log_dirs_io_max_bytes_per_second as f64
    }

    /// Waits until the time since `began_at` allows for `bytes`.
    async fn throttle(&self, bytes: usize, began_at: timer::Instant) {
        loop {
            let due = Duration::try_from_secs_f64(bytes as f64 / self.rate()).unwrap_or(Duration::MAX);
            match due.saturating_sub(began_at.elapsed()) {
                Duration::ZERO => return,
                rest => timer::sleep(rest.min(TICK)).await,
            }
        }
    }

    async fn report_directory(&self, partition: &Partition, directory: DirectoryId) {
        let name = partition.topic_partition();
        let replicas = vec![(partition.topic_id(), name.partition, directory)];
        let request = AssignDirectories { broker_id: self.broker_id, broker_epoch: self.broker_epoch, replicas };
        if let Err(error) = self.quorum.execute(request).await {
            tracing::warn!(
                code = "log-dir-assignment-failed",
                partition = %name,
                outcome = format!("{error:#}"),
                "failed to report the new log directory of a replica to the controller"
            );
        }
    }
}

/// Cancels a move that has failed. Blocks.
fn give_up(partition: &Partition, error: &anyhow::Error) {
    if !matches!(error.downcast_ref(), Some(Error::Deleted)) {
        let (partition, error) = (partition.topic_partition(), format!("{error:#}"));
        tracing::error!(
            code = "replica-move-failed",
            %partition,
            error,
            "aborted moving replica to another log directory"
        );
    }
    partition.cancel_move();
}
