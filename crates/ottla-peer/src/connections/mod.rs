//! [`Connections`]: this node's connections to others.
//!
//! There is one for each purpose and node. It is dialled when a message needs it, by a task that goes on if the message's deadline passes.
//! After a failure the next attempt waits for a growing pause, and messages fail at once meanwhile. Addresses may be names, which
//! the transport's [`Dialer`](ottla_net::transport::Dialer) looks up.

pub(crate) mod addresses;
pub(crate) mod dial;
pub(crate) mod dial_timeouts;
pub(crate) mod route;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::Shared;
use ottla_base::{BrokerEpoch, BrokerId, Entropy, Incarnation};
use ottla_metadata::{HistoryPosition, Image};
use ottla_net::timer::{self, Instant};
use ottla_net::transport::{BoxFuture, Endpoint, LookupProblem, Stream, Transport};
use ottla_net::{Client, TaskScope};
use ottla_protocol::follower_proof;
use parking_lot::Mutex;

use crate::connections::addresses::{Addresses, OwnAddress};
use crate::connections::dial::{Destination, Dialled, dial};
use crate::connections::dial_timeouts::DialTimeouts;
use crate::{DialError, Identity, LocalNode, Purpose, Route};

/// The shortest pause after a failed attempt. It doubles with each further one.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The longest pause after a failed attempt: a node that returns is found within this time.
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The longest time that a message waits for its connection. The attempt goes on, and the caller may ask another node meanwhile.
const OPENING_MAX: Duration = Duration::from_millis(300);
/// The time after which the caller of a message without an answer dials the other node, to find out if it is gone.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The time without any sign of life after which no further message is sent over a connection, though nothing has reset it. Longer than it
/// takes to find out that the other node is there.
const SILENCE_MAX: Duration = Duration::from_millis(1500);

/// The least time between two lines in the log about one refusal.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(60);

/// This node's connections to others. Clones share them.
#[derive(Clone)]
pub struct Connections {
    state: Arc<State>,
}

struct State {
    route: Route,
    scope: TaskScope,
    node: OnceLock<LocalNode>,
    addresses: Mutex<Addresses>,
    own_address: OwnAddress,
    dial_timeouts: Mutex<DialTimeouts>,
    attempts: Mutex<BTreeMap<(BrokerId, Purpose), Attempt>>,
    /// The last refusal at each address, and the time at which it was logged.
    refusals: Mutex<BTreeMap<Endpoint, (String, Instant)>>,
}

/// The attempt to open a connection, whose output stays: the connection, or the failure and the pause after it.
type Attempt = Shared<BoxFuture<Result<Connection, Failure>>>;

/// An open connection.
#[derive(Clone)]
struct Connection {
    client: Client,
    /// The version of the protocol that both nodes speak.
    version: i16,
    endpoint: Endpoint,
    /// The run of the process at the other end.
    incarnation: Incarnation,
    /// The metadata that it had reached at the handshake.
    position: Option<Arc<HistoryPosition>>,
    /// The time since which the other node has given no sign of life though it was sent messages.
    silent_since: Arc<Mutex<Option<Instant>>>,
    /// True if the other node was found to be gone while an answer was awaited.
    is_gone: Arc<AtomicBool>,
    /// Locked by the caller that looks whether the other node is gone.
    probe: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Clone)]
struct Failure {
    error: DialError,
    /// The number of failed attempts, one after the other.
    count: u32,
    /// No attempt begins before.
    retry_at: Instant,
}

/// The cause for which a message has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no connection. The other node has not got the message.
    #[error(transparent)]
    NotConnected(#[from] DialError),
    /// The connection broke, or no answer came in time. The other node may have got the message.
    #[error("node {node_id} did not respond: {reason}")]
    Unanswered {
        /// The node's id.
        node_id: BrokerId,
        /// The cause, in words.
        reason: String,
    },
}

impl Connections {
    /// No connections yet. They go through `transport`, and their tasks belong to `scope`.
    pub fn new(transport: Arc<dyn Transport>, scope: TaskScope) -> Connections {
        Connections::by(Route::plain(transport), scope)
    }

    /// The same for connections to controllers whose listener may have TLS or SASL.
    pub fn by(route: Route, scope: TaskScope) -> Connections {
        let state = State {
            route,
            scope,
            node: OnceLock::new(),
            addresses: Mutex::default(),
            own_address: OwnAddress::default(),
            dial_timeouts: Mutex::default(),
            attempts: Mutex::default(),
            refusals: Mutex::default(),
        };
        Connections { state: Arc::new(state) }
    }

    /// Sets how this node introduces itself, once. Until then all calls fail.
    pub fn introduce(&self, node: LocalNode) {
        assert!(self.state.node.set(node).is_ok(), "a node introduces itself once");
    }

    /// Sets the address of a controller, as the settings have it. The metadata may have another.
    pub fn set_address(&self, node_id: BrokerId, endpoint: Endpoint) {
        self.state.addresses.lock().set_controller(node_id, endpoint);
    }

    /// Sets the address of a broker for other brokers.
    pub fn set_broker_address(&self, broker_id: BrokerId, endpoint: Endpoint) {
        self.state.addresses.lock().set_broker(broker_id, endpoint);
    }

    /// The proof that this node is a follower in `broker_epoch`. `None` before it has the secret of the cluster.
    pub(crate) fn follower_proof(&self, broker_epoch: BrokerEpoch) -> Option<[u8; 32]> {
        let node = self.state.node.get()?;
        let generation = node.image().generation.clone()?;
        Some(follower_proof(&generation.secret.0, node.identity().node_id.0, broker_epoch.0))
    }

    /// The likeliest address of a controller, if one is known.
    pub(crate) fn address(&self, node_id: BrokerId) -> Option<Endpoint> {
        self.state.addresses(node_id, Purpose::Introduction).into_iter().next()
    }

    /// The address from which this node has reached another one, or itself at the address that its settings name. Others reach it there
    /// unless the network translates addresses. Waits until there was a connection.
    pub async fn local_ip(&self) -> IpAddr {
        self.state.own_address.get().await
    }

    /// Looks up all addresses of `endpoint`, whose name may stand for several hosts.
    pub(crate) fn resolve(&self, endpoint: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        self.state.route.transport.resolve(endpoint)
    }

    /// The trouble with the name of `endpoint`, if there is any.
    pub(crate) fn lookup_problem(&self, endpoint: &Endpoint) -> Option<LookupProblem> {
        self.state.route.bare.lookup_problem(endpoint)
    }

    /// The trouble with the name of the first controller that has any.
    pub fn controller_lookup_problem(&self) -> Option<LookupProblem> {
        self.controllers().into_iter().find_map(|node_id| self.lookup_problem(&self.address(node_id)?))
    }

    /// This node, once it is introduced.
    pub(crate) fn node(&self) -> Option<&LocalNode> {
        self.state.node.get()
    }

    pub(crate) fn route(&self) -> &Route {
        &self.state.route
    }

    /// Opens a connection without any handshake. Has no deadline: the caller sets one.
    pub(crate) fn connect(&self, endpoint: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        self.state.route.bare.connect(endpoint)
    }

    /// The controllers whose addresses are known, in the order of their ids.
    pub(crate) fn controllers(&self) -> Vec<BrokerId> {
        self.state.addresses.lock().controllers(&self.state.image())
    }

    /// Handshakes with the node at `endpoint`, and notes the address if it is a controller.
    pub(crate) async fn find_controller(&self, endpoint: &Endpoint) {
        match self.meet(endpoint, None).await {
            Ok(Identity { node_id, controller: Some(_), .. }) => self.set_address(node_id, endpoint.clone()),
            Ok(Identity { node_id, .. }) => {
                tracing::debug!(
                    %endpoint,
                    %node_id,
                    "configured controller address belongs to a node without the controller role"
                );
            }
            Err(error) => tracing::debug!(%error, "failed to reach a configured controller"),
        }
    }

    /// Returns the node that answers at `endpoint`, which must be `expected` if that is given.
    pub async fn meet(&self, endpoint: &Endpoint, expected: Option<BrokerId>) -> Result<Identity, DialError> {
        let destination = Destination { endpoint: endpoint.clone(), expected };
        Ok(self.state.dial(&destination, Purpose::Introduction).await?.identity)
    }

    /// Sends a message to `node_id` and returns the answer's body. Opens the connection for `purpose` if need be.
    pub(crate) async fn call(
        &self,
        node_id: BrokerId,
        purpose: Purpose,
        key: i16,
        body: &[u8],
        within: Duration,
    ) -> Result<Bytes, CallError> {
        let deadline = timer::now() + within;
        let unanswered = |reason: String| CallError::Unanswered { node_id, reason };
        let attempt = self.attempt(node_id, purpose);
        // A voter calls all others at once, and the first call after a leader's end must not be lost.
        let opening_max = if purpose.is_between_voters() { within } else { within.min(OPENING_MAX) };
        let opened = timer::timeout(opening_max, attempt).await;
        let connection = opened.map_err(|_| DialError::Pending { node_id })?;
        let connection = connection.map_err(|failure| CallError::NotConnected(failure.error))?;
        if purpose.is_between_voters() && self.conflicts_with(&connection) {
            let reason = format!("voter {node_id} has metadata that this node lacks");
            return Err(DialError::Refused { reason }.into());
        }

        connection.silent_since.lock().get_or_insert_with(timer::now);
        let answer = tokio::select! {
            biased;
            answer = connection.client.call_raw(key, connection.version, body, deadline - timer::now()) => answer,
            () = self.gone(node_id, &connection) => return Err(unanswered("the node is down".to_owned())),
        };
        if answer.is_ok() {
            *connection.silent_since.lock() = None;
        }
        answer.map_err(|error| unanswered(error.to_string()))
    }

    /// Returns true if Raft must not reach the voter at the other end. It takes entries with equal terms and indexes
    /// for equal, which they need not be after a rollback.
    fn conflicts_with(&self, connection: &Connection) -> bool {
        let controller = self.state.node.get().and_then(LocalNode::controller);
        controller.zip(connection.position.as_ref()).is_some_and(|(own, position)| own.conflicts_with(position))
    }

    /// Waits until the process at the other end of `connection` is not there any more. A host that loses its power resets no connection,
    /// and a process that hangs keeps its connections open. One of all callers looks.
    async fn gone(&self, node_id: BrokerId, connection: &Connection) {
        let _probe = connection.probe.lock().await;
        while !connection.is_gone.load(Ordering::Relaxed) {
            timer::rare_sleep(PROBE_INTERVAL).await;
            let found = self.meet(&connection.endpoint, Some(node_id)).await;
            if found.is_ok_and(|found| found.incarnation == connection.incarnation) {
                *connection.silent_since.lock() = Some(timer::now());
            } else {
                connection.is_gone.store(true, Ordering::Relaxed);
            }
        }
    }

    /// The current attempt to open this connection, or a new one if that has failed or its connection is broken.
    fn attempt(&self, node_id: BrokerId, purpose: Purpose) -> Attempt {
        let mut attempts = self.state.attempts.lock();
        let now = timer::now();
        let mut failures = 0;
        if let Some(last) = attempts.get(&(node_id, purpose)) {
            match last.clone().now_or_never() {
                None => return last.clone(),
                Some(Ok(connection)) if !connection.is_broken(now) => return last.clone(),
                Some(Ok(_)) => (),
                Some(Err(failure)) if now < failure.retry_at => return last.clone(),
                Some(Err(failure)) => failures = failure.count,
            }
        }
        let task = self.state.scope.spawn(self.state.clone().open(node_id, purpose, failures));
        let scope_is_over = Failure { error: DialError::NotReady, count: 0, retry_at: now };
        let attempt = async move { task.await.unwrap_or(Err(scope_is_over)) }.boxed().shared();
        attempts.insert((node_id, purpose), attempt.clone());
        attempt
    }
}

impl State {
    async fn open(self: Arc<Self>, node_id: BrokerId, purpose: Purpose, failures: u32) -> Result<Connection, Failure> {
        self.connect(node_id, purpose, failures).await.map_err(|error| {
            let retry_at = timer::now() + pause(failures, &**self.scope.entropy());
            Failure { error, count: failures + 1, retry_at }
        })
    }

    /// The metadata whose addresses may be dialled, which is empty before the introduction.
    fn image(&self) -> Arc<Image> {
        self.node.get().map(LocalNode::dialable_image).unwrap_or_default()
    }

    fn addresses(&self, node_id: BrokerId, purpose: Purpose) -> Vec<Endpoint> {
        self.addresses.lock().of(node_id, purpose, &self.route, &self.image())
    }

    /// Opens a connection. If a node has several addresses, each further failure leads to the next.
    async fn connect(&self, node_id: BrokerId, purpose: Purpose, failures: u32) -> Result<Connection, DialError> {
        let endpoints = self.addresses(node_id, purpose);
        let endpoint = endpoints.get(failures as usize % endpoints.len().max(1)).cloned();
        let endpoint = endpoint.ok_or(DialError::NoAddress { node_id })?;
        let destination = Destination { endpoint, expected: Some(node_id) };
        let Dialled { client, version, identity, .. } = self.dial(&destination, purpose).await?;
        let (endpoint, incarnation) = (destination.endpoint, identity.incarnation);
        Ok(Connection {
            client,
            version,
            endpoint,
            incarnation,
            position: identity.position.map(Arc::new),
            silent_since: Arc::default(),
            is_gone: Arc::default(),
            probe: Arc::default(),
        })
    }

    async fn dial(&self, destination: &Destination, purpose: Purpose) -> Result<Dialled, DialError> {
        let node = self.node.get().ok_or(DialError::NotReady)?;
        let (step_max, begin) = (self.dial_timeouts.lock().of(&destination.endpoint), timer::now());
        let dialled = dial(&*self.route.transport, &self.scope, node, destination, purpose, step_max).await;
        let dialled = dialled.map_err(|error| self.blame_former_address(&destination.endpoint, error));
        if dialled.is_ok() {
            self.dial_timeouts.lock().on_success(&destination.endpoint, begin.elapsed());
        } else if begin.elapsed() >= step_max {
            self.dial_timeouts.lock().on_timeout(&destination.endpoint);
        }
        match &dialled {
            Ok(dialled) => {
                self.own_address.note(dialled.local_address);
                node.on_meeting(&dialled.identity);
            }
            Err(DialError::Refused { reason }) => {
                self.log_rejection(&destination.endpoint, &format!("another node rejected the handshake: {reason}"))
            }
            Err(error @ DialError::Untrusted { .. }) => self.log_rejection(&destination.endpoint, &error.to_string()),
            Err(error) => tracing::debug!(%error, ?purpose, "failed to connect to node"),
        }
        dialled
    }

    /// A stopped container loses its name, and another may get its address. A rejection there says nothing about the node.
    fn blame_former_address(&self, endpoint: &Endpoint, error: DialError) -> DialError {
        let is_rejection = matches!(error, DialError::Refused { .. } | DialError::Untrusted { .. });
        match self.route.bare.lookup_problem(endpoint) {
            Some(problem) if is_rejection && problem.failure.is_some() => {
                let reason = format!("{problem}; at its last known address: {error}");
                DialError::Unreachable { endpoint: endpoint.clone(), reason }
            }
            _ => error,
        }
    }

    /// Logs a refusal if it is new, and else once a minute.
    fn log_rejection(&self, endpoint: &Endpoint, reason: &str) {
        let now = timer::now();
        let mut refusals = self.refusals.lock();
        let logged = refusals.get(endpoint);
        if logged.is_some_and(|(last, logged_at)| last == reason && now - *logged_at < REFUSAL_INTERVAL) {
            return;
        }
        refusals.insert(endpoint.clone(), (reason.to_owned(), now));
        drop(refusals);
        tracing::warn!(code = "node-handshake-failed", address = %endpoint, "{reason}");
    }
}

impl Connection {
    fn is_broken(&self, now: Instant) -> bool {
        let is_silent = self.silent_since.lock().is_some_and(|since| now - since >= SILENCE_MAX);
        self.client.is_closed() || is_silent || self.is_gone.load(Ordering::Relaxed)
    }
}

/// The pause after a failed attempt, before which `failures` others have failed.
fn pause(failures: u32, entropy: &dyn Entropy) -> Duration {
    let longest = PAUSE_MIN.saturating_mul(1 << failures.min(10)).min(PAUSE_MAX);
    // Nodes that lost each other in one moment do not try again in one moment.
    longest / 2 + Duration::from_millis(entropy.below(longest.as_millis() as u64 / 2))
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connections").field("addresses", &*self.state.addresses.lock()).finish_non_exhaustive()
    }
}
