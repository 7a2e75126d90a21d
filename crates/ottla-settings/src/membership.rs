//! The node's place in its cluster, as the settings have it.
//!
//! A node that names no other is a cluster of its own, and its own controller. Kafka's rules about clusters ([`crate::rules`]) are for the
//! others.

use std::collections::BTreeSet;

use crate::broker::BrokerSettings;
use crate::rules::Values;
use crate::typed::{ControllerAddress, Endpoint, ProcessRoles};
use crate::warning::Warning;

/// The digits of an id, in base 64.
const ID_DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

impl BrokerSettings {
    /// True if the node is the only voter of its quorum: it is a controller, and the settings name no other. A single address without an id
    /// is its own if it leads to a listener of this node, or if no other controller could reach the node.
    pub fn is_sole_voter(&self) -> bool {
        let names_itself = match &self.voters[..] {
            [server @ ControllerAddress { node_id: None, .. }] => {
                self.controller_listeners().next().is_none() || self.is_own_address(server)
            }
            _ => self.names_no_other(),
        };
        self.node.process_roles.controller && names_itself
    }

    /// These settings for a node that is a cluster of its own; `None` if they cannot mean that, or can mean nothing else.
    ///
    /// Before there were clusters, a node took the only address in `controller.quorum.bootstrap.servers` for its own. If it has founded a
    /// cluster in a log directory then, the directory has to be opened with these settings.
    pub fn alone(&self) -> Option<BrokerSettings> {
        let could_be_alone = !self.is_one_of_several() && !self.is_sole_voter();
        could_be_alone.then(|| {
            let mut alone = BrokerSettings { voters: Vec::new(), ..self.clone() };
            alone.node.process_roles = ProcessRoles { broker: true, controller: true };
            alone
        })
    }

    /// The listener on which other brokers reach this one; `None` if the node is a controller only. It is `inter.broker.listener.name`, or
    /// else the listener that is named like `security.inter.broker.protocol`, or else the first.
    pub fn inter_broker_listener(&self) -> Option<&Endpoint> {
        self.configured_inter_broker_listener().or_else(|| self.client_listeners().next())
    }

    /// The listener at which this node reaches the controllers: the first of `controller.listener.names`. `None` if it is a quorum by
    /// itself that nobody can reach.
    pub fn controller_listener_name(&self) -> Option<String> {
        let is_alone = self.is_sole_voter() && self.controller_listeners().next().is_none();
        self.quorum.controller_listener_names.first().filter(|_| !is_alone).map(|name| name.to_uppercase())
    }

    /// The names of the listeners that this node has or connects to.
    pub fn listener_names(&self) -> BTreeSet<String> {
        let own = self.network.listeners.iter().map(|own| own.listener.clone());
        own.chain(self.controller_listener_name()).collect()
    }

    pub(crate) fn configured_inter_broker_listener(&self) -> Option<&Endpoint> {
        self.client_listeners().find(|endpoint| endpoint.listener.eq_ignore_ascii_case(self.inter_broker_name()))
    }

    pub(crate) fn inter_broker_name(&self) -> &str {
        let network = &self.network;
        network
            .inter_broker_listener_name
            .as_deref()
            .filter(|name| !name.is_empty())
            .unwrap_or(&network.security_inter_broker_protocol)
    }

    /// The id that a new cluster gets, as ids are printed; `None` if it draws one.
    pub fn cluster_id(&self) -> Option<String> {
        let (last, rest) = self.node.cluster_id.as_deref()?.as_bytes().split_last()?;
        let digit = |byte: &u8| ID_DIGITS.iter().position(|digit| digit == byte);
        // 22 digits have 4 bits more than an id. Kafka takes no notice of them, and often-copied ids have some that are set.
        let last = ID_DIGITS[digit(last)? & 0b11_0000];
        let is_id = rest.len() == 21 && rest.iter().all(|byte| digit(byte).is_some());
        is_id.then(|| rest.iter().chain([&last]).map(|byte| char::from(*byte)).collect())
    }

    /// The warning that `cluster.id` is none. Kafka would not start the node.
    pub(crate) fn unusable_cluster_id(&self, values: Values<'_>) -> Option<Warning> {
        let is_unusable = self.node.cluster_id.is_some() && self.cluster_id().is_none();
        is_unusable.then(|| {
            values.warning("cluster.id", "is not an id of 22 characters, so a new cluster generates a random one")
        })?
    }

    /// True if the settings make sense for one of several nodes only.
    pub(crate) fn is_one_of_several(&self) -> bool {
        let without_id = self.voters.iter().filter(|voter| voter.node_id.is_none()).count();
        let has_others = if without_id == 0 { !self.names_no_other() } else { without_id > 1 };
        has_others || !self.node.process_roles.broker
    }

    /// True if this node is the only controller that the settings name with its id, or if they name none.
    fn names_no_other(&self) -> bool {
        self.voters.iter().all(|voter| voter.node_id == Some(self.node.node_id))
    }

    /// True if an address leads to a controllers' listener of this node, as far as the settings tell.
    fn is_own_address(&self, address: &ControllerAddress) -> bool {
        self.controller_listeners().any(|listener| {
            let advertised = self.advertised(&listener.listener);
            let is_advertised = advertised.is_some_and(|own| (&own.host, own.port) == (&address.host, address.port));
            is_advertised || (is_on_this_machine(address) && listener.port == address.port)
        })
    }

    /// Makes a broker that names no controller its own. Returns a warning then: Kafka would not start it.
    pub(crate) fn become_own_controller(&mut self, values: Values<'_>) -> Option<Warning> {
        let roles = &mut self.node.process_roles;
        if roles.controller || !self.voters.iter().all(|voter| voter.node_id == Some(self.node.node_id)) {
            return None;
        }
        roles.controller = true;
        values.warning(
            "process.roles",
            "omits controller, but no other controller is configured: the node is its own controller",
        )
    }

    /// The warning that a controller stays alone for lack of a listener, though it names an address that may be another's. Kafka's sample
    /// file, in which node 1 names its own machine, gets none.
    pub(crate) fn unasked_bootstrap_server(&self, values: Values<'_>) -> Option<Warning> {
        let [server @ ControllerAddress { node_id: None, .. }] = &self.voters[..] else { return None };
        let is_like_sample = is_on_this_machine(server) && self.node.node_id == 1;
        if is_like_sample || !self.is_sole_voter() || self.controller_listeners().next().is_some() {
            return None;
        }
        values.warning(
            "controller.quorum.bootstrap.servers",
            "is ignored: without a controller listener, this node is a single-node cluster; to join another, add CONTROLLER://:9093 to \
             listeners or set process.roles=broker, and start with new log directories; this node's records stay in the old ones",
        )
    }

    /// The warning that a node without others names no listener on which they could reach it.
    pub(crate) fn unknown_inter_broker_listener(&self, values: Values<'_>) -> Option<Warning> {
        let is_unknown = self.configured_inter_broker_listener().is_none() && !self.is_one_of_several();
        let first = self.inter_broker_listener().filter(|_| is_unknown)?;
        values.warning(
            "inter.broker.listener.name",
            &format!("is not a client listener: {first} is used as the inter-broker listener"),
        )
    }
}

fn is_on_this_machine(address: &ControllerAddress) -> bool {
    address.host.eq_ignore_ascii_case("localhost")
        || address.host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use crate::{BrokerSettings, load};

    const LISTENERS: &str = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093";

    fn resolve(overrides: &[&str]) -> BrokerSettings {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        load(None, &overrides).map(|loaded| loaded.broker).unwrap_or_else(|errors| panic!("{errors}"))
    }

    #[test]
    fn a_controller_that_names_no_other_is_the_quorum() {
        let server = |address: &str| format!("controller.quorum.bootstrap.servers={address}");
        let (here, elsewhere) = (server("localhost:9093"), server("ottla-headless:9093"));
        for sole in [
            &[][..],
            &[LISTENERS, "controller.quorum.voters=1@a:9093"],
            &[LISTENERS, &here],
            &["process.roles=controller", "listeners=CONTROLLER://:9093", &here],
            &[LISTENERS, &server("a:9093"), "advertised.listeners=PLAINTEXT://a:9092,CONTROLLER://a:9093"],
            &[&elsewhere],
            &["process.roles=broker"],
        ] {
            let broker = resolve(sole);
            assert!(broker.is_sole_voter() && broker.alone().is_none(), "{sole:?}");
        }
        for one_of_several in [
            &[LISTENERS, "controller.quorum.voters=1@a:9093,2@b:9093"][..],
            &[LISTENERS, &server("localhost:9093,localhost:9094")],
            &["process.roles=broker", "controller.quorum.voters=2@b:9093"],
        ] {
            let broker = resolve(one_of_several);
            assert!(!broker.is_sole_voter() && broker.alone().is_none(), "{one_of_several:?}");
        }
        for either in [&[LISTENERS, &elsewhere][..], &["process.roles=broker", &here]] {
            let broker = resolve(either);
            assert!(!broker.is_sole_voter() && broker.alone().unwrap().is_sole_voter(), "{either:?}");
        }
    }

    #[test]
    fn a_cluster_may_be_given_its_id() {
        let id = |text: &str| resolve(&[&format!("cluster.id={text}")]).cluster_id();
        assert_eq!(id("4L6g3nShT-eMCtK--X86sw").as_deref(), Some("4L6g3nShT-eMCtK--X86sw"));
        assert_eq!(id("MkU3OEVBNTcwNTJENDM2Qk").as_deref(), Some("MkU3OEVBNTcwNTJENDM2Qg"));
        for none in ["x", "4L6g3nShT+eMCtK--X86sw", "4L6g3nShT-eMCtK--X86sw=="] {
            assert_eq!(id(none), None, "{none}");
        }
    }

    fn warnings(overrides: &[&str]) -> Vec<String> {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        load(None, &overrides).unwrap().warnings.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_controller_that_cannot_join_its_bootstrap_server_says_so() {
        let here = "controller.quorum.bootstrap.servers=localhost:9093";
        let elsewhere = "controller.quorum.bootstrap.servers=one:9093";
        for alone in [&[elsewhere][..], &[here, "node.id=2"]] {
            assert!(warnings(alone).concat().contains("this node is a single-node cluster"), "{alone:?}");
        }
        for as_meant in [&[here][..], &[elsewhere, LISTENERS], &[elsewhere, "process.roles=broker"]] {
            assert_eq!(warnings(as_meant), [""; 0], "{as_meant:?}");
        }
    }

    #[test]
    fn a_broker_alone_is_its_own_controller() {
        let expected = "--override: process.roles (broker) omits controller, but no other controller is configured: the node is its own \
             controller";
        assert_eq!(warnings(&["process.roles=broker"]), [expected]);
        assert_eq!(warnings(&["process.roles=broker", "controller.quorum.voters=2@a:9093"]), [""; 0]);
        assert!(resolve(&["process.roles=broker"]).node.process_roles.controller);
    }

    #[test]
    fn brokers_reach_each_other_at_one_listener() {
        let map = "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT";
        let listener = |overrides: &[&str]| {
            resolve(&[&[map], overrides].concat()).inter_broker_listener().map(|endpoint| endpoint.listener.clone())
        };
        let named = |name: &str| Some(name.to_owned());
        assert_eq!(listener(&["listeners=A://:1,PLAINTEXT://:2"]), named("PLAINTEXT"));
        assert_eq!(listener(&["listeners=A://:1,B://:2", "inter.broker.listener.name=b"]), named("B"));
        assert_eq!(listener(&["listeners=A://:1,B://:2"]), named("A"));
        let controller = ["process.roles=controller", "listeners=CONTROLLER://:1", "controller.quorum.voters=1@a:1"];
        assert_eq!(listener(&controller), None);
    }
}
