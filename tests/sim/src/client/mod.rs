//! The clients of a simulated world. Each is a task with a host of its own. It runs from the first fault until it was served once after the
//! last.

mod admin;
pub(crate) mod cluster;
mod connection;
pub(crate) mod consumer;
pub(crate) mod drain;
pub(crate) mod group;
pub(crate) mod keyed;
pub(crate) mod messages;
mod misbehaving;
mod operator;
mod producer;
pub(crate) mod queue;
mod reading;
pub(crate) mod registry;
pub(crate) mod stream;
pub(crate) mod survey;
pub(crate) mod topics;
pub(crate) mod transaction;
mod value;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::SeededEntropy;
use ottla_net::{CallError, Client};
use ottla_protocol::Request;
use tokio::sync::watch;

pub use connection::Connection;
pub use reading::{BatchView, View, views};

pub(crate) use admin::Admin;
pub(crate) use consumer::Consumer;
pub(crate) use misbehaving::MisbehavingClient;
pub(crate) use operator::{Operator, PRUNED};
pub(crate) use producer::Producer;
pub(crate) use reading::batch_view;

use cluster::{ClusterClient, Leadership};

use crate::SimClock;
use crate::invariants::Monitor;
use crate::journal::{Journal, PartitionId};
use crate::options::{Promise, TopicPlan};
use crate::world::World;

/// The phases of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Faults are injected.
    Faults,
    /// No more faults are injected. A client ends once it has been served in this phase.
    Healed,
}

/// The parts that all clients have in common.
pub(crate) struct ClientContext {
    pub(crate) name: String,
    pub(crate) cluster: ClusterClient,
    pub(crate) topics: Arc<[TopicPlan]>,
    pub(crate) journal: Journal,
    /// The world's clock, which no fault affects.
    pub(crate) clock: Arc<SimClock>,
    pub(crate) monitor: Monitor,
    pub(crate) phase: watch::Receiver<Phase>,
    pub(crate) entropy: SeededEntropy,
}

/// The connection to a node, with the partitions that it leads and their leader epochs.
pub(crate) struct LeaderConnection {
    pub(crate) node: usize,
    pub(crate) client: Client,
    pub(crate) led: BTreeMap<PartitionId, i32>,
}

impl ClientContext {
    /// Creates a client with a host of its own, without connecting.
    pub(crate) fn new(
        world: &mut World,
        name: String,
        monitor: &Monitor,
        phase: watch::Receiver<Phase>,
    ) -> ClientContext {
        ClientContext {
            name,
            cluster: world.cluster_client(),
            topics: Arc::from(world.options.topics.clone()),
            journal: world.journal.clone(),
            clock: world.clock.clone(),
            monitor: monitor.clone(),
            phase,
            entropy: world.entropy.fork(),
        }
    }

    /// Creates another client on the same host, with connections of its own.
    pub(crate) fn another(&self, name: String) -> ClientContext {
        ClientContext {
            name,
            cluster: ClusterClient::new(
                self.journal.clone(),
                self.cluster.nodes().iter().map(Connection::another).collect(),
            ),
            topics: self.topics.clone(),
            journal: self.journal.clone(),
            clock: self.clock.clone(),
            monitor: self.monitor.clone(),
            phase: self.phase.clone(),
            entropy: self.entropy.fork(),
        }
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.cluster.address()
    }

    pub(crate) fn is_healed(&self) -> bool {
        *self.phase.borrow() == Phase::Healed
    }

    /// The partitions that are in the history.
    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.all_partitions().into_iter().filter(|it| self.topics[it.topic].promise != Promise::Compacted).collect()
    }

    /// Every partition of every topic.
    pub(crate) fn all_partitions(&self) -> Vec<PartitionId> {
        let of_topic = |(topic, plan): (usize, &TopicPlan)| {
            (0..plan.partitions).map(move |partition| PartitionId { topic, partition })
        };
        self.topics.iter().enumerate().flat_map(of_topic).collect()
    }

    pub(crate) fn topic_of(&self, partition: PartitionId) -> &str {
        &self.topics[partition.topic].name
    }

    /// Connects to the leaders of `partitions`. Partitions whose leader cannot be reached now are left out.
    pub(crate) async fn connect_to_leaders(&mut self, partitions: &[PartitionId]) -> Vec<LeaderConnection> {
        let mut led: BTreeMap<usize, BTreeMap<PartitionId, i32>> = BTreeMap::new();
        for partition in partitions {
            let topic = &self.topics[partition.topic].name;
            match self.cluster.leader(topic, partition.partition).await {
                Ok(Some(Leadership { node, epoch })) => drop(led.entry(node).or_default().insert(*partition, epoch)),
                Ok(None) => {}
                Err(_) => return Vec::new(),
            }
        }
        let mut leaders = Vec::new();
        for (node, led) in led {
            match self.cluster.connect(node).await {
                Some(client) => leaders.push(LeaderConnection { node, client, led }),
                None => led.keys().for_each(|partition| self.doubt_leader(*partition)),
            }
        }
        leaders
    }

    /// Sends a request to the leader of `partition`, once. If the response is an error, call [`ClientContext::doubt_leader`].
    pub(crate) async fn call_leader<R: Request>(
        &mut self,
        partition: PartitionId,
        version: i16,
        request: &R,
        within: Duration,
    ) -> Result<R::Response, CallError> {
        let leader = (self.topics[partition.topic].name.as_str(), partition.partition);
        self.cluster.call_leader(leader, version, request, within).await
    }

    /// Has the leader of `partition` looked up again, after it has refused a request.
    pub(crate) fn doubt_leader(&mut self, partition: PartitionId) {
        self.cluster.doubt_leader(&self.topics[partition.topic].name, partition.partition);
    }

    /// Has the leader of `partition` looked up again, and closes the connection to it, after it has not answered.
    pub(crate) fn leave_leader(&mut self, partition: PartitionId) {
        self.cluster.leave_leader(&self.topics[partition.topic].name, partition.partition);
    }
}
