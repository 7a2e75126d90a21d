//! [`Acceptor`]: takes connections from listeners and serves each in a task of its own. A connection stays on one runtime for its life.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::connection::{Connection, Shares};
use crate::end::{End, EndCounts};
use crate::listener_policy;
use crate::listener_policy::ListenerPolicy;
use crate::rejections::{ClientName, Rejections};
use crate::reply_memory::{HeldReplies, ReplyMemory};
use crate::timer::{self, Instant};
use crate::traffic::Traffic;
use crate::transport::{Listener, Stream};
use crate::{
    Clients, ConnectionId, ConnectionInfo, ExemptListener, Forwarded, Limits, RawConnection, RawService, RequestMemory,
    Service, Session, TaskScope,
};

/// The pause in accepting after an error such as having no descriptors left.
const PAUSE: Duration = Duration::from_millis(100);

/// The least time between two warnings about the same condition.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The bounds that the idle limit is clamped to. A timer cannot represent more than the upper one, and would fire without rest below the
/// lower one.
const IDLE_MIN: Duration = Duration::from_millis(1);
const IDLE_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The silence after which the system probes the client of a [`RawService`], whose connections have no idle limit.
const KEEPALIVE: Duration = Duration::from_secs(300);

/// The accepting side of a node: all of its listeners, and their connections. Clones share it.
#[derive(Clone)]
pub struct Acceptor {
    shared: Arc<Shared>,
}

struct Shared {
    service: Arc<dyn Service>,
    limits: Arc<Limits>,
    memory: RequestMemory,
    reply_memory: ReplyMemory,
    next_id: AtomicU64,
    runtimes: Arc<[Handle]>,
    open: Mutex<OpenConnections>,
    clients: Clients,
    refused: AtomicU64,
    rejections: Arc<Rejections>,
    pauses: AtomicU64,
    pause_warning: WarningLimiter,
    /// One for each runtime.
    traffic: Vec<Arc<Traffic>>,
    end_counts: EndCounts,
}

/// Limits a warning to one a minute, however often clients cause its condition.
#[derive(Default)]
struct WarningLimiter {
    logged_at: Mutex<Option<Instant>>,
}

impl WarningLimiter {
    /// Returns true if the warning is to be logged now, and starts a new interval then.
    fn is_due(&self, now: Instant) -> bool {
        let mut logged_at = self.logged_at.lock();
        let is_due = logged_at.is_none_or(|logged_at| now - logged_at >= WARNING_INTERVAL);
        if is_due {
            *logged_at = Some(now);
        }
        is_due
    }
}

/// The counts of open connections.
struct OpenConnections {
    /// By the client's IP address.
    by_address: BTreeMap<IpAddr, usize>,
    /// By the runtime that serves them.
    by_runtime: Vec<usize>,
    /// The connections of other servers that count against the limit.
    lent: usize,
    /// The limits in effect, which begin as those of [`Limits`].
    connections_max: usize,
    exempt: Option<ExemptListener>,
    connections_per_ip_max: usize,
}

/// The counts of an [`Acceptor`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptorCounts {
    /// Connections that are open.
    pub open: usize,
    /// Connections that were served since the start.
    pub accepted: u64,
    /// Connections that were closed at once because there were too many.
    pub refused: u64,
    /// Pauses in accepting, because the system had no descriptors left or failed otherwise.
    pub pauses: u64,
    /// Bytes received from clients.
    pub received_bytes: u64,
    /// Bytes sent to clients.
    pub sent_bytes: u64,
    /// Bytes of memory held by replies that clients have not taken.
    pub held_reply_bytes: usize,
    /// The most bytes that these replies may hold.
    pub held_reply_bytes_max: usize,
    /// Connections that were served and are over, by the cause of their end: the `client` closed it; a `request` was invalid or has no
    /// response; the node's `stop`; it was `idle` for too long; a large frame was too `slow`; replies were left `unread` and others needed
    /// their memory; a `frame` was invalid or too large; `io` failed.
    pub ended: [(&'static str, u64); 8],
}

impl Acceptor {
    /// An acceptor that hands requests to `service`. Each connection is served on the one of `runtimes` that has the fewest connections,
    /// and stays there. Where each runtime is one thread, received data is thus still in that core's caches when it is checked and written.
    pub fn new(service: Arc<dyn Service>, limits: Limits, memory: RequestMemory, runtimes: Arc<[Handle]>) -> Acceptor {
        assert!(!runtimes.is_empty(), "connections need a runtime to be served on");
        let limits = Limits { idle_max: limits.idle_max.clamp(IDLE_MIN, IDLE_MAX), ..limits };
        let Limits { connections_max, connections_per_ip_max, .. } = limits;
        let exempt = limits.exempt.clone();
        let shared = Shared {
            service,
            reply_memory: ReplyMemory::new(limits.held_reply_bytes_max),
            limits: Arc::new(limits),
            memory,
            next_id: AtomicU64::new(0),
            open: Mutex::new(OpenConnections {
                by_address: BTreeMap::new(),
                by_runtime: vec![0; runtimes.len()],
                lent: 0,
                connections_max,
                exempt,
                connections_per_ip_max,
            }),
            clients: Clients::default(),
            traffic: runtimes.iter().map(|_| Arc::default()).collect(),
            runtimes,
            refused: AtomicU64::new(0),
            rejections: Arc::default(),
            pauses: AtomicU64::new(0),
            pause_warning: WarningLimiter::default(),
            end_counts: EndCounts::default(),
        };
        Acceptor { shared: Arc::new(shared) }
    }

    /// Accepts connections from `listener`, whose name in `listeners` is `name`, until `scope` stops. The connections are tasks of `scope`.
    /// At a stop they send the replies to the requests that they have taken, and end.
    pub fn serve(&self, name: impl Into<Arc<str>>, listener: Box<dyn Listener>, scope: &TaskScope) {
        self.serve_through(ListenerPolicy::default(), name.into(), listener, scope);
    }

    /// The same for a listener whose clients have to pass `policy`.
    pub fn serve_through(
        &self,
        policy: ListenerPolicy,
        name: Arc<str>,
        listener: Box<dyn Listener>,
        scope: &TaskScope,
    ) {
        scope.spawn(accept_all(self.shared.clone(), name, policy, None, listener, scope.clone()));
    }

    /// The same for a listener whose connections `service` serves, with its own limits before authentication. They are all served on one
    /// runtime, so that they reach the tasks that they share without waking another thread.
    pub fn serve_raw(
        &self,
        service: Arc<dyn RawService>,
        policy: ListenerPolicy,
        name: Arc<str>,
        listener: Box<dyn Listener>,
        scope: &TaskScope,
    ) {
        scope.spawn(accept_all(self.shared.clone(), name, policy, Some(service), listener, scope.clone()));
    }

    /// Serves `stream`, which carries the requests of an HTTP `client`, on the runtime of `scope`. The limits on connections apply.
    pub fn serve_forwarded(&self, stream: Box<dyn Stream>, client: Forwarded, scope: &TaskScope) {
        let session = Session::default();
        session.begin(client);
        let arrival = Arrival { stream, session, runtime: None, raw: None };
        self.shared.admit(&Forwarded::LISTENER.into(), &ListenerPolicy::default(), arrival, scope);
    }

    /// The open connections.
    pub fn clients(&self) -> &Clients {
        &self.shared.clients
    }

    /// The name for a client of this node that no listener of the acceptor serves. Its rejections are logged like those of the others.
    pub fn client_name(&self) -> ClientName {
        ClientName::new(self.shared.rejections.clone())
    }

    /// Takes the limits on the number of connections from `limits`. Connections that are open stay so.
    pub fn limit_connections(&self, limits: &Limits) {
        let mut open = self.shared.open.lock();
        open.connections_max = limits.connections_max;
        open.exempt.clone_from(&limits.exempt);
        open.connections_per_ip_max = limits.connections_per_ip_max;
    }

    /// Gives another server the place of one connection, unless all are taken or half of them are lent.
    pub fn lend(&self) -> Option<LentConnection> {
        let mut open = self.shared.open.lock();
        (open.total() < open.connections_max && open.lent < open.connections_max / 2).then(|| {
            open.lent += 1;
            LentConnection(self.shared.clone())
        })
    }

    /// Logs, a minute later, the rejected clients that had no log line of their own. Never ends.
    pub async fn log_refusals(&self) {
        self.shared.rejections.log_left_out().await;
    }

    /// The counts so far.
    pub fn counts(&self) -> AcceptorCounts {
        AcceptorCounts {
            open: self.shared.open.lock().by_runtime.iter().sum(),
            accepted: self.shared.next_id.load(Ordering::Relaxed),
            refused: self.shared.refused.load(Ordering::Relaxed),
            pauses: self.shared.pauses.load(Ordering::Relaxed),
            received_bytes: self.shared.traffic.iter().map(|traffic| traffic.received()).sum(),
            sent_bytes: self.shared.traffic.iter().map(|traffic| traffic.sent()).sum(),
            held_reply_bytes: self.shared.reply_memory.held_bytes(),
            held_reply_bytes_max: self.shared.limits.held_reply_bytes_max,
            ended: self.shared.end_counts.counts(),
        }
    }
}

async fn accept_all(
    shared: Arc<Shared>,
    name: Arc<str>,
    policy: ListenerPolicy,
    raw: Option<Arc<dyn RawService>>,
    mut listener: Box<dyn Listener>,
    scope: TaskScope,
) {
    let mut stopping = Box::pin(scope.stopping());
    let only_runtime = raw.is_some().then(|| shared.runtimes.len() - 1);
    loop {
        let accepted = tokio::select! {
            biased;
            () = &mut stopping => return,
            accepted = shared.accept(&mut *listener, only_runtime) => accepted,
        };
        match accepted {
            Ok((mut stream, runtime)) => {
                if raw.is_some() {
                    // Without the probes the connection still works.
                    let _ = stream.keep_alive(KEEPALIVE);
                }
                let arrival = Arrival { stream, session: Session::default(), runtime: Some(runtime), raw: raw.clone() };
                shared.admit(&name, &policy, arrival, &scope);
            }
            // The client has left before its connection was accepted.
            Err(e) if e.kind() == io::ErrorKind::ConnectionAborted => (),
            Err(error) => {
                shared.pauses.fetch_add(1, Ordering::Relaxed);
                if shared.pause_warning.is_due(timer::now()) {
                    tracing::warn!(
                        code = "accept-failed",
                        listener = %name,
                        %error,
                        "failed to accept a connection; pausing the listener"
                    );
                }
                tokio::select! {
                    biased;
                    () = &mut stopping => return,
                    () = timer::sleep(PAUSE) => (),
                }
            }
        }
    }
}

/// A new connection.
struct Arrival {
    stream: Box<dyn Stream>,
    session: Session,
    /// The number of the runtime that polls its socket; `None` for a connection within the process.
    runtime: Option<usize>,
    /// Its service, if its protocol is not Kafka's.
    raw: Option<Arc<dyn RawService>>,
}

impl Shared {
    /// Accepts the next connection, and returns it with the number of the runtime that polls its socket.
    async fn accept(
        &self,
        listener: &mut dyn Listener,
        only_runtime: Option<usize>,
    ) -> io::Result<(Box<dyn Stream>, usize)> {
        poll_fn(|context| {
            let runtime = only_runtime.unwrap_or_else(|| self.open.lock().quietest_runtime());
            // A stream is registered with the runtime in which it is accepted.
            let _entered = self.runtimes[runtime].enter();
            listener.poll_accept(context).map_ok(|stream| (stream, runtime))
        })
        .await
    }

    fn admit(
        self: &Arc<Self>,
        listener: &Arc<str>,
        policy: &ListenerPolicy,
        Arrival { stream, session, runtime, raw }: Arrival,
        scope: &TaskScope,
    ) {
        let handle = runtime.map_or(scope.runtime(), |runtime| &self.runtimes[runtime]);
        // A connection within the process is counted with the first runtime.
        let runtime = runtime.unwrap_or(0);
        let (peer_address, local_address) = (stream.peer_address(), stream.local_address());
        let client = ClientName::new(self.rejections.clone());
        let slot = match self.take_slot(listener, peer_address.ip(), runtime) {
            Ok(slot) => slot,
            Err(limit) => {
                self.refused.fetch_add(1, Ordering::Relaxed);
                return client.refuse(peer_address, (limit.setting(), ""), limit, None);
            }
        };
        let id = ConnectionId(self.next_id.fetch_add(1, Ordering::Relaxed));
        let listener = listener.clone();
        let info = ConnectionInfo { id, listener, peer_address, local_address, client: client.clone(), session };
        let shares = Shares {
            limits: self.limits.clone(),
            memory: self.memory.clone(),
            held_replies: HeldReplies::new(self.reply_memory.clone(), id),
            traffic: self.traffic[runtime].clone(),
        };
        let (handshake, pre_auth) = (policy.handshake.clone(), policy.pre_auth.or(self.limits.pre_auth));
        let (service, own_scope, accepted_at) = (self.service.clone(), scope.clone(), timer::now());
        let listed = self.clients.list(&info, accepted_at);
        scope.spawn_on(handle, async move {
            let stream = match handshake {
                Some(handshake) => {
                    listener_policy::finish(handshake.accept(stream, info.clone()), accepted_at, &own_scope).await
                }
                None => Ok(stream),
            };
            let end = match (stream, raw) {
                (Ok(stream), None) => {
                    Connection::new(stream, info, service, shares, pre_auth, accepted_at, &own_scope).await
                }
                (Ok(stream), Some(raw)) => raw.serve(RawConnection::new(stream, info, shares, &own_scope)).await,
                (Err(end), _) => end,
            };
            slot.shared.end_counts.count(&end);
            match &end {
                End::Frame(error) => client.reject_frame(peer_address, error),
                End::Slow => client.refuse(peer_address, ("slow", ""), "timed out receiving a large request", None),
                End::Unread => {
                    let reason = "it is not reading its responses, and response memory is exhausted";
                    client.refuse(peer_address, ("unread", ""), reason, None);
                }
                End::ByClient | End::ByService | End::Stopping | End::Idle | End::Io(_) => (),
            }
            tracing::debug!(connection = %id, %peer_address, reason = %end, "closed connection");
            drop((listed, slot));
        });
    }

    /// Counts one more connection. Errors: the limit that it would exceed.
    fn take_slot(
        self: &Arc<Self>,
        listener: &str,
        address: IpAddr,
        runtime: usize,
    ) -> Result<ConnectionSlot, ConnectionLimit> {
        // An IPv6 socket shows an IPv4 client by a mapped address; both forms count as one address.
        let address = address.to_canonical();
        let mut open = self.open.lock();
        let total = open.total();
        let of_address = open.by_address.get(&address).copied().unwrap_or(0);
        let exempt = open.exempt.as_ref().filter(|exempt| exempt.name == listener);
        if total >= exempt.map_or(open.connections_max, |exempt| exempt.connections_max) {
            return Err(ConnectionLimit::Total(total));
        }
        if of_address >= open.connections_per_ip_max {
            return Err(ConnectionLimit::OfAddress(of_address));
        }
        open.by_address.insert(address, of_address + 1);
        open.by_runtime[runtime] += 1;
        Ok(ConnectionSlot { shared: self.clone(), address, runtime })
    }
}

impl OpenConnections {
    fn total(&self) -> usize {
        self.by_runtime.iter().sum::<usize>() + self.lent
    }

    fn quietest_runtime(&self) -> usize {
        let quietest = self.by_runtime.iter().enumerate().min_by_key(|(_, connections)| **connections);
        quietest.map_or(0, |(runtime, _)| runtime)
    }
}

/// The limit that one more connection would exceed, with the number of connections that are open.
#[derive(derive_more::Display)]
enum ConnectionLimit {
    #[display("{_0} connections are open, the maximum that max.connections and the open files limit allow")]
    Total(usize),
    #[display("{_0} connections are open from its address, the maximum that max.connections.per.ip allows")]
    OfAddress(usize),
}

impl ConnectionLimit {
    fn setting(&self) -> &'static str {
        match self {
            ConnectionLimit::Total(_) => "max.connections",
            ConnectionLimit::OfAddress(_) => "max.connections.per.ip",
        }
    }
}

/// The place of a connection that another server uses until it drops this.
pub struct LentConnection(Arc<Shared>);

impl Drop for LentConnection {
    fn drop(&mut self) {
        self.0.open.lock().lent -= 1;
    }
}

/// One counted connection. Dropping it takes the connection out of the counts.
struct ConnectionSlot {
    shared: Arc<Shared>,
    address: IpAddr,
    runtime: usize,
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut open = self.shared.open.lock();
        open.by_runtime[self.runtime] -= 1;
        let count = open.by_address.get_mut(&self.address).expect("a slot is counted until it is dropped");
        *count -= 1;
        if *count == 0 {
            open.by_address.remove(&self.address);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_warning_is_logged_once_a_minute() {
        let warning = WarningLimiter::default();
        assert!(warning.is_due(timer::now()));
        timer::sleep(Duration::from_secs(59)).await;
        assert!(!warning.is_due(timer::now()));
        timer::sleep(Duration::from_secs(2)).await;
        assert!(warning.is_due(timer::now()));
        assert!(!warning.is_due(timer::now()));
    }
}
