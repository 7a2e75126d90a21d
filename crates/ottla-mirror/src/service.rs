//! [`Mirrors`]: a broker's part in all mirrors. Its thread starts with the first mirror or call, so that a cluster
//! without mirrors pays nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_admin::mirrors::{Call, CallError, Reply};
use ottla_broker::state_copy::StateCopy;
use ottla_broker::{
    Authorization, BackupService, BrokerConfig, ClusterView, ControllerChannel, Forwarder, Hook, MirrorService,
    Partitions,
};
use ottla_net::{ConnectionInfo, TaskScope, timer};
use ottla_security::audit::Actor;
use ottla_security::sasl::Seams;
use ottla_settings::{ConfigurationReader, MirrorSource};
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::context::Context;
use crate::jobs;
use crate::metrics::MirrorMetrics;
use crate::{calls, status};

/// The time between attempts to start the thread.
const START_INTERVAL: Duration = Duration::from_secs(10);

/// The time that aborted tasks get to be dropped.
const STOP_MAX: Duration = Duration::from_secs(2);

/// The parts of [`Mirrors`] that the node provides.
pub struct Parts {
    /// The metadata that the broker has applied.
    pub cluster: ClusterView,
    /// The channel to the active controller.
    pub controller: ControllerChannel,
    /// The replicas on this broker.
    pub partitions: Partitions,
    /// The broker's settings.
    pub config: BrokerConfig,
    /// The authorizer and the audit log.
    pub authorization: Arc<Authorization>,
    /// Carries the mirrors' requests to the brokers of this cluster.
    pub forwarder: Forwarder,
    /// Saves the topics that are deleted with a mirror.
    pub backup: Hook<dyn BackupService>,
    /// Stores the copied state of queues and streams.
    pub state_copy: Arc<StateCopy>,
    /// Reads the node's settings again, for the credentials of the sources.
    pub configuration_reader: Option<ConfigurationReader>,
    /// The sources that the node's settings define.
    pub sources: BTreeMap<String, MirrorSource>,
    /// The node's clock, entropy, workers and network.
    pub seams: Seams,
    /// Starts the thread, and returns its runtime or else the reason why there is none.
    pub start_thread: Box<dyn Fn() -> Result<Handle, String> + Send + Sync>,
    /// A scope for the mirrors alone.
    pub scope: TaskScope,
}

/// A broker's part in all mirrors.
pub struct Mirrors {
    parts: Parts,
    /// Set once the thread runs.
    context: OnceLock<Arc<Context>>,
    /// Lets one caller at a time start the thread.
    starting: Mutex<()>,
}

impl Mirrors {
    /// Serves the mirrors of the metadata from now on.
    pub fn start(parts: Parts) -> Arc<Mirrors> {
        let mirrors = Arc::new(Mirrors { parts, context: OnceLock::new(), starting: Mutex::default() });
        mirrors.parts.scope.spawn(mirrors.clone().start_with_first_mirror());
        mirrors
    }

    /// Ends all tasks. They keep nothing that the next leader needs, so they are not given time to finish.
    pub async fn stop(&self) {
        self.parts.scope.abort();
        let _ = timer::timeout(STOP_MAX, self.parts.scope.ended()).await;
    }

    /// The metrics of each mirror, by name.
    pub fn metrics(&self) -> Vec<MirrorMetrics> {
        let Some(context) = self.context.get() else { return Vec::new() };
        status::of_all(context).iter().map(MirrorMetrics::of).collect()
    }

    async fn start_with_first_mirror(self: Arc<Self>) {
        let mut images = self.parts.cluster.published().clone();
        while images.get().mirrors.is_empty() {
            if !images.changed().await {
                return;
            }
        }
        while let Err(error) = self.context() {
            tracing::error!(code = "mirror-unavailable", error, "failed to start the thread of the mirrors; retrying");
            timer::sleep(START_INTERVAL).await;
        }
    }

    /// Starts the thread unless it runs. Errors: the system gives none.
    fn context(&self) -> Result<Arc<Context>, String> {
        let _turn = self.starting.lock();
        if let Some(context) = self.context.get() {
            return Ok(context.clone());
        }
        let scope = self.parts.scope.child("mirror thread", (self.parts.start_thread)()?);
        let context = self.context.get_or_init(|| Arc::new(Context::new(&self.parts, scope)));
        context.scope.spawn(jobs::follow_metadata(context.clone()));
        Ok(context.clone())
    }

    /// Has the mirrors' thread carry out a call, and encode its reply.
    async fn try_serve(&self, connection: &ConnectionInfo, body: &[u8]) -> Result<Bytes, CallError> {
        let authorization = &self.parts.authorization;
        let call = calls::admit(&authorization.rights_of_mirrors(connection), body)?;
        // The console asks this of every cluster.
        if call == (Call::Status { name: None }) && self.parts.cluster.image().mirrors.is_empty() {
            return Ok(calls::encode(&Ok(Reply::Status(Vec::new()))));
        }
        let context = self.context().map_err(CallError::Unavailable)?;
        let served = calls::serve(context.clone(), authorization.audit().clone(), Actor::of(connection), call);
        let reply = context.scope.spawn_owned(async move { calls::encode(&served.await) }).await;
        reply.map_err(|_| CallError::Unavailable("the broker is shutting down".to_owned()))
    }
}

impl MirrorService for Mirrors {
    fn serve(self: Arc<Self>, connection: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes> {
        Box::pin(
            async move { self.try_serve(&connection, &body).await.unwrap_or_else(|error| calls::encode(&Err(error))) },
        )
    }
}
