//! The founding of a quorum by the voters that the settings name.
//!
//! There is no format step, so nodes that start together have to agree on who begins. The voter with the lowest id founds the quorum once
//! every voter has answered that its metadata log is empty, and in which directory it lies. Nobody founds while a node is known that
//! has the data of a cluster. From then on the log says who votes, and the settings only say where. Until then each node says now and then
//! for whom it waits.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_base::{BrokerId, DirectoryId};
use ottla_controller::StartError;
use ottla_net::timer;
use ottla_net::transport::Endpoint;

use super::handover::hand_over;
use crate::{Connections, DialError, Identity, LocalNode};

/// The time between two questions to the other voters, while this node has no metadata.
const INTERVAL: Duration = Duration::from_millis(250);
/// The longest time between two questions. With metadata, a node only asks while there is no active controller, and does so less and less.
const INTERVAL_MAX: Duration = Duration::from_secs(5);
/// The time after which a node first says for whom it waits.
const PATIENCE: Duration = Duration::from_secs(3);
/// The time between two lines about that.
const REMINDER_INTERVAL: Duration = Duration::from_secs(20);

/// The time for which the same controllers have to answer at a name before they found a quorum, where the settings do not say how many
/// there are. Names are known everywhere only after a while.
const NAME_PATIENCE: Duration = Duration::from_secs(10);
/// The time for which voters with a `cluster.id` wait before they found a quorum. A broker of an earlier cluster with that id has greeted
/// one of them by then.
const BROKER_PATIENCE: Duration = Duration::from_secs(1);

/// A voter, as the settings name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfiguredVoter {
    /// Its id, which `controller.quorum.voters` has and `controller.quorum.bootstrap.servers` has not.
    pub node_id: Option<BrokerId>,
    /// Its address.
    pub endpoint: Endpoint,
}

/// The next step of a voter whose metadata log is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// It founds the quorum of these voters, each with the directory of its log.
    Found(BTreeMap<BrokerId, DirectoryId>),
    /// It waits, for this reason.
    Wait(String),
}

/// Finds the other `voters`, and founds the quorum if that is up to this node. Returns once there is an active controller: the metadata has
/// the addresses of all others. The node has introduced itself and answers others before.
///
/// If the cluster was recovered without this node, the node's controller [starts over](ottla_controller::Handle::start_over).
///
/// Errors: this node's disk has failed.
pub async fn join_quorum(
    connections: &Connections,
    node: &LocalNode,
    voters: &[ConfiguredVoter],
) -> Result<(), StartError> {
    let controller = node.controller().expect("a voter has a controller");
    for ConfiguredVoter { node_id, endpoint } in voters {
        if let Some(node_id) = node_id {
            connections.set_address(*node_id, endpoint.clone());
        }
    }
    let own = node.identity().node_id;
    let (mut reminder, mut interval) = (timer::now() + PATIENCE, INTERVAL);
    let (mut members_since, mut last_members) = (timer::now(), BTreeMap::new());
    loop {
        let (asked, answers): (Vec<_>, Vec<_>) =
            join_all(voters.iter().map(|voter| ask(connections, node, voter))).await.into_iter().flatten().unzip();
        let ids: Option<BTreeSet<BrokerId>> = asked.iter().zip(&answers).map(id_of).collect();
        for (voter, answer) in asked.iter().zip(&answers) {
            if let Ok(identity) = answer {
                connections.set_address(identity.node_id, voter.endpoint.clone());
            }
        }
        if let Some(ids) = ids {
            node.set_voters(ids);
        }
        if !controller.is_empty().await {
            // This comes first: after a rollback, the voters that were left behind can be a majority.
            let recovered = recovered_without(node, &asked, &answers).await;
            if !recovered.is_empty() {
                hand_over(connections, node, &recovered).await;
                return controller.start_over().await;
            }
            if controller.has_quorum().await {
                return Ok(());
            }
            interval = (interval * 2).min(INTERVAL_MAX);
        } else {
            let reason = match next_step(own, voters.len(), &asked, &answers) {
                Step::Found(members) => {
                    if members != last_members {
                        (members_since, last_members) = (timer::now(), members.clone());
                    }
                    match voters {
                        [ConfiguredVoter { node_id: None, .. }] if members_since.elapsed() < NAME_PATIENCE => {
                            format!("discovering other controllers at {}", voters[0].endpoint)
                        }
                        _ if node.identity().cluster_id.is_some() && members_since.elapsed() < BROKER_PATIENCE => {
                            "checking for brokers that have data of this cluster id".to_owned()
                        }
                        _ => {
                            controller.found(&members).await?;
                            tracing::info!(voters = %listed(members.keys()), "bootstrapped the metadata quorum");
                            continue;
                        }
                    }
                }
                Step::Wait(reason) => reason,
            };
            if timer::now() >= reminder {
                reminder = timer::now() + REMINDER_INTERVAL;
                tracing::info!("waiting to join the metadata quorum: {reason}");
            }
        }
        timer::sleep(interval).await;
    }
}

/// The nodes among `voters` that pass a handshake now, at a `configured` address or at the one in the metadata, with the versions that
/// they offer. This node is one.
pub async fn meet_voters(
    connections: &Connections,
    node: &LocalNode,
    configured: &[ConfiguredVoter],
    voters: &BTreeSet<BrokerId>,
) -> BTreeMap<BrokerId, RangeInclusive<i16>> {
    let registered = |id: &BrokerId| Some(ConfiguredVoter { node_id: Some(*id), endpoint: connections.address(*id)? });
    let mut addresses = configured.to_vec();
    addresses.extend(voters.iter().filter_map(registered).filter(|voter| !configured.contains(voter)));

    let answers = join_all(addresses.iter().map(|voter| ask(connections, node, voter))).await;
    let met = answers.into_iter().flatten().filter_map(|(_, answer)| answer.ok()).chain([node.identity().clone()]);
    met.filter(|met| voters.contains(&met.node_id)).map(|met| (met.node_id, met.versions)).collect()
}

/// The `voters` that go on from metadata that `node` has an older state of: the quorum was recovered without it.
async fn recovered_without<'a>(
    node: &LocalNode,
    voters: &'a [ConfiguredVoter],
    answers: &[Result<Identity, DialError>],
) -> Vec<&'a ConfiguredVoter> {
    let Some(own) = node.introduction(None).await.identity.generation else { return Vec::new() };
    let continues = |identity: &Identity| identity.generation.as_ref().is_some_and(|other| other.continues(&own));
    voters
        .iter()
        .zip(answers)
        .filter(|(_, answer)| answer.as_ref().is_ok_and(continues))
        .map(|(voter, _)| voter)
        .collect()
}

/// Asks who answers at the address of a voter. A name without an id may stand for several hosts, and all of them are asked.
async fn ask(
    connections: &Connections,
    node: &LocalNode,
    voter: &ConfiguredVoter,
) -> Vec<(ConfiguredVoter, Result<Identity, DialError>)> {
    if voter.node_id == Some(node.identity().node_id) {
        return vec![(voter.clone(), Ok(node.introduction(None).await.identity))];
    }
    let mut asked = vec![voter.clone()];
    if voter.node_id.is_none() {
        // A slow lookup is awaited, and an earlier answer is not used: a part of the hosts would bootstrap a cluster of their own.
        let mut found = connections.resolve(&voter.endpoint).await.unwrap_or_default();
        if let Some(problem) = connections.lookup_problem(&voter.endpoint).filter(|it| it.failure.is_some()) {
            let error = DialError::Unreachable { endpoint: voter.endpoint.clone(), reason: problem.to_string() };
            return vec![(voter.clone(), Err(error))];
        }

        // A host may have an address of either kind, and listen at one.
        let is_ipv4 = found.first().is_some_and(SocketAddr::is_ipv4);
        found.retain(|address| address.is_ipv4() == is_ipv4);
        if found.len() > 1 {
            asked =
                found.into_iter().map(|address| ConfiguredVoter { node_id: None, endpoint: address.into() }).collect();
        }
    }
    let answers = asked.iter().map(|voter| connections.meet(&voter.endpoint, voter.node_id));
    let answers = join_all(answers).await;
    asked.into_iter().zip(answers).collect()
}

fn id_of((voter, answer): (&ConfiguredVoter, &Result<Identity, DialError>)) -> Option<BrokerId> {
    voter.node_id.or(answer.as_ref().ok().map(|identity| identity.node_id))
}

/// Decides from the answers of all `voters` what the voter `own` does next. The settings name `count` of them.
fn next_step(own: BrokerId, count: usize, voters: &[ConfiguredVoter], answers: &[Result<Identity, DialError>]) -> Step {
    let mut others = answers.iter().flatten().filter(|identity| identity.node_id != own);
    let has_metadata =
        |identity: &&Identity| identity.controller.as_ref().is_some_and(|controller| !controller.is_empty);
    if let Some(Identity { node_id, .. }) = others.find(has_metadata) {
        return Step::Wait(format!(
            "the cluster of controller {node_id} has not admitted this node yet, which needs a majority of its voters; if that was a \
             single node, run `ottla cluster upgrade` there; if most voters are permanently lost, run `ottla quorum recover` on a \
             surviving one"
        ));
    }
    let with_data = nodes_with_data(answers);
    if !with_data.is_empty() {
        return Step::Wait(format!(
            "no controller has the metadata, and a new cluster would not know the partitions on the disks of node {}: restore the \
             metadata log of a controller; to bootstrap a new cluster instead, stop those nodes and restart the controllers",
            listed(with_data)
        ));
    }
    let missing = voters.iter().zip(answers).filter_map(|(voter, answer)| Some((voter, answer.as_ref().err()?)));
    let missing: Vec<String> = missing.map(|(voter, error)| format!("{voter} ({error})")).collect();
    if !missing.is_empty() {
        return Step::Wait(format!("cannot reach {}", listed(missing)));
    }
    let mut members = BTreeMap::new();
    for identity in answers.iter().flatten() {
        let Some(controller) = &identity.controller else {
            return Step::Wait(format!("node {} is configured as a voter but is not a controller", identity.node_id));
        };
        members.insert(identity.node_id, controller.directory_id);
    }
    let ids: BTreeSet<BrokerId> = members.keys().copied().collect();
    if ids.len() < count {
        // Each node may have reached itself at all addresses, as at "localhost", and would found a cluster of its own.
        let ids = listed(&ids);
        return Step::Wait(format!("{count} voters are configured, but only {ids} responded at their addresses"));
    }
    for identity in answers.iter().flatten() {
        let Some(controller) = &identity.controller else { continue };
        let node_id = identity.node_id;
        if controller.voters != ids && node_id != own {
            return Step::Wait(format!(
                "the voters of this node are {}, those of node {node_id} are {}: configure the same voters on all nodes",
                listed(&ids),
                listed(&controller.voters)
            ));
        }
    }
    let cluster_id = |id| answers.iter().flatten().find(|identity| identity.node_id == id).and_then(|it| it.cluster_id);
    let first = ids.first().copied().filter(|first| cluster_id(*first).is_none());
    if let Some((first, other)) = first.zip(ids.iter().find(|id| cluster_id(**id).is_some())) {
        return Step::Wait(format!(
            "node {other} has a CLUSTER_ID and node {first} has none: set the same one on all nodes"
        ));
    }
    if !ids.contains(&own) {
        let ids = listed(&ids);
        return Step::Wait(format!(
            "the configured voters {ids} do not include this node, {own}: correct them, or node.id"
        ));
    }
    match members.first_key_value() {
        Some((first, _)) if *first != own => Step::Wait(format!("voter {first} has not bootstrapped the quorum yet")),
        _ => Step::Found(members),
    }
}

/// The voters that have the data of a cluster, and the nodes that have greeted them with it.
fn nodes_with_data(answers: &[Result<Identity, DialError>]) -> BTreeSet<BrokerId> {
    let voters = || answers.iter().flatten();
    let callers =
        voters().filter_map(|voter| voter.controller.as_ref()).flat_map(|it| it.callers_with_data.iter().copied());
    voters().filter(|voter| voter.has_data()).map(|voter| voter.node_id).chain(callers).collect()
}

impl fmt::Display for ConfiguredVoter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node_id {
            Some(node_id) => write!(f, "voter {node_id} at {}", self.endpoint),
            None => write!(f, "the voter at {}", self.endpoint),
        }
    }
}

/// Joins words for a sentence: "1, 2 and 3".
pub(crate) fn listed(items: impl IntoIterator<Item: fmt::Display>) -> String {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    match items.pop() {
        Some(last) if !items.is_empty() => format!("{} and {last}", items.join(", ")),
        Some(last) => last,
        None => "none".to_owned(),
    }
}

#[cfg(test)]
mod tests;
