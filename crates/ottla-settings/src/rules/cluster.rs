//! Rules about the nodes that a node names, and the listeners on which they reach each other.
//!
//! They are for nodes whose settings make sense in a cluster of several nodes only. Others run alone, whatever Kafka thinks of their
//! settings, as they did before there were clusters. Source, unless another is named: Kafka `KafkaConfig.validateValues`.

use super::values::{Conflict, Values};
use crate::broker::BrokerSettings;
use crate::typed::ControllerAddress;

/// The settings that the rules compare.
const COMPARED: &[&str] = &["broker.id", "controller.listener.names", "listeners", "node.id", "process.roles"];

pub(super) fn conflicts(broker: &BrokerSettings, values: Values<'_>) -> Vec<Conflict> {
    let malformed: Vec<Conflict> = [voters(values), bootstrap_servers(values)].into_iter().flatten().collect();
    let are_known = malformed.is_empty() && COMPARED.iter().all(|name| values.is_allowed(name));
    if !are_known || !broker.is_one_of_several() {
        return malformed;
    }
    let conflicts = [
        membership(broker, values),
        controller_listener(broker, values),
        listener_without_role(broker, values),
        two_inter_broker_listeners(broker, values),
        inter_broker_listener(broker, values),
    ];
    conflicts.into_iter().flatten().collect()
}

/// Source: Kafka `QuorumConfig.parseVoterConnections`.
fn voters(values: Values<'_>) -> Option<Conflict> {
    let name = "controller.quorum.voters";
    let malformed =
        values.read::<Vec<String>>(name)?.into_iter().find(|text| ControllerAddress::of_voter(text).is_none())?;
    Some(values.conflict_within(name, format!("{malformed} is not id@host:port")))
}

/// Source: Kafka `QuorumConfig.parseBootstrapServers`.
fn bootstrap_servers(values: Values<'_>) -> Option<Conflict> {
    let name = "controller.quorum.bootstrap.servers";
    let malformed =
        values.read::<Vec<String>>(name)?.into_iter().find(|text| ControllerAddress::of_server(text).is_none())?;
    Some(values.conflict_within(name, format!("{malformed} is not host:port")))
}

/// A controller is one of the voters, and a broker alone is none.
fn membership(broker: &BrokerSettings, values: Values<'_>) -> Option<Conflict> {
    let mut ids = broker.voters.iter().map(|voter| voter.node_id).peekable();
    let (has_ids, node_id) = (ids.peek()?.is_some(), values.mention("node.id"));
    let is_named = ids.any(|id| id == Some(broker.node.node_id));
    let fault = match broker.node.process_roles.controller {
        true if has_ids && !is_named => format!(
            "does not name this node, {node_id}, which is a controller: add it, correct node.id, or set process.roles=broker; to \
             add a controller to an existing cluster, name the others in controller.quorum.bootstrap.servers instead"
        ),
        false if is_named => format!(
            "names this node, {node_id}, which is not a controller: correct node.id, or add controller to process.roles"
        ),
        _ => return None,
    };
    Some(values.conflict("controller.quorum.voters", fault))
}

/// The other nodes reach a controller at each of `controller.listener.names`.
fn controller_listener(broker: &BrokerSettings, values: Values<'_>) -> Option<Conflict> {
    let is_listener =
        |name: &String| broker.controller_listeners().any(|known| known.listener.eq_ignore_ascii_case(name));
    let missing = broker.quorum.controller_listener_names.iter().find(|name| !is_listener(name))?;
    let own = broker.voters.iter().find(|voter| voter.node_id == Some(broker.node.node_id));
    let port = own.map_or(9093, |voter| voter.port);
    broker.node.process_roles.controller.then(|| {
        values.conflict_within(
            "listeners",
            format!("the other nodes need one to reach this controller: add {missing}://:{port}"),
        )
    })
}

fn listener_without_role(broker: &BrokerSettings, values: Values<'_>) -> Option<Conflict> {
    let roles = broker.node.process_roles;
    let of_controllers = broker.controller_listeners().next().filter(|_| !roles.controller);
    let of_clients = broker.client_listeners().next().filter(|_| !roles.broker);
    let (listener, (purpose, role)) = of_controllers
        .map(|listener| (listener, ("controllers", "controller")))
        .or(of_clients.map(|listener| (listener, ("clients", "broker"))))?;
    let fault = format!("{listener} is for {purpose}, and process.roles has no {role}: leave it out");
    Some(values.conflict_within("listeners", fault))
}

fn two_inter_broker_listeners(broker: &BrokerSettings, values: Values<'_>) -> Option<Conflict> {
    let (name, protocol) = ("inter.broker.listener.name", "security.inter.broker.protocol");
    values.configured(name).and(values.configured(protocol)).filter(|_| broker.node.process_roles.broker)?;
    Some(values.conflict(name, format!("and {} both choose a listener: set only the name", values.mention(protocol))))
}

/// Other brokers connect to the address that the listener advertises.
fn inter_broker_listener(broker: &BrokerSettings, values: Values<'_>) -> Option<Conflict> {
    let is_advertised = |name: &str| broker.network.advertised_listeners.is_none() || broker.advertised(name).is_some();
    let listeners = broker.client_listeners().map(|known| known.listener.as_str());
    let suitable: Vec<&str> = listeners.filter(|name| is_advertised(name)).collect();
    let (chosen, first) = (broker.inter_broker_name(), suitable.first()?);
    let is_unsuitable = !suitable.iter().any(|name| name.eq_ignore_ascii_case(chosen));
    is_unsuitable.then(|| {
        let fault =
            format!("brokers cannot reach each other at {chosen}: set it to one of advertised.listeners, as {first}");
        values.conflict_within("inter.broker.listener.name", fault)
    })
}

#[cfg(test)]
mod tests {
    use crate::load;

    const VOTERS: &str = "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093";
    const SERVERS: &str = "controller.quorum.bootstrap.servers=a:9093,b:9093,c:9093";
    const LISTENERS: &str = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093";

    fn errors(overrides: &[&str]) -> Vec<String> {
        let overrides: Vec<String> = overrides.iter().map(|setting| (*setting).to_owned()).collect();
        load(None, &overrides).map_or_else(|errors| errors.iter().map(ToString::to_string).collect(), |_| Vec::new())
    }

    #[test]
    fn a_node_alone_may_leave_out_what_others_would_need() {
        for accepted in [
            &["controller.quorum.voters=1@localhost:9093"][..],
            &["controller.quorum.voters=7@a:9093", "node.id=7"],
            &["controller.quorum.voters=7@a:9093", "broker.id=7"],
            &["controller.quorum.voters="],
            &["controller.quorum.bootstrap.servers=localhost:9093", "node.id=2"],
            &["process.roles=broker"],
            &["process.roles=broker", LISTENERS, "inter.broker.listener.name=OTHER"],
        ] {
            assert_eq!(errors(accepted), [""; 0], "{accepted:?}");
        }
    }

    #[test]
    fn one_of_several_nodes_has_the_listeners_of_its_roles() {
        let (controller, broker) = ("listeners=CONTROLLER://:9093", "listeners=PLAINTEXT://:9092");
        for accepted in [
            &[VOTERS, LISTENERS][..],
            &[SERVERS, LISTENERS],
            &[VOTERS, "node.id=3", "process.roles=controller", controller],
            &[VOTERS, "node.id=4", "process.roles=broker", broker],
        ] {
            assert_eq!(errors(accepted), [""; 0], "{accepted:?}");
        }
        for (refused, why) in [
            (&[VOTERS][..], "listeners: the other nodes need one to reach this controller: add CONTROLLER://:9093"),
            (
                &[VOTERS, LISTENERS, "node.id=4"],
                "does not name this node, node.id (4, --override), which is a controller",
            ),
            (
                &[VOTERS, broker, "process.roles=broker"],
                "names this node, node.id (1 by default), which is not a controller",
            ),
            (
                &[SERVERS, LISTENERS, "process.roles=broker"],
                "CONTROLLER://:9093 is for controllers, and process.roles has no controller",
            ),
            (
                &[VOTERS, LISTENERS, "process.roles=controller"],
                "PLAINTEXT://:9092 is for clients, and process.roles has no broker",
            ),
            (
                &[VOTERS, LISTENERS, "inter.broker.listener.name=X"],
                "brokers cannot reach each other at X: set it to one of",
            ),
        ] {
            let errors = errors(refused);
            assert!(errors.len() == 1 && errors[0].contains(why), "{errors:?}");
        }
    }
}
