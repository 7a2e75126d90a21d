//! [`Sessions`]: the Kafka clients that act for each user and address. They are only a cache of connections.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::{Admin, Options};
use ottla_base::Principal;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{Forwarded, TaskScope, timer};
use parking_lot::Mutex;

use crate::produce::Producers;
use crate::produce::jobs::CheckedTopics;
use crate::workers::JobClients;
use crate::{Console, Seams};

/// The `client.id` of all requests, for quotas.
const CLIENT_ID: &str = "ottla-http";

/// The time that a page waits for a broker. It is longer than a coordinator waits for a leader.
const VIEW_TIMEOUT: Duration = Duration::from_secs(4);

/// The time that a page waits for the schema registry. Records are then shown as bytes.
const SCHEMA_TIMEOUT: Duration = Duration::from_secs(2);

/// The time for a change, which has to reach the disks of several nodes, perhaps across a failover.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// The most sessions of the console.
pub(crate) const CONSOLE_SESSIONS_MAX: usize = 256;

/// A session is dropped after one to two of these without a request.
const SWEEP_INTERVAL: Duration = Duration::from_secs(300);

/// The clients of one user at one address. Brokers respond in order, and a quota mutes a connection, so each purpose has its own.
pub(crate) struct Session {
    pub(crate) views: Admin,
    pub(crate) records: Admin,
    pub(crate) schemas: Admin,
    pub(crate) changes: Arc<Admin>,
    pub(crate) producers: Producers,
    pub(crate) checked_topics: CheckedTopics,
    pub(crate) job_clients: JobClients,
}

/// The cached sessions of one service.
pub(crate) struct Sessions<S> {
    /// The most sessions. Requests that are under way keep theirs when it is dropped from the cache.
    capacity: usize,
    state: Arc<Mutex<State<S>>>,
}

struct State<S> {
    /// Each session with the number of its last use.
    by_user: BTreeMap<(IpAddr, Principal), (Arc<S>, u64)>,
    uses: u64,
    is_swept: bool,
}

/// Makes the clients of a new session.
pub(crate) struct Connector {
    endpoint: Endpoint,
    transport: Arc<dyn Transport>,
    scope: TaskScope,
}

impl Console {
    /// The session of `principal` at the host of `address`.
    pub(crate) fn session(&self, principal: &Principal, address: SocketAddr) -> Arc<Session> {
        self.sessions.get(&self.seams, principal, address, |connector| {
            let schemas = connector.admin(CLIENT_ID, SCHEMA_TIMEOUT);
            schemas.codec().parse_on(self.seams.workers.clone());
            Session {
                views: connector.admin(CLIENT_ID, VIEW_TIMEOUT),
                records: connector.admin(CLIENT_ID, VIEW_TIMEOUT),
                schemas,
                changes: Arc::new(connector.admin(CLIENT_ID, CHANGE_TIMEOUT)),
                producers: Producers::default(),
                checked_topics: CheckedTopics::default(),
                job_clients: JobClients::default(),
            }
        })
    }
}

impl<S: Send + Sync + 'static> Sessions<S> {
    pub(crate) fn new(capacity: usize) -> Sessions<S> {
        let state = State { by_user: BTreeMap::new(), uses: 0, is_swept: false };
        Sessions { capacity, state: Arc::new(Mutex::new(state)) }
    }

    /// The session of `principal` at the host of `address`. `open` makes it if there is none.
    pub(crate) fn get(
        &self,
        seams: &Seams,
        principal: &Principal,
        address: SocketAddr,
        open: impl FnOnce(&Connector) -> S,
    ) -> Arc<S> {
        let key = (address.ip(), principal.clone());
        let mut state = self.state.lock();
        state.uses += 1;
        let uses = state.uses;
        if let Some((session, last_use)) = state.by_user.get_mut(&key) {
            *last_use = uses;
            return session.clone();
        }
        if state.by_user.len() >= self.capacity {
            let oldest = state.by_user.values().map(|(_, last_use)| *last_use).min();
            state.by_user.retain(|_, (_, last_use)| Some(*last_use) != oldest);
        }
        let (endpoint, transport) = seams.cluster.connect(Forwarded { principal: principal.clone(), address });
        let session = Arc::new(open(&Connector { endpoint, transport, scope: seams.scope.clone() }));
        state.by_user.insert(key, (session.clone(), uses));
        if !std::mem::replace(&mut state.is_swept, true) {
            seams.spawn(sweep(self.state.clone()));
        }
        session
    }
}

impl Connector {
    /// A client with connections of its own, which it opens on first use.
    pub(crate) fn admin(&self, client_id: &'static str, timeout: Duration) -> Admin {
        // There is no listener whose SASL could be missing.
        let options = Options {
            bootstrap: vec![self.endpoint.clone()],
            timeout,
            uses_sasl: true,
            client_id,
            is_in_process: true,
        };
        Admin::new(self.transport.clone(), options, self.scope.clone())
    }
}

/// Drops idle sessions until none is left.
async fn sweep<S>(state: Arc<Mutex<State<S>>>) {
    loop {
        let uses_before = state.lock().uses;
        timer::sleep(SWEEP_INTERVAL).await;
        let mut state = state.lock();
        state.by_user.retain(|_, (_, last_use)| *last_use > uses_before);
        if state.by_user.is_empty() {
            state.is_swept = false;
            return;
        }
    }
}
