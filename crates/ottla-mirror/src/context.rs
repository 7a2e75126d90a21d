//! [`Context`]: the parts that the tasks and calls of all mirrors share on a broker.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::CallError;
use ottla_admin::{Admin, Options};
use ottla_base::{Clock, Entropy, Principal, Workers};
use ottla_broker::state_copy::StateCopy;
use ottla_broker::{BackupService, BrokerConfig, ClusterView, ControllerChannel, Forwarder, Hook, Partitions};
use ottla_metadata::{Image, Mirror, MirrorError, RequestType, Topic};
use ottla_net::{Forwarded, TaskScope};
use ottla_settings::TopicSettings;
use parking_lot::Mutex;

use crate::copy::ProgressTable;
use crate::health::Health;
use crate::service::Parts;
use crate::sources::{CLIENT_ID, Sources};

/// The time for a decision of the controller, and for a request to this cluster.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The shared parts.
pub(crate) struct Context {
    pub(crate) cluster: ClusterView,
    pub(crate) controller: ControllerChannel,
    pub(crate) partitions: Partitions,
    pub(crate) config: BrokerConfig,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) entropy: Arc<dyn Entropy>,
    pub(crate) workers: Arc<dyn Workers>,
    pub(crate) sources: Sources,
    pub(crate) progress: ProgressTable,
    pub(crate) health: Health,
    pub(crate) backup: Hook<dyn BackupService>,
    pub(crate) state_copy: Arc<StateCopy>,
    /// The scope of the mirrors' tasks, on their thread.
    pub(crate) scope: TaskScope,
    forwarder: Forwarder,
    /// The clients of this cluster, by the mirror's name.
    locals: Mutex<BTreeMap<String, Arc<Admin>>>,
}

impl Context {
    pub(crate) fn new(parts: &Parts, scope: TaskScope) -> Context {
        Context {
            cluster: parts.cluster.clone(),
            controller: parts.controller.clone(),
            partitions: parts.partitions.clone(),
            config: parts.config.clone(),
            clock: parts.seams.clock.clone(),
            entropy: parts.seams.entropy.clone(),
            workers: parts.seams.workers.clone(),
            sources: Sources::new(&parts.sources, parts.configuration_reader.as_ref(), &parts.seams, scope.clone()),
            progress: ProgressTable::default(),
            health: Health::new(parts.cluster.published().clone()),
            backup: parts.backup.clone(),
            state_copy: parts.state_copy.clone(),
            scope,
            forwarder: parts.forwarder.clone(),
            locals: Mutex::default(),
        }
    }

    /// A client of this cluster that acts as `Mirror:NAME`. It has all rights and no quotas, and is audited.
    pub(crate) fn local(&self, mirror: &str) -> Arc<Admin> {
        let new = || {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
            let client = Forwarded { principal: Principal::mirror(mirror), address };
            let defaults = Options::new(vec![self.forwarder.own_endpoint().clone()]);
            let options = Options { timeout: TIMEOUT, client_id: CLIENT_ID, is_in_process: true, ..defaults };
            Arc::new(Admin::new(self.forwarder.transport(client, self.scope.clone()), options, self.scope.clone()))
        };
        self.locals.lock().entry(mirror.to_owned()).or_insert_with(new).clone()
    }

    /// Has the controller decide a request about mirrors, and waits until this broker has applied the decision.
    pub(crate) async fn decide<R, T>(&self, request: R) -> Result<T, CallError>
    where
        R: RequestType<Response = Result<T, MirrorError>>,
    {
        match self.controller.decide(request, TIMEOUT).await {
            Ok(response) => Ok(response?),
            Err(failure) => {
                let code = failure.code.name();
                Err(CallError::Unavailable(format!("the controller of this cluster does not respond ({code})")))
            }
        }
    }

    /// The mirror with this name, in the current metadata.
    pub(crate) fn mirror(&self, name: &str) -> Result<Arc<Mirror>, CallError> {
        self.cluster.image().mirrors.get(name).cloned().ok_or_else(|| CallError::UnknownMirror(name.to_owned()))
    }

    /// True if `topic` is compacted here.
    pub(crate) fn is_compacted(&self, topic: &Topic) -> bool {
        TopicSettings::of_existing(&self.config.layers(), &topic.configs).0.cleanup_policy.compact
    }

    /// Drops the clients that no mirror of `image` uses, and with them their connections.
    pub(crate) fn drop_unused_clients(&self, image: &Image) {
        self.locals.lock().retain(|name, _| image.mirrors.contains_key(name));
        self.sources.retain_admins(|source| image.mirrors.values().any(|mirror| mirror.spec.source == source));
    }
}
