//! `ottla quorum`: the controllers that keep the cluster's metadata.

mod change;
mod describe;
mod recover;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use anyhow::Context as _;
use ottla_net::transport::Endpoint;
use ottla_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use ottla_protocol::messages::describe_quorum_response::{Node, ReplicaState};
use ottla_protocol::messages::{DescribeQuorumRequest, Uuid};
use serde::Serialize;

pub(super) use self::change::{Change, change};
use super::connect::Session;
use super::refusal::Refusal;
use super::topic::topic_name;

/// The name of the metadata log, as requests have it.
const CLUSTER_METADATA: &str = "__cluster_metadata";

/// All versions: the fields that later ones add are only in the response.
const VERSIONS: RangeInclusive<i16> = 0..=2;

/// The arguments of `ottla quorum`.
#[derive(Debug, clap::Args)]
pub(super) struct Quorum {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show the controllers, and how far each has the metadata
    Describe(describe::Describe),
    /// Give a running controller a vote
    Add(change::Add),
    /// Take the vote of a controller, as of one that is gone for good
    Remove(change::Remove),
    /// Go on from one controller after the majority is lost for good
    Recover(recover::Recover),
}

pub(super) fn run(quorum: Quorum) -> anyhow::Result<()> {
    match quorum.action {
        Action::Describe(describe) => describe::run(&describe),
        Action::Add(add) => change::add(&add),
        Action::Remove(remove) => change::remove(&remove),
        Action::Recover(recover) => recover::run(&recover),
    }
}

/// The quorum, as its active controller sees it.
#[derive(Debug, Serialize)]
pub(super) struct Description {
    /// The active controller.
    pub(super) active: i32,
    pub(super) epoch: i32,
    pub(super) high_watermark: i64,
    /// The voters first, each group by id.
    pub(super) controllers: Vec<Controller>,
}

/// One controller.
#[derive(Debug, Serialize)]
pub(super) struct Controller {
    pub(super) controller: i32,
    /// False for an observer, which has the metadata and no vote.
    pub(super) voter: bool,
    pub(super) directory_id: String,
    pub(super) log_end_offset: Option<i64>,
    /// The number of entries that it does not have yet.
    pub(super) lag: Option<i64>,
    /// The time of its last answer to the active controller, in milliseconds since 1970 on the clock of that.
    pub(super) last_answer_ms: Option<i64>,
    /// The last time at which it had all entries, on the same clock.
    pub(super) last_caught_up_ms: Option<i64>,
    /// The time since its last answer.
    pub(super) silent_for_ms: Option<i64>,
    pub(super) addresses: Vec<String>,
}

/// Asks any broker for the quorum. Errors: no controller is active now, which is transient.
pub(super) async fn describe_quorum(session: &Session) -> anyhow::Result<Description> {
    let topic = TopicData::default()
        .with_topic_name(topic_name(CLUSTER_METADATA))
        .with_partitions(vec![PartitionData::default()]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    let response = session.cluster.call_any(VERSIONS, &request).await?;
    Refusal::check(response.error_code, response.error_message.as_ref())?;
    let topic = response.topics.first().context("the broker tells nothing of the quorum")?;
    let quorum = topic.partitions.first().context("the broker tells nothing of the quorum")?;
    Refusal::check(quorum.error_code, quorum.error_message.as_ref())?;

    let members = || quorum.current_voters.iter().chain(&quorum.observers);
    let active = members().find(|member| member.replica_id == quorum.leader_id);
    let addresses: BTreeMap<i32, Vec<String>> = response.nodes.iter().map(addresses).collect();
    let controller = |voter: bool| {
        let addresses = &addresses;
        move |member: &ReplicaState| {
            let addresses = addresses.get(&member.replica_id.0).cloned().unwrap_or_default();
            controller(member, voter, active, addresses)
        }
    };
    let mut controllers: Vec<Controller> = quorum.current_voters.iter().map(controller(true)).collect();
    controllers.extend(quorum.observers.iter().map(controller(false)));
    controllers.sort_by_key(|controller| (!controller.voter, controller.controller));
    Ok(Description {
        active: quorum.leader_id.0,
        epoch: quorum.leader_epoch,
        high_watermark: quorum.high_watermark,
        controllers,
    })
}

fn addresses(node: &Node) -> (i32, Vec<String>) {
    let listeners = node.listeners.iter();
    (
        node.node_id.0,
        listeners.map(|it| format!("{}://{}", it.name, Endpoint::new(it.host.as_str(), it.port))).collect(),
    )
}

fn controller(member: &ReplicaState, voter: bool, active: Option<&ReplicaState>, addresses: Vec<String>) -> Controller {
    let known = |number: i64| Some(number).filter(|number| *number >= 0);
    let (log_end_offset, last_answer_ms) = (known(member.log_end_offset), known(member.last_fetch_timestamp));
    let active_end = active.and_then(|active| known(active.log_end_offset));
    let now_ms = active.and_then(|active| known(active.last_fetch_timestamp));
    Controller {
        controller: member.replica_id.0,
        voter,
        directory_id: directory_id(member.replica_directory_id),
        log_end_offset,
        lag: active_end.zip(log_end_offset).map(|(end, own)| (end - own).max(0)),
        last_answer_ms,
        last_caught_up_ms: known(member.last_caught_up_timestamp),
        silent_for_ms: now_ms.zip(last_answer_ms).map(|(now, last)| (now - last).max(0)),
        addresses,
    }
}

/// A directory's id as Kafka's tools show it.
fn directory_id(id: Uuid) -> String {
    ottla_base::Uuid(id.into_bytes()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_and_silence_are_counted_from_the_active_controller() {
        let member = |end, last| {
            ReplicaState::default()
                .with_log_end_offset(end)
                .with_last_fetch_timestamp(last)
                .with_last_caught_up_timestamp(last)
        };
        let active = member(90, 10_000);
        let seen = |member| {
            let seen = controller(&member, true, Some(&active), Vec::new());
            (seen.lag, seen.silent_for_ms)
        };
        assert_eq!(seen(active.clone()), (Some(0), Some(0)));
        assert_eq!(seen(member(70, 9_000)), (Some(20), Some(1_000)));
        assert_eq!(seen(member(-1, -1)), (None, None), "nothing was heard from it");
    }
}
