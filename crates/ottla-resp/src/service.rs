//! [`RespService`]: the state that the connections of a RESP listener share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_base::Clock;
use ottla_broker::Broker;
use ottla_net::timer::{self, Instant};
use ottla_net::transport::BoxFuture;
use ottla_net::{End, RawConnection, RawService};
use ottla_security::sasl::PasswordLogin;
use ottla_settings::{LiveSettings, Redis};

use crate::{CommandMemory, connection};

/// Serves the connections of one RESP listener.
pub struct RespService {
    pub(crate) broker: Arc<Broker>,
    pub(crate) passwords: PasswordLogin,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) settings: Redis,
    pub(crate) counts: Arc<Counts>,
    pub(crate) memory: CommandMemory,
    pub(crate) started_at: Instant,
    live_settings: LiveSettings,
}

/// The counts of a node's RESP listeners.
#[derive(Debug, Default)]
pub struct Counts {
    /// Open connections.
    pub connections: AtomicU64,
    /// Connections that wait in XREAD or XREADGROUP with BLOCK.
    pub blocked: AtomicU64,
    /// The bytes of commands that are charged to the [`CommandMemory`].
    pub held_bytes: AtomicU64,
    /// Commands that were received.
    pub commands: AtomicU64,
    /// Commands whose reply was an error.
    pub errors: AtomicU64,
}

/// Counts one in a gauge until it is dropped.
pub(crate) struct Counted<'a>(&'a AtomicU64);

impl RespService {
    /// A service for the streams of `broker`, whose AUTH asks `passwords`.
    pub fn new(
        broker: Arc<Broker>,
        passwords: PasswordLogin,
        live_settings: LiveSettings,
        clock: Arc<dyn Clock>,
        counts: Arc<Counts>,
        memory: CommandMemory,
    ) -> RespService {
        let settings = live_settings.get().redis.clone();
        RespService { broker, passwords, clock, settings, counts, memory, started_at: timer::now(), live_settings }
    }

    /// Returns true if a new connection to `listener` must log in. That follows `ssl.client.auth`, which can be altered.
    pub(crate) fn requires_login(&self, listener: &str) -> bool {
        self.live_settings.get().resp_logins.get(listener).is_none_or(|login| login.is_required)
    }
}

impl RawService for RespService {
    fn serve(self: Arc<Self>, socket: RawConnection) -> BoxFuture<End> {
        Box::pin(async move {
            let _open = Counted::new(&self.counts.connections);
            connection::serve(&self, socket).await
        })
    }
}

impl Counts {
    pub(crate) fn count_reply(&self, reply: &[u8]) {
        if reply.starts_with(b"-") {
            self.errors.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Counted<'_> {
    pub(crate) fn new(gauge: &AtomicU64) -> Counted<'_> {
        gauge.fetch_add(1, Ordering::Relaxed);
        Counted(gauge)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
