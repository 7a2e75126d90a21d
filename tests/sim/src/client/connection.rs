//! [`Connection`]: a client's connection to a node, which is opened again after it breaks.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};
use ottla_net::transport::{Endpoint, SimTransport};
use ottla_net::{CallError, Client, ClientOptions, TaskScope, timer};
use ottla_protocol::Request;

/// Time limit for connecting.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// The maximum pause before a retry.
const BACKOFF_MS_MAX: u64 = 200;

/// A client's host, and its connection if it is open.
#[derive(Debug)]
pub struct Connection {
    host: SimTransport,
    peer: SocketAddr,
    scope: TaskScope,
    entropy: SeededEntropy,
    client: Option<Client>,
}

impl Connection {
    /// Creates a client at `host` for the node at `peer`, without connecting. `scope` runs its background tasks.
    pub fn new(host: SimTransport, peer: SocketAddr, scope: TaskScope, entropy: SeededEntropy) -> Connection {
        Connection { host, peer, scope, entropy, client: None }
    }

    /// Creates another connection from the same host to the same node, without connecting.
    pub(crate) fn another(&self) -> Connection {
        Connection::new(self.host.clone(), self.peer, self.scope.clone(), self.entropy.fork())
    }

    /// The client's address.
    pub fn address(&self) -> IpAddr {
        self.host.address()
    }

    /// The client's host.
    pub(crate) fn host(&self) -> &SimTransport {
        &self.host
    }

    /// The node's endpoint.
    pub(crate) fn peer(&self) -> Endpoint {
        self.peer.into()
    }

    /// The open connection, after connecting if necessary. Returns `None` if the node cannot be reached now.
    pub async fn client(&mut self) -> Option<Client> {
        if self.client.as_ref().is_none_or(Client::is_closed) {
            let options = ClientOptions::default();
            let peer = self.peer();
            let connected = Client::connect(&self.host, &peer, options, CONNECT_MAX, &self.scope);
            self.client = Box::pin(connected).await.ok();
        }
        self.client.clone()
    }

    /// Drops the connection with all its open requests.
    pub fn close(&mut self) {
        self.client = None;
    }

    /// Sends a request once. An error closes the connection, and the next call opens a new one.
    pub async fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        within: Duration,
    ) -> Result<R::Response, CallError> {
        let client = self.client().await.ok_or(CallError::Closed)?;
        let answer = client.call(version, request, within).await;
        if answer.is_err() {
            self.close();
        }
        answer
    }

    /// Pauses before a retry.
    pub async fn back_off(&self) {
        timer::sleep(Duration::from_millis(1 + self.entropy.below(BACKOFF_MS_MAX))).await;
    }
}
