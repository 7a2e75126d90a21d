//! Binds sockets for `listeners` and the other settings that name addresses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use anyhow::Context;
use ottla_net::transport::{self, Listener, Transport, bind_dual_stack};
use ottla_net::{Acceptor, ListenerPolicy, RawService, TaskScope};
use ottla_settings::{Endpoint, HttpEndpoint};
use tokio::runtime;

use crate::context::NodeContext;
use crate::security::Security;

/// A bound socket whose connections are not accepted yet.
pub(crate) struct BoundSocket {
    pub(crate) name: Arc<str>,
    pub(crate) address: SocketAddr,
    listener: Box<dyn Listener>,
    policy: ListenerPolicy,
}

impl BoundSocket {
    /// The socket with the listener that `wrap` makes of its own.
    pub(crate) fn wrapped(self, wrap: impl FnOnce(Box<dyn Listener>) -> Box<dyn Listener>) -> BoundSocket {
        BoundSocket { listener: wrap(self.listener), ..self }
    }

    /// Makes `acceptor` accept connections on the socket, in tasks of `scope`.
    pub(crate) fn serve(self, acceptor: &Acceptor, scope: &TaskScope) {
        acceptor.serve_through(self.policy, self.name, self.listener, scope);
    }

    /// The same for a socket whose connections `service` serves.
    pub(crate) fn serve_raw(self, service: Arc<dyn RawService>, acceptor: &Acceptor, scope: &TaskScope) {
        acceptor.serve_raw(service, self.policy, self.name, self.listener, scope);
    }
}

/// A failure to listen at an address.
#[derive(Debug, thiserror::Error)]
#[error("listen on {address} ({setting})")]
pub struct ListenError {
    /// The address.
    pub address: SocketAddr,
    /// The setting that names it, with its value: `listeners=PLAINTEXT://localhost:9092`.
    pub setting: String,
    /// The system's error.
    pub source: io::Error,
}

impl ListenError {
    /// Returns true if another socket already listens at the address.
    pub fn is_taken(&self) -> bool {
        self.source.kind() == io::ErrorKind::AddrInUse
    }
}

/// Binds `endpoints`, which are some of `listeners`, on the runtime that will serve them.
pub(crate) async fn bind_endpoints(
    context: &NodeContext,
    endpoints: impl Iterator<Item = &Endpoint>,
    security: &Security,
    runtime: &runtime::Handle,
) -> anyhow::Result<Vec<BoundSocket>> {
    let mut sockets = Vec::new();
    for endpoint in endpoints {
        let Endpoint { listener: name, host, port } = endpoint;
        let policy = security.policy(name)?;
        let bound = bind_configured(context, host, *port, &format!("listeners={endpoint}"), runtime).await?;
        sockets.extend(bound.into_iter().map(|listener| BoundSocket {
            name: name.as_str().into(),
            address: listener.local_address(),
            listener,
            policy: policy.clone(),
        }));
    }
    Ok(sockets)
}

/// Binds `endpoints`, which are the value of `setting`, on the runtime that will serve them.
pub(crate) async fn bind_http(
    context: &NodeContext,
    setting: &str,
    endpoints: &[HttpEndpoint],
    runtime: &runtime::Handle,
) -> anyhow::Result<Vec<Box<dyn Listener>>> {
    let mut listeners = Vec::new();
    for endpoint in endpoints {
        let HttpEndpoint { host, port } = endpoint;
        listeners.extend(bind_configured(context, host, *port, &format!("{setting}={endpoint}"), runtime).await?);
    }
    Ok(listeners)
}

/// A wildcard takes both IP versions, unless another listener of the node has its port.
async fn bind_configured(
    context: &NodeContext,
    host: &str,
    port: u16,
    setting: &str,
    runtime: &runtime::Handle,
) -> anyhow::Result<Vec<Box<dyn Listener>>> {
    let transport = &*context.environment.transport;
    let wildcard =
        host.parse::<IpAddr>().ok().filter(|ip| ip.is_unspecified() && !context.settings.is_shared_port(port));
    let Some(wildcard) = wildcard else { return bind_host(transport, host, port, setting, runtime).await };

    let (address, _runtime) = (SocketAddr::new(wildcard, port), runtime.enter());
    let bound = bind_dual_stack(transport, address);
    Ok(vec![bound.map_err(|source| ListenError { address, setting: setting.to_owned(), source })?])
}

/// Binds `port` of `host` on the runtime that will serve it, with a socket for each address of the host. One socket is enough if the
/// machine lacks the other addresses, as without IPv6. `setting` is the setting that asks for the host, for the error. Errors: an address
/// is in use, or none can be bound.
pub(crate) async fn bind_host(
    transport: &dyn Transport,
    host: &str,
    port: u16,
    setting: &str,
    runtime: &runtime::Handle,
) -> anyhow::Result<Vec<Box<dyn Listener>>> {
    let mut sockets = Vec::new();
    let mut failure = None;
    for address in addresses(transport, host, port).await.with_context(|| format!("look up the host of {setting}"))? {
        let _runtime = runtime.enter();
        match transport.bind(address) {
            Ok(listener) => sockets.push(listener),
            Err(source) => {
                let error = ListenError { address, setting: setting.to_owned(), source };
                if error.is_taken() {
                    return Err(error.into());
                }
                failure = Some(error);
            }
        }
    }
    match failure {
        Some(error) if sockets.is_empty() => return Err(error.into()),
        Some(ListenError { address, source, .. }) => {
            tracing::debug!(%address, error = %source, "skipped an address that cannot be bound");
        }
        None => {}
    }
    Ok(sockets)
}

/// The addresses of `host`. An empty host stands for every address of the machine.
async fn addresses(transport: &dyn Transport, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let both = |v4: Ipv4Addr, v6: Ipv6Addr| vec![SocketAddr::from((v4, port)), SocketAddr::from((v6, port))];
    match host {
        "" => return Ok(both(Ipv4Addr::UNSPECIFIED, Ipv6Addr::UNSPECIFIED)),
        "localhost" => return Ok(both(Ipv4Addr::LOCALHOST, Ipv6Addr::LOCALHOST)),
        host => {
            if let Ok(address) = host.parse::<IpAddr>() {
                return Ok(vec![SocketAddr::from((address, port))]);
            }
        }
    }
    transport.resolve(&transport::Endpoint::new(host, port)).await
}
