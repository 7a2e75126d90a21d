//! [`Storage`]: the unit that owns the log directories, their logs and the node's replicas.
//!
//! - `directories/`: [`LogDirectories`], which opens and locks all log directories, or none.
//! - `node_logs/`: [`NodeLogs`], which finds or chooses the log directory of each partition.
//! - `directory_logs/`: [`DirectoryLogs`], the logs of one directory. `checkpoints.rs`: their rows in the manifest. `removals.rs`: their
//!   deleted files. `deletion_reason.rs`: what permits the deletion of a directory.
//! - `recover.rs`: opens the existing logs at startup. `moves/`: hands a log over from one directory to another.
//! - `failures.rs`: handles a failed log directory. `disk_space.rs`: handles a full disk.
//! - `siblings.rs`: lets a start notice that one log directory is an old copy.
//! - `salvage.rs`: salvages a corrupt log while the node is stopped.

mod checkpoints;
mod deletion_reason;
mod directories;
mod directory_logs;
mod disk_space;
mod failures;
mod moves;
mod node_logs;
mod recover;
mod removals;
mod salvage;
mod siblings;

use std::sync::Arc;

use anyhow::anyhow;
use ottla_base::{BrokerEpoch, Lane};
use ottla_broker::{MoveQueue, Unserved};
use ottla_controller::Submit;
use ottla_net::offload;
use ottla_replica::Replicas;
use tokio::sync::watch;

use self::disk_space::DiskSpaceMonitor;
use self::failures::FailureState;
use crate::context::NodeContext;

pub(crate) use deletion_reason::{DeletionReason, Recorded};
pub(crate) use directories::LogDirectories;
pub(crate) use directory_logs::{DirectoryLogs, HighWatermarks, RecoveredLog};
pub(crate) use node_logs::{NodeLogs, PlacementError};
pub(crate) use removals::Removal;
pub use salvage::salvage_partition;

/// The data of a node.
pub(crate) struct Storage {
    pub(crate) directories: LogDirectories,
    pub(crate) logs: Arc<NodeLogs>,
    /// The open replicas. The reconciler adds and removes them.
    pub(crate) replicas: Arc<Replicas>,
    /// The partitions that the node should lead and could not open.
    pub(crate) unserved: Arc<Unserved>,
    /// The replicas that are moving to another log directory.
    pub(crate) moves: Arc<MoveQueue>,
    pub(crate) disk_space: Arc<DiskSpaceMonitor>,
    failures: watch::Receiver<FailureState>,
}

impl Storage {
    /// Recovers the logs in `directories`, and monitors their disks from then on.
    pub(crate) async fn start(context: &NodeContext, directories: LogDirectories) -> anyhow::Result<Arc<Storage>> {
        let NodeContext { settings, environment, scope, .. } = context;
        // This handler is registered before those of the logs, which can block on a partition that is stuck in the failed disk. The node
        // must learn of the failure all the same.
        let failures = failures::watch(&directories);
        let (logs, replicas) =
            (Arc::new(NodeLogs::new(&directories, environment, settings)), Arc::new(Replicas::new()));
        logs.watch_health(&replicas);
        recover::recover(&logs, &*environment.workers, settings.storage.num_recovery_threads_per_data_dir).await?;
        directories.keep_noting_siblings(&environment.workers, scope, environment.clock.wall()).await;
        let disk_space = DiskSpaceMonitor::start(logs.clone(), replicas.clone(), environment, scope);
        let (unserved, moves) = (Arc::default(), Arc::default());
        Ok(Arc::new(Storage { directories, logs, replicas, unserved, moves, disk_space, failures }))
    }

    /// Reports failed log directories to the controller from now on.
    pub(crate) fn report_failures(
        &self,
        context: &NodeContext,
        submissions: Arc<dyn Submit>,
        broker_epoch: BrokerEpoch,
    ) {
        failures::report(self.failures.clone(), submissions, (context.node_id, broker_epoch), &context.scope);
    }

    /// Renames the logs that were found at startup and that no partition has claimed.
    pub(crate) async fn set_strays_aside(&self, context: &NodeContext) {
        let logs = self.logs.clone();
        offload(&*context.environment.workers, Lane::Background, move || logs.set_strays_aside()).await;
    }

    /// Resolves with the cause when a log directory has failed that the node cannot run without.
    pub(crate) async fn failed(&self) -> anyhow::Error {
        let fatal = self
            .failures
            .clone()
            .wait_for(|state| state.fatal.is_some())
            .await
            .ok()
            .and_then(|state| state.fatal.clone());
        match fatal {
            Some(cause) => anyhow!(cause),
            None => std::future::pending().await,
        }
    }
}
