//! [`Relay`]: sends the HTTP requests that a library has built and signed, and keeps their connections for the next ones.

use std::error::Error;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Body;
use hyper::{Request, Response};
use ottla_net::timer::{self, Instant};
use ottla_net::transport::Transport;
use parking_lot::Mutex;

use super::connection::Connection;
use super::proxy::Proxies;
use super::{Page, within_request_max};
use crate::tls;

/// The largest body of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// The most connections that are kept.
const IDLE_CONNECTIONS_MAX: usize = 32;

/// The time for which a connection may be idle. S3 closes it after about 20 s, and a firewall may forget it without a word.
const IDLE_MAX: Duration = Duration::from_secs(15);

/// Follows no redirect. Its requests have bodies of the type `B`.
pub struct Relay<B> {
    tls: Result<tls::Connector, tls::Error>,
    proxies: Proxies,
    /// The most recently used is the last.
    idle: Mutex<Vec<Idle<B>>>,
}

struct Idle<B> {
    server: Page,
    connection: Connection<B>,
    since: Instant,
}

impl<B: Body<Data = Bytes, Error: Error + Send + Sync> + Send + 'static> Relay<B> {
    /// An error in `tls` counts when HTTPS is needed.
    pub fn new(tls: Result<tls::Connector, tls::Error>) -> Relay<B> {
        Relay { tls, proxies: Proxies::of_process(), idle: Mutex::default() }
    }

    /// Sends `request`, and reads the whole response. Only connecting has a deadline: the caller sets one for the rest, and
    /// `on_progress` tells it whenever bytes have moved.
    ///
    /// Errors: `PermissionDenied` if TLS cannot be used, or one side does not accept the other.
    pub async fn send(
        &self,
        transport: &dyn Transport,
        request: Request<B>,
        on_progress: &(dyn Fn() + Sync),
    ) -> io::Result<Response<Bytes>> {
        let server = Page::parse(&request.uri().to_string());
        let server = server.ok_or_else(|| io::Error::other("the address is not an HTTPS or HTTP URL"))?;
        let mut connection = self.connection_to(transport, &server).await?;

        let (head, body) = connection.send(request, on_progress).await?.into_parts();
        let body = connection.read(body, RESPONSE_BYTES_MAX, on_progress).await?;

        // A response may come before the request has been sent completely.
        if connection.is_ready().await {
            self.keep(Idle { server, connection, since: timer::now() });
        }
        Ok(Response::from_parts(head, body.into()))
    }

    async fn connection_to(&self, transport: &dyn Transport, server: &Page) -> io::Result<Connection<B>> {
        while let Some(mut connection) = self.take_idle(server) {
            if connection.is_ready().await {
                return Ok(connection);
            }
        }

        // Without a tunnel, the proxy would read the request.
        let proxy = self.proxies.find(&server.uri, &server.endpoint.host).filter(|_| server.is_https);
        let opening = Connection::open(transport, server, proxy.as_ref(), &self.tls);
        let opened = within_request_max(timer::now(), proxy.as_ref(), opening).await;
        opened.map_err(|error| io::Error::new(error.kind(), format!("connect to {}: {error}", server.endpoint)))
    }

    fn take_idle(&self, server: &Page) -> Option<Connection<B>> {
        let mut idle = self.idle.lock();
        idle.retain(|it| it.since.elapsed() < IDLE_MAX);

        let fits = |it: &Idle<B>| it.server.endpoint == server.endpoint && it.server.is_https == server.is_https;
        let position = idle.iter().rposition(fits)?;
        Some(idle.remove(position).connection)
    }

    fn keep(&self, connection: Idle<B>) {
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push(connection);
        }
    }
}
