//! Serves one connection: TLS if the client begins with it, then HTTP/1.1 within the deadlines of `activity.rs`.

mod activity;
mod socket;

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use ottla_net::transport::Stream;
use ottla_net::{ConnectionId, ConnectionInfo, Forwarded, Session, timer};
use tokio::io::AsyncWriteExt;

use self::activity::{Activity, Overdue};
use self::socket::Socket;
use crate::error::Error;
use crate::{Console, gate};

/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;

/// The longest TLS handshake.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);

/// The largest head of a request. A cursor over thousands of partitions takes most of it.
const HEAD_BYTES_MAX: usize = 128 << 10;

/// The time that requests have to finish when the node stops.
const STOP_GRACE: Duration = Duration::from_millis(250);

/// The time for which the rest of a rejected request is read. Closing earlier would reset the connection, and lose the response.
const LINGER: Duration = Duration::from_secs(1);

/// The client of a connection.
pub(crate) struct Peer {
    pub(crate) info: ConnectionInfo,
    pub(crate) has_tls: bool,
    /// True once a request has been authenticated.
    pub(crate) has_user: AtomicBool,
}

pub(crate) async fn serve(console: Arc<Console>, mut stream: Box<dyn Stream>, received: Vec<u8>) {
    if stream.move_to_current_runtime().is_err() {
        return;
    }
    let (activity, has_tls) = (Arc::new(Activity::new()), received.first() == Some(&TLS_HANDSHAKE));
    let mut stream: Box<dyn Stream> = Box::new(Socket::new(stream, received, activity.clone()));
    let Ok(_slot) = console.connections.clone().try_acquire_owned() else {
        let message = format!("this node has {} HTTP connections, which is its limit", console.options.connections_max);
        // Nothing lingers, because its descriptor would not be counted.
        return drop(stream.write_all(&Error::new(StatusCode::SERVICE_UNAVAILABLE, message).to_raw()).await);
    };
    let info = ConnectionInfo {
        id: ConnectionId(0),
        listener: Forwarded::LISTENER.into(),
        peer_address: stream.peer_address(),
        local_address: stream.local_address(),
        client: console.seams.cluster.client_name(),
        session: Session::default(),
    };
    if let Some(login) = console.seams.login.as_ref().filter(|_| has_tls) {
        let handshake = timer::timeout(HANDSHAKE_TIME_MAX, login.tls.clone().accept(stream, info.clone()));
        stream = tokio::select! {
            () = console.seams.scope.stopping() => return,
            secured = handshake => match secured {
                Ok(Ok(secured)) => secured,
                _ => return,
            },
        };
        activity.on_handshake();
    }
    let peer = Arc::new(Peer { info, has_tls, has_user: AtomicBool::new(false) });
    if let Some(stream) = exchange(&console, stream, peer, activity).await {
        tokio::select! {
            () = console.seams.scope.stopping() => (),
            _ = timer::timeout(LINGER, linger(stream)) => (),
        }
    }
}

/// Serves requests. Returns the stream if the client may still be sending.
async fn exchange(
    console: &Arc<Console>,
    stream: Box<dyn Stream>,
    peer: Arc<Peer>,
    activity: Arc<Activity>,
) -> Option<Box<dyn Stream>> {
    let service = service_fn(|request| Box::pin(respond(console.clone(), peer.clone(), activity.clone(), request)));
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX).header_read_timeout(None).writev(false);
    let mut connection = builder.serve_connection(TokioIo::new(stream), service);
    let overdue = tokio::select! {
        biased;
        _ = std::future::poll_fn(|context| connection.poll_without_shutdown(context)) => None,
        overdue = activity.overdue() => Some(overdue),
        () = console.seams.scope.stopping() => {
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

async fn respond(
    console: Arc<Console>,
    peer: Arc<Peer>,
    activity: Arc<Activity>,
    request: Request<Incoming>,
) -> Result<Response, Infallible> {
    activity.on_request();
    let needs_login = console.seams.login.is_some();
    let mut response = match console.seams.cluster.respond(request.method(), request.uri().path()) {
        Some(of_node) => of_node.await,
        None => gate::pass(console, peer.clone(), request.map(Body::new)).await,
    };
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

async fn linger(mut stream: Box<dyn Stream>) -> std::io::Result<u64> {
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await
}
