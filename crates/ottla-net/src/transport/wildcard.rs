//! [`bind_dual_stack`]: one listener for both IP versions, as Java gives Kafka for `0.0.0.0` and for `[::]`.
//!
//! It has two sockets, so that an IPv4 client keeps its plain address for ACLs, quotas and limits.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Poll};

use super::{Listener, Stream, Transport};

/// Like [`Transport::bind`], but a wildcard listens on each IP version that the machine has. Errors: `AddrInUse` if the port is taken in
/// either version, whose clients would reach another program.
pub fn bind_dual_stack(transport: &dyn Transport, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
    let other_wildcard: IpAddr = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv6Addr::UNSPECIFIED.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv4Addr::UNSPECIFIED.into(),
        _ => return transport.bind(address),
    };
    let bind_other = |port| transport.bind(SocketAddr::new(other_wildcard, port));
    let is_taken = |error: &io::Error| error.kind() == io::ErrorKind::AddrInUse;

    let named = match transport.bind(address) {
        Ok(named) => named,
        Err(error) if is_taken(&error) => return Err(error),
        Err(error) => return bind_other(address.port()).map_err(|other| if is_taken(&other) { other } else { error }),
    };

    let is_any_port = address.port() == 0;
    match bind_other(if is_any_port { named.local_address().port() } else { address.port() }) {
        Ok(other) => Ok(Box::new(DualStack { address: named.local_address(), sockets: [named, other] })),
        Err(error) if is_taken(&error) && !is_any_port => Err(error),
        Err(error) => {
            tracing::debug!(%address, %error, "listening on one IP version only");
            Ok(named)
        }
    }
}

#[derive(Debug)]
struct DualStack {
    /// The wildcard that was asked for.
    address: SocketAddr,
    sockets: [Box<dyn Listener>; 2],
}

impl Listener for DualStack {
    fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        // They take turns, so that a flood at one does not starve the other.
        self.sockets.reverse();
        let mut polls = self.sockets.iter_mut().map(|socket| socket.poll_accept(context));
        polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
    }

    fn local_address(&self) -> SocketAddr {
        self.address
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_base::SeededEntropy;

    use super::*;
    use crate::transport::{BoxFuture, Endpoint, SimNetwork, SimOptions, SimTransport, accept};

    fn host() -> SimTransport {
        SimNetwork::new(SimOptions::default(), Arc::new(SeededEntropy::new(1))).host("host", [10, 0, 0, 1].into())
    }

    #[derive(Debug)]
    struct WithoutIpv6(SimTransport);

    impl Transport for WithoutIpv6 {
        fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
            if address.is_ipv6() { Err(io::ErrorKind::Unsupported.into()) } else { self.0.bind(address) }
        }

        fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
            self.0.connect(peer)
        }

        fn resolve(&self, peer: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
            self.0.resolve(peer)
        }
    }

    async fn assert_accepts(host: &dyn Transport, wildcard: &str, clients: &[&str]) {
        let mut listener = bind_dual_stack(host, wildcard.parse().unwrap()).unwrap();
        for client in clients {
            let _client = host.connect(&Endpoint::new(*client, listener.local_address().port())).await.unwrap();
            assert_eq!(accept(&mut *listener).await.unwrap().peer_address().ip().to_string(), *client);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wildcard_takes_each_ip_version_that_the_machine_has() {
        for wildcard in ["0.0.0.0:9092", "[::]:9092", "0.0.0.0:0", "[::]:0"] {
            assert_accepts(&host(), wildcard, &["127.0.0.1", "::1", "::1", "127.0.0.1"]).await;
            assert_accepts(&WithoutIpv6(host()), wildcard, &["127.0.0.1"]).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_port_that_is_taken_in_the_other_version_is_in_use() {
        let host = host();
        let _other_program = host.bind("[::1]:9092".parse().unwrap()).unwrap();
        let error = bind_dual_stack(&host, "0.0.0.0:9092".parse().unwrap()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
        bind_dual_stack(&host, "10.0.0.1:9092".parse().unwrap()).expect("it is no wildcard");
    }
}
