//! [`Sessions`]: the Kafka clients that act for each user and address. They are only a cache of connections.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::{Admin, Options};
use ottla_base::Principal;
use ottla_net::{Forwarded, timer};
use parking_lot::Mutex;

use crate::Console;
use crate::produce::Producers;

/// The `client.id` of all requests, for quotas.
const CLIENT_ID: &str = "ottla-http";

/// The time that a page waits for a broker. It is longer than a coordinator waits for a leader.
const VIEW_TIMEOUT: Duration = Duration::from_secs(4);

/// The time for a change, which has to reach the disks of several nodes, perhaps across a failover.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// The most sessions. Requests that are under way keep theirs when it is dropped from the cache.
const SESSIONS_MAX: usize = 256;

/// A session is dropped after one to two of these without a request.
const SWEEP_INTERVAL: Duration = Duration::from_secs(300);

/// The clients of one user at one address. Brokers respond in order, and a quota mutes a connection, so each purpose has its own.
pub(crate) struct Session {
    pub(crate) views: Admin,
    pub(crate) records: Admin,
    pub(crate) changes: Arc<Admin>,
    pub(crate) producers: Producers,
}

/// The cached sessions.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<State>);

#[derive(Default)]
struct State {
    /// Each session with the number of its last use.
    by_user: BTreeMap<(IpAddr, Principal), (Arc<Session>, u64)>,
    uses: u64,
    is_swept: bool,
}

impl Console {
    /// The session of `principal` at the host of `address`.
    pub(crate) fn session(self: &Arc<Self>, principal: &Principal, address: SocketAddr) -> Arc<Session> {
        let (mut state, key) = (self.sessions.0.lock(), (address.ip(), principal.clone()));
        state.uses += 1;
        let uses = state.uses;
        if let Some((session, last_use)) = state.by_user.get_mut(&key) {
            *last_use = uses;
            return session.clone();
        }
        if state.by_user.len() >= SESSIONS_MAX {
            let oldest = state.by_user.values().map(|(_, last_use)| *last_use).min();
            state.by_user.retain(|_, (_, last_use)| Some(*last_use) != oldest);
        }
        let session = Arc::new(self.open_session(Forwarded { principal: principal.clone(), address }));
        state.by_user.insert(key, (session.clone(), uses));
        if !std::mem::replace(&mut state.is_swept, true) {
            self.spawn(sweep(self.clone()));
        }
        session
    }

    fn open_session(&self, client: Forwarded) -> Session {
        let (endpoint, transport) = self.seams.cluster.connect(client);
        let admin = |timeout| {
            // There is no listener whose SASL could be missing.
            let options = Options {
                bootstrap: vec![endpoint.clone()],
                timeout,
                uses_sasl: true,
                client_id: CLIENT_ID,
                is_in_process: true,
            };
            Admin::new(transport.clone(), options, self.seams.scope.clone())
        };
        Session {
            views: admin(VIEW_TIMEOUT),
            records: admin(VIEW_TIMEOUT),
            changes: Arc::new(admin(CHANGE_TIMEOUT)),
            producers: Producers::default(),
        }
    }
}

/// Drops idle sessions until none is left.
async fn sweep(console: Arc<Console>) {
    loop {
        let uses_before = console.sessions.0.lock().uses;
        timer::sleep(SWEEP_INTERVAL).await;
        let mut state = console.sessions.0.lock();
        state.by_user.retain(|_, (_, last_use)| *last_use > uses_before);
        if state.by_user.is_empty() {
            state.is_swept = false;
            return;
        }
    }
}
