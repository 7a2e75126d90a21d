//! Checks of the addresses that a node listens on and those that it tells clients.
//!
//! Contradictions keep a node from starting. An address at which nobody can reach the node is a warning, since a proxy, a container or a
//! router may forward connections in ways that no setting shows.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::broker::BrokerSettings;
use crate::error::Origin;
use crate::rules::{Conflict, Values};
use crate::typed::{Endpoint, HttpEndpoint};
use crate::warning::Warning;

/// The address of the admin pages without `admin.listeners`.
pub const DEFAULT_ADMIN_HOST: &str = "localhost";
/// The port of the admin pages without `admin.listeners`.
pub const DEFAULT_ADMIN_PORT: u16 = 9644;
/// The usual port of `registry.listeners`.
pub const DEFAULT_REGISTRY_PORT: u16 = 8081;

/// The settings that say which listeners there are.
const LISTENERS: &[&str] =
    &["controller.listener.names", "listener.security.protocol.map", "listeners", "process.roles"];

/// The clients that can connect to an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    /// Those on the same machine.
    SameMachine,
    /// Those that reach any address of the machine.
    Everybody,
    /// Those that reach one address, or the address of one name.
    OneAddress,
}

impl Reach {
    fn of(host: &str) -> Reach {
        match host.parse::<IpAddr>() {
            Ok(address) if address.is_loopback() => Reach::SameMachine,
            Ok(address) if address.is_unspecified() => Reach::Everybody,
            Err(_) if host.is_empty() => Reach::Everybody,
            Err(_) if host.eq_ignore_ascii_case("localhost") => Reach::SameMachine,
            _ => Reach::OneAddress,
        }
    }
}

/// An address that a node binds for a setting.
struct Bound<'a> {
    setting: &'static str,
    /// The listener as it is configured.
    endpoint: String,
    host: &'a str,
    port: u16,
}

impl Bound<'_> {
    fn of_listener(endpoint: &Endpoint) -> Bound<'_> {
        Bound { setting: "listeners", endpoint: endpoint.to_string(), host: &endpoint.host, port: endpoint.port }
    }

    fn of_http<'a>(setting: &'static str, endpoint: &'a HttpEndpoint) -> Bound<'a> {
        Bound { setting, endpoint: endpoint.to_string(), host: &endpoint.host, port: endpoint.port }
    }

    /// True if the system refuses to bind both. Two host names are compared as text: whether they lead to one address is found when they
    /// are bound.
    fn takes_address_of(&self, other: &Bound<'_>) -> bool {
        let same =
            |a: &IpAddr, b: &IpAddr| a.is_ipv4() == b.is_ipv4() && (a == b || a.is_unspecified() || b.is_unspecified());
        let (ours, theirs) = (addresses(self.host), addresses(other.host));
        let overlap = match (ours.is_empty(), theirs.is_empty()) {
            (false, false) => ours.iter().any(|a| theirs.iter().any(|b| same(a, b))),
            (true, true) => self.host.eq_ignore_ascii_case(other.host),
            _ => ours.iter().chain(&theirs).any(IpAddr::is_unspecified),
        };
        self.port != 0 && self.port == other.port && overlap
    }
}

/// The addresses that `host` stands for; none for a name that has to be looked up.
fn addresses(host: &str) -> Vec<IpAddr> {
    match host.to_ascii_lowercase().as_str() {
        "" => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
        "localhost" => vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        host => host.parse().into_iter().collect(),
    }
}

impl BrokerSettings {
    /// The contradictions between the settings of addresses. `values` are the configured ones, with those that are not allowed.
    pub(crate) fn listener_conflicts(&self, values: Values<'_>) -> Vec<Conflict> {
        // A listener that is not allowed has its default here, which contradicts nothing that the operator wrote.
        let are_known = LISTENERS.iter().all(|name| values.is_allowed(name));
        let mut conflicts = Vec::new();
        if are_known {
            conflicts.extend(self.protocol_conflicts(values));
            conflicts.extend(self.port_conflicts(values));
        }
        let mut refuse = |fault: String| conflicts.push(values.conflict_within("advertised.listeners", fault));
        for endpoint in self.network.advertised_listeners.iter().flatten() {
            let is_listener = self.network.listeners.iter().any(|known| known.listener == endpoint.listener);
            // A controller alone has no listeners for clients, and takes no notice of their addresses.
            let is_for_clients = self.node.process_roles.broker && !self.is_controller_listener(&endpoint.listener);
            if are_known && !is_listener && is_for_clients {
                refuse(format!("{} is not one of listeners", endpoint.listener));
            }
            if matches!(endpoint.host.as_str(), "0.0.0.0" | "::") {
                refuse(format!(
                    "no client can connect to {endpoint}: name a host, or leave it empty to advertise the address that each client \
                     connected to"
                ));
            }
        }
        conflicts
    }

    fn protocol_conflicts(&self, values: Values<'_>) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        let mut refuse = |fault: String| conflicts.push(values.conflict_within("listeners", fault));
        for Endpoint { listener, .. } in &self.network.listeners {
            if self.protocol(listener).is_none() {
                refuse(format!(
                    "no security protocol is defined for {listener}: add {listener}:PLAINTEXT to \
                     listener.security.protocol.map"
                ));
            }
        }
        let lacks_client_listener = self.node.process_roles.broker && self.client_listeners().next().is_none();
        if lacks_client_listener && self.resp_listeners().next().is_some() {
            refuse("a broker needs a listener for Kafka clients too: add PLAINTEXT://localhost:9092".to_owned());
        } else if lacks_client_listener {
            refuse(
                "all are controller listeners, and a broker needs a client listener: add PLAINTEXT://:9092, or set \
                 process.roles=controller"
                    .to_owned(),
            );
        }
        conflicts
    }

    /// Returns true if several listeners have `port`. Kafka allows that for an IPv4 and an IPv6 address.
    pub fn is_shared_port(&self, port: u16) -> bool {
        port != 0 && self.bound().iter().filter(|bound| bound.port == port).count() > 1
    }

    fn bound(&self) -> Vec<Bound<'_>> {
        let of_nodes = self.network.listeners.iter().map(Bound::of_listener);
        let of_admin = self.network.admin_listeners.iter().flatten().map(|it| Bound::of_http("admin.listeners", it));
        let of_registry = self.registry.listeners.iter().map(|it| Bound::of_http("registry.listeners", it));
        of_nodes.chain(of_admin).chain(of_registry).collect()
    }

    /// The addresses that two listeners would share.
    fn port_conflicts(&self, values: Values<'_>) -> Vec<Conflict> {
        let bound = self.bound();
        let mut conflicts = Vec::new();
        for (i, second) in bound.iter().enumerate() {
            if let Some(first) = bound[..i].iter().find(|first| second.takes_address_of(first)) {
                let place =
                    if first.setting == second.setting { String::new() } else { format!(" of {}", first.setting) };
                let fault = format!(
                    "{} has the port of {}{place}: give each listener a port of its own",
                    second.endpoint, first.endpoint
                );
                conflicts.push(values.conflict_within(second.setting, fault));
            }
        }
        conflicts
    }

    /// Serves no admin pages if a client listener has their default port and `admin.listeners` is not set. Returns a warning then.
    pub(crate) fn yield_default_admin_port(&mut self, values: Values<'_>) -> Option<Warning> {
        let bound = |host, port| Bound { setting: "listeners", endpoint: String::new(), host, port };
        let admin = bound(DEFAULT_ADMIN_HOST, DEFAULT_ADMIN_PORT);
        let is_taken = (self.client_listeners().chain(self.resp_listeners()))
            .any(|listener| admin.takes_address_of(&bound(&listener.host, listener.port)));
        if !is_taken || self.network.admin_listeners.is_some() {
            return None;
        }
        self.network.admin_listeners = Some(Vec::new());
        let statement = format!(
            "has port {DEFAULT_ADMIN_PORT}, on which /metrics and /healthz are by default, so they are not served; set admin.listeners to \
             have them elsewhere"
        );
        let origin = values.configured("listeners").map_or(Origin::Override, |value| value.origin.clone());
        Some(Warning { name: "listeners".to_owned(), statement, origin })
    }

    /// Leaves out the controllers' listeners that cannot be opened, if the node has no use for them: it is alone, and Kafka would not start
    /// it. Returns a warning then.
    pub(crate) fn leave_out_controller_listeners(&mut self, values: Values<'_>) -> Option<Warning> {
        if self.is_one_of_several() {
            return None;
        }
        let others: Vec<Bound<'_>> = self.client_listeners().map(Bound::of_listener).collect();
        let can_be_opened = |listener: &Endpoint| {
            let bound = Bound::of_listener(listener);
            !others.iter().any(|other| bound.takes_address_of(other))
        };
        let left_out: Vec<Endpoint> =
            self.controller_listeners().filter(|listener| !can_be_opened(listener)).cloned().collect();
        let origin = values.configured("listeners").filter(|_| !left_out.is_empty())?.origin.clone();
        self.network.listeners.retain(|listener| !left_out.contains(listener));
        let left_out: Vec<String> = left_out.iter().map(ToString::to_string).collect();
        let statement =
            format!("has {} for controllers, which is not opened: it needs a port of its own", left_out.join(","));
        Some(Warning { name: "listeners".to_owned(), statement, origin })
    }

    /// Warnings about addresses in `advertised.listeners` at which some clients, or all, cannot reach the node.
    pub(crate) fn reach_warnings(&self, values: Values<'_>) -> Vec<Warning> {
        let Some(advertised) = values.configured("advertised.listeners") else { return Vec::new() };
        let statements = self.client_listeners().flat_map(|listener| self.unreachable(listener, values));
        statements
            .map(|statement| Warning {
                name: "advertised.listeners".to_owned(),
                statement,
                origin: advertised.origin.clone(),
            })
            .collect()
    }

    /// The reasons why clients of `listener` cannot connect to the address that it advertises.
    fn unreachable(&self, listener: &Endpoint, values: Values<'_>) -> Vec<String> {
        let Some(advertised) = self.advertised(&listener.listener).filter(|endpoint| !endpoint.host.is_empty()) else {
            return Vec::new();
        };
        let (name, host, port) = (&listener.listener, &listener.host, advertised.port);
        let advertised_name = written_name(values, "advertised.listeners");
        let sends = format!("advertises {}", address(advertised));
        let mut reasons = Vec::new();
        match (Reach::of(host), Reach::of(&advertised.host)) {
            (Reach::SameMachine, Reach::OneAddress) => {
                let listeners = written_name(values, "listeners");
                return vec![format!(
                    "{sends}, but the node listens at {listener}, where only this machine can connect: clients cannot connect without \
                     port forwarding; set {listeners}={name}://:{port}"
                )];
            }
            (Reach::OneAddress, Reach::SameMachine) if host.parse::<IpAddr>().is_ok() => {
                let address = Endpoint { port: listener.port, ..listener.clone() };
                return vec![format!(
                    "{sends}, but the node listens at {listener} only: clients cannot connect without port forwarding; set \
                     {advertised_name}={address}"
                )];
            }
            (Reach::Everybody | Reach::OneAddress, Reach::SameMachine) if !self.advertises_beyond_this_machine() => {
                reasons.push(format!(
                    "{sends}, which is a client's own machine or container: clients elsewhere cannot connect; for them, set \
                     {advertised_name}={name}://HOST:{port} with a HOST that they can reach"
                ));
            }
            _ => {}
        }
        // A container's listener for its host, beside one for the other containers, has a published port.
        let is_for_host = Reach::of(&advertised.host) == Reach::SameMachine && self.advertises_beyond_this_machine();
        if port != listener.port && port != 0 && listener.port != 0 && !is_for_host {
            reasons.push(format!(
                "{sends}, but the node listens on port {}: clients can connect only if port {port} is forwarded to it, as a container's \
                 published port is; otherwise set {advertised_name}={}",
                listener.port,
                Endpoint { port: listener.port, ..advertised.clone() }
            ));
        }
        reasons
    }

    /// True if clients on other machines have a listener whose address they can use.
    fn advertises_beyond_this_machine(&self) -> bool {
        self.client_listeners().any(|listener| {
            let host = self.advertised(&listener.listener).map_or("", |advertised| &advertised.host);
            let told = if host.is_empty() { &listener.host } else { host };
            Reach::of(&listener.host) != Reach::SameMachine && Reach::of(told) != Reach::SameMachine
        })
    }
}

/// The address alone, as clients are told it: `broker:9092`.
fn address(endpoint: &Endpoint) -> String {
    endpoint.to_string().replacen(&format!("{}://", endpoint.listener), "", 1)
}

/// The name of a setting as it is written where it is configured, or else where `advertised.listeners` is.
fn written_name(values: Values<'_>, setting: &str) -> String {
    let configured = values.configured(setting).or_else(|| values.configured("advertised.listeners"));
    configured.map_or(&Origin::Override, |value| value.origin).name_of(setting)
}

#[cfg(test)]
mod tests {
    use crate::load;

    fn outcome(overrides: &[&str]) -> Result<Vec<String>, String> {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        let loaded = load(None, &overrides).map_err(|errors| errors.to_string())?;
        Ok(loaded.warnings.iter().map(ToString::to_string).collect())
    }

    fn check_reach(listeners: &str, advertised: &str, expected: &[&str]) {
        let map = "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT";
        let overrides = [map, &format!("listeners={listeners}"), &format!("advertised.listeners={advertised}")];
        let expected = expected.iter().map(|text| format!("--override: advertised.listeners advertises {text}"));
        assert_eq!(outcome(&overrides), Ok(expected.collect()), "{listeners} {advertised}");
    }

    #[test]
    fn a_node_alone_does_without_a_listener_of_controllers() {
        assert_eq!(outcome(&["listeners=PLAINTEXT://:1,CONTROLLER://:2"]), Ok(Vec::new()));
        let expected = "--override: listeners has CONTROLLER://:1 for controllers, which is not opened: it needs a port of its own";
        assert_eq!(outcome(&["listeners=PLAINTEXT://:1,CONTROLLER://:1"]), Ok(vec![expected.to_owned()]));
        let voters = "controller.quorum.voters=1@a:1,2@b:1";
        let refused = outcome(&["listeners=PLAINTEXT://:1,CONTROLLER://:1", voters]).unwrap_err();
        assert!(refused.contains("CONTROLLER://:1 has the port of PLAINTEXT://:1"), "{refused}");
    }

    #[test]
    fn an_address_that_clients_can_use_has_no_warning() {
        check_reach("A://localhost:9092", "A://localhost:9092", &[]);
        check_reach("A://:9092", "A://kafka:9092", &[]);
        check_reach("A://10.0.0.5:9092", "A://kafka:9092", &[]);
        check_reach("A://localhost:9092", "A://:9092", &[]);
        // One listener is for the host's own clients, and one for those in other containers.
        check_reach("A://:9092,B://:19092", "A://localhost:9092,B://kafka:19092", &[]);
        check_reach("A://:9092,B://:19092", "A://localhost:9092", &[]);
        check_reach("A://:9092,B://:19092", "A://localhost:29092,B://kafka:19092", &[]);
    }

    #[test]
    fn a_listener_for_this_machine_alone_has_no_clients_elsewhere() {
        let nobody = "kafka:9092, but the node listens at A://localhost:9092, where only this machine can connect: clients cannot \
             connect without port forwarding; set listeners=A://:9092";
        check_reach("A://localhost:9092", "A://kafka:9092", &[nobody]);
        let nobody = "[2001:db8::1]:1, but the node listens at A://[::1]:9092, where only this machine can connect: clients cannot \
             connect without port forwarding; set listeners=A://:1";
        check_reach("A://[::1]:9092", "A://[2001:db8::1]:1", &[nobody]);
    }

    #[test]
    fn localhost_leads_clients_to_their_own_machine() {
        let elsewhere = "localhost:9092, which is a client's own machine or container: clients elsewhere cannot connect; for them, set \
            advertised.listeners=A://HOST:9092 with a HOST that they can reach";
        check_reach("A://:9092", "A://localhost:9092", &[elsewhere]);
        let nobody = "127.0.0.1:9092, but the node listens at A://10.0.0.5:9092 only: clients cannot connect without port forwarding; \
             set advertised.listeners=A://10.0.0.5:9092";
        check_reach("A://10.0.0.5:9092", "A://127.0.0.1:9092", &[nobody]);
    }

    #[test]
    fn an_advertised_port_without_a_listener_needs_forwarding() {
        let forwarded = "kafka:19092, but the node listens on port 9092: clients can connect only if port 19092 is forwarded to it, as \
             a container's published port is; otherwise set advertised.listeners=A://kafka:9092";
        check_reach("A://:9092", "A://kafka:19092", &[forwarded]);
        check_reach("A://:0", "A://kafka:19092", &[]);
    }

    #[test]
    fn a_port_has_one_listener() {
        let refused = |overrides: &[&str]| {
            let map = "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT";
            outcome(&[&[map], overrides].concat()).unwrap_err()
        };
        let expected =
            "--override: listeners: B://127.0.0.1:9092 has the port of A://:9092: give each listener a port of its own";
        assert_eq!(refused(&["listeners=A://:9092,B://127.0.0.1:9092"]), expected);
        let expected = "--override: admin.listeners: http://localhost:9092 has the port of A://localhost:9092 of listeners: give each \
            listener a port of its own";
        assert_eq!(refused(&["listeners=A://localhost:9092", "admin.listeners=http://localhost:9092"]), expected);
        assert!(refused(&["listeners=A://kafka:1,B://kafka:1"]).contains("has the port of"));
        for allowed in [
            "listeners=PLAINTEXT://127.0.0.1:9092,SSL://[::1]:9092",
            "listeners=PLAINTEXT://127.0.0.1:9092,SSL://10.0.0.5:9092",
            "listeners=PLAINTEXT://:0,SSL://:0",
            "listeners=PLAINTEXT://:9092,CONTROLLER://:9092",
        ] {
            assert!(outcome(&["listener.security.protocol.map=SSL:PLAINTEXT", allowed]).is_ok(), "{allowed}");
        }
    }

    #[test]
    fn a_client_listener_may_have_the_default_port_of_the_admin_pages() {
        let warning = "--override: listeners has port 9644, on which /metrics and /healthz are by default, so they are not served; set \
            admin.listeners to have them elsewhere";
        assert_eq!(outcome(&["listeners=PLAINTEXT://:9644"]), Ok(vec![warning.to_owned()]));
        assert_eq!(outcome(&["listeners=PLAINTEXT://:9644", "admin.listeners=http://:9645"]), Ok(Vec::new()));
    }
}
