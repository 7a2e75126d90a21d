//! [`RegistryListeners`]: the unit that serves the schema registry's REST interface, on a thread of its own. Its
//! connections stop with those of [`Listeners`]. The schemas themselves are a service of every broker.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use ottla_broker::{Broker, Forwarder};
use ottla_http::{Cluster, Registry, RegistryOptions, Seams};
use ottla_net::transport::{Endpoint, Listener, Transport};
use ottla_net::{Acceptor, ClientName, Forwarded, TaskScope};
use ottla_settings::{BrokerSettings, RegistryAccess};
use tokio::runtime;

use crate::context::NodeContext;
use crate::descriptors::DescriptorShares;
use crate::environment::Environment;
use crate::listeners::{Listeners, advertise, bind_http};
use crate::security::Security;

/// The bound `registry.listeners` of a node, whose connections are not accepted yet.
pub(crate) struct RegistryListeners {
    sockets: Vec<Box<dyn Listener>>,
    runtime: runtime::Handle,
    access: RegistryAccess,
}

/// The node as the REST interface sees it.
struct Node {
    forwarder: Forwarder,
    acceptor: Acceptor,
    scope: TaskScope,
}

impl RegistryListeners {
    /// Starts the thread and binds the listeners; `None` if the node has none.
    pub(crate) async fn bind(context: &NodeContext) -> anyhow::Result<Option<RegistryListeners>> {
        let Some(access) = context.settings.registry_access() else { return Ok(None) };
        let runtime = context.environment.on_demand.start("ottla-registry")?;
        let endpoints = &context.settings.registry.listeners;
        let sockets = bind_http(context, "registry.listeners", endpoints, &runtime).await?;
        Ok(Some(RegistryListeners { sockets, runtime, access }))
    }

    /// Accepts connections, and returns the addresses at which it does.
    pub(crate) fn start(
        self,
        context: &NodeContext,
        cluster_id: &str,
        listeners: &Listeners,
        broker: &Broker,
        security: &Security,
    ) -> anyhow::Result<Vec<SocketAddr>> {
        let Environment { clock, entropy, workers, open_files_max, .. } = context.environment.clone();
        let login = match &self.access {
            RegistryAccess::Open => None,
            RegistryAccess::Login(listener) => Some(security.http_login(listener)?),
        };
        let address = listeners.inter_broker_address.context("the node has no client listener")?;
        let scope = listeners.connections.child("registry", self.runtime);
        let cluster = Box::new(Node {
            forwarder: Forwarder::new(&broker.inter_broker, broker.settings(), listeners.acceptor.clone(), address),
            acceptor: listeners.acceptor.clone(),
            scope: scope.clone(),
        });
        let settings = &context.settings;
        let options = RegistryOptions {
            cluster_id: cluster_id.to_owned(),
            own_hosts: advertise::own_hosts(settings),
            listed_hosts: settings.registry.hosts.clone(),
            connections_max: DescriptorShares::of(open_files_max).registry(),
        };
        let addresses = self.sockets.iter().map(|socket| socket.local_address()).collect();
        Registry::serve(options, Seams { cluster, login, clock, entropy, workers, scope }, self.sockets);
        Ok(addresses)
    }
}

/// Logs the URLs of the registry at `addresses`, if there are any.
pub(crate) fn announce(settings: &BrokerSettings, addresses: &[SocketAddr]) {
    let scheme = match settings.registry_access() {
        None => return,
        Some(RegistryAccess::Login(listener)) if settings.has_tls(&listener) => "https",
        Some(RegistryAccess::Login(_) | RegistryAccess::Open) => "http",
    };
    let urls = Vec::from_iter(addresses.iter().map(|address| format!("{scheme}://{address}")));
    tracing::info!("serving the schema registry at {}", urls.join(" and "));
}

impl Cluster for Node {
    fn connect(&self, client: Forwarded) -> (Endpoint, Arc<dyn Transport>) {
        (self.forwarder.own_endpoint().clone(), self.forwarder.transport(client, self.scope.clone()))
    }

    fn client_name(&self) -> ClientName {
        self.acceptor.client_name()
    }
}
