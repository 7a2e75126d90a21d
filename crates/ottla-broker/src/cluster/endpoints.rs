//! [`EndpointResolver`]: the endpoints at which one client reaches the brokers.

use std::net::SocketAddr;
use std::sync::Arc;

use ottla_base::BrokerId;
use ottla_metadata::Image;
use ottla_net::transport::Endpoint;
use ottla_net::{ConnectionInfo, Forwarded};
use ottla_security::tls::RequestedName;
use ottla_settings::BrokerSettings;

/// Resolves brokers to the endpoints at which one client reaches them: those of the listener that the client itself has
/// connected to.
#[derive(Clone, Debug)]
pub struct EndpointResolver {
    listener: Arc<str>,
    own_id: BrokerId,
    own_endpoint: Endpoint,
}

impl EndpointResolver {
    /// The resolver for the client of `connection`. It reaches this node at the endpoint in `advertised.listeners`. If
    /// there is none for its listener, or one without a host or with port 0, the rest is that of the address that it
    /// has connected to, which has just worked.
    pub fn new(own_id: BrokerId, settings: &BrokerSettings, connection: &ConnectionInfo) -> EndpointResolver {
        // The certificate has the name that the client has asked for, and seldom the address.
        let requested = connection.session.get().map(|RequestedName(name)| name.clone());
        EndpointResolver::at(own_id, settings, &connection.listener, connection.local_address, requested)
    }

    /// The resolver for an HTTP client, for which the node connects to the inter-broker listeners. `address` is that of
    /// its own.
    pub(crate) fn of_forwarded(own_id: BrokerId, settings: &BrokerSettings, address: SocketAddr) -> EndpointResolver {
        EndpointResolver::at(own_id, settings, &Forwarded::LISTENER.into(), address, None)
    }

    fn at(
        own_id: BrokerId,
        settings: &BrokerSettings,
        listener: &Arc<str>,
        address: SocketAddr,
        requested_host: Option<String>,
    ) -> EndpointResolver {
        let inter_broker = (&**listener == Forwarded::LISTENER).then(|| settings.inter_broker_listener()).flatten();
        let listener = inter_broker.map_or_else(|| listener.clone(), |own| own.listener.as_str().into());
        let advertised = settings.advertised(&listener);
        let host = advertised.map(|endpoint| endpoint.host.clone()).filter(|host| !host.is_empty()).or(requested_host);
        // An IPv6 socket shows an IPv4 address as a mapped one, which is turned back into IPv4 here.
        let host = host.unwrap_or_else(|| address.ip().to_canonical().to_string());
        let port = advertised.map(|endpoint| endpoint.port).filter(|port| *port != 0);
        EndpointResolver { listener, own_id, own_endpoint: Endpoint::new(host, port.unwrap_or(address.port())) }
    }

    /// The endpoint at which the client reaches this node.
    pub(crate) fn own_endpoint(&self) -> &Endpoint {
        &self.own_endpoint
    }

    /// Returns true if `broker_id` is that of this node.
    pub fn is_own(&self, broker_id: Option<BrokerId>) -> bool {
        broker_id == Some(self.own_id)
    }

    /// The broker's endpoint for this client; `None` if the broker does not have the client's listener.
    pub fn endpoint(&self, broker: &ottla_metadata::Broker) -> Option<Endpoint> {
        if broker.broker_id == self.own_id {
            return Some(self.own_endpoint.clone());
        }
        let listener = broker.listener(&self.listener)?;
        Some(Endpoint::new(&listener.host, listener.port))
    }

    /// The broker that responses name as the controller: this one if it is unfenced, else any unfenced broker that the
    /// client reaches. As in Kafka, that need not be the active controller, because every broker forwards requests to
    /// it.
    pub fn controller_id(&self, image: &Image) -> Option<BrokerId> {
        let reachable = image.brokers.unfenced().filter(|broker| self.endpoint(broker).is_some());
        reachable.map(|broker| broker.broker_id).min_by_key(|broker_id| *broker_id != self.own_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own_endpoint(overrides: &[&str], local_address: &str) -> (String, u16) {
        let overrides = Vec::from_iter(overrides.iter().map(ToString::to_string));
        let settings = ottla_settings::load(None, &overrides).unwrap().broker;
        let connection = ConnectionInfo {
            id: ottla_net::ConnectionId(0),
            listener: "PLAINTEXT".into(),
            peer_address: "10.0.0.9:5000".parse().unwrap(),
            local_address: local_address.parse().unwrap(),
            client: Default::default(),
            session: Default::default(),
        };
        let Endpoint { host, port } = EndpointResolver::new(BrokerId(1), &settings, &connection).own_endpoint;
        (host, port)
    }

    #[test]
    fn without_an_advertised_listener_the_endpoint_is_the_address_connected_to() {
        assert_eq!(own_endpoint(&[], "192.168.1.5:9092"), ("192.168.1.5".to_owned(), 9092));
        assert_eq!(own_endpoint(&[], "[::1]:9092"), ("::1".to_owned(), 9092));
        assert_eq!(own_endpoint(&[], "[::ffff:10.1.2.3]:9092"), ("10.1.2.3".to_owned(), 9092));
    }

    #[test]
    fn the_advertised_listener_takes_precedence() {
        let overrides = ["listeners=PLAINTEXT://:9092", "advertised.listeners=PLAINTEXT://logs.example.com:19092"];
        assert_eq!(own_endpoint(&overrides, "192.168.1.5:9092"), ("logs.example.com".to_owned(), 19092));
    }

    #[test]
    fn an_advertised_listener_without_a_host_has_the_one_connected_to() {
        let advertised = |address| own_endpoint(&["listeners=PLAINTEXT://:9092", address], "192.168.1.5:9092");
        assert_eq!(advertised("advertised.listeners=PLAINTEXT://:19092"), ("192.168.1.5".to_owned(), 19092));
        assert_eq!(advertised("advertised.listeners=PLAINTEXT://kafka:0"), ("kafka".to_owned(), 9092));
    }
}
