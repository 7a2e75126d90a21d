//! [`Registry`]: the schema registry's REST interface, as Confluent's clients expect it.
//!
//! ```text
//!   connection/ ──► gate/ ──► routes.rs ──► Call ──► a broker, as the user ──► Reply ──► views.rs
//! ```
//!
//! - `routes.rs`: the call for each method and path. `target.rs` and `bodies.rs` read the parts of a request.
//! - `views.rs`: the JSON of a reply. `serialized.rs`: Protobuf schemas as descriptors. `error.rs`: failures.
//!
//! It keeps no schema and decides on no right: the brokers do both.

mod bodies;
mod error;
mod routes;
mod serialized;
mod target;
#[cfg(test)]
mod tests;
mod views;

use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::header::{self, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, StatusCode};
use ottla_admin::Admin;
use ottla_base::Principal;
use ottla_net::transport::Listener;
use ottla_protocol::registry::{Call, ErrorKind};

use self::error::{Error, Result};
use self::routes::Operation;
use self::target::Target;
use self::views::{Dialect, View};
use crate::Seams;
use crate::connection::{self, Peer, Site, Slots};
use crate::gate::{self, Budgets, Hosts};
use crate::sessions::{Connector, Sessions};

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// The header with which a client says that it ignores fields that it does not know.
const ACCEPTS_UNKNOWN: &str = "confluent-accept-unknown-properties";

/// The `client.id` of all calls, for quotas.
const CLIENT_ID: &str = "ottla-registry";

/// The time for a call. It spans a failover, and ends before the 10 s after which some clients stop waiting.
const TIMEOUT: Duration = Duration::from_secs(9);

/// The largest body. The longest schema fits with its escapes, and the call still fits into a request to a broker.
const BODY_BYTES_MAX: usize = 3 << 20;

/// The most sessions. Each host with serializers has one, with connections to this broker.
const SESSIONS_MAX: usize = 4096;

/// The REST listener of one node.
pub struct Registry {
    options: RegistryOptions,
    seams: Seams,
    sessions: Sessions<Admin>,
    budgets: Budgets,
    slots: Slots,
}

/// The settings of a [`Registry`].
#[derive(Clone, Debug)]
pub struct RegistryOptions {
    /// The cluster id.
    pub cluster_id: String,
    /// The host names of this node's listeners.
    pub own_hosts: Vec<String>,
    /// `registry.hosts`.
    pub listed_hosts: Vec<String>,
    /// The most connections at a time.
    pub connections_max: usize,
}

impl Registry {
    /// Serves `listeners` until the scope of `seams` stops.
    pub fn serve(options: RegistryOptions, seams: Seams, listeners: Vec<Box<dyn Listener>>) {
        let registry = Arc::new(Registry {
            sessions: Sessions::new(SESSIONS_MAX.min(options.connections_max)),
            budgets: Budgets::new(),
            slots: Slots::new(options.connections_max),
            options,
            seams,
        });
        for listener in listeners {
            registry.seams.spawn(registry.clone().accept_all(listener));
        }
    }

    async fn accept_all(self: Arc<Self>, mut listener: Box<dyn Listener>) {
        loop {
            let stream = connection::accept(&mut *listener).await;
            self.seams.scope.spawn(connection::serve(self.clone(), stream, Vec::new()));
            // A burst of connections must not take more descriptors than it gets slots.
            tokio::task::yield_now().await;
        }
    }

    /// The body of the response to a request.
    async fn handle(&self, peer: &Peer, head: &Parts, body: Body) -> Result<Vec<u8>> {
        let principal = self.admit(peer, head).await?;
        let target = Target::parse(&head.uri)?;
        let (body, _memory) = self.budgets.read(BODY_BYTES_MAX, body).await?;
        match routes::route(&head.method, &target, &body)? {
            Operation::Fixed(fixed) => Ok(views::fixed(fixed, &self.options.cluster_id)),
            Operation::Call(call, view) => {
                let open = |connector: &Connector| connector.admin(CLIENT_ID, TIMEOUT);
                let admin = self.sessions.get(&self.seams, &principal, peer.info.peer_address, open);
                self.execute(&admin, *call, &view, &target, &head.headers).await
            }
        }
    }

    /// Returns the user of a request that may pass.
    async fn admit(&self, peer: &Peer, head: &Parts) -> Result<Principal> {
        let hosts = Hosts {
            own: &self.options.own_hosts,
            listed: &self.options.listed_hosts,
            takes_any: self.seams.login.is_some(),
            service: "the registry",
            setting: "registry.hosts",
        };
        let host = hosts.check(peer.has_tls, &head.method, &head.headers)?;
        if self.seams.tls().is_some() && !peer.has_tls {
            return Err(Error::of(ErrorKind::Forbidden, format!("the registry needs TLS: use https://{host}")));
        }
        Ok(gate::authenticate(&self.seams, peer, &head.headers, None).await?.principal)
    }

    async fn execute(
        &self,
        admin: &Admin,
        call: Call,
        view: &View,
        target: &Target<'_>,
        headers: &HeaderMap,
    ) -> Result<Vec<u8>> {
        let is_large = matches!(call, Call::ListSchemas { .. });
        let _turn = if is_large { Some(self.budgets.view_turn().await?) } else { None };
        let mut reply = view.narrow(admin.registry(call).await?)?;
        if view.has_text() {
            serialized::apply(target.text("format"), &mut reply, admin, &*self.seams.workers).await?;
        }
        let max_id = match view {
            View::Schema if target.flag("fetchMaxId") => Some(admin.registry_as(Call::MaxId).await?),
            _ => None,
        };
        view.render(reply, Dialect { is_extended: accepts_unknown(headers), max_id })
    }

    fn failure(&self, Error(error): Error, head: &Parts) -> Response {
        match error.status {
            StatusCode::UNAUTHORIZED => gate::challenge(&self.seams, error),
            StatusCode::METHOD_NOT_ALLOWED => {
                let allowed = Target::parse(&head.uri).map(|target| routes::methods(&target)).unwrap_or_default();
                ([(header::ALLOW, allowed)], error).into_response()
            }
            _ => error.into_response(),
        }
    }
}

impl Site for Registry {
    fn seams(&self) -> &Seams {
        &self.seams
    }

    fn slots(&self) -> &Slots {
        &self.slots
    }

    async fn respond(self: Arc<Self>, peer: Arc<Peer>, request: Request) -> Response {
        let (head, body) = request.into_parts();
        let mut response = match self.handle(&peer, &head, body).await {
            Ok(body) => Response::new(body.into()),
            Err(error) => self.failure(error, &head),
        };
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type(&head.headers)));
        // A schema is text from users, which a browser must not take for a page.
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        response
    }
}

/// True if the client ignores fields that it does not know. Confluent's Python client says so only in requests with a
/// body, although its serializers also take the GUID from a GET.
fn accepts_unknown(headers: &HeaderMap) -> bool {
    headers.get(ACCEPTS_UNKNOWN).is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"true"))
        || headers.get(header::USER_AGENT).is_some_and(|it| it.as_bytes().starts_with(b"python-httpx"))
}

/// The registry's own media type, unless the client asks for plain JSON only.
fn media_type(headers: &HeaderMap) -> &'static str {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
    if accept.contains("application/json") && !accept.contains(MEDIA_TYPE) { "application/json" } else { MEDIA_TYPE }
}
