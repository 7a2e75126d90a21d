//! The parts of a scripted broker that all tests share.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ottla_base::SeededEntropy;
use ottla_net::transport::{SimNetwork, SimOptions, SimTransport, Transport};
use ottla_net::{Acceptor, ConnectionInfo, Frame, Limits, RequestMemory, Service, ServiceOutcome, TaskScope};
use tokio::runtime::Handle;

pub(crate) const PORT: u16 = 9092;

/// A broker that is one function.
struct FnService<F>(F);

impl<F: Fn(Frame) -> ServiceOutcome + Send + Sync> Service for FnService<F> {
    fn call(&self, _: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        (self.0)(frame)
    }
}

/// A network with a constant latency, and the scope of the tasks on it.
pub(crate) fn steady_network() -> (SimNetwork, TaskScope) {
    let entropy = Arc::new(SeededEntropy::new(1));
    let options = SimOptions { latency_ms_min: 1, latency_ms_max: 1, torn_one_in: 0, ..SimOptions::default() };
    (SimNetwork::new(options, entropy.clone()), TaskScope::new("test", Handle::current(), entropy))
}

/// Starts a broker on `host`, which has `address`.
pub(crate) fn serve(
    host: &SimTransport,
    address: IpAddr,
    scope: &TaskScope,
    respond: impl Fn(Frame) -> ServiceOutcome + Send + Sync + 'static,
) {
    let memory = RequestMemory::new(1 << 20);
    let acceptor = Acceptor::new(Arc::new(FnService(respond)), Limits::default(), memory, [Handle::current()].into());
    acceptor.serve("PLAINTEXT", host.bind(SocketAddr::new(address, PORT)).expect("free"), scope);
}
