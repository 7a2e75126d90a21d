//! [`Connection`]: HTTP/1.1 to one server, over the node's transport and TLS. Every outgoing request goes through one.
//!
//! A connection has no task: the request that uses it drives it. So a request that is dropped sends no further byte.

use std::error::Error;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{io, iter};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{HOST, HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use ottla_net::transport::Transport;

use super::Page;
use super::proxy::Proxy;
use super::watched::Watched;
use crate::tls;

/// The most bytes of a request that wait in the kernel. It would take megabytes at once, and so hide the progress on a slow link.
const UNSENT_BYTES_MAX: u32 = 256 << 10;

/// The most memory that a response's `Content-Length` alone reserves.
const RESERVED_BYTES_MAX: usize = 64 << 20;

/// Is called whenever bytes have moved.
pub(super) type OnProgress<'a> = &'a (dyn Fn() + Sync);

/// Its requests have bodies of the type `B`. Nothing here has a deadline.
pub(super) struct Connection<B> {
    /// The proxy that reads the requests, which it does without a tunnel.
    forwarder: Option<Proxy>,
    sender: SendRequest<B>,
    /// Moves the bytes; `None` once the connection has ended.
    driver: Option<Driver>,
    has_moved: Arc<AtomicBool>,
}

type Driver = Pin<Box<dyn Future<Output = hyper::Result<()>> + Send>>;

impl<B: Body<Data = Bytes, Error: Error + Send + Sync> + Send + 'static> Connection<B> {
    /// Errors: `PermissionDenied` if TLS cannot be used, or one side does not accept the other.
    pub(super) async fn open(
        transport: &dyn Transport,
        server: &Page,
        proxy: Option<&Proxy>,
        tls: &Result<tls::Connector, tls::Error>,
    ) -> io::Result<Connection<B>> {
        let unusable = |error: &tls::Error| io::Error::new(io::ErrorKind::PermissionDenied, error.to_string());
        let tls = if server.is_https { Some(tls.as_ref().map_err(unusable)?) } else { None };

        let mut stream = transport.connect(proxy.map_or(&server.endpoint, |proxy| &proxy.endpoint)).await?;
        // Where the system does not have this limit, the kernel holds more.
        let _ = stream.limit_unsent(UNSENT_BYTES_MAX);
        if let Some(tls) = tls {
            if let Some(proxy) = proxy {
                proxy.open_tunnel(&mut *stream, &server.endpoint).await?;
            }
            stream = tls.connect(stream, &server.endpoint.host).await?;
        }

        let has_moved = Arc::new(AtomicBool::new(false));
        let (sender, driver) = handshake(TokioIo::new(Watched::new(stream, has_moved.clone()))).await.map_err(cause)?;
        let forwarder = proxy.filter(|_| !server.is_https).cloned();
        Ok(Connection { forwarder, sender, driver: Some(Box::pin(driver)), has_moved })
    }

    /// Sends `request`, which has a whole URL, and waits for the head of the response.
    pub(super) async fn send(
        &mut self,
        mut request: Request<B>,
        on_progress: OnProgress<'_>,
    ) -> io::Result<Response<Incoming>> {
        self.address(&mut request).map_err(io::Error::other)?;
        let response = self.sender.send_request(request);
        self.while_driving(response, on_progress).await.map_err(cause)
    }

    /// Reads the `body` of the last response.
    pub(super) async fn read(
        &mut self,
        mut body: Incoming,
        bytes_max: usize,
        on_progress: OnProgress<'_>,
    ) -> io::Result<Vec<u8>> {
        let announced = body.size_hint().lower() as usize;
        let mut bytes = Vec::with_capacity(announced.min(bytes_max).min(RESERVED_BYTES_MAX));
        while let Some(frame) = self.while_driving(body.frame(), on_progress).await {
            bytes.extend_from_slice(&frame.map_err(cause)?.into_data().unwrap_or_default());
            if bytes.len() > bytes_max {
                return Err(io::Error::other("the response is too long"));
            }
        }
        Ok(bytes)
    }

    /// True if it can take a request. Notices that the server has closed it.
    pub(super) async fn is_ready(&mut self) -> bool {
        self.while_driving(async {}, &|| ()).await;
        self.driver.is_some() && self.sender.is_ready()
    }

    /// Moves the server from the URL to the headers. Only a proxy needs the whole URL.
    fn address(&self, request: &mut Request<B>) -> hyper::http::Result<()> {
        let host = request.uri().authority().map_or("", |authority| authority.as_str()).parse()?;
        request.headers_mut().entry(HOST).or_insert(host);
        request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static("ottla"));

        if let Some(proxy) = &self.forwarder {
            request.headers_mut().extend(proxy.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        } else {
            *request.uri_mut() = request.uri().path_and_query().map_or("/", |path| path.as_str()).parse()?;
        }
        Ok(())
    }

    /// `work` hears of the connection's errors, and may have more to read after its end.
    async fn while_driving<T>(&mut self, work: impl Future<Output = T>, on_progress: OnProgress<'_>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            self.driver.take_if(|driver| driver.as_mut().poll(context).is_ready());
            if self.has_moved.swap(false, Ordering::Relaxed) {
                on_progress();
            }
            work.as_mut().poll(context)
        })
        .await
    }
}

/// The innermost cause of `error`. hyper's own words name only the step that has failed.
fn cause(error: hyper::Error) -> io::Error {
    let error: &(dyn Error + 'static) = &error;
    io::Error::other(iter::successors(Some(error), |error| (*error).source()).last().unwrap_or(error).to_string())
}
