//! [`SimNetwork`]: a simulated network of hosts. Its delays follow from a seed; tests cause its faults by calling methods.
//!
//! Time is tokio's, which a simulation pauses; delays are whole milliseconds. As with TCP, bytes are never reordered or lost within a
//! connection. Connections themselves can be lost, and then the sender does not know how much arrived. A *cut* direction holds its bytes
//! back until it is healed. A *reset* ends connections with an error on both sides. A host whose *power is off* does not respond; once it
//! is back, it resets the connections that it had.
//!
//! `link.rs` is one direction between two hosts, `pipe.rs` one direction of a connection, `stream.rs` a host's side of listeners and
//! connections.

mod link;
mod pipe;
mod state;
mod stream;
#[cfg(test)]
mod tests;

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ottla_base::Entropy;

use super::{BoxFuture, Endpoint, Listener, Stream, Transport};
use crate::timer;
pub use link::LinkFault;
use state::Shared;
use stream::{SimListener, connect};

/// The behaviour of the network without faults.
#[derive(Clone, Debug)]
pub struct SimOptions {
    /// The shortest delay between two hosts, in milliseconds, one way.
    pub latency_ms_min: u64,
    /// The longest delay between two hosts, in milliseconds, one way.
    pub latency_ms_max: u64,
    /// The most bytes of one direction of a connection that are sent and not read. Beyond that the writer waits.
    pub window_bytes: usize,
    /// One in this many writes is split into two that arrive one after the other; 0 for none.
    pub torn_one_in: u64,
}

impl Default for SimOptions {
    fn default() -> SimOptions {
        SimOptions { latency_ms_min: 0, latency_ms_max: 3, window_bytes: 64 * 1024, torn_one_in: 8 }
    }
}

/// The way in which the lookups of one host go wrong. The default is no fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DnsFault {
    /// The time that each lookup takes.
    pub delay: Duration,
    /// True if it then fails.
    pub fails: bool,
}

/// A network of simulated hosts. Clones share it.
#[derive(Clone)]
pub struct SimNetwork {
    shared: Arc<Shared>,
}

impl SimNetwork {
    /// A network without faults, whose delays are drawn from `entropy`.
    pub fn new(options: SimOptions, entropy: Arc<dyn Entropy>) -> SimNetwork {
        SimNetwork { shared: Arc::new(Shared::new(options, entropy)) }
    }

    /// The host with `address`, which other hosts also find by `name`. Any address may be a host. A second call returns the same host.
    pub fn host(&self, name: &str, address: IpAddr) -> SimTransport {
        self.shared.with(|state, _| state.name_host(name, address));
        SimTransport { shared: self.shared.clone(), address }
    }

    /// Adds an address to a name that stands for several hosts. Without a [`Dialer`](super::Dialer), connections go to the first.
    pub fn add_to_name(&self, name: &str, address: IpAddr) {
        self.shared.with(|state, _| state.add_to_name(name, address));
    }

    /// Gives `fault` to the lookups that `host` begins from now on.
    pub fn set_dns_fault(&self, host: IpAddr, fault: DnsFault) {
        self.shared.with(|state, _| state.dns_faults.insert(host, fault));
    }

    /// Holds back the bytes from `from` to `to`: those sent from now on and those that have not arrived yet. The other direction stays as
    /// it is.
    pub fn cut(&self, from: IpAddr, to: IpAddr) {
        self.shared.with(|state, wakers| state.cut(from, to, wakers));
    }

    /// Causes `fault` once `bytes` more bytes have passed from `from` to `to`, over all connections together. A part of the last write may
    /// still arrive.
    pub fn break_after(&self, from: IpAddr, to: IpAddr, bytes: usize, fault: LinkFault) {
        self.shared.with(|state, _| state.link(from, to).break_after(bytes, fault));
    }

    /// Ends a cut. The bytes that were held back arrive in order.
    pub fn heal(&self, from: IpAddr, to: IpAddr) {
        self.shared.with(|state, wakers| state.heal(from, to, wakers));
    }

    /// Ends every connection between the two hosts with an error on both sides. Bytes that have not been read are lost.
    pub fn reset(&self, one: IpAddr, other: IpAddr) {
        self.shared.with(|state, wakers| state.reset(one, other, wakers));
    }

    /// Has a firewall refuse the new connections of `from` to `to`, or ends that. Open connections go on.
    pub fn set_refusing(&self, from: IpAddr, to: IpAddr, refuses: bool) {
        self.shared.with(|state, _| state.link(from, to).refuses = refuses);
    }

    /// Limits the rate from `from` to `to` to `bytes_per_ms`; `None` for no limit.
    pub fn set_rate(&self, from: IpAddr, to: IpAddr, bytes_per_ms: Option<u64>) {
        self.shared.with(|state, _| state.link(from, to).bytes_per_ms = bytes_per_ms);
    }

    /// Switches off the power of `host`. Its connections and listeners are gone, and its peers are not notified.
    pub fn power_off(&self, host: IpAddr) {
        self.shared.with(|state, wakers| state.power_off(host, wakers));
    }

    /// Switches the power of `host` on again. That resets the connections that its peers still hold.
    pub fn power_on(&self, host: IpAddr) {
        self.shared.with(|state, wakers| state.power_on(host, wakers));
    }

    /// The number of connections of which at least one side is open.
    pub fn connection_count(&self) -> usize {
        self.shared.with(|state, _| state.connection_count())
    }
}

impl fmt::Debug for SimNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimNetwork")
    }
}

/// One host's access to a [`SimNetwork`].
#[derive(Clone)]
pub struct SimTransport {
    shared: Arc<Shared>,
    address: IpAddr,
}

impl SimTransport {
    /// The host's address.
    pub fn address(&self) -> IpAddr {
        self.address
    }
}

/// A host can listen on its own address, on any address (`0.0.0.0`, `::`), and on loopback, which only the host itself can connect to.
impl Transport for SimTransport {
    fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(SimListener::bind(self.shared.clone(), self.address, address)?))
    }

    fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        Box::pin(connect(self.shared.clone(), self.address, peer.clone()))
    }

    fn resolve(&self, peer: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        let fault = self.shared.with(|state, _| state.dns_faults.get(&self.address).copied().unwrap_or_default());
        let found = match fault.fails {
            true => Err(io::Error::new(io::ErrorKind::HostUnreachable, "no name server responds")),
            false => self.shared.with(|state, _| state.resolve_all(&peer.host)),
        };

        let (port, ends_at) = (peer.port, timer::now() + fault.delay);
        Box::pin(async move {
            if timer::now() < ends_at {
                timer::sleep_until(ends_at).await;
            }
            Ok(found?.into_iter().map(|address| SocketAddr::new(address, port)).collect())
        })
    }
}

impl fmt::Debug for SimTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimTransport({})", self.address)
    }
}
