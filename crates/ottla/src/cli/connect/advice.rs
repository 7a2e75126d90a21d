//! Adds advice to the errors of a cluster: the flag, setting or command that helps.

use std::io;

use anyhow::{Error, anyhow};
use ottla_admin::Error as AdminError;
use ottla_admin::reassignments::Error as ReassignmentError;
use ottla_client::{BrokerError, ClusterError};
use ottla_net::CallError;
use ottla_net::transport::Endpoint;
use ottla_protocol::ApiKey;

/// The beginning of the message with which a broker rejects `remote.storage.enable`. These are Kafka's words, and name no remedy.
const TIERING_DISABLED: &str = "Tiered Storage functionality is disabled";

/// Turns an error of the cluster into one line that says what to do. Other errors stay as they are. `bootstrap` holds the addresses that
/// the user gave; all others were advertised by a broker. `protocol` is the client's `security.protocol`.
pub(super) fn advise(error: Error, bootstrap: &[Endpoint], protocol: &str) -> Error {
    let error = normalize(error);
    if let Some(remedy) = error.downcast_ref().and_then(|cause| remedy(cause, protocol)) {
        return anyhow!("{error:#}: {remedy}");
    }
    if !matches!(error.downcast_ref(), Some(AdminError::Network(_))) {
        return error;
    }
    match error.downcast() {
        Ok(AdminError::Network(ClusterError::Broker(failure))) => broker_advice(failure, bootstrap),
        Ok(AdminError::Network(ClusterError::NoBroker(failures))) => advice_for_all(failures, bootstrap),
        Ok(other) => other.into(),
        Err(other) => other,
    }
}

/// Converts the network failure of a producer or consumer to that of an admin operation, so that one type carries them all.
pub(super) fn normalize(error: Error) -> Error {
    if !matches!(error.downcast_ref(), Some(ottla_client::Error::Cluster(_))) {
        return error;
    }
    error.downcast::<ottla_client::Error>().map_or_else(|other| other, |failure| AdminError::from(failure).into())
}

/// The remedy for an error whose message already states the cause.
fn remedy(error: &AdminError, protocol: &str) -> Option<String> {
    Some(match error {
        AdminError::AuthenticationRequired { mechanisms, .. } => format!(
            "pass a --command-config with security.protocol=SASL_{protocol}, sasl.mechanism ({}) and sasl.jaas.config",
            mechanisms.join(" or ")
        ),
        // The brokers create internal topics when they need them.
        AdminError::UnknownTopic(topic) if !topic.starts_with("__") => {
            format!("create it with `ottla topic create {topic}`")
        }
        AdminError::OnlyVoter(_) => "first add another with `ottla quorum add`".to_owned(),
        AdminError::NotAdvertised(entries) => {
            format!(
                "add {} to its advertised.listeners, with a HOST that they can reach, and restart it",
                entries.join(",")
            )
        }
        AdminError::Reassignment(ReassignmentError::BrokerDown(id)) => {
            format!("start it, or move its replicas with `ottla broker drain {id}`")
        }
        AdminError::Reassignment(ReassignmentError::NotEnoughBrokers { .. }) => "start another broker".to_owned(),
        AdminError::Reassignment(ReassignmentError::NotDrained(_)) => "run the command again".to_owned(),
        AdminError::UnknownGroup(_) => "see `ottla group list`".to_owned(),
        AdminError::ActiveGroup(_) => "stop them first".to_owned(),
        AdminError::UnknownTransactionalId(_) => "see `ottla transaction list`".to_owned(),
        AdminError::NotHanging { transactional_id: id } => format!("`ottla transaction abort {id}` aborts all of it"),
        _ if error.rejection()?.message()?.starts_with(TIERING_DISABLED) => {
            "start all brokers with a --bucket and remote.log.storage.system.enable=true".to_owned()
        }
        _ => return None,
    })
}

fn advice_for_all(mut failures: Vec<BrokerError>, bootstrap: &[Endpoint]) -> Error {
    // The other brokers would reject the same certificate or password.
    if let Some(denied) = failures.iter().position(is_denied) {
        return broker_advice(failures.remove(denied), bootstrap);
    }
    let is_closed = |failure: &BrokerError| matches!(failure, BrokerError::Call { source: CallError::Closed, .. });
    if failures.len() == 1 || (!failures.is_empty() && failures.iter().all(is_closed)) {
        return broker_advice(failures.remove(0), bootstrap);
    }
    let refused: Vec<String> = failures.iter().filter_map(refusing_address).collect();
    if refused.len() == failures.len() {
        return nothing_listens(&refused.join(", "));
    }
    let each: Vec<String> =
        failures.into_iter().map(|failure| format!("{:#}", broker_advice(failure, bootstrap))).collect();
    anyhow!("no broker can be reached: {}", each.join("; "))
}

fn broker_advice(failure: BrokerError, bootstrap: &[Endpoint]) -> Error {
    match failure {
        BrokerError::Unreachable { endpoint, source } if is_denied(&failure) => anyhow!("{endpoint}: {source}"),
        BrokerError::Unreachable { endpoint, source } if !bootstrap.contains(&endpoint) => {
            anyhow!(
                "the broker advertises {endpoint}, which cannot be reached ({source}): see its advertised.listeners"
            )
        }
        BrokerError::Unreachable { endpoint, source } => unreachable(&endpoint, &source),
        BrokerError::Call { endpoint, api: ApiKey::ApiVersions, source } => no_broker_there(&endpoint, &source),
        BrokerError::Call { endpoint, api, source: CallError::Closed } => {
            anyhow!("{endpoint} closed the connection before it responded to {api}: see the broker's log")
        }
        other @ (BrokerError::Call { .. } | BrokerError::NotServed { .. } | BrokerError::Abandoned { .. }) => {
            other.into()
        }
    }
}

/// Returns true if a TLS handshake or a login has failed.
fn is_denied(failure: &BrokerError) -> bool {
    matches!(failure, BrokerError::Unreachable { source, .. } if source.kind() == io::ErrorKind::PermissionDenied)
}

fn unreachable(endpoint: &Endpoint, source: &io::Error) -> Error {
    match source.kind() {
        io::ErrorKind::ConnectionRefused => nothing_listens(&endpoint.to_string()),
        io::ErrorKind::TimedOut => anyhow!("{endpoint}: the connection attempt timed out: check --bootstrap-server"),
        _ => anyhow!("{endpoint} cannot be reached ({source}): check --bootstrap-server"),
    }
}

fn nothing_listens(addresses: &str) -> Error {
    anyhow!("nothing listens on {addresses}: start a node with `ottla`, or name another with --bootstrap-server")
}

fn refusing_address(failure: &BrokerError) -> Option<String> {
    match failure {
        BrokerError::Unreachable { endpoint, source } => {
            (source.kind() == io::ErrorKind::ConnectionRefused).then(|| endpoint.to_string())
        }
        BrokerError::NotServed { .. } | BrokerError::Call { .. } | BrokerError::Abandoned { .. } => None,
    }
}

/// The advice for a first request that failed: there may be no broker at this address.
fn no_broker_there(endpoint: &Endpoint, source: &CallError) -> Error {
    match source {
        // A node binds its ports before it joins its cluster, and responds only afterwards.
        CallError::TimedOut { .. } => anyhow!(
            "{endpoint} accepts connections but does not respond: the node may be starting or waiting for the controller quorum; \
             see its log"
        ),
        CallError::Closed => anyhow!(
            "{endpoint} closed the connection at the first request: it is not a broker, it has reached max.connections, or its \
             listener requires TLS or a client certificate (see --command-config)"
        ),
        CallError::Malformed(_) | CallError::Unencodable(_) => {
            anyhow!(
                "{endpoint} does not speak Kafka's protocol ({source}): check --bootstrap-server, or --command-config if it requires TLS"
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::Rejection;
    use ottla_protocol::ErrorCode;

    use super::*;

    fn unreachable(kind: io::ErrorKind) -> BrokerError {
        BrokerError::Unreachable { endpoint: Endpoint::new("localhost", 9092), source: kind.into() }
    }

    fn advice(error: ClusterError) -> String {
        format!("{:#}", advise(AdminError::from(error).into(), &[Endpoint::new("localhost", 9092)], "PLAINTEXT"))
    }

    #[test]
    fn a_closed_port_says_how_to_start_a_node() {
        let refused = ClusterError::NoBroker(vec![unreachable(io::ErrorKind::ConnectionRefused)]);
        assert_eq!(
            advice(refused),
            "nothing listens on localhost:9092: start a node with `ottla`, or name another with --bootstrap-server"
        );
    }

    #[test]
    fn several_closed_ports_are_reported_together() {
        let closed = || unreachable(io::ErrorKind::ConnectionRefused);
        let text = advice(ClusterError::NoBroker(vec![closed(), closed()]));
        assert!(text.starts_with("nothing listens on localhost:9092, localhost:9092: start a node"), "{text}");
    }

    #[test]
    fn each_address_that_was_tried_is_reported() {
        let all = vec![unreachable(io::ErrorKind::ConnectionRefused), unreachable(io::ErrorKind::TimedOut)];
        let text = advice(ClusterError::NoBroker(all));
        assert!(text.contains("nothing listens on localhost:9092"), "{text}");
        assert!(text.contains("localhost:9092: the connection attempt timed out"), "{text}");
    }

    #[test]
    fn an_unreachable_advertised_address_points_to_the_broker() {
        let endpoint = Endpoint::new("inside", 9092);
        let closed = BrokerError::Unreachable { endpoint, source: io::ErrorKind::ConnectionRefused.into() };
        assert_eq!(
            advice(closed.into()),
            "the broker advertises inside:9092, which cannot be reached (connection refused): see its advertised.listeners"
        );
    }

    #[test]
    fn a_server_that_is_not_a_broker_is_recognised() {
        let endpoint = Endpoint::new("localhost", 22);
        let closed = BrokerError::Call { endpoint, api: ApiKey::ApiVersions, source: CallError::Closed };
        assert!(advice(closed.into()).contains("it is not a broker"));
    }

    #[test]
    fn a_node_that_does_not_respond_may_be_waiting_for_its_controllers() {
        let silent = || BrokerError::Call {
            endpoint: Endpoint::new("localhost", 9092),
            api: ApiKey::ApiVersions,
            source: CallError::TimedOut { within: std::time::Duration::from_secs(3) },
        };
        for failures in [vec![silent()], vec![silent(), silent()]] {
            let text = advice(ClusterError::NoBroker(failures));
            assert!(text.contains("starting or waiting for the controller quorum; see its log"), "{text}");
        }
    }

    #[test]
    fn a_topic_that_cannot_be_tiered_names_the_broker_setting() {
        let message = format!("{TIERING_DISABLED} in the broker.").into();
        let rejection = Rejection::of(ErrorCode::InvalidConfig.code(), Some(&message)).unwrap();

        let text = advise(AdminError::from(rejection).into(), &[], "PLAINTEXT").to_string();
        assert!(text.ends_with("remote.log.storage.system.enable=true"), "{text}");
    }

    #[test]
    fn other_errors_stay_as_they_are() {
        assert_eq!(advise(anyhow!("other"), &[], "PLAINTEXT").to_string(), "other");
    }
}
