//! The metadata quorum: its state, and changes to the voters (KIP-853).

use std::ops::RangeInclusive;

use ottla_base::Uuid;
use ottla_net::transport::Endpoint;
use ottla_protocol::ApiKey;
use ottla_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use ottla_protocol::messages::describe_quorum_response::{Node, ReplicaState};
use ottla_protocol::messages::{self, AddRaftVoterRequest, DescribeQuorumRequest, RemoveRaftVoterRequest};
use schemars::JsonSchema;
use serde::Serialize;

use crate::topics::topic_name;
use crate::{Admin, Error, Rejection, Result};

/// The name of the metadata log in requests.
const METADATA_TOPIC: &str = "__cluster_metadata";

/// All versions: later ones add fields only to the response.
const DESCRIBE_VERSIONS: RangeInclusive<i16> = 0..=2;

const VOTER_VERSIONS: RangeInclusive<i16> = 0..=0;

/// The quorum, as its leader sees it.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Quorum {
    /// The id of the active controller.
    #[serde(rename = "active")]
    pub leader: i32,
    /// The leader epoch.
    pub epoch: i32,
    /// The high watermark of the metadata log.
    pub high_watermark: i64,
    /// The voters and then the observers, each sorted by id.
    pub controllers: Vec<Controller>,
}

/// A voter or an observer. A field is `None` if the leader does not know its value. Times are on the leader's clock.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub struct Controller {
    /// The `node.id`.
    #[serde(rename = "controller")]
    pub id: i32,
    /// False for an observer, which replicates the metadata log but does not vote.
    pub voter: bool,
    /// The id of the metadata log directory, as Kafka's tools print it.
    pub directory_id: String,
    /// The end offset of the controller's metadata log.
    pub log_end_offset: Option<i64>,
    /// The number of entries by which the controller is behind the leader.
    pub lag: Option<i64>,
    /// The time of the last response to the leader, which is Kafka's `LastFetchTimestamp`.
    #[serde(rename = "last_answer_ms")]
    pub last_seen_ms: Option<i64>,
    /// The last time at which the controller had no lag.
    pub last_caught_up_ms: Option<i64>,
    /// The time since the last response to the leader.
    #[serde(rename = "silent_for_ms")]
    pub since_last_seen_ms: Option<i64>,
    /// The controller listeners, as `NAME://HOST:PORT`.
    pub addresses: Vec<String>,
}

impl Admin {
    /// Fetches the state of the quorum. Retries while there is no active controller.
    pub async fn describe_quorum(&self) -> Result<Quorum> {
        self.retrying(|| self.try_describe_quorum()).await
    }

    /// Promotes a running observer to a voter.
    pub async fn add_voter(&self, id: i32) -> Result<()> {
        let request =
            AddRaftVoterRequest::default().with_cluster_id(None).with_timeout_ms(self.timeout_ms()).with_voter_id(id);
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(VOTER_VERSIONS, &request).await?;
            Ok(Rejection::check(response.error_code, response.error_message.as_ref())?)
        })
        .await
    }

    /// Removes a voter. With a `directory_id`, only if that is the id of its metadata log directory.
    pub async fn remove_voter(&self, id: i32, directory_id: Option<Uuid>) -> Result<()> {
        let directory_id = directory_id.map_or(messages::Uuid::nil(), |id| messages::Uuid::from_bytes(id.0));
        let request = RemoveRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(id)
            .with_voter_directory_id(directory_id);
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(VOTER_VERSIONS, &request).await?;
            Ok(Rejection::check(response.error_code, response.error_message.as_ref())?)
        })
        .await
    }

    /// A single attempt of [`Admin::describe_quorum`].
    pub(crate) async fn try_describe_quorum(&self) -> Result<Quorum> {
        let topic = TopicData::default()
            .with_topic_name(topic_name(METADATA_TOPIC))
            .with_partitions(vec![PartitionData::default()]);
        let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
        let response = self.cluster.call_any(DESCRIBE_VERSIONS, &request).await?;
        Rejection::check(response.error_code, response.error_message.as_ref())?;
        let state = response.topics.first().and_then(|topic| topic.partitions.first());
        let state = state.ok_or(Error::InvalidResponse(ApiKey::DescribeQuorum))?;
        Rejection::check(state.error_code, state.error_message.as_ref())?;

        let leader = state.current_voters.iter().chain(&state.observers).find(|it| it.replica_id == state.leader_id);
        let voters = state.current_voters.iter().map(|it| Controller::read(it, true, leader, &response.nodes));
        let observers = state.observers.iter().map(|it| Controller::read(it, false, leader, &response.nodes));
        let mut controllers: Vec<Controller> = voters.chain(observers).collect();
        controllers.sort_by_key(|controller| (!controller.voter, controller.id));
        Ok(Quorum {
            leader: state.leader_id.0,
            epoch: state.leader_epoch,
            high_watermark: state.high_watermark,
            controllers,
        })
    }
}

impl Quorum {
    /// The voters, sorted by id.
    pub fn voters(&self) -> impl Iterator<Item = &Controller> {
        self.controllers.iter().filter(|controller| controller.voter)
    }
}

impl Controller {
    fn read(replica: &ReplicaState, voter: bool, leader: Option<&ReplicaState>, nodes: &[Node]) -> Controller {
        let known = |number: i64| Some(number).filter(|number| *number >= 0);
        let (log_end_offset, last_seen_ms) = (known(replica.log_end_offset), known(replica.last_fetch_timestamp));
        let leader_end_offset = leader.and_then(|leader| known(leader.log_end_offset));
        let now_ms = leader.and_then(|leader| known(leader.last_fetch_timestamp));
        let listeners =
            nodes.iter().rfind(|node| node.node_id == replica.replica_id).into_iter().flat_map(|node| &node.listeners);
        Controller {
            id: replica.replica_id.0,
            voter,
            directory_id: Uuid(replica.replica_directory_id.into_bytes()).to_string(),
            log_end_offset,
            lag: leader_end_offset.zip(log_end_offset).map(|(end, own)| (end - own).max(0)),
            last_seen_ms,
            last_caught_up_ms: known(replica.last_caught_up_timestamp),
            since_last_seen_ms: now_ms.zip(last_seen_ms).map(|(now, last)| (now - last).max(0)),
            addresses: listeners
                .map(|it| format!("{}://{}", it.name, Endpoint::new(it.host.as_str(), it.port)))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_and_last_contact_are_relative_to_the_leader() {
        let replica = |end, last| ReplicaState::default().with_log_end_offset(end).with_last_fetch_timestamp(last);
        let leader = replica(90, 10_000);
        let read = |replica| {
            let controller = Controller::read(&replica, true, Some(&leader), &[]);
            (controller.lag, controller.since_last_seen_ms)
        };
        assert_eq!(read(leader.clone()), (Some(0), Some(0)));
        assert_eq!(read(replica(70, 9_000)), (Some(20), Some(1_000)));
        assert_eq!(read(replica(-1, -1)), (None, None), "it has never responded");
    }
}
