//! HTTP on the admin listener: one request for each connection, few connections, and little time for each.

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
use tokio::sync::Semaphore;

use super::{NodeView, pages};

/// Largest number of connections at a time, over all listeners; further ones are closed at once.
pub(super) const CONNECTIONS_MAX: usize = 16;

/// Time that a connection may take from its first byte to its last.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(10);

/// The timeout for a request's head. A few idle connections must not take the slots that health checks need.
const HEAD_TIME_MAX: Duration = Duration::from_secs(1);

/// Largest size of a request's head; a body is not read.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// Time for which no connection is accepted after the system had no descriptors left.
const PAUSE: Duration = Duration::from_millis(100);

/// Serves the admin pages on `listeners`, in tasks of `scope`.
pub(super) fn serve(listeners: Vec<Box<dyn Listener>>, view: &Arc<OnceLock<NodeView>>, scope: &TaskScope) {
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    for listener in listeners {
        scope.spawn(accept_all(listener, slots.clone(), view.clone(), scope.clone()));
    }
}

async fn accept_all(
    mut listener: Box<dyn Listener>,
    slots: Arc<Semaphore>,
    view: Arc<OnceLock<NodeView>>,
    scope: TaskScope,
) {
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
        let Ok(slot) = slots.clone().try_acquire_owned() else { continue };
        let view = view.clone();
        scope.spawn(async move {
            let peer_address = stream.peer_address();
            match timer::timeout(CONNECTION_TIME_MAX, serve_one(stream, &view)).await {
                Ok(Ok(())) => (),
                Ok(Err(error)) => tracing::debug!(
                    %peer_address,
                    %error,
                    "failed to serve a request on the admin listener"
                ),
                Err(_) => tracing::debug!(%peer_address, "request on the admin listener timed out"),
            }
            drop(slot);
        });
    }
}

async fn serve_one(stream: Box<dyn Stream>, view: &OnceLock<NodeView>) -> Result<(), Error> {
    let respond = |request: Request<Incoming>| async move {
        if let Some(node) = view.get() {
            node.storage.disk_space.measure().await;
        }
        Ok::<_, Infallible>(pages::respond(view.get(), request.method(), request.uri().path()))
    };
    let mut connection = http1::Builder::new();
    connection.keep_alive(false).half_close(true).max_buf_size(HEAD_BYTES_MAX);
    connection.timer(TokioTimer::new()).header_read_timeout(HEAD_TIME_MAX);
    connection.serve_connection(TokioIo::new(stream), service_fn(respond)).await
}
