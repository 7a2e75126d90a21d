//! The first bytes of a connection decide who serves it: this server, with one request for each connection and little
//! time for it, or a node's console, which has its own thread and its own limits.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::response::Response;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Error, HeaderMap, Method, Request};
use hyper_util::rt::{TokioIo, TokioTimer};
use ottla_net::transport::{Listener, Stream};
use ottla_net::{TaskScope, timer};
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

use crate::Console;
use crate::connection::{ARRIVAL_TIME_MAX, accept};

/// The most connections of one listener that have not begun a request. A further one displaces the oldest.
pub const ARRIVALS_MAX: usize = 256;

/// Largest number of requests for [`Pages`] at a time, over all listeners; further ones are closed at once.
const REQUESTS_MAX: usize = 16;

/// Time that such a request may take from its first byte to its last.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

/// The timeout for its head. A few idle connections must not take the slots that health checks need.
const HEAD_TIME_MAX: Duration = Duration::from_secs(1);

/// Largest size of its head; a body is not read.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// The number of bytes that tell a request for [`Pages`] from any other.
const ARRIVAL_BYTES: usize = 32;

/// The first read takes a whole ordinary head. After a part of one, hyper would double its buffer for the life of the connection.
const FIRST_READ_BYTES: usize = 2048;

/// The content of a server.
pub trait Pages: Send + Sync + 'static {
    /// The response to a request for `path`.
    fn respond(&self, method: &Method, path: &str, headers: &HeaderMap) -> impl Future<Output = Response> + Send;

    /// The console that takes over a connection, given the start of the path in its first request.
    fn console_for(&self, _path: &str) -> Option<Arc<Console>> {
        None
    }
}

/// The state that all listeners share.
struct Shared<P> {
    pages: Arc<P>,
    slots: Arc<Semaphore>,
    scope: TaskScope,
}

/// Serves `pages` on `listeners`, in tasks of `scope`.
pub fn serve(listeners: Vec<Box<dyn Listener>>, pages: Arc<impl Pages>, scope: &TaskScope) {
    let shared = Arc::new(Shared { pages, slots: Arc::new(Semaphore::new(REQUESTS_MAX)), scope: scope.clone() });
    for listener in listeners {
        scope.spawn(accept_all(listener, shared.clone()));
    }
}

async fn accept_all(mut listener: Box<dyn Listener>, shared: Arc<Shared<impl Pages>>) {
    let mut arrivals = VecDeque::<JoinHandle<()>>::new();
    loop {
        let stream = accept(&mut *listener).await;
        arrivals.retain(|arrival| !arrival.is_finished());
        if let Some(oldest) = (arrivals.len() >= ARRIVALS_MAX).then(|| arrivals.pop_front()).flatten() {
            oldest.abort();
        }
        arrivals.push_back(shared.scope.spawn(route(stream, shared.clone())));
        // Those that have sent their request leave the queue before a burst can displace them.
        tokio::task::yield_now().await;
    }
}

async fn route(mut stream: Box<dyn Stream>, shared: Arc<Shared<impl Pages>>) {
    let Ok(Ok(received)) = timer::timeout(ARRIVAL_TIME_MAX, read_start(&mut *stream)).await else { return };
    let path = received.split(|byte| b" ?\r\n".contains(byte)).nth(1).and_then(|path| str::from_utf8(path).ok());
    if let Some(console) = shared.pages.console_for(path.unwrap_or_default()) {
        return console.serve(stream, received);
    }
    let Ok(slot) = shared.slots.clone().try_acquire_owned() else { return };
    let pages = shared.pages.clone();
    shared.scope.spawn(async move {
        let peer_address = stream.peer_address();
        match timer::timeout(REQUEST_TIME_MAX, serve_one(stream, received, &*pages)).await {
            Ok(Ok(())) => (),
            Ok(Err(error)) => tracing::debug!(%peer_address, %error, "failed to serve an HTTP request"),
            Err(_) => tracing::debug!(%peer_address, "HTTP request timed out"),
        }
        drop(slot);
    });
}

/// Reads [`ARRIVAL_BYTES`], or up to the end of the first line.
async fn read_start(stream: &mut dyn Stream) -> io::Result<Vec<u8>> {
    let mut received = Vec::with_capacity(FIRST_READ_BYTES);
    while received.len() < ARRIVAL_BYTES && !received.contains(&b'\n') {
        if stream.read_buf(&mut received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(received)
}

async fn serve_one(stream: Box<dyn Stream>, received: Vec<u8>, pages: &impl Pages) -> Result<(), Error> {
    let respond = |request: Request<Incoming>| async move {
        Ok::<_, Infallible>(pages.respond(request.method(), request.uri().path(), request.headers()).await)
    };
    let (reader, writer) = tokio::io::split(stream);
    let stream = tokio::io::join(io::Cursor::new(received).chain(reader), writer);
    let mut connection = http1::Builder::new();
    connection.keep_alive(false).half_close(true).max_buf_size(HEAD_BYTES_MAX);
    connection.timer(TokioTimer::new()).header_read_timeout(HEAD_TIME_MAX);
    connection.serve_connection(TokioIo::new(stream), service_fn(respond)).await
}
