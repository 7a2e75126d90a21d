//! [`AdminEndpoint`]: the unit that serves `/metrics` for Prometheus, `/healthz` for load balancers and supervisors, `/readyz` for
//! rolling updates, and the console.
//!
//! - `pages.rs`: the response for each of the node's own paths, which [`monitoring`] serves.
//! - `console.rs`: starts the console on its first request, and hands it all other connections.
//! - `health.rs`, `readiness.rs`: the node's state. `metrics/`: its metrics, in Prometheus' text format.
//! - `node_view.rs`: the units that the pages read.
//! - `role_changes.rs`: counts elections and ISR changes. `quorum_monitor.rs`: tracks whether the quorum is reachable.
//!
//! The node's own paths are served on the control runtime and wait for no lock that a disk can block. So they respond however busy the
//! console is, and a node whose disk hangs can still report it.

mod console;
mod health;
mod metrics;
mod node_view;
mod pages;
mod quorum_monitor;
mod readiness;
mod role_changes;
#[cfg(test)]
mod testing;

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use ottla_http::monitoring;
use ottla_net::TaskScope;
use ottla_net::transport::{Listener, Transport};
use ottla_settings::{BrokerSettings, ConsoleAccess, DEFAULT_ADMIN_HOST, DEFAULT_ADMIN_PORT};
use tokio::runtime;

use self::console::NodePages;
use self::pages::Reach;
use crate::context::NodeContext;
use crate::environment::Environment;
use crate::listeners::{ListenError, bind_host, bind_http};
use crate::name_monitor::NameMonitor;

pub(crate) use node_view::NodeView;
pub(crate) use quorum_monitor::QuorumMonitor;
pub(crate) use readiness::Readiness;
pub(crate) use role_changes::RoleChanges;

/// The admin listener of one node. Its tasks end with the scope that it was started in.
pub(crate) struct AdminEndpoint {
    view: Arc<OnceLock<NodeView>>,
    /// The addresses that it listens on: none if `admin.listeners` is empty, or if the default port is taken.
    addresses: Vec<SocketAddr>,
    scope: TaskScope,
}

impl AdminEndpoint {
    /// Listens on `admin.listeners`, and responds that the node is starting. If the setting is absent, it listens on the default port if
    /// that is free. A default port in use is no error, so that two nodes can run on one machine.
    ///
    /// Errors: an endpoint of `admin.listeners` cannot be bound.
    pub(crate) async fn start(context: &NodeContext, names: &Arc<NameMonitor>) -> anyhow::Result<AdminEndpoint> {
        let Environment { transport, control, .. } = &context.environment;
        let listeners = match &context.settings.network.admin_listeners {
            Some(endpoints) => bind_http(context, "admin.listeners", endpoints, control).await?,
            None => bind_default(&**transport, control).await,
        };
        Ok(AdminEndpoint::serve(listeners, names.clone(), &context.scope))
    }

    fn serve(listeners: Vec<Box<dyn Listener>>, names: Arc<NameMonitor>, scope: &TaskScope) -> AdminEndpoint {
        let addresses: Vec<_> = listeners.iter().map(|listener| listener.local_address()).collect();
        let reach = if addresses.iter().all(|it| it.ip().is_loopback()) { Reach::ThisMachine } else { Reach::Network };
        let view = Arc::new(OnceLock::new());
        monitoring::serve(listeners, Arc::new(NodePages::new(view.clone(), reach, names)), scope);
        AdminEndpoint { view, addresses, scope: scope.clone() }
    }

    /// Shows the node on the pages from now on. Called once, when the node has started.
    pub(crate) fn show(&self, view: NodeView) {
        assert!(self.view.set(view).is_ok(), "a node starts once");
        let shown = self.view.clone();
        self.scope.spawn(async move {
            let node = shown.get().expect("it was set a moment ago");
            let (published, node_id) = (node.server.cluster.published(), node.context.node_id);
            tokio::join!(node.role_changes.follow(published, node_id), node.readiness.follow(published, node_id));
        });
    }

    /// Logs the addresses of the console and of the pages.
    pub(crate) fn announce(&self, settings: &BrokerSettings) {
        let Some(first) = self.addresses.first() else { return };
        let is_local = first.ip().is_loopback() || first.ip().is_unspecified();
        let authority = if is_local { format!("localhost:{}", first.port()) } else { first.to_string() };
        let prefix = settings.console_path_prefix();
        match settings.console_access() {
            ConsoleAccess::Open => tracing::info!("serving the console at http://{authority}{prefix}/"),
            ConsoleAccess::Login(_) => tracing::info!("serving the console at https://{authority}{prefix}/"),
            ConsoleAccess::Off(_) => {}
        }
        let addresses: Vec<_> = self.addresses.iter().map(|address| format!("http://{address}")).collect();
        tracing::info!("serving /metrics, /healthz and /readyz at {}", addresses.join(" and "));
    }
}

async fn bind_default(transport: &dyn Transport, control: &runtime::Handle) -> Vec<Box<dyn Listener>> {
    let setting = "the default of admin.listeners";
    bind_host(transport, DEFAULT_ADMIN_HOST, DEFAULT_ADMIN_PORT, setting, control).await.unwrap_or_else(|error| {
        match error.downcast_ref::<ListenError>() {
            Some(taken) if taken.is_taken() => tracing::warn!(
                code = "admin-listener-unavailable",
                address = %taken.address,
                "admin address is in use, so the console, /metrics, /healthz and /readyz are disabled; set admin.listeners to another \
                 address, or to an empty value"
            ),
            _ => tracing::warn!(
                code = "admin-listener-unavailable",
                error = format!("{error:#}"),
                "failed to open the admin listener, so the console, /metrics, /healthz and /readyz are disabled"
            ),
        }
        Vec::new()
    })
}

#[cfg(test)]
mod tests {
    use ottla_base::SeededEntropy;
    use ottla_net::transport::{Endpoint, Stream, TcpTransport};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::runtime::Handle;

    use super::*;

    /// The admin listener of a node that is starting, on a free port.
    fn admin(scope: &TaskScope) -> AdminEndpoint {
        let listener = TcpTransport.bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("a free port");
        AdminEndpoint::serve(vec![listener], NameMonitor::new(Arc::new(TcpTransport), Vec::new()), scope)
    }

    fn scope() -> TaskScope {
        TaskScope::new("test", Handle::current(), Arc::new(SeededEntropy::new(1)))
    }

    async fn connect(admin: &AdminEndpoint) -> Box<dyn Stream> {
        TcpTransport.connect(&Endpoint::from(admin.addresses[0])).await.expect("it listens")
    }

    /// Sends `request` and returns the response, read until the connection is closed.
    async fn exchange(mut stream: Box<dyn Stream>, request: &[u8]) -> String {
        stream.write_all(request).await.expect("it is read from");
        let mut response = String::new();
        stream.read_to_string(&mut response).await.expect("it is answered and closed");
        response
    }

    #[tokio::test]
    async fn a_starting_node_responds_503_and_closes_the_connection() {
        let scope = scope();
        let admin = admin(&scope);
        let response = exchange(connect(&admin).await, b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
        assert!(response.contains(r#"{"status":"unhealthy","reason":"the node is starting"#), "{response}");
        let response = exchange(connect(&admin).await, b"no request\r\n\r\n").await;
        assert!(response.starts_with("HTTP/1.1 400 "), "{response}");
    }

    #[tokio::test]
    async fn a_request_with_a_large_head_is_rejected() {
        let scope = scope();
        let admin = admin(&scope);
        let request = [b"GET /healthz HTTP/1.1\r\nA: ".as_slice(), &[b'x'; 100_000]].concat();
        let mut stream = connect(&admin).await;
        // The request may be rejected while it is still being sent.
        let _ = stream.write_all(&request).await;
        let mut response = Vec::new();
        let _ = stream.read_to_end(&mut response).await;
        assert!(!String::from_utf8_lossy(&response).contains("HTTP/1.1 503"), "it was not read to its end");
    }

    #[tokio::test]
    async fn silent_connections_make_way_for_a_health_check() {
        let scope = scope();
        let admin = admin(&scope);
        let mut silent = Vec::new();
        for _ in 0..monitoring::ARRIVALS_MAX {
            silent.push(connect(&admin).await);
        }
        let response = exchange(connect(&admin).await, b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n").await;
        assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
        assert_eq!(silent[0].read(&mut [0; 1]).await.expect("it is closed"), 0);
    }

    #[tokio::test]
    async fn two_nodes_may_start_on_one_machine() {
        let bind = async || bind_default(&TcpTransport, &Handle::current()).await;
        // The default port is taken by now, by the first listener or by another node on this machine.
        let _first = bind().await;
        assert!(bind().await.is_empty());
    }
}
