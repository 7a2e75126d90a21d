//! [`Node`]: starts and stops the units of a node, in order.
//!
//! - `start.rs`, `stop.rs`: the two sequences. They hold the order of the units, and none of their wiring.

mod start;
mod stop;

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::{LocalBoxFuture, OptionFuture};
use ottla_backup::Backups;
use ottla_broker::Coordinators;
use ottla_controller::Submit;
use ottla_metadata::Image;
use ottla_mirror::Mirrors;
use ottla_net::TaskScope;
use ottla_settings::Configuration;

use crate::audit::AuditLog;
use crate::background::Housekeeping;
use crate::broker::BrokerRole;
use crate::context::NodeContext;
use crate::environment::Environment;
use crate::listeners::Listeners;
use crate::logs::Storage;
use crate::quorum::{MetadataCheckpoints, Quorum};
use crate::reconcile::Reconciler;
use crate::redis::RedisListeners;
use crate::replication::ReplicationService;
use crate::restore_gate;

/// A running node.
pub struct Node {
    context: NodeContext,
    audit_log: Option<AuditLog>,
    coordinators: Arc<Coordinators>,
    replication: ReplicationService,
    storage: Arc<Storage>,
    quorum: Quorum,
    metadata_checkpoints: MetadataCheckpoints,
    /// `None` on a controller-only node.
    broker: Option<BrokerRole>,
    reconciler: Reconciler,
    /// One for each log directory.
    housekeeping: Vec<Arc<Housekeeping>>,
    listeners: Listeners,
    redis: RedisListeners,
    /// `None` on a controller-only node.
    mirrors: Option<Arc<Mirrors>>,
    backup: Option<Arc<Backups>>,
}

impl Node {
    /// Starts a node. When this returns, clients are served, unless they wait for a [restore](Node::restored). All of the node's tasks
    /// run in one scope, so that a start that fails, or whose future is dropped, leaves none behind.
    pub fn start(environment: Environment, loaded: Configuration) -> LocalBoxFuture<'static, anyhow::Result<Node>> {
        // A future is compiled in the crate that polls it. Without the box, each crate that starts a node would compile its tasks.
        Box::pin(async move {
            let scope = TaskScope::new("node", environment.control.clone(), environment.entropy.clone());
            let mut guard = AbortGuard(Some(scope.clone()));
            let context = NodeContext::new(scope.clone(), environment, loaded)?;
            let node = scope.enter(start::start(context)).await?;
            guard.0 = None;
            Ok(node)
        })
    }

    /// The addresses of the client listeners.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.listeners.addresses
    }

    /// The addresses of the listeners for Redis clients.
    pub fn redis_addresses(&self) -> &[SocketAddr] {
        &self.redis.addresses
    }

    /// The newest metadata that the node has. It may not have applied it to its partitions yet.
    pub fn image(&self) -> Arc<Image> {
        self.quorum.image()
    }

    /// The node's channel to the active controller.
    pub fn submissions(&self) -> Arc<dyn Submit> {
        self.quorum.submissions.clone()
    }

    /// Resolves when the cluster does not await a restore (`bucket.restore`), or no longer.
    pub async fn restored(&self) {
        let published = &self.reconciler.published;
        if published.get().awaits_restore() {
            restore_gate::restored(published.clone()).await;
            tracing::info!("clients no longer wait for the restore; `ottla cluster describe` shows what is left to do");
        }
    }

    /// Resolves with the cause when the node has failed and must stop.
    pub async fn failed(&self) -> anyhow::Error {
        tokio::select! {
            biased;
            failure = self.quorum.failed() => failure,
            failure = self.storage.failed() => failure,
            Some(failure) = OptionFuture::from(self.broker.as_ref().map(BrokerRole::failed)) => failure,
            Some(cause) = OptionFuture::from(self.backup.as_deref().map(Backups::failed)) => anyhow::anyhow!(
                "cannot restore the cluster: {cause}. Start again once that is corrected, or without --restore to get an empty cluster, \
                 in which `ottla cluster restore` can choose another point"
            ),
        }
    }

    /// Shuts the node down cleanly. Afterwards every acknowledged record is on disk and the next start has nothing to recover. If the
    /// future is dropped before that, the node ends as in a crash.
    pub async fn stop(self) {
        let _guard = AbortGuard(Some(self.context.scope.clone()));
        stop::stop(&self).await;
    }

    /// Stops serving after a [failure](Node::failed), and saves the open segments that another program has removed,
    /// which would be lost with the process. [`Node::kill`] follows.
    pub async fn save_removed_segments(&self) {
        self.listeners.connections.abort();
        self.context.scope.abort();
        stop::save_removed_segments(self).await;
    }

    /// Ends the node as a crash does: no log is closed and no checkpoint is written.
    pub async fn kill(self) {
        self.listeners.connections.abort();
        self.context.scope.abort();
        self.context.scope.ended().await;
    }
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
        f.debug_struct("Node").field("addresses", &self.addresses()).finish_non_exhaustive()
    }
}
