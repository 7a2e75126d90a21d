//! The gate that every request passes, whatever its route: `origin.rs` checks where it comes from, `login.rs` who sends it, and `body.rs`
//! reads its body within limits.

mod body;
mod login;
mod origin;

use std::sync::Arc;
use std::time::Duration;

use axum::RequestPartsExt;
use axum::body::Body;
use axum::extract::{RawPathParams, Request};
use axum::response::{IntoResponse, Redirect, Response};
use bytes::Bytes;
use hyper::header::{self, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use ottla_base::memory;
use ottla_net::timer;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tower_service::Service;

pub(crate) use self::login::{User, attempt, attempt_cookie, authenticate, challenge, cookie, session_ticket};
pub(crate) use self::origin::Hosts;
pub use self::origin::is_own_host;
use crate::call::Call;
use crate::connection::Peer;
use crate::error::{Error, Result};
use crate::routes::{Access, Load, Route};
use crate::{Console, pages};

/// The most pages and lists that are built at a time. One of 10,000 topics takes megabytes.
const VIEWS_MAX: usize = 8;

/// The longest wait for a turn or for memory.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(10);

/// The headers of every response. The policy allows the console's own script and style sheet, and nothing inline.
const PROTECTION: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; \
         frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
    (header::CACHE_CONTROL, "no-store"),
];

/// The resources that all requests share.
pub(crate) struct Budgets {
    views: Arc<Semaphore>,
    body_bytes: Arc<Semaphore>,
}

/// The part of a request's context that the router carries to [`enter`].
#[derive(Clone)]
struct Context(Arc<Console>, Arc<Peer>);

impl Budgets {
    pub(crate) fn new() -> Budgets {
        Budgets {
            views: Semaphore::new(VIEWS_MAX).into(),
            body_bytes: Semaphore::new(memory::scaled(body::ALL_BYTES_MAX).max(body::ALL_BYTES_MIN)).into(),
        }
    }

    /// Returns a body of at most `bytes_max`, and its share of the memory for all bodies.
    pub(crate) async fn read(&self, bytes_max: usize, body: Body) -> Result<(Bytes, Option<OwnedSemaphorePermit>)> {
        body::read(&self.body_bytes, bytes_max, body).await
    }

    /// Waits for the turn to build a result that grows with the cluster.
    pub(crate) async fn view_turn(&self) -> Result<OwnedSemaphorePermit> {
        acquire(&self.views, 1).await
    }
}

/// Responds to any request.
pub(crate) async fn pass(console: Arc<Console>, peer: Arc<Peer>, mut request: Request) -> Response {
    let hosts = Hosts {
        own: &console.options.own_hosts,
        listed: &console.options.proxy_hosts,
        takes_any: false,
        service: "the console",
        setting: "console.hosts",
    };
    let checked = hosts.check(peer.has_tls, request.method(), request.headers());
    let mut response = match checked {
        Err(error) => error.into_response(),
        Ok(host) if console.seams.tls().is_some() && !peer.has_tls => require_tls(host, &request),
        Ok(_) => {
            let mut router = console.router.clone();
            request.extensions_mut().insert(Context(console, peer));
            router.call(request).await.into_response()
        }
    };
    for (name, value) in PROTECTION {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Responds to a request for `route`.
pub(crate) async fn enter(route: Arc<Route>, request: Request) -> Response {
    let (mut head, body) = request.into_parts();
    let Context(console, peer) = head.extensions.remove().expect("`pass` has inserted it");
    let uri = head.uri.clone();
    let mut principal = None;
    let response = async {
        let user = match route.access {
            Access::Public => None,
            Access::Read | Access::Change => {
                let cookie_name = console.seams.login.as_ref().map(|_| login::cookie_name(&console));
                Some(authenticate(&console.seams, &peer, &head.headers, cookie_name.as_deref()).await?)
            }
        };
        principal = user.as_ref().filter(|_| route.is_page()).cloned();
        if route.access == Access::Change && console.options.is_read_only {
            return Err(Error::forbidden("the console is read-only (console.read.only)"));
        }
        let params = params(&mut head).await?;
        let (body, memory) = console.budgets.read(route.body_bytes_max, body).await?;
        let _turn = if route.load == Load::View { Some(console.budgets.view_turn().await?) } else { None };
        let user = user.map(|user| (console.session(&user.principal, peer.info.peer_address), user));
        let user = user.map(|(session, user)| (user, session));
        route
            .handle(Call {
                console: console.clone(),
                peer,
                user,
                head,
                params,
                needs: route.needs,
                body,
                body_memory: memory.map(Arc::new),
            })
            .await
    };
    match response.await.map_err(|error| error.naming_acls(route.needs)) {
        Ok(response) => response,
        Err(error) if route.is_page() => pages::failure(&console, principal.as_ref(), &uri, &error),
        Err(error) if error.status == StatusCode::UNAUTHORIZED => challenge(&console.seams, error),
        Err(error) => error.into_response(),
    }
}

/// Responds to a path that no route has.
pub(crate) async fn not_found(request: Request) -> Response {
    let Context(console, _) = request.extensions().get().expect("`pass` has inserted it");
    let (prefix, path) = (&console.options.path_prefix, request.uri().path());
    if !prefix.is_empty() && (path == "/" || path == prefix) {
        return Redirect::temporary(&format!("{prefix}/")).into_response();
    }
    let error = Error::new(
        StatusCode::NOT_FOUND,
        format_args!("there is no such path; {prefix}/api/v1/openapi.json lists those of the API"),
    );
    let accept = request.headers().get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    match accept.is_some_and(|accept| accept.contains("text/html")) {
        true => pages::failure(
            console,
            None,
            request.uri(),
            &Error { message: "there is no such page".to_owned(), ..error },
        ),
        false => error.into_response(),
    }
}

/// Sends a browser to HTTPS. A program gets an error instead, because it would go on sending its password in the clear.
fn require_tls(host: &str, request: &Request) -> Response {
    let target = format!("https://{host}{}", request.uri().path_and_query().map_or("/", |target| target.as_str()));
    match request.method() == Method::GET && !request.headers().contains_key(header::AUTHORIZATION) {
        true => Redirect::temporary(&target).into_response(),
        false => Error::forbidden(format_args!("the console needs TLS: use https://{host}")).into_response(),
    }
}

async fn params(head: &mut Parts) -> Result<Vec<(String, String)>> {
    let params: RawPathParams = head.extract().await.map_err(|_| Error::invalid("the path is not UTF-8"))?;
    // Kafka's protocol has no longer strings.
    match params.iter().find(|(_, value)| value.len() > i16::MAX as usize) {
        Some((name, _)) => Err(Error::invalid(format_args!("{name} is too long"))),
        None => Ok(params.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()),
    }
}

async fn acquire(budget: &Arc<Semaphore>, count: usize) -> Result<OwnedSemaphorePermit> {
    let permit = timer::timeout(QUEUE_TIME_MAX, budget.clone().acquire_many_owned(count as u32)).await;
    permit
        .ok()
        .and_then(Result::ok)
        .ok_or_else(|| Error::new(StatusCode::SERVICE_UNAVAILABLE, "the node is busy with other HTTP requests"))
}
