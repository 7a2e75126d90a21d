//! [`Hook`]: hands calls to a service that is a client of the broker, and so lies above it.

use std::future::ready;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use ottla_net::ConnectionInfo;
use ottla_protocol::ErrorCode;

/// The service of mirrors.
pub trait MirrorService: Send + Sync {
    /// Authorizes and serves the call in `body`, and returns the reply.
    fn serve(self: Arc<Self>, connection: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes>;
}

/// The service of the backup.
pub trait BackupService: Send + Sync {
    /// Authorizes and serves an operator's call in `body`, and returns the reply.
    fn serve(self: Arc<Self>, connection: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes>;

    /// Serves the call of another broker.
    fn serve_broker(self: Arc<Self>, body: Bytes) -> BoxFuture<'static, Bytes>;

    /// The health problems that this broker knows, each with its remedy.
    fn problems(&self) -> Vec<String>;
}

/// The broker's reference to a service. It is weak, because the service holds parts of the broker.
pub struct Hook<S: ?Sized>(OnceLock<Weak<S>>);

impl<S: ?Sized> Hook<S> {
    /// Has `service` serve the calls for as long as it lives. Only the first one counts.
    pub fn attach(&self, service: Arc<S>) {
        self.0.get_or_init(|| Arc::downgrade(&service));
    }

    /// The service; `None` while the node starts or stops.
    pub fn service(&self) -> Option<Arc<S>> {
        self.0.get()?.upgrade()
    }

    /// Makes `call` to the service. Errors: COORDINATOR_NOT_AVAILABLE if there is none.
    pub fn call(
        &self,
        call: impl FnOnce(Arc<S>) -> BoxFuture<'static, Bytes>,
    ) -> BoxFuture<'static, Result<Bytes, ErrorCode>> {
        match self.service() {
            Some(service) => call(service).map(Ok).boxed(),
            None => ready(Err(ErrorCode::CoordinatorNotAvailable)).boxed(),
        }
    }
}

impl<S: ?Sized> Default for Hook<S> {
    fn default() -> Hook<S> {
        Hook(OnceLock::new())
    }
}
