//! HTTP on the admin listener. The first bytes of a connection decide who serves it: the node itself, with one request for each connection
//! and little time for it, or the console, which has its own thread and its own limits.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Error, Request};
use hyper_util::rt::{TokioIo, TokioTimer};
use ottla_net::transport::{Listener, Stream, accept};
use ottla_net::{TaskScope, timer};
use tokio::io::AsyncReadExt;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

use super::console::LazyConsole;
use super::{NodeView, pages};

/// Largest number of connections of one listener that have not sent the start of a request. A further one displaces the oldest.
pub(super) const ARRIVALS_MAX: usize = 256;

/// Largest number of requests for the node's own paths at a time, over all listeners; further ones are closed at once.
const REQUESTS_MAX: usize = 16;

/// Time that such a request may take from its first byte to its last.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

/// The timeout for its head. A few idle connections must not take the slots that health checks need.
const HEAD_TIME_MAX: Duration = Duration::from_secs(1);

/// Largest size of its head; a body is not read.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// Time that a connection has for the start of its first request. Browsers and connection pools connect ahead of time.
const ARRIVAL_TIME_MAX: Duration = Duration::from_secs(5);

/// The number of bytes that tell a request for one of the node's own paths from any other.
const ARRIVAL_BYTES: usize = 32;

/// Time for which no connection is accepted after the system had no descriptors left.
const PAUSE: Duration = Duration::from_millis(100);

/// The state that all admin listeners share.
struct Shared {
    view: Arc<OnceLock<NodeView>>,
    console: LazyConsole,
    slots: Arc<Semaphore>,
    scope: TaskScope,
}

/// Serves `listeners`, in tasks of `scope`.
pub(super) fn serve(listeners: Vec<Box<dyn Listener>>, view: &Arc<OnceLock<NodeView>>, scope: &TaskScope) {
    let (console, slots) = (LazyConsole::new(view.clone()), Arc::new(Semaphore::new(REQUESTS_MAX)));
    let shared = Arc::new(Shared { view: view.clone(), console, slots, scope: scope.clone() });
    for listener in listeners {
        scope.spawn(accept_all(listener, shared.clone()));
    }
}

async fn accept_all(mut listener: Box<dyn Listener>, shared: Arc<Shared>) {
    let mut arrivals = VecDeque::<JoinHandle<()>>::new();
    loop {
        let stream = match accept(&mut *listener).await {
            Ok(stream) => stream,
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
            Err(error) => {
                tracing::debug!(%error, "failed to accept a connection; pausing the admin listener");
                timer::sleep(PAUSE).await;
                continue;
            }
        };
        arrivals.retain(|arrival| !arrival.is_finished());
        if let Some(oldest) = (arrivals.len() >= ARRIVALS_MAX).then(|| arrivals.pop_front()).flatten() {
            oldest.abort();
        }
        arrivals.push_back(shared.scope.spawn(route(stream, shared.clone())));
        // Those that have sent their request leave the queue before a burst can displace them.
        tokio::task::yield_now().await;
    }
}

async fn route(mut stream: Box<dyn Stream>, shared: Arc<Shared>) {
    let Ok(Ok(received)) = timer::timeout(ARRIVAL_TIME_MAX, read_start(&mut *stream)).await else { return };
    let path = received.split(|byte| b" ?\r\n".contains(byte)).nth(1).and_then(|path| str::from_utf8(path).ok());
    if let Some(console) = (!path.is_some_and(pages::is_own)).then(|| shared.console.get()).flatten() {
        return console.serve(stream, received);
    }
    let Ok(slot) = shared.slots.clone().try_acquire_owned() else { return };
    let view = shared.view.clone();
    shared.scope.spawn(async move {
        let peer_address = stream.peer_address();
        match timer::timeout(REQUEST_TIME_MAX, serve_one(stream, received, &view)).await {
            Ok(Ok(())) => (),
            Ok(Err(error)) => tracing::debug!(%peer_address, %error, "failed to serve a request on the admin listener"),
            Err(_) => tracing::debug!(%peer_address, "request on the admin listener timed out"),
        }
        drop(slot);
    });
}

/// Reads [`ARRIVAL_BYTES`], or up to the end of the first line.
async fn read_start(stream: &mut dyn Stream) -> io::Result<Vec<u8>> {
    let mut received = Vec::with_capacity(ARRIVAL_BYTES);
    while received.len() < ARRIVAL_BYTES && !received.contains(&b'\n') {
        if stream.read_buf(&mut received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(received)
}

async fn serve_one(stream: Box<dyn Stream>, received: Vec<u8>, view: &OnceLock<NodeView>) -> Result<(), Error> {
    let respond = |request: Request<Incoming>| async move {
        Ok::<_, Infallible>(pages::respond(view.get(), request.method(), request.uri().path()).await)
    };
    let (reader, writer) = tokio::io::split(stream);
    let stream = tokio::io::join(io::Cursor::new(received).chain(reader), writer);
    let mut connection = http1::Builder::new();
    connection.keep_alive(false).half_close(true).max_buf_size(HEAD_BYTES_MAX);
    connection.timer(TokioTimer::new()).header_read_timeout(HEAD_TIME_MAX);
    connection.serve_connection(TokioIo::new(stream), service_fn(respond)).await
}
