//! [`Node`]: a node's life, from its seams to a running broker and back.
//!
//! ```text
//! start:  lock directories ► recover logs ► bind ► quorum ► register ► apply the metadata ► unfence ► serve
//! stop:   stop serving ► close logs ► write checkpoints ► stop quorum ► clean markers, last of all
//! ```
//!
//! The steps before the quorum need no other node, so that nodes that start together find each other.

mod start;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use futures_util::future::{LocalBoxFuture, join_all};
use ottla_base::{BrokerEpoch, Clock, Entropy, Lane, Workers};
use ottla_controller::Submit;
use ottla_metadata::Image;
use ottla_net::transport::Transport;
use ottla_net::{TaskScope, offload, timer};
use ottla_server::{Coordinators, Loggers};
use ottla_settings::Configuration;
use ottla_storage::CleanShutdown;
use ottla_storage::disk::Disk;
use tokio::runtime;
use tokio::sync::watch;

use crate::audit::AuditLog;
use crate::background::housekeeping::Housekeeping;
use crate::broker::membership::Member;
use crate::lifecycle::start::start;
use crate::logs::failures::Outage;
use crate::quorum::Quorum;

/// Time that connections get to send their outstanding replies when the node stops.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// Time that a log directory gets to close when the node stops. Whatever supervises the node kills it at about this time.
const CLOSE_MAX: Duration = Duration::from_secs(60);

/// Time that the quorum gets to stop, and each log directory to note that it was closed. By then the disks have little left to write.
const FINISH_MAX: Duration = Duration::from_secs(10);

/// The seams between a node and the outside world.
#[derive(Clone, Debug)]
pub struct Environment {
    /// Time.
    pub clock: Arc<dyn Clock>,
    /// Randomness.
    pub entropy: Arc<dyn Entropy>,
    /// Threads for blocking jobs.
    pub workers: Arc<dyn Workers>,
    /// Files.
    pub disk: Arc<dyn Disk>,
    /// Largest number of files that the process may have open, sockets included.
    pub open_files_max: u64,
    /// The levels of the process's log; `None` if the node is not alone in its process.
    pub loggers: Option<Arc<dyn Loggers>>,
    /// Sockets.
    pub transport: Arc<dyn Transport>,
    /// Runtimes for connections; each connection stays on one of them. They are apart from `control`, so that a disk that stalls a
    /// connection's runtime does not delay heartbeats.
    pub data: Arc<[runtime::Handle]>,
    /// Runtime for the quorum and everything else. The node is started on it.
    pub control: runtime::Handle,
}

/// A running node.
pub struct Node {
    pub(crate) scope: TaskScope,
    pub(crate) connections: TaskScope,
    /// Applies the metadata to partitions.
    pub(crate) publishing: TaskScope,
    /// Exchanges records with other brokers.
    pub(crate) replication: TaskScope,
    pub(crate) quorum: Quorum,
    pub(crate) audit_log: Option<AuditLog>,
    /// `None` on a node without others, and on one that is no broker.
    pub(crate) member: Option<Member>,
    pub(crate) coordinators: Arc<Coordinators>,
    /// One for each log directory.
    pub(crate) housekeeping: Vec<Arc<Housekeeping>>,
    pub(crate) workers: Arc<dyn Workers>,
    /// The epoch of the node's registration, if it is a broker.
    pub(crate) broker_epoch: Option<BrokerEpoch>,
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) failures: watch::Receiver<Outage>,
}

impl Node {
    /// Starts a node. When this returns, clients are served. All of the node's tasks run in one scope, so that a start that fails, or whose
    /// future is dropped, leaves none behind.
    pub fn start(environment: Environment, loaded: Configuration) -> LocalBoxFuture<'static, anyhow::Result<Node>> {
        // A future is compiled in the crate that polls it. Without the box, each crate that starts a node would compile its tasks.
        Box::pin(async move {
            let scope = TaskScope::new("node", environment.control.clone(), environment.entropy.clone());
            let mut guard = AbortGuard(Some(scope.clone()));
            let started = scope.enter(start(&scope, environment, loaded)).await;
            if started.is_ok() {
                guard.0 = None;
            }
            started
        })
    }

    /// The addresses where clients are served.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// The newest metadata that the node has. It may not have applied it to its partitions yet.
    pub fn image(&self) -> Arc<Image> {
        self.quorum.image()
    }

    /// The node's way to the active controller.
    pub fn submissions(&self) -> Arc<dyn Submit> {
        self.quorum.submissions.clone()
    }

    /// Resolves when the node can no longer go on, with the reason.
    pub async fn failed(&self) -> anyhow::Error {
        let mut failures = self.failures.clone();
        tokio::select! {
            biased;
            failure = self.quorum.failed() => failure,
            outage = failures.wait_for(|outage| outage.fatal.is_some()) => match outage {
                Ok(outage) => anyhow::anyhow!("{}", outage.fatal.as_deref().unwrap_or_default()),
                Err(_) => std::future::pending().await,
            },
            reason = self.excluded() => anyhow!(reason),
        }
    }

    async fn excluded(&self) -> &'static str {
        match &self.member {
            Some(member) => member.excluded().await,
            None => std::future::pending().await,
        }
    }

    /// Stops the node in order. Afterwards every acknowledged record is on disk and the next start has nothing to recover. If the future
    /// is dropped before that, the node ends as in a crash.
    pub async fn stop(self) {
        tracing::info!("shutting down");
        let _guard = AbortGuard(Some(self.scope.clone()));
        if let Some(member) = &self.member {
            member.leave().await;
        }
        // No partition may get another role any more once its log is closed.
        self.publishing.stop(DRAIN_MAX).await;
        // This comes first: a member that waits for its group to rebalance would keep its connection open.
        let (workers, coordinators) = (&*self.workers, self.coordinators);
        let resigning = offload(workers, Lane::Groups, move || coordinators.resign());
        if timer::timeout(DRAIN_MAX, resigning).await.is_err() {
            tracing::warn!(
                code = "slow-disk",
                "timed out unloading the coordinators because the disk is unresponsive; disconnecting group members"
            );
        }
        self.connections.stop(DRAIN_MAX).await;
        if let Some(audit_log) = &self.audit_log {
            audit_log.stop(DRAIN_MAX).await;
        }
        self.replication.abort();
        let close = async |of_directory: Arc<Housekeeping>| {
            let directory = of_directory.logs.directory().clone();
            (directory, run_within(CLOSE_MAX, workers, move || of_directory.close()).await)
        };
        let closed = join_all(self.housekeeping.into_iter().map(close)).await;
        let mut is_clean = timer::timeout(FINISH_MAX, self.quorum.stop()).await.is_ok();
        if !is_clean {
            tracing::error!(
                code = "unclean-shutdown",
                "timed out closing the metadata log because its disk is unresponsive"
            );
        }
        let mark = CleanShutdown { broker_epoch: self.broker_epoch };
        for (directory, closed) in closed {
            let marked = match closed {
                Ok(()) => {
                    let directory = directory.clone();
                    run_within(FINISH_MAX, workers, move || Ok(directory.mark_clean_shutdown(mark)?)).await
                }
                Err(error) => Err(error),
            };
            if let Err(error) = marked {
                is_clean = false;
                let (directory, error) = (directory.path().display(), format!("{error:#}"));
                tracing::error!(
                    code = "unclean-shutdown",
                    %directory,
                    error,
                    "failed to close log directory; the next startup will recover its logs"
                );
            }
        }
        if is_clean {
            tracing::info!("shut down cleanly");
        }
    }

    /// Ends the node as a crash does: no log is closed and no checkpoint is written.
    pub async fn kill(self) {
        self.connections.abort();
        self.scope.abort();
        self.scope.ended().await;
    }
}

/// Runs `work` on a worker, and gives up on it after `time_max`.
async fn run_within(
    time_max: Duration,
    workers: &dyn Workers,
    work: impl FnOnce() -> anyhow::Result<()> + Send + 'static,
) -> anyhow::Result<()> {
    let done = timer::timeout(time_max, offload(workers, Lane::Background, work)).await;
    done.unwrap_or_else(|_| Err(anyhow!("the disk is unresponsive")))
}

/// Aborts a node's tasks when it is dropped, so that a start or a stop that does not finish leaves none behind.
struct AbortGuard(Option<TaskScope>);

impl Drop for AbortGuard {
    fn drop(&mut self) {
        if let Some(scope) = &self.0 {
            scope.abort();
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("addresses", &self.addresses).finish_non_exhaustive()
    }
}
