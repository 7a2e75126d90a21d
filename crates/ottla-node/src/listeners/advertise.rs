//! The addresses that this node advertises for its listeners.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_metadata::Listener;
use ottla_peer::Connections;
use ottla_settings::BrokerSettings;

use super::BoundSocket;
use crate::security::listener_protocol;

pub(crate) use ottla_security::tls::certified_name;

/// The source of a node's advertised addresses.
#[derive(Clone, Debug)]
pub(crate) struct Advertised {
    pub(crate) settings: Arc<BrokerSettings>,
    pub(crate) default_host: DefaultHost,
}

/// The host of a listener that is bound to all addresses of the machine and advertises none.
#[derive(Clone, Debug)]
pub(crate) enum DefaultHost {
    /// No other node needs the address.
    Unused,
    /// The node's host in `controller.quorum.voters`. A node that is a quorum by itself must start without reaching another.
    Named(String),
    /// The local address of the node's connections to other nodes.
    Observed(Connections),
}

impl Advertised {
    /// The addresses to register for `bound`: those in `advertised.listeners`, or else the bound ones. With [`DefaultHost::Observed`], this
    /// may wait until the node has connected to another.
    pub(crate) async fn addresses(&self, bound: &[(Arc<str>, SocketAddr)]) -> Vec<Listener> {
        let mut listeners = Vec::new();
        for (name, address) in bound {
            let advertised = self.settings.advertised(name);
            let host = advertised.map(|endpoint| endpoint.host.clone()).filter(|host| !host.is_empty());
            let port = advertised.map(|endpoint| endpoint.port).filter(|port| *port != 0);
            let host = match (host.or_else(|| certified_name(&self.settings, name)), &self.default_host) {
                (Some(host), _) => host,
                (None, DefaultHost::Named(host)) if address.ip().is_unspecified() => host.clone(),
                (None, DefaultHost::Observed(others)) if address.ip().is_unspecified() => {
                    others.local_ip().await.to_string()
                }
                (None, _) => address.ip().to_string(),
            };
            listeners.push(Listener {
                name: name.to_string(),
                host,
                port: port.unwrap_or(address.port()),
                security_protocol: Some(listener_protocol(&self.settings, name)),
            });
        }
        listeners
    }
}

/// The names and addresses of `bound`.
pub(crate) fn names(bound: &[BoundSocket]) -> Vec<(Arc<str>, SocketAddr)> {
    bound.iter().map(|bound| (bound.name.clone(), bound.address)).collect()
}

/// The hosts of all the node's listeners, by which HTTP clients may name it.
pub(crate) fn own_hosts(settings: &BrokerSettings) -> Vec<String> {
    let network = &settings.network;
    let of_kafka = network.listeners.iter().chain(network.advertised_listeners.iter().flatten()).map(|it| &it.host);
    let of_http = network.admin_listeners.iter().flatten().chain(&settings.registry.listeners).map(|it| &it.host);
    of_kafka.chain(of_http).filter(|host| !host.is_empty()).cloned().collect()
}
