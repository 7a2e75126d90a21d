//! [`ClusterClient`]: a client that knows several nodes, and finds the leaders of partitions as real clients do.
//!
//! It asks one node for the metadata, and after a lost connection the next one. It asks again when a leader does not answer or refuses,
//! and ignores answers that are older than what it knows.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ottla_net::{CallError, Client};
use ottla_protocol::Request;
use ottla_protocol::messages::{MetadataResponse, Uuid};

use super::{Connection, messages};
use crate::invariants::leaders::PartitionState;
use crate::journal::Journal;

/// Time limit for a response with metadata.
const METADATA_TIMEOUT: Duration = Duration::from_secs(2);

/// A client's connections to all nodes, and its knowledge of the leaders.
pub(crate) struct ClusterClient {
    journal: Journal,
    nodes: Vec<Connection>,
    /// The node that gets the requests that any node answers, as an index of `nodes`.
    current: usize,
    leaders: BTreeMap<(String, i32), KnownLeader>,
}

/// The newest that a client has heard of a partition's leader.
#[derive(Clone, Copy, Debug)]
struct KnownLeader {
    topic_id: Uuid,
    leadership: Option<Leadership>,
    epoch: i32,
    /// The node that said so.
    said_by: usize,
    /// True if the leader has not answered, or has refused a request.
    is_doubted: bool,
}

/// The leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    /// The node's index.
    pub(crate) node: usize,
    /// The leader epoch.
    pub(crate) epoch: i32,
}

impl ClusterClient {
    /// Creates a client with a connection for each node. None of them is open yet.
    pub(crate) fn new(journal: Journal, nodes: Vec<Connection>) -> ClusterClient {
        ClusterClient { journal, nodes, current: 0, leaders: BTreeMap::new() }
    }

    /// The client's address.
    pub(crate) fn address(&self) -> IpAddr {
        self.nodes[0].address()
    }

    /// The connections to all nodes.
    pub(crate) fn nodes(&self) -> &[Connection] {
        &self.nodes
    }

    /// The index of the node that advertises `host` and `port`.
    pub(crate) fn node_at(&self, host: &str, port: i32) -> Option<usize> {
        let address = SocketAddr::new(crate::names::address(host)?, u16::try_from(port).ok()?);
        self.nodes.iter().position(|node| node.peer() == address.into())
    }

    /// The open connection to a node, after connecting if necessary. Returns `None` if the node cannot be reached now.
    pub(crate) async fn connect(&mut self, node: usize) -> Option<Client> {
        self.nodes[node].client().await
    }

    /// Drops all connections with their open requests.
    pub(crate) fn close(&mut self) {
        self.nodes.iter_mut().for_each(Connection::close);
    }

    /// Drops the connection to one node.
    pub(crate) fn close_node(&mut self, node: usize) {
        self.nodes[node].close();
    }

    /// The id of a topic whose leaders were looked up.
    pub(crate) fn topic_id(&self, topic: &str) -> Uuid {
        self.leaders.get(&(topic.to_owned(), 0)).map(|leader| leader.topic_id).unwrap_or_default()
    }

    /// Pauses before a retry.
    pub(crate) async fn back_off(&self) {
        self.nodes[0].back_off().await;
    }

    /// Sends a request that any node answers, once. After an error, the next request goes to another node.
    pub(crate) async fn call<R: Request>(
        &mut self,
        version: i16,
        request: &R,
        within: Duration,
    ) -> Result<R::Response, CallError> {
        let answer = self.call_node(self.current, version, request, within).await;
        if answer.is_err() {
            self.current = (self.current + 1) % self.nodes.len();
        }
        answer
    }

    /// Sends a request to one node, once.
    pub(crate) async fn call_node<R: Request>(
        &mut self,
        node: usize,
        version: i16,
        request: &R,
        within: Duration,
    ) -> Result<R::Response, CallError> {
        self.nodes[node].call(version, request, within).await
    }

    /// Sends a request to the leader of a partition, once. If the response is an error, call [`ClusterClient::doubt_leader`].
    pub(crate) async fn call_leader<R: Request>(
        &mut self,
        (topic, partition): (&str, i32),
        version: i16,
        request: &R,
        within: Duration,
    ) -> Result<R::Response, CallError> {
        let Leadership { node, .. } = self.leader(topic, partition).await?.ok_or(CallError::Closed)?;
        let answer = self.call_node(node, version, request, within).await;
        if answer.is_err() {
            self.doubt_leader(topic, partition);
        }
        answer
    }

    /// The leader of a partition, if it has one. Asks for it if it is unknown or doubted. Errors: no node has answered.
    pub(crate) async fn leader(&mut self, topic: &str, partition: i32) -> Result<Option<Leadership>, CallError> {
        let key = (topic.to_owned(), partition);
        if self.leaders.get(&key).is_none_or(|leader| leader.is_doubted) {
            let said_by = self.current;
            let response = self.call(messages::METADATA, &messages::metadata(topic), METADATA_TIMEOUT).await?;
            self.learn(topic, said_by, &response);
        }
        Ok(self.leaders.get(&key).and_then(|leader| leader.leadership))
    }

    /// The newest leader epoch of a partition that this client has heard of.
    pub(crate) fn leader_epoch(&self, topic: &str, partition: i32) -> Option<i32> {
        self.leaders.get(&(topic.to_owned(), partition)).map(|leader| leader.epoch)
    }

    /// Has the leader of a partition looked up again before the next request.
    pub(crate) fn doubt_leader(&mut self, topic: &str, partition: i32) {
        if let Some(leader) = self.leaders.get_mut(&(topic.to_owned(), partition)) {
            leader.is_doubted = true;
        }
    }

    /// Like [`ClusterClient::doubt_leader`], and closes the connection to the leader.
    pub(crate) fn leave_leader(&mut self, topic: &str, partition: i32) {
        self.doubt_leader(topic, partition);
        let leader = self.leaders.get(&(topic.to_owned(), partition));
        if let Some(Leadership { node, .. }) = leader.and_then(|leader| leader.leadership) {
            self.nodes[node].close();
        }
    }

    /// Takes over what the node `said_by` answers about `topic`, unless it is older than what is known.
    fn learn(&mut self, topic: &str, said_by: usize, response: &MetadataResponse) {
        let node_of = |broker_id: i32| {
            let broker = response.brokers.iter().find(|broker| broker.node_id.0 == broker_id)?;
            self.node_at(&broker.host, broker.port)
        };
        let mut learnt = Vec::new();
        for found in &response.topics {
            for partition in &found.partitions {
                let state = PartitionState::of(found.topic_id, partition);
                let node = state.leader.map(node_of);
                if node == Some(None) {
                    self.journal.violation(format_args!("the leader of {topic} is at no node's address: {response:?}"));
                }
                let epoch = state.leader_epoch;
                let leadership = node.flatten().map(|node| Leadership { node, epoch });
                let leader =
                    KnownLeader { topic_id: found.topic_id, leadership, epoch, said_by, is_doubted: node.is_none() };
                learnt.push((partition.partition_index, leader));
                self.journal.partition_state(state);
            }
        }
        for (partition, leader) in learnt {
            let known = self.leaders.entry((topic.to_owned(), partition)).or_insert(leader);
            if known.topic_id != leader.topic_id || leader.epoch >= known.epoch {
                *known = leader;
            } else if known.said_by == said_by {
                let (before, now) = (known.epoch, leader.epoch);
                self.journal
                    .violation(format_args!("{topic}-{partition} was in leader epoch {before}, and is in {now}"));
            } else {
                // This node lags behind another one.
                self.current = (said_by + 1) % self.nodes.len();
            }
        }
    }
}
