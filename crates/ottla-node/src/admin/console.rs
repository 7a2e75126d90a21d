//! [`NodePages`]: starts the console and its thread with its first request, so that an unused console costs nothing.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use axum::response::Response;
use futures_util::future::BoxFuture;
use hyper::{HeaderMap, Method};
use ottla_base::memory;
use ottla_broker::{ControllerChannel, Forwarder};
use ottla_http::monitoring::Pages;
use ottla_http::{Cluster, Console, DecimalStrings, Options, Seams};
use ottla_metadata::{CONSOLE_LOGOUTS, Image};
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{Acceptor, ClientName, Forwarded, LentConnection, TaskScope};
use ottla_security::sasl::Logout;
use ottla_settings::ConsoleAccess;
use parking_lot::Mutex;

use super::NodeView;
use super::pages::{self, Reach};
use crate::descriptors::DescriptorShares;
use crate::environment::Environment;
use crate::listeners::advertise;
use crate::name_monitor::NameMonitor;

/// The most connections that the HTTP API has beyond its own share of descriptors. Each idle worker needs one.
const BORROWED_CONNECTIONS_MAX: usize = 16_384;

/// The longest wait for the controller to note a logout.
const LOGOUT_TIMEOUT: Duration = Duration::from_secs(10);

/// A node's own paths, and its console for all others.
pub(super) struct NodePages {
    view: Arc<OnceLock<NodeView>>,
    reach: Reach,
    names: Arc<NameMonitor>,
    started: Mutex<Option<Arc<Console>>>,
}

/// The node as its console sees it.
struct Node {
    view: Arc<OnceLock<NodeView>>,
    reach: Reach,
    names: Arc<NameMonitor>,
    forwarder: Forwarder,
    controller: ControllerChannel,
    acceptor: Acceptor,
    scope: TaskScope,
}

impl NodePages {
    pub(super) fn new(view: Arc<OnceLock<NodeView>>, reach: Reach, names: Arc<NameMonitor>) -> NodePages {
        NodePages { view, reach, names, started: Mutex::default() }
    }

    /// The console; `None` if it is off, or the node is starting.
    fn console(&self) -> Option<Arc<Console>> {
        let node = self.view.get()?;
        let mut started = self.started.lock();
        if started.is_none() {
            *started = self.start(node).unwrap_or_else(|error| {
                tracing::warn!(
                    code = "console-unavailable",
                    error = format!("{error:#}"),
                    "failed to start the console"
                );
                None
            });
        }
        started.clone()
    }

    fn start(&self, node: &NodeView) -> anyhow::Result<Option<Arc<Console>>> {
        let (settings, listeners) = (&node.context.settings, &node.listeners);
        let clock = node.context.cluster_clock.clone();
        let Environment { entropy, workers, on_demand, open_files_max, .. } = node.context.environment.clone();
        let login = match settings.console_access() {
            ConsoleAccess::Off(_) => return Ok(None),
            ConsoleAccess::Open => None,
            ConsoleAccess::Login(listener) => Some(node.security.console_login(&listener)?),
        };
        let address = listeners.inter_broker_address.context("the node has no client listener")?;
        // The console stops with the client listeners.
        let scope = listeners.connections.child("console", on_demand.start("ottla-http")?);
        let forwarder =
            Forwarder::new(&node.server.inter_broker, node.server.settings(), listeners.acceptor.clone(), address);
        let shares = DescriptorShares::of(open_files_max);
        let options = Options {
            node_id: node.context.node_id.0,
            cluster_id: node.cluster_id.clone(),
            own_hosts: advertise::own_hosts(settings),
            proxy_hosts: settings.console.hosts.clone(),
            is_read_only: settings.console.read_only,
            path_prefix: settings.console_path_prefix(),
            redirect_url: settings.console.oidc_redirect_url.clone(),
            decimal_strings: match settings.console.decimal_strings.as_str() {
                "bytes" => DecimalStrings::Bytes,
                _ => DecimalStrings::Reject,
            },
            connections_max: shares.http,
            borrowed_connections_max: (shares.connections / 2).min(memory::scaled(BORROWED_CONNECTIONS_MAX)),
        };
        let cluster = Box::new(Node {
            view: self.view.clone(),
            reach: self.reach,
            names: self.names.clone(),
            forwarder,
            controller: node.server.controller.clone(),
            acceptor: listeners.acceptor.clone(),
            scope: scope.clone(),
        });
        Ok(Some(Console::new(options, Seams { cluster, login, clock, entropy, workers, scope })))
    }
}

impl Pages for NodePages {
    async fn respond(&self, method: &Method, path: &str, headers: &HeaderMap) -> Response {
        match pages::for_foreign_host(self.view.get(), self.reach, path, headers) {
            Some(rejection) => rejection,
            None => pages::respond(self.view.get(), &self.names, method, path).await,
        }
    }

    fn console_for(&self, path: &str) -> Option<Arc<Console>> {
        if pages::is_own(path) { None } else { self.console() }
    }
}

impl Cluster for Node {
    fn connect(&self, client: Forwarded) -> (Endpoint, Arc<dyn Transport>) {
        (self.forwarder.own_endpoint().clone(), self.forwarder.transport(client, self.scope.clone()))
    }

    fn client_name(&self) -> ClientName {
        self.acceptor.client_name()
    }

    fn lend_connection(&self) -> Option<LentConnection> {
        self.acceptor.lend()
    }

    fn note_logout(&self, logout: Logout) -> BoxFuture<'_, bool> {
        let add = move |image: &Image| Some(logout.add_to(image.console_logouts()));
        Box::pin(async move { self.controller.update_setting(CONSOLE_LOGOUTS, LOGOUT_TIMEOUT, add).await.is_ok() })
    }

    fn respond(&self, method: &Method, path: &str, headers: &HeaderMap) -> Option<BoxFuture<'static, Response>> {
        if let Some(rejection) = pages::for_foreign_host(self.view.get(), self.reach, path, headers) {
            return Some(Box::pin(std::future::ready(rejection)));
        }

        pages::is_own(path).then(|| -> BoxFuture<'static, Response> {
            let (view, names, method, path) = (self.view.clone(), self.names.clone(), method.clone(), path.to_owned());
            Box::pin(async move { pages::respond(view.get(), &names, &method, &path).await })
        })
    }
}
