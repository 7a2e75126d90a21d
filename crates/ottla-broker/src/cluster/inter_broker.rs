//! [`InterBroker`]: the pool of this broker's connections to other brokers.
//!
//! A call has its connection to itself, so a long call or a hung broker delays no other. Callers bound the number of
//! their calls.
//!
//! `ottla-client` routes by Metadata requests and negotiates versions. A broker needs neither: it has the image, and
//! every release serves the versions that it sends.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::BrokerId;
use ottla_net::transport::Transport;
use ottla_net::{CallError, Client, ClientOptions, TaskScope};
use ottla_protocol::messages::ShareAcknowledgeRequest;
use ottla_protocol::{Request, queue};
use parking_lot::Mutex;

use crate::{ClusterView, wire};

/// The time to connect, which takes six round trips with TLS and SASL.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The version of ShareAcknowledge that carries internal calls.
pub(crate) const INTERNAL_CALL_VERSION: i16 = 1;

/// The most idle connections with one key.
const IDLE_MAX: usize = 256;

/// The other broker, and the purpose that the connection's client id names.
type PoolKey = (BrokerId, &'static str);

/// Connects to the inter-broker listeners of other brokers, authenticated as this node. Clones share the pool.
#[derive(Clone)]
pub struct InterBroker {
    pub(crate) cluster: ClusterView,
    pub(crate) transport: Arc<dyn Transport>,
    /// The scope of the connections' tasks.
    pub(crate) scope: TaskScope,
    idle: Arc<Mutex<BTreeMap<PoolKey, Vec<Client>>>>,
}

/// A connection for one call. It is closed unless the call gets its response.
pub(crate) struct PooledConnection<'a> {
    pool: &'a InterBroker,
    key: PoolKey,
    client: Client,
}

impl InterBroker {
    pub(crate) fn new(cluster: ClusterView, transport: Arc<dyn Transport>, scope: TaskScope) -> InterBroker {
        InterBroker { cluster, transport, scope, idle: Arc::default() }
    }

    /// Makes the internal call with `tag` to the broker `to`, and returns the reply. Errors: the reason for which there is none.
    pub async fn call(
        &self,
        to: BrokerId,
        purpose: &'static str,
        (tag, body): (i32, Bytes),
        timeout: Duration,
    ) -> Result<Bytes, String> {
        let request = internal_call(&self.cluster, tag, body).ok_or("this broker is not registered")?;
        let connection = self.connection(to, purpose, CONNECT_TIMEOUT).await?;
        let mut response =
            connection.call(INTERNAL_CALL_VERSION, &request, timeout).await.map_err(|it| it.to_string())?;
        response.unknown_tagged_fields.remove(&tag).ok_or_else(|| format!("error code {}", response.error_code))
    }

    /// Takes an idle connection to the broker `to`, or opens one. Errors: the cause, for the log.
    pub(crate) async fn connection(
        &self,
        to: BrokerId,
        purpose: &'static str,
        timeout: Duration,
    ) -> Result<PooledConnection<'_>, String> {
        let key = (to, purpose);
        if let Some(client) = self.take_idle(key) {
            return Ok(PooledConnection { pool: self, key, client });
        }
        let endpoint = self.cluster.endpoint_of(to).ok_or("it is fenced, or has no inter-broker listener")?;
        let client_id = wire::text(format_args!("broker-{}-{purpose}", self.cluster.broker_id()));
        // The state of a partition's queues comes in one response, and must load whatever its size.
        let response_bytes_max = i32::MAX as usize;
        let options = ClientOptions { client_id, response_bytes_max, ..ClientOptions::default() };
        let connected = Client::connect(&*self.transport, &endpoint, options, timeout, &self.scope).await;
        if connected.is_err() {
            self.idle.lock().remove(&key);
        }
        Ok(PooledConnection { pool: self, key, client: connected.map_err(|error| error.to_string())? })
    }

    fn take_idle(&self, key: PoolKey) -> Option<Client> {
        let mut idle = self.idle.lock();
        let clients = idle.get_mut(&key)?;
        std::iter::from_fn(|| clients.pop()).find(|client| !client.is_closed())
    }
}

impl PooledConnection<'_> {
    /// Makes the call, and returns the connection to the pool. After an error the request may still take effect.
    pub(crate) async fn call<R: Request>(
        self,
        version: i16,
        request: &R,
        timeout: Duration,
    ) -> Result<R::Response, CallError> {
        let response = self.client.call(version, request, timeout).await;
        let mut idle = self.pool.idle.lock();
        let clients = idle.entry(self.key).or_default();
        if response.is_err() {
            // The others are probably broken too, and each would fail one more call.
            clients.clear();
        } else if clients.len() < IDLE_MAX {
            clients.push(self.client);
        }
        response
    }
}

/// The request for the internal call with `tag`, with this broker's proof; `None` if the broker is not registered. The
/// response has the reply under the same tag.
pub(crate) fn internal_call(cluster: &ClusterView, tag: i32, body: Bytes) -> Option<ShareAcknowledgeRequest> {
    let mut request = ShareAcknowledgeRequest::default().with_unknown_tagged_field(tag, body);
    queue::prove(&mut request.unknown_tagged_fields, &cluster.proof()?);
    Some(request)
}
