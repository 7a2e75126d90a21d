//! [`Health`]: the state of a node as `/healthz` shows it, with the reason if the node does not serve.

use std::sync::Arc;

use ottla_broker::ProblemSource as _;
use serde::Serialize;

use super::NodeView;
use super::quorum_monitor::QuorumStatus;
use crate::logs::DirectoryLogs;
use crate::name_monitor::NameMonitor;

const STARTING: &str = "the node is starting: it is loading its logs or, in a cluster, waiting for a majority of the controllers, and logs why";

/// The state of a node. As JSON, the body of `/healthz`.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "status", rename_all = "lowercase")]
pub(super) enum Health {
    /// The node leads its partitions and takes requests.
    Healthy {
        /// The node's id.
        node_id: i32,
        /// The cluster's id.
        cluster_id: String,
        /// The problems that need an operator, though the node serves: full and failed disks, partitions that are not served, a lost
        /// quorum, failing DNS, rejected certificates.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        problems: Vec<String>,
    },
    /// The node does not serve.
    Unhealthy {
        /// The reason, in a few words.
        reason: String,
    },
}

impl Health {
    /// The state of a node; `None` stands for a node that is still starting.
    pub(super) fn of(view: Option<&NodeView>, names: &NameMonitor) -> Health {
        let Some(node) = view else {
            return Health::Unhealthy { reason: names.explain(STARTING) };
        };
        match unhealthy_reason(node, names) {
            Some(reason) => Health::Unhealthy { reason },
            None => Health::Healthy {
                node_id: node.context.node_id.0,
                cluster_id: node.cluster_id.clone(),
                problems: problems(node, names),
            },
        }
    }

    pub(super) fn is_healthy(&self) -> bool {
        matches!(self, Health::Healthy { .. })
    }
}

fn unhealthy_reason(node: &NodeView, names: &NameMonitor) -> Option<String> {
    if node.listeners.connections.is_stopping() {
        return Some("the node is stopping".to_owned());
    }
    let failures: Vec<_> =
        node.storage.logs.all().iter().filter_map(|logs| logs.directory().health().failure()).collect();
    if let Some(failure) = failures.first().filter(|_| failures.len() == node.storage.logs.all().len()) {
        return Some(format!("no log directory is online: {failure}"));
    }
    let broker_epoch = node.broker_epoch?;
    match node.image().brokers.get(node.context.node_id) {
        Some(broker) if broker.broker_epoch != broker_epoch => {
            Some("another process has registered as this node".to_owned())
        }
        Some(broker) => broker
            .fenced
            .then(|| names.explain("the broker is fenced: its heartbeats do not reach the active controller")),
        None => Some("the node was unregistered: restart it to register it again".to_owned()),
    }
}

/// The problems of a node that serves. They do not make it unhealthy: a restart by a supervisor fixes none of them, and would interrupt the
/// reads that still work.
fn problems(node: &NodeView, names: &NameMonitor) -> Vec<String> {
    let of_directory = |logs: &Arc<DirectoryLogs>| {
        let path = logs.directory().path().display();
        match (logs.directory().health().failure(), logs.directory().health().room().full) {
            (Some(failure), _) => Some(format!("log directory {path} is offline: {failure}")),
            (None, Some(_)) => Some(format!("the disk of log directory {path} is full: writes are rejected")),
            (None, None) => None,
        }
    };
    let mut problems: Vec<_> = node.storage.logs.all().iter().filter_map(of_directory).collect();
    let unserved = node.storage.unserved.get().len();
    if unserved > 0 {
        problems.push(format!("{unserved} partitions could not be opened and are not served"));
    }
    problems.extend(quorum_problem(&node.quorum.status()).map(|problem| names.explain(&problem)));
    problems.extend(node.problems.problems());
    problems
}

/// The problem of a node that cannot reach the quorum. It continues to serve the partitions that it leads.
fn quorum_problem(status: &QuorumStatus) -> Option<String> {
    let seconds = status.unreachable_for?.as_secs();
    Some(format!(
        "the metadata quorum has been unreachable for {seconds} s: metadata changes and leader elections need a majority of the \
         controllers"
    ))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_base::SeededEntropy;
    use ottla_net::transport::{Dialer, Endpoint, SimNetwork, SimOptions, Transport};

    use super::*;

    #[test]
    fn a_node_without_its_quorum_says_so() {
        let status = |unreachable_for| QuorumStatus { is_active: false, unreachable_for };
        assert_eq!(quorum_problem(&status(None)), None);
        let problem = quorum_problem(&status(Some(Duration::from_millis(7900)))).expect("it is told");
        assert!(problem.starts_with("the metadata quorum has been unreachable for 7 s: "), "{problem}");
    }

    #[test]
    fn health_is_shown_as_json() {
        let check = |health: &Health, json: &str| assert_eq!(serde_json::to_string(health).unwrap(), json);
        let healthy = |problems| Health::Healthy { node_id: 1, cluster_id: "abc".to_owned(), problems };
        check(&healthy(vec![]), r#"{"status":"healthy","node_id":1,"cluster_id":"abc"}"#);
        let problem = vec!["a disk is full".to_owned()];
        check(
            &healthy(problem),
            r#"{"status":"healthy","node_id":1,"cluster_id":"abc","problems":["a disk is full"]}"#,
        );
        check(&Health::Unhealthy { reason: "why".to_owned() }, r#"{"status":"unhealthy","reason":"why"}"#);
    }

    #[tokio::test]
    async fn a_starting_node_names_the_lookups_of_voters_that_have_failed() {
        let network = SimNetwork::new(SimOptions::default(), Arc::new(SeededEntropy::new(1)));
        let dialer = Arc::new(Dialer::over(network.host("one", [10, 0, 0, 1].into())));
        let voters = ["one", "two"].map(|host| Endpoint::new(host, 9093));
        let names = NameMonitor::new(dialer.clone(), voters.to_vec());
        assert_eq!(Health::of(None, &names), Health::Unhealthy { reason: STARTING.to_owned() });

        for voter in &voters {
            let _ = dialer.resolve(voter).await;
        }
        let reason = format!("{STARTING}; the DNS lookup of two failed: no host has this name");
        assert_eq!(Health::of(None, &names), Health::Unhealthy { reason });
    }
}
