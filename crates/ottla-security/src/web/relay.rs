//! [`Relay`]: sends the HTTP requests that a library has built and signed, and keeps their connections for the next ones.
//!
//! A connection has no task: the request that uses it drives it.

use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;
use std::{io, iter};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Body;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{HOST, HeaderValue, USER_AGENT};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use ottla_net::timer::{self, Instant};
use ottla_net::transport::{Stream, Transport};
use parking_lot::Mutex;

use super::proxy::{Proxies, Proxy};
use super::watched::Watched;
use super::{Failure, PROXY_MAX, Page, REQUEST_MAX};
use crate::tls;

/// The largest body of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = i32::MAX as usize;

/// The most memory that a response's `Content-Length` alone reserves.
const RESERVED_BYTES_MAX: u64 = 64 << 20;

/// The most connections that are kept.
const IDLE_CONNECTIONS_MAX: usize = 32;

/// The time for which a connection may be idle. S3 closes it after about 20 s, and a firewall may forget it without a word.
const IDLE_MAX: Duration = Duration::from_secs(15);

/// A client of HTTPS and HTTP that follows no redirect. Its requests have bodies of the type `B`.
pub struct Relay<B> {
    tls: Result<tls::Connector, tls::Error>,
    proxies: Proxies,
    /// The most recently used is the last.
    idle: Mutex<Vec<Connection<B>>>,
}

struct Connection<B> {
    server: Page,
    sender: SendRequest<B>,
    /// Moves the bytes; `None` once the connection has ended.
    driver: Option<Driver>,
    has_moved: Arc<AtomicBool>,
    used_at: Instant,
}

type Driver = Pin<Box<dyn Future<Output = hyper::Result<()>> + Send>>;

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
        mut request: Request<B>,
        on_progress: &(dyn Fn() + Sync),
    ) -> io::Result<Response<Bytes>> {
        let page = address(&mut request).map_err(io::Error::other)?;
        let mut connection = match self.reuse(&page).await {
            Some(connection) => connection,
            None => self.open(transport, page).await?,
        };

        let response =
            connection.exchange(request, on_progress).await.map_err(|error| io::Error::other(innermost(&*error)))?;
        // A response may come before the request has been sent completely.
        if connection.is_ready().await {
            self.keep(connection);
        }
        Ok(response)
    }

    async fn reuse(&self, page: &Page) -> Option<Connection<B>> {
        loop {
            let mut connection = self.take_idle(page)?;
            if connection.is_ready().await {
                return Some(connection);
            }
        }
    }

    fn take_idle(&self, page: &Page) -> Option<Connection<B>> {
        let mut idle = self.idle.lock();
        idle.retain(|connection| connection.used_at.elapsed() < IDLE_MAX);

        let position = idle.iter().rposition(|connection| connection.leads_to(page))?;
        Some(idle.remove(position))
    }

    fn keep(&self, connection: Connection<B>) {
        let mut idle = self.idle.lock();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push(Connection { used_at: timer::now(), ..connection });
        }
    }

    async fn open(&self, transport: &dyn Transport, server: Page) -> io::Result<Connection<B>> {
        let has_moved = Arc::new(AtomicBool::new(false));
        let stream = Watched::new(self.connect(transport, &server).await?, has_moved.clone());
        let (sender, driver) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        Ok(Connection { server, sender, driver: Some(Box::pin(driver)), has_moved, used_at: timer::now() })
    }

    /// Connects through the proxy, if there is one, and else or after its failure directly: it may be meant for other programs.
    async fn connect(&self, transport: &dyn Transport, page: &Page) -> io::Result<Box<dyn Stream>> {
        let mut action = format!("connect to {}", page.endpoint);
        if page.is_https {
            self.tls.as_ref().map_err(|error| io::Error::new(io::ErrorKind::PermissionDenied, error.to_string()))?;
        }

        // Without a tunnel, the proxy would read the request.
        let mut is_refused = false;
        if page.is_https
            && let Some(proxy) = self.proxies.find(&page.uri, &page.endpoint.host)
        {
            let error = match self.connect_within(PROXY_MAX, transport, page, Some(&proxy)).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            is_refused = error.kind() == io::ErrorKind::PermissionDenied;
            action = format!("{action} through the proxy {}: {error}; without it", proxy.endpoint);
        }

        self.connect_within(REQUEST_MAX, transport, page, None).await.map_err(|error| {
            let kind = if is_refused { io::ErrorKind::PermissionDenied } else { error.kind() };
            io::Error::new(kind, format!("{action}: {error}"))
        })
    }

    async fn connect_within(
        &self,
        time: Duration,
        transport: &dyn Transport,
        page: &Page,
        proxy: Option<&Proxy>,
    ) -> io::Result<Box<dyn Stream>> {
        match timer::timeout(time, page.connect(transport, proxy, &self.tls)).await {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => Err(error.downcast().map_or_else(io::Error::other, |error| *error)),
            Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, format!("no response within {time:?}"))),
        }
    }
}

impl<B: Body + 'static> Connection<B> {
    fn leads_to(&self, page: &Page) -> bool {
        self.server.endpoint == page.endpoint && self.server.is_https == page.is_https
    }

    /// True if it can take a request. Notices that the server has closed it.
    async fn is_ready(&mut self) -> bool {
        poll_fn(|context| {
            drive(&mut self.driver, context);
            Poll::Ready(self.driver.is_some() && self.sender.is_ready())
        })
        .await
    }

    async fn exchange(
        &mut self,
        request: Request<B>,
        on_progress: &(dyn Fn() + Sync),
    ) -> Result<Response<Bytes>, Failure> {
        let response = self.sender.send_request(request);
        let mut read = std::pin::pin!(async {
            let (head, mut frames) = response.await?.into_parts();
            let mut body = Vec::with_capacity(frames.size_hint().lower().min(RESERVED_BYTES_MAX) as usize);
            while let Some(frame) = frames.frame().await {
                body.extend_from_slice(&frame?.into_data().unwrap_or_default());
                if body.len() > RESPONSE_BYTES_MAX {
                    return Err("the response is too long".into());
                }
            }
            Ok(Response::from_parts(head, body.into()))
        });

        // The reader hears of the connection's errors, and may have more to read after its end.
        poll_fn(|context| {
            drive(&mut self.driver, context);
            if self.has_moved.swap(false, Ordering::Relaxed) {
                on_progress();
            }
            read.as_mut().poll(context)
        })
        .await
    }
}

fn drive(driver: &mut Option<Driver>, context: &mut std::task::Context<'_>) {
    driver.take_if(|driver| driver.as_mut().poll(context).is_ready());
}

/// Returns the page of `request`, and moves its server from the URL to the headers.
fn address<B>(request: &mut Request<B>) -> Result<Page, Failure> {
    let page = Page::parse(&request.uri().to_string()).ok_or("the address is not an HTTPS or HTTP URL")?;
    *request.uri_mut() = page.uri.path_and_query().map_or("/", |path| path.as_str()).parse()?;
    request.headers_mut().entry(HOST).or_insert(page.authority().parse()?);
    request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static("ottla"));
    Ok(page)
}

fn innermost(error: &(dyn Error + 'static)) -> String {
    iter::successors(Some(error), |error| (*error).source()).last().unwrap_or(error).to_string()
}
