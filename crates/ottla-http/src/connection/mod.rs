//! Serves one connection: TLS if the client begins with it, then HTTP/1.1 within the deadlines of `activity.rs`.

mod activity;
mod socket;

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_net::transport::{self, Listener, Stream};
use ottla_net::{ConnectionId, ConnectionInfo, Forwarded, LentConnection, Session, timer};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Semaphore, SemaphorePermit};

use self::activity::{Activity, Overdue};
use self::socket::Socket;
use crate::Seams;
use crate::error::Error;

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

/// The longest TLS handshake.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);

/// The largest head of a request. A cursor over thousands of partitions takes most of it.
const HEAD_BYTES_MAX: usize = 128 << 10;

/// The time that requests have to finish when the node stops.
pub(crate) const STOP_GRACE: Duration = Duration::from_millis(500);

/// The time for which the rest of a rejected request is read. Closing earlier would reset the connection, and lose the response.
const LINGER: Duration = Duration::from_secs(1);

/// The time for which no connection is accepted after the system had no descriptors left.
const PAUSE: Duration = Duration::from_millis(100);

/// The time that a connection has for the start of its first request. Browsers and connection pools connect ahead of time.
pub(crate) const ARRIVAL_TIME_MAX: Duration = Duration::from_secs(5);

/// A service behind connections: the console, or the schema registry.
pub(crate) trait Site: Send + Sync + 'static {
    fn seams(&self) -> &Seams;

    fn slots(&self) -> &Slots;

    /// Responds to any request.
    fn respond(self: Arc<Self>, peer: Arc<Peer>, request: Request<Body>) -> impl Future<Output = Response> + Send;
}

/// The limit on the connections of a [`Site`].
pub(crate) struct Slots {
    free: Semaphore,
    borrowable: Semaphore,
    count: usize,
}

/// The client of a connection.
pub(crate) struct Peer {
    pub(crate) info: ConnectionInfo,
    pub(crate) has_tls: bool,
    /// True once a request has been authenticated.
    pub(crate) has_user: AtomicBool,
}

impl Slots {
    pub(crate) fn new(count: usize) -> Slots {
        Slots { free: Semaphore::new(count), borrowable: Semaphore::new(0), count }
    }

    /// Allows up to `count` further connections, as far as the node lends them.
    pub(crate) fn borrowing(self, count: usize) -> Slots {
        Slots { borrowable: Semaphore::new(count), count: self.count + count, ..self }
    }

    fn take(&self, seams: &Seams) -> Option<(SemaphorePermit<'_>, Option<LentConnection>)> {
        match self.free.try_acquire() {
            Ok(own) => Some((own, None)),
            Err(_) => Some((self.borrowable.try_acquire().ok()?, Some(seams.cluster.lend_connection()?))),
        }
    }

    fn used(&self) -> usize {
        self.count - self.free.available_permits() - self.borrowable.available_permits()
    }
}

/// Waits for the next connection, however many attempts fail.
pub(crate) async fn accept(listener: &mut dyn Listener) -> Box<dyn Stream> {
    loop {
        match transport::accept(listener).await {
            Ok(stream) => return stream,
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                tracing::debug!(%error, "failed to accept a connection; pausing the HTTP listener");
                timer::sleep(PAUSE).await;
            }
        }
    }
}

/// Serves `stream`, from which the bytes `received` have been read already, if any.
pub(crate) async fn serve(site: Arc<impl Site>, mut stream: Box<dyn Stream>, mut received: Vec<u8>) {
    if stream.move_to_current_runtime().is_err() {
        return;
    }
    let seams = site.seams();
    let Some(_slot) = site.slots().take(seams) else {
        let message = format!("this node has {} HTTP connections, which is its limit", site.slots().used());
        // Nothing lingers, because its descriptor would not be counted.
        return drop(stream.write_all(&Error::new(StatusCode::SERVICE_UNAVAILABLE, message).to_raw()).await);
    };
    if received.is_empty() {
        tokio::select! {
            () = seams.scope.stopping() => return,
            first = timer::timeout(ARRIVAL_TIME_MAX, stream.read_u8()) => match first {
                Ok(Ok(first)) => received.push(first),
                _ => return,
            },
        }
    }
    let activity = Arc::new(Activity::new());
    let has_tls = received.first() == Some(&TLS_HANDSHAKE);
    let mut stream: Box<dyn Stream> = Box::new(Socket::new(stream, received, activity.clone()));
    let info = ConnectionInfo {
        id: ConnectionId(0),
        listener: Forwarded::LISTENER.into(),
        peer_address: stream.peer_address(),
        local_address: stream.local_address(),
        client: seams.cluster.client_name(),
        session: Session::default(),
    };
    if let Some(tls) = seams.tls().filter(|_| has_tls) {
        let handshake = timer::timeout(HANDSHAKE_TIME_MAX, tls.clone().accept(stream, info.clone()));
        stream = tokio::select! {
            () = seams.scope.stopping() => return,
            secured = handshake => match secured {
                Ok(Ok(secured)) => secured,
                _ => return,
            },
        };
        activity.on_handshake();
    }
    let peer = Arc::new(Peer { info, has_tls, has_user: AtomicBool::new(false) });
    if let Some(stream) = exchange(&site, stream, peer, activity).await {
        tokio::select! {
            () = seams.scope.stopping() => (),
            _ = timer::timeout(LINGER, linger(stream)) => (),
        }
    }
}

/// Serves requests. Returns the stream if the client may still be sending.
async fn exchange(
    site: &Arc<impl Site>,
    stream: Box<dyn Stream>,
    peer: Arc<Peer>,
    activity: Arc<Activity>,
) -> Option<Box<dyn Stream>> {
    let service =
        service_fn(|request| Box::pin(respond(site.clone(), peer.clone(), activity.clone(), detach(request))));
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX).header_read_timeout(None).writev(false);
    let mut connection = builder.serve_connection(TokioIo::new(stream), service);
    // Without a shutdown, hyper ends before its last response is flushed.
    let served = std::future::poll_fn(|context| match connection.poll_without_shutdown(context) {
        Poll::Ready(Ok(())) if activity.is_blocked() => Poll::Pending,
        polled => polled,
    });
    let overdue = tokio::select! {
        biased;
        _ = served => None,
        overdue = activity.overdue() => Some(overdue),
        () = site.seams().scope.stopping() => {
            std::pin::Pin::new(&mut connection).graceful_shutdown();
            let _ = timer::timeout(STOP_GRACE, connection).await;
            return None;
        }
    };
    let mut stream = connection.into_parts().io.into_inner();
    match overdue {
        None => Some(stream),
        Some(Overdue::Head) => {
            let error = Error::new(StatusCode::REQUEST_TIMEOUT, "timed out receiving the head of the request");
            timer::timeout(LINGER, stream.write_all(&error.to_raw())).await.ok().map(|_| stream)
        }
        Some(Overdue::Idle | Overdue::Write) => None,
    }
}

/// Copies the head of a request that may wait out of hyper's buffer. While it is shared, hyper watches the connection with a second one.
fn detach(mut request: Request<Incoming>) -> Request<Incoming> {
    if request.uri().query().is_some_and(|query| query.contains("wait="))
        && let Ok(uri) = request.uri().to_string().parse()
    {
        *request.uri_mut() = uri;
        for value in request.headers_mut().values_mut() {
            if let Ok(copy) = HeaderValue::from_bytes(value.as_bytes()) {
                *value = copy;
            }
        }
    }
    request
}

async fn respond(
    site: Arc<impl Site>,
    peer: Arc<Peer>,
    activity: Arc<Activity>,
    request: Request<Incoming>,
) -> Result<Response, Infallible> {
    activity.on_request();
    let needs_login = site.seams().login.is_some();
    let mut response = site.respond(peer.clone(), request.map(Body::new)).await;
    // A stream closes its connection, and may be silent for as long as it likes.
    if !response.headers().contains_key(CONNECTION) {
        activity.on_idle();
    }
    // Anonymous clients must not keep the connections that users need.
    if needs_login && !peer.has_user.load(Ordering::Relaxed) {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Ok(response)
}

async fn linger(mut stream: Box<dyn Stream>) -> io::Result<u64> {
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
}
