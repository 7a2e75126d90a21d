//! [`Connections`]: the connections for calls to the registry.
//!
//! A broker responds to the requests of a connection in order, so each call has a connection to itself while it lasts.

use ottla_client::{BrokerClient, ClusterClient, ClusterError};
use ottla_protocol::registry::Call;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The most concurrent calls for a schema by its id. Other calls do not count, so they never hold up a consumer.
const FETCHES_MAX: usize = 48;

/// The most concurrent calls of other kinds.
const OTHERS_MAX: usize = 16;

/// The idle connections, and the bounds on those in use.
#[derive(Debug)]
pub(crate) struct Connections {
    idle: Mutex<Vec<BrokerClient>>,
    fetches: Semaphore,
    others: Semaphore,
}

/// A connection in use. It closes if it is dropped, since a response may still be on its way.
pub(super) struct Lease<'a> {
    pub(super) broker: BrokerClient,
    _permit: SemaphorePermit<'a>,
}

/// The bound that a call counts against.
#[derive(Clone, Copy)]
pub(super) enum Class {
    Fetch,
    Other,
}

impl Class {
    pub(super) fn of(call: &Call) -> Class {
        if matches!(call, Call::GetSchema(_) | Call::IsInUse) { Class::Fetch } else { Class::Other }
    }
}

impl Connections {
    pub(crate) fn new() -> Connections {
        Connections { idle: Mutex::default(), fetches: Semaphore::new(FETCHES_MAX), others: Semaphore::new(OTHERS_MAX) }
    }

    /// Takes an idle connection, or opens one to any broker. Waits while `class` is at its bound.
    pub(super) async fn lease(&self, cluster: &ClusterClient, class: Class) -> Result<Lease<'_>, ClusterError> {
        let permits = match class {
            Class::Fetch => &self.fetches,
            Class::Other => &self.others,
        };
        let permit = permits.acquire().await.expect("the semaphore is never closed");
        let broker = match self.take_idle() {
            Some(broker) => broker,
            // Boxed, because few calls get here.
            None => Box::pin(cluster.dedicated_to_any()).await?,
        };
        Ok(Lease { broker, _permit: permit })
    }

    /// Keeps the connection of a finished call for the next one.
    pub(super) fn release(&self, lease: Lease<'_>) {
        self.idle.lock().push(lease.broker);
    }

    /// Closes the connections to the broker of `lease`, and has the next one go to another broker if there is any.
    pub(super) fn avoid(&self, lease: Lease<'_>) {
        lease.broker.demote();
        self.idle.lock().retain(|idle| idle.endpoint() != lease.broker.endpoint());
    }

    fn take_idle(&self) -> Option<BrokerClient> {
        let mut idle = self.idle.lock();
        std::iter::from_fn(|| idle.pop()).find(|broker| !broker.is_closed())
    }
}
