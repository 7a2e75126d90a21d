//! [`Addresses`]: the addresses of other nodes, from the settings, from greetings and from the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ottla_base::BrokerId;
use ottla_metadata::Image;
use ottla_net::transport::Endpoint;
use tokio::sync::watch;

use crate::{Purpose, Route};

/// The addresses that are known beside the metadata, and that of this node.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    /// The controllers that the settings name.
    controllers: BTreeMap<BrokerId, Endpoint>,
    /// The listeners of brokers for other brokers.
    brokers: BTreeMap<BrokerId, Endpoint>,
}

impl Addresses {
    pub(crate) fn set_controller(&mut self, node_id: BrokerId, endpoint: Endpoint) {
        self.controllers.insert(node_id, endpoint);
    }

    pub(crate) fn set_broker(&mut self, node_id: BrokerId, endpoint: Endpoint) {
        self.brokers.insert(node_id, endpoint);
    }

    /// The controllers of the settings and of `image`, in the order of their ids.
    pub(crate) fn controllers(&self, image: &Image) -> Vec<BrokerId> {
        let controllers: BTreeSet<_> = self.controllers.keys().chain(image.controllers.keys()).copied().collect();
        controllers.into_iter().collect()
    }

    /// The addresses at which a node may be reached for `purpose`, the likeliest first.
    pub(crate) fn of(&self, node_id: BrokerId, purpose: Purpose, route: &Route, image: &Image) -> Vec<Endpoint> {
        let as_broker = self.brokers.get(&node_id).filter(|_| purpose == Purpose::ReplicaProgress);
        if let Some(endpoint) = as_broker {
            return vec![endpoint.clone()];
        }
        // The settings can be outdated, and the metadata can have a name that is unknown in this network.
        let registered = image.controllers.get(&node_id).into_iter().flat_map(|controller| &controller.listeners);
        let mut endpoints: Vec<_> = registered
            .filter(|listener| route.leads_to(listener))
            .map(|listener| Endpoint::new(listener.host.as_str(), listener.port))
            .collect();
        let configured = self.controllers.get(&node_id).filter(|configured| !endpoints.contains(configured));
        if let Some(configured) = configured {
            // A certificate has the name that the operator has written, where the metadata may have a bare address.
            endpoints.insert(if route.has_tls() { 0 } else { endpoints.len() }, configured.clone());
        }
        endpoints
    }
}

/// The address from which this node has reached others.
#[derive(Debug, Default)]
pub(crate) struct OwnAddress(watch::Sender<Option<IpAddr>>);

impl OwnAddress {
    /// Notes the local address of a connection. One on the loopback interface counts only while there is no other.
    pub(crate) fn note(&self, address: IpAddr) {
        let address = address.to_canonical();
        self.0.send_if_modified(|known| {
            let is_better = known.is_none_or(|known| known != address && !address.is_loopback());
            if is_better {
                *known = Some(address);
            }
            is_better
        });
    }

    /// Waits until there is one.
    pub(crate) async fn get(&self) -> IpAddr {
        let mut addresses = self.0.subscribe();
        let address = addresses.wait_for(Option::is_some).await.expect("the sender is here");
        address.expect("waited for one")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_base::{DirectoryId, Incarnation, Uuid};
    use ottla_metadata::{Listener, RegisterControllerRecord};

    use super::*;

    const ONE: BrokerId = BrokerId(1);

    fn plain() -> Route {
        Route::plain(Arc::new(ottla_net::transport::TcpTransport))
    }

    fn registered_at(host: &str) -> Image {
        let controller = RegisterControllerRecord {
            controller_id: ONE,
            directory_id: DirectoryId(Uuid([1; 16])),
            incarnation: Incarnation(Uuid([1; 16])),
            start_counter: 1,
            features: BTreeMap::new(),
            listeners: vec![Listener {
                name: "CONTROLLER".into(),
                host: host.into(),
                port: 9093,
                security_protocol: None,
            }],
            is_broker: true,
        };
        Image { controllers: Arc::new([(ONE, Arc::new(controller))].into()), ..Image::empty() }
    }

    #[test]
    fn a_controller_is_where_the_metadata_says_and_else_where_the_settings_do() {
        let hosts = |addresses: &Addresses, image: &Image| {
            let endpoints = addresses.of(ONE, Purpose::Metadata, &plain(), image);
            endpoints.into_iter().map(|endpoint| endpoint.host).collect::<Vec<_>>()
        };
        let mut addresses = Addresses::default();
        assert_eq!(hosts(&addresses, &registered_at("new")), ["new"]);
        addresses.set_controller(ONE, Endpoint::new("old", 9093));
        assert_eq!(hosts(&addresses, &Image::empty()), ["old"]);
        assert_eq!(hosts(&addresses, &registered_at("old")), ["old"]);
        assert_eq!(hosts(&addresses, &registered_at("new")), ["new", "old"]);
    }

    #[test]
    fn a_leader_is_told_of_progress_at_its_listener_for_brokers() {
        let (controller, broker) = (Endpoint::new("a", 9093), Endpoint::new("a", 9092));
        let mut addresses = Addresses::default();
        addresses.set_controller(ONE, controller.clone());
        addresses.set_broker(ONE, broker.clone());
        assert_eq!(addresses.of(ONE, Purpose::ReplicaProgress, &plain(), &Image::empty()), [broker]);
        assert_eq!(addresses.of(ONE, Purpose::Heartbeats, &plain(), &Image::empty()), [controller]);
        assert_eq!(addresses.controllers(&Image::empty()), [ONE]);
    }

    #[test]
    fn a_listener_of_another_protocol_is_not_dialled() {
        let route = Route { listener: "CONTROLLER".into(), protocol: ottla_metadata::SecurityProtocol::Ssl, ..plain() };
        assert_eq!(Addresses::default().of(ONE, Purpose::Metadata, &route, &registered_at("a")), []);
    }

    #[tokio::test]
    async fn the_loopback_address_counts_only_while_there_is_no_other() {
        let own = OwnAddress::default();
        for (address, expected) in
            [("127.0.0.1", "127.0.0.1"), ("::ffff:10.0.0.1", "10.0.0.1"), ("127.0.0.1", "10.0.0.1")]
        {
            own.note(address.parse().expect("an address"));
            assert_eq!(own.get().await.to_string(), expected);
        }
    }
}
