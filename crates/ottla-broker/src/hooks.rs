//! [`Hook`]: hands calls to a service that is a client of the broker, and so lies above it.

use std::future::ready;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use ottla_base::TopicId;
use ottla_net::{ConnectionInfo, timer};
use ottla_protocol::ErrorCode;

/// The service of mirrors.
pub trait MirrorService: Send + Sync {
    /// Authorizes and serves the call in `body`, and returns the reply.
    fn serve(self: Arc<Self>, connection: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes>;
}

/// The parts of a node, above the broker, that find health problems.
pub trait ProblemSource: Send + Sync {
    /// The present problems, each with its remedy.
    fn problems(&self) -> Vec<String>;
}

/// The service of the backup.
pub trait BackupService: Send + Sync {
    /// Authorizes and serves an operator's call in `body`, and returns the reply.
    fn serve(self: Arc<Self>, connection: ConnectionInfo, body: Bytes) -> BoxFuture<'static, Bytes>;

    /// Serves the call of another broker.
    fn serve_broker(self: Arc<Self>, body: Bytes) -> BoxFuture<'static, Bytes>;

    /// Writes a last restore point with `topics`. Resolves after `time_max` or a few seconds at the latest, with or without it.
    fn save_topics(self: Arc<Self>, topics: Vec<TopicId>, time_max: Duration) -> BoxFuture<'static, ()>;

    /// The health problems that this broker knows, each with its remedy.
    fn problems(&self) -> Vec<String>;
}

/// The broker's reference to a service. It is weak, because the service holds parts of the broker. Clones share it.
pub struct Hook<S: ?Sized>(Arc<OnceLock<Weak<S>>>);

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

impl Hook<dyn BackupService> {
    /// Has the backup save the last records of `topics`, which a request with this `timeout` is about to delete. Returns the rest of the
    /// timeout, which is half of it at least. As in Kafka, zero sets no limit.
    pub async fn before_deletion(&self, topics: Vec<TopicId>, timeout: Duration) -> Duration {
        let Some(service) = self.service() else { return timeout };
        let began_at = timer::now();
        service.save_topics(topics, if timeout.is_zero() { Duration::MAX } else { timeout / 2 }).await;
        timeout - began_at.elapsed().min(timeout / 2)
    }
}

impl<S: ?Sized> Default for Hook<S> {
    fn default() -> Hook<S> {
        Hook(Arc::default())
    }
}

impl<S: ?Sized> Clone for Hook<S> {
    fn clone(&self) -> Hook<S> {
        Hook(self.0.clone())
    }
}
