//! [`ListenerPolicy`]: the steps and limits between a listener's accepting of a connection and the client's being known.

use std::io;
use std::sync::Arc;

use crate::end::End;
use crate::timer::{self, Instant};
use crate::transport::{BoxFuture, Stream};
use crate::{ConnectionInfo, PreAuthLimits, TaskScope};

/// The conditions that one listener sets its clients. The default has none.
#[derive(Clone, Default)]
pub struct ListenerPolicy {
    /// The exchange before the first request.
    pub handshake: Option<Arc<dyn Handshake>>,
    /// Limits on clients that are not admitted yet, in place of those of all listeners. Their time includes the handshake's.
    pub pre_auth: Option<PreAuthLimits>,
}

/// The server's side of an exchange that comes before any frame, as that of TLS.
pub trait Handshake: Send + Sync {
    /// Returns the stream that carries the frames. The implementation logs its refusals; the caller sets the deadline.
    fn accept(
        self: Arc<Self>,
        stream: Box<dyn Stream>,
        connection: ConnectionInfo,
    ) -> BoxFuture<io::Result<Box<dyn Stream>>>;
}

/// Waits for the end of a `handshake`, unless its time is up or `scope` stops.
pub(crate) async fn finish(
    handshake: BoxFuture<io::Result<Box<dyn Stream>>>,
    accepted_at: Instant,
    scope: &TaskScope,
) -> Result<Box<dyn Stream>, End> {
    tokio::select! {
        biased;
        () = scope.stopping() => Err(End::Stopping),
        () = timer::sleep_until(accepted_at + PreAuthLimits::BEFORE_AUTHENTICATION.time_max) => Err(End::Idle),
        stream = handshake => Ok(stream?),
    }
}
