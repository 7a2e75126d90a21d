//! The shutdown sequence.
//!
//! ```text
//! write a last restore point ► hand over leadership ► stop serving ► close logs ► write checkpoints
//! ► stop the quorum ► mark the clean shutdown
//! ```
//!
//! Every step has a timeout, so that a disk that hangs cannot keep the process alive.

use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::join_all;
use ottla_backup::LAST_POINT_MAX;
use ottla_base::{Lane, Workers};
use ottla_metadata::Image;
use ottla_net::{offload, timer};
use ottla_storage::{CleanShutdown, LogDirectory};

use super::Node;
use crate::background::Housekeeping;
use crate::broker::BrokerRole;
use crate::coordinators;
use crate::quorum::Quorum;

/// The time that a log directory gets to close. A supervisor kills the process at about this time.
const CLOSE_MAX: Duration = Duration::from_secs(60);

/// The time that the quorum gets to stop, and each log directory to write its clean shutdown marker. Little is left to write by then.
const FINISH_MAX: Duration = Duration::from_secs(10);

/// The time that a failed node gets to look for removed segments. Its disk may hang.
const SEARCH_MAX: Duration = Duration::from_secs(2);

/// A log directory, with the result of closing its logs.
type ClosedDirectory = (Arc<LogDirectory>, anyhow::Result<()>);

/// Stops the units of a node.
pub(super) async fn stop(node: &Node) {
    tracing::info!("shutting down");
    let workers = &*node.context.environment.workers;
    await_last_point(node).await;
    if let Some(broker) = &node.broker {
        broker.stop().await;
    }
    if let Some(backup) = &node.backup {
        backup.stop().await;
    }
    if let Some(mirrors) = &node.mirrors {
        mirrors.stop().await;
    }
    // A partition must not get another role once its log is closed.
    node.reconciler.stop().await;
    // The coordinators stop before the listeners: a member that waits for a rebalance would keep its connection open.
    coordinators::stop(&node.context, &node.coordinators).await;
    node.listeners.stop().await;
    if let Some(audit_log) = &node.audit_log {
        audit_log.stop().await;
    }
    node.replication.stop();
    let closed = join_all(node.housekeeping.iter().map(|housekeeping| close_logs(workers, housekeeping.clone()))).await;
    node.storage.directories.save_last_revisions(workers).await;
    node.metadata_checkpoints.stop().await;
    let mut is_clean = stop_quorum(&node.quorum).await;
    let marker = CleanShutdown { broker_epoch: node.broker.as_ref().map(BrokerRole::epoch) };
    for directory in closed {
        is_clean &= mark_clean_shutdown(workers, directory, marker).await;
    }
    if is_clean {
        tracing::info!("shut down cleanly");
    }
}

/// A broker has the point written. A node that is only a controller keeps the quorum alive for the brokers that stop with it.
async fn await_last_point(node: &Node) {
    let (Some(broker), Some(backup)) = (&node.broker, &node.backup) else {
        let is_needless = |image: &Arc<Image>| {
            image.backup.confirmed.is_none() || image.backup.is_detached || image.running_brokers().next().is_none()
        };
        let mut images = node.quorum.images();
        let _ = timer::timeout(LAST_POINT_MAX, images.wait_for(is_needless)).await;
        return;
    };

    tokio::select! {
        biased;
        () = backup.write_last_point() => {}
        () = broker.quorum_lost() => tracing::info!("writing no last restore point, because the quorum does not respond"),
    }
}

/// Saves the removed segments of the metadata log and of all log directories. Only one of them may have noticed.
pub(super) async fn save_removed_segments(node: &Node) {
    let workers = &*node.context.environment.workers;
    let controller = node.quorum.controller.clone();
    // All partitions share one environment.
    let of_partitions = node.storage.replicas.all().first().map(|partition| partition.log().environment().clone());
    let search = move || {
        let environments = controller.map(|it| it.log_environment()).into_iter().chain(of_partitions);
        Vec::from_iter(environments.filter(|environment| environment.has_removed_segments()))
    };
    let affected = timer::timeout(SEARCH_MAX, offload(workers, Lane::Background, search)).await;
    for environment in affected.unwrap_or_default() {
        let save = move || environment.save_removed_segments();
        _ = timer::timeout(CLOSE_MAX, offload(workers, Lane::Background, save)).await;
    }
}

async fn close_logs(workers: &dyn Workers, housekeeping: Arc<Housekeeping>) -> ClosedDirectory {
    let directory = housekeeping.directory().clone();
    (directory, run_within(CLOSE_MAX, workers, move || housekeeping.close()).await)
}

/// Returns true if the metadata log was closed.
async fn stop_quorum(quorum: &Quorum) -> bool {
    let is_stopped = timer::timeout(FINISH_MAX, quorum.stop()).await.is_ok();
    if !is_stopped {
        tracing::error!(
            code = "unclean-shutdown",
            "timed out closing the metadata log because its disk is unresponsive"
        );
    }
    is_stopped
}

/// Writes `marker` to a directory whose logs were closed without an error. Returns true if it was written.
async fn mark_clean_shutdown(
    workers: &dyn Workers,
    (directory, closed): ClosedDirectory,
    marker: CleanShutdown,
) -> bool {
    let marked = match closed {
        Ok(()) => {
            let directory = directory.clone();
            run_within(FINISH_MAX, workers, move || Ok(directory.mark_clean_shutdown(marker)?)).await
        }
        Err(error) => Err(error),
    };
    let Err(error) = marked else { return true };
    let (directory, error) = (directory.path().display(), format!("{error:#}"));
    tracing::error!(
        code = "unclean-shutdown",
        %directory,
        error,
        "failed to close log directory; the next startup will recover its logs"
    );
    false
}

/// Runs `work` on a worker, and stops waiting for it after `time_max`.
async fn run_within(
    time_max: Duration,
    workers: &dyn Workers,
    work: impl FnOnce() -> anyhow::Result<()> + Send + 'static,
) -> anyhow::Result<()> {
    let done = timer::timeout(time_max, offload(workers, Lane::Background, work)).await;
    done.unwrap_or_else(|_| Err(anyhow!("the disk is unresponsive")))
}
