//! [`Location`]: decides if the addresses in the metadata may be dialled.
//!
//! A copy of a cluster's disks has the addresses of its original, and nothing tells it from a cluster that has moved. So a
//! node that has moved dials only what its settings name, until the active controller has dropped the former addresses.

use std::collections::BTreeMap;

use ottla_base::{BrokerId, Incarnation};
use ottla_metadata::{Image, Listener};
use ottla_net::transport::Endpoint;

/// The most nodes whose runs are remembered.
const RUNS_MAX: usize = 10_000;

/// The evidence of where this node is.
#[derive(Debug, Default)]
pub(crate) struct Location {
    /// The addresses of this node's controller, and of the controllers that its settings name.
    pub(super) configured: Vec<Endpoint>,
    /// The last run of each node that has passed a handshake with this one, and its own.
    runs: BTreeMap<BrokerId, Incarnation>,
}

impl Location {
    pub(super) fn on_meeting(&mut self, node_id: BrokerId, incarnation: Incarnation) {
        if self.runs.len() < RUNS_MAX || self.has_met(node_id) {
            self.runs.insert(node_id, incarnation);
        }
    }

    pub(crate) fn has_met(&self, node_id: BrokerId) -> bool {
        self.runs.contains_key(&node_id)
    }

    /// True if `image` has addresses of controllers, and nothing shows that they belong to this node's cluster.
    pub(crate) fn has_moved(&self, image: &Image) -> bool {
        let registered = || image.controllers.values().flat_map(|controller| &controller.listeners);
        let is_configured = |listener: &Listener| {
            self.configured.iter().any(|it| it.port == listener.port && it.host.eq_ignore_ascii_case(&listener.host))
        };

        // The settings may have a name where the metadata has an IP address. A run, unlike a disk, cannot be copied.
        let is_registered = |(node_id, run): (&BrokerId, &Incarnation)| {
            let as_controller = image.controllers.get(node_id).map(|controller| controller.incarnation);
            let as_broker = image.brokers.get(*node_id).map(|broker| broker.incarnation);
            [as_controller, as_broker].contains(&Some(*run))
        };

        registered().next().is_some() && !registered().any(is_configured) && !self.runs.iter().any(is_registered)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_base::{DirectoryId, Uuid};
    use ottla_metadata::RegisterControllerRecord;

    use super::*;

    const REGISTERED_RUN: Incarnation = Incarnation(Uuid([1; 16]));
    const LATER_RUN: Incarnation = Incarnation(Uuid([2; 16]));

    /// Controller 1, registered at port 9093 of `hosts`.
    fn registered_at(hosts: &[&str]) -> Image {
        let listener = |host: &&str| Listener {
            name: "CONTROLLER".into(),
            host: (*host).into(),
            port: 9093,
            security_protocol: None,
        };
        let controller = RegisterControllerRecord {
            controller_id: BrokerId(1),
            directory_id: DirectoryId(Uuid([1; 16])),
            incarnation: REGISTERED_RUN,
            start_counter: 1,
            features: BTreeMap::new(),
            listeners: hosts.iter().map(listener).collect(),
            is_broker: true,
        };
        Image { controllers: Arc::new([(BrokerId(1), Arc::new(controller))].into()), ..Image::empty() }
    }

    #[test]
    fn a_node_has_moved_unless_an_address_or_a_run_is_as_registered() {
        let addresses = [("one", 9093, true), ("ONE", 9093, true), ("one", 9193, false), ("copy", 9093, false)];
        let runs = [(1, REGISTERED_RUN, true), (1, LATER_RUN, false), (2, REGISTERED_RUN, false)];

        for (host, port, is_same_address) in addresses {
            for (node_id, run, is_same_run) in runs {
                let configured = vec![Endpoint::new("other", 9093), Endpoint::new(host, port)];
                let mut location = Location { configured, ..Location::default() };
                location.on_meeting(BrokerId(node_id), run);

                let expected = !is_same_address && !is_same_run;
                assert_eq!(location.has_moved(&registered_at(&["one"])), expected, "{location:?}");
                assert!(!location.has_moved(&registered_at(&[])), "the addresses were dropped");
                assert!(!location.has_moved(&Image::empty()), "the cluster is new");
            }
        }
    }
}
