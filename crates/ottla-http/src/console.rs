//! [`Console`]: the state that all HTTP connections of a node share.

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use futures_util::future::BoxFuture;
use hyper::{HeaderMap, Method};
use ottla_admin::records::ReadLimits;
use ottla_base::{Clock, Entropy, Timestamp, Workers};
use ottla_net::transport::{Endpoint, Stream, Transport};
use ottla_net::{ClientName, Forwarded, Handshake, LentConnection, TaskScope};
use ottla_schema::DecimalStrings;
use ottla_security::sasl::{HttpLogin, Logout};

use crate::actions::Rebalancer;
use crate::connection::{Peer, Site, Slots};
use crate::gate::Budgets;
use crate::sessions::{CONSOLE_SESSIONS_MAX, Session, Sessions};
use crate::waits::Waits;
use crate::{connection, gate, routes};

/// The most bytes that are read of a batch, and searched of a record.
const BATCH_BYTES_MAX: usize = 8 << 20;

/// The console and the HTTP API of one node.
pub struct Console {
    pub(crate) options: Options,
    pub(crate) seams: Seams,
    pub(crate) router: Router,
    pub(crate) sessions: Sessions<Session>,
    pub(crate) waits: Waits,
    pub(crate) budgets: Budgets,
    pub(crate) read_limits: ReadLimits,
    pub(crate) rebalancer: Rebalancer,
    slots: Slots,
}

/// The settings of a [`Console`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The id of this node.
    pub node_id: i32,
    /// The cluster id.
    pub cluster_id: String,
    /// The host names of this node's listeners.
    pub own_hosts: Vec<String>,
    /// `console.hosts`.
    pub proxy_hosts: Vec<String>,
    /// `console.read.only`.
    pub is_read_only: bool,
    /// `console.path.prefix`: empty, or with a slash at the start and none at the end.
    pub path_prefix: String,
    /// `console.oidc.redirect.url`.
    pub redirect_url: Option<String>,
    /// `console.rest.proxy.decimal.strings`.
    pub decimal_strings: DecimalStrings,
    /// The connections that the console can always have.
    pub connections_max: usize,
    /// The most further ones, for which it uses [`Cluster::lend_connection`].
    pub borrowed_connections_max: usize,
}

/// The parts of the node that a [`Console`] or a [`Registry`](crate::Registry) uses.
pub struct Seams {
    /// The node and its cluster.
    pub cluster: Box<dyn Cluster>,
    /// `None` if anybody is served.
    pub login: Option<Login>,
    /// The time of day.
    pub clock: Arc<dyn Clock>,
    /// The source of salts and passwords.
    pub entropy: Arc<dyn Entropy>,
    /// The threads that decode records.
    pub workers: Arc<dyn Workers>,
    /// The scope of all tasks. Its runtime should serve nothing else, because rendering a long list takes milliseconds.
    pub scope: TaskScope,
}

/// The TLS and the users of a login.
pub struct Login {
    /// The handshake, which authenticates a client with a certificate. `None` if credentials travel in the clear.
    pub tls: Option<Arc<dyn Handshake>>,
    /// The passwords and tokens.
    pub users: HttpLogin,
}

/// The node that serves HTTP.
pub trait Cluster: Send + Sync {
    /// The endpoint of this node's broker, and a transport to all brokers that acts for `client`.
    fn connect(&self, client: Forwarded) -> (Endpoint, Arc<dyn Transport>);

    /// The name under which a new client's failures are logged.
    fn client_name(&self) -> ClientName;

    /// The place of a connection that Kafka's clients do not use.
    fn lend_connection(&self) -> Option<LentConnection> {
        None
    }

    /// Has all nodes reject the sessions that `logout` ends. Returns false if the cluster has not confirmed that.
    fn note_logout(&self, _logout: Logout) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }

    /// The response if `path` is one of the node's own, such as `/healthz`.
    fn respond(&self, _method: &Method, _path: &str, _headers: &HeaderMap) -> Option<BoxFuture<'static, Response>> {
        None
    }
}

impl Console {
    /// A console without connections.
    pub fn new(options: Options, seams: Seams) -> Arc<Console> {
        Arc::new(Console {
            router: routes::router(&options.path_prefix),
            sessions: Sessions::new(CONSOLE_SESSIONS_MAX),
            waits: Waits::new(options.connections_max + options.borrowed_connections_max),
            budgets: Budgets::new(),
            read_limits: ReadLimits::new(seams.workers.clone(), BATCH_BYTES_MAX),
            rebalancer: Rebalancer::default(),
            slots: Slots::new(options.connections_max).borrowing(options.borrowed_connections_max),
            options,
            seams,
        })
    }

    /// Serves `stream`, from which the bytes `received` have been read already.
    pub fn serve(self: &Arc<Self>, stream: Box<dyn Stream>, received: Vec<u8>) {
        self.seams.scope.spawn(connection::serve(self.clone(), stream, received));
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.seams.clock.wall()
    }

    /// Runs `task` until it ends or the node stops.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.seams.spawn(task);
    }
}

impl Site for Console {
    fn seams(&self) -> &Seams {
        &self.seams
    }

    fn slots(&self) -> &Slots {
        &self.slots
    }

    async fn respond(self: Arc<Self>, peer: Arc<Peer>, request: Request) -> Response {
        match self.seams.cluster.respond(request.method(), request.uri().path(), request.headers()) {
            Some(of_node) => of_node.await,
            None => gate::pass(self, peer, request).await,
        }
    }
}

impl Seams {
    /// The handshake that clients have to begin with, if any.
    pub(crate) fn tls(&self) -> Option<&Arc<dyn Handshake>> {
        self.login.as_ref()?.tls.as_ref()
    }

    /// Runs `task` until it ends or the node stops.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stopping = self.scope.stopping();
        self.scope.spawn(async move {
            tokio::select! {
                biased;
                () = task => (),
                () = stopping => (),
            }
        });
    }
}
