//! [`Dialer`]: opens connections to names, on a network whose DNS may be slow or down and whose addresses may be silent.
//!
//! Every outgoing connection goes through one. It lies above the seam, so the simulation runs it too.
//!
//! - Each dial looks its name up, so that a changed address is found at once. Dials share a lookup, which goes on when they have
//!   timed out. If it is slow or fails, the last answer serves (RFC 8767).
//! - The addresses of a name are tried one after the other, without waiting for a silent one (RFC 8305).
//!
//! `name.rs` has what is known of one name.

mod name;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;

use self::name::{Lookup, Name};
use super::{BoxFuture, Endpoint, Listener, Stream, TcpTransport, Transport};
use crate::timer;

/// The time for which a lookup holds up the dials that have an earlier answer.
const FRESH_ANSWER_WAIT: Duration = Duration::from_millis(100);

/// The time after which the next address is tried as well. Source: RFC 8305, section 5.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The most names that are remembered.
const NAMES_MAX: usize = 4096;

/// A transport that connects to names. Clones share what it knows of them.
#[derive(Clone)]
pub struct Dialer {
    sockets: Arc<dyn Transport>,
    names: Arc<Mutex<BTreeMap<String, Name>>>,
}

/// The reason why a name has no current answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LookupProblem {
    /// The name.
    pub host: String,
    /// The error of the last lookup; `None` if the lookup is only slow.
    pub failure: Option<String>,
    /// True if an earlier answer serves meanwhile.
    pub has_address: bool,
}

impl Dialer {
    /// A dialer that has `sockets` look up names and connect to IP addresses.
    pub fn over(sockets: impl Transport + 'static) -> Dialer {
        Dialer { sockets: Arc::new(sockets), names: Arc::default() }
    }

    /// A dialer over the operating system's TCP and resolver.
    pub fn of_system() -> Dialer {
        Dialer::over(TcpTransport)
    }

    async fn dial(self, peer: Endpoint) -> io::Result<Box<dyn Stream>> {
        let lookup = self.look_up(&peer);
        let has_address = self.with_name(&peer, |name| !name.addresses().is_empty());
        let deadline = if has_address { lookup.began_at + FRESH_ANSWER_WAIT } else { lookup.deadline() };
        lookup.wait_until(deadline).await;

        self.race(&peer).await
    }

    /// Returns the first connection that any address of `peer` accepts. The addresses of an answer that arrives meanwhile join in.
    async fn race(&self, peer: &Endpoint) -> io::Result<Box<dyn Stream>> {
        let (mut tried, mut attempts) = (Vec::new(), FuturesUnordered::new());
        let mut failure = None::<io::Error>;
        loop {
            let next = self.with_name(peer, |name| name.addresses().into_iter().find(|it| !tried.contains(it)));
            if let Some(address) = next {
                let connecting = self.sockets.connect(&endpoint_at(address, peer.port));
                attempts.push(async move { (address, connecting.await) });
                tried.push(address);
            }

            match timer::timeout(ATTEMPT_DELAY, attempts.next()).await {
                Ok(Some((address, Ok(stream)))) => {
                    self.with_name(peer, |name| name.promote(address));
                    return Ok(stream);
                }
                Ok(Some((address, Err(error)))) => {
                    self.with_name(peer, |name| name.demote(address));
                    // A refusal shows that the host is there, which tells more than an address without a route.
                    failure = failure.filter(|it| it.kind() == io::ErrorKind::ConnectionRefused).or(Some(error));
                }
                Ok(None) => return Err(failure.unwrap_or_else(|| self.unresolved(peer))),
                Err(_) => next.into_iter().for_each(|address| self.with_name(peer, |name| name.demote(address))),
            }
        }
    }

    /// The lookup of `peer` that is under way. One begins if there is none.
    fn look_up(&self, peer: &Endpoint) -> Lookup {
        self.with_name(peer, |name| name.lookup_or(|| self.sockets.resolve(&Endpoint::new(&peer.host, 0))))
    }

    fn unresolved(&self, peer: &Endpoint) -> io::Error {
        let problem = self.lookup_problem(peer);
        let reason = problem.map_or_else(|| format!("{} has no address", peer.host), |problem| problem.to_string());
        io::Error::new(io::ErrorKind::HostUnreachable, reason)
    }

    /// Runs `work` on the present state of `peer`'s name.
    fn with_name<T>(&self, peer: &Endpoint, work: impl FnOnce(&mut Name) -> T) -> T {
        let mut names = self.names.lock();
        if names.len() >= NAMES_MAX && !names.contains_key(&peer.host) {
            let idlest = names.iter().min_by_key(|(_, name)| name.looked_up_at()).map(|(host, _)| host.clone());
            names.remove(&idlest.expect("the map is full"));
        }

        let name = names.entry(peer.host.clone()).or_default();
        name.update(timer::now());
        work(name)
    }
}

impl Transport for Dialer {
    fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        self.sockets.bind(address)
    }

    fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        match peer.address() {
            Some(_) => self.sockets.connect(peer),
            None => Box::pin(self.clone().dial(peer.clone())),
        }
    }

    /// Waits for a new answer, and returns the last one only if the lookup fails. The lookup begins before the future is polled.
    fn resolve(&self, peer: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        if let Some(address) = peer.address() {
            return Box::pin(async move { Ok(vec![address]) });
        }

        let (dialer, lookup, peer) = (self.clone(), self.look_up(peer), peer.clone());
        Box::pin(async move {
            lookup.wait_until(lookup.deadline()).await;
            let mut addresses = dialer.with_name(&peer, |name| name.addresses());
            addresses.iter_mut().for_each(|address| address.set_port(peer.port));
            if addresses.is_empty() { Err(dialer.unresolved(&peer)) } else { Ok(addresses) }
        })
    }

    fn lookup_problem(&self, peer: &Endpoint) -> Option<LookupProblem> {
        let (mut names, now) = (self.names.lock(), timer::now());
        let name = names.get_mut(&peer.host)?;
        name.update(now);

        let (failure, has_address) = (name.failure().map(str::to_owned), !name.addresses().is_empty());
        let is_slow = name.pending_since().is_some_and(|since| now >= since + FRESH_ANSWER_WAIT);
        (failure.is_some() || is_slow).then(|| LookupProblem { host: peer.host.clone(), failure, has_address })
    }
}

/// Keeps the zone of a link-local address.
fn endpoint_at(address: SocketAddr, port: u16) -> Endpoint {
    match address {
        SocketAddr::V6(v6) if v6.scope_id() != 0 => Endpoint::new(format!("{}%{}", v6.ip(), v6.scope_id()), port),
        _ => Endpoint::new(address.ip().to_string(), port),
    }
}

impl fmt::Display for LookupProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.failure {
            Some(failure) => write!(f, "the DNS lookup of {} failed: {failure}", self.host),
            None => write!(f, "the DNS lookup of {} has not finished", self.host),
        }
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Dialer").field(&self.sockets).finish()
    }
}
