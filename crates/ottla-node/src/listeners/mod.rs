//! [`Listeners`]: the unit that accepts client connections.
//!
//! - `bind.rs`: binds sockets, also for the controller and admin listeners. `advertise.rs`: the addresses that the node advertises.
//! - `limits.rs`: the limits on connections.

pub(crate) mod advertise;
mod bind;
mod limits;

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_broker::PublishedImage;
use ottla_net::{Acceptor, RequestMemory, Service, TaskScope};

use crate::context::{DRAIN_MAX, NodeContext};
use crate::environment::Environment;
use crate::security::Security;

pub use bind::ListenError;
pub(crate) use bind::{BoundSocket, bind_endpoints, bind_host, bind_http};

/// The client listeners of a node. Clones share them.
#[derive(Clone)]
pub(crate) struct Listeners {
    pub(crate) addresses: Vec<SocketAddr>,
    /// The address of the inter-broker listener; `None` on a controller-only node.
    pub(crate) inter_broker_address: Option<SocketAddr>,
    pub(crate) acceptor: Acceptor,
    /// The memory that all requests share.
    pub(crate) memory: RequestMemory,
    /// The scope of the connections' tasks.
    pub(crate) connections: TaskScope,
}

impl Listeners {
    /// Binds the client listeners, without accepting connections yet.
    pub(crate) async fn bind(context: &NodeContext, security: &Security) -> anyhow::Result<Vec<BoundSocket>> {
        bind_endpoints(context, context.settings.client_listeners(), security, &context.environment.data[0]).await
    }

    /// Accepts connections on `sockets`, and hands their requests to `service`.
    pub(crate) fn start(
        context: &NodeContext,
        sockets: Vec<BoundSocket>,
        service: Arc<dyn Service>,
        published: &PublishedImage,
    ) -> Listeners {
        let NodeContext { settings, live_settings, scope, .. } = context;
        let Environment { data, open_files_max, .. } = &context.environment;
        let connections = scope.child("connections", data[0].clone());
        let limits = limits::limits(&live_settings.get(), *open_files_max);
        let memory = RequestMemory::new(settings.network.queued_max_request_bytes.unwrap_or(usize::MAX));
        let acceptor = Acceptor::new(service, limits, memory.clone(), data.clone());
        scope.spawn(limits::follow_limits(acceptor.clone(), live_settings.clone(), published.clone(), *open_files_max));
        let logging = acceptor.clone();
        scope.spawn(async move { logging.log_refusals().await });
        let addresses = sockets.iter().map(|socket| socket.address).collect();
        let inter_broker =
            settings.inter_broker_listener().and_then(|own| sockets.iter().find(|it| *it.name == own.listener));
        let inter_broker_address = inter_broker.map(|socket| socket.address);
        sockets.into_iter().for_each(|socket| socket.serve(&acceptor, &connections));
        Listeners { addresses, inter_broker_address, acceptor, memory, connections }
    }

    /// Stops accepting, and closes each connection once its outstanding responses are sent.
    pub(crate) async fn stop(&self) {
        self.connections.stop(DRAIN_MAX).await;
    }
}
