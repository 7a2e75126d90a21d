//! [`MirrorHook`]: hands calls about mirrors to their service, which is a client of the broker and so lies above it.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use ottla_net::ConnectionInfo;
use ottla_protocol::ErrorCode;

/// The service of mirrors.
pub trait MirrorService: Send + Sync {
    /// Authorizes and serves the call in `body`, and returns the reply.
    fn serve(self: Arc<Self>, connection: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes>;
}

/// The broker's reference to the service. It is weak, because the service holds the broker's listeners.
#[derive(Default)]
pub struct MirrorHook(OnceLock<Weak<dyn MirrorService>>);

impl MirrorHook {
    /// Has `service` serve the calls for as long as it lives. Only the first one counts.
    pub fn attach(&self, service: Arc<dyn MirrorService>) {
        self.0.get_or_init(|| Arc::downgrade(&service));
    }

    /// Serves a call. Errors: COORDINATOR_NOT_AVAILABLE while the node starts or stops.
    pub fn serve(&self, connection: &ConnectionInfo, body: Bytes) -> BoxFuture<'static, Result<Bytes, ErrorCode>> {
        match self.0.get().and_then(Weak::upgrade) {
            Some(service) => service.serve(connection.clone(), body).map(Ok).boxed(),
            None => ready(Err(ErrorCode::CoordinatorNotAvailable)).boxed(),
        }
    }
}
