//! [`Topology`]: the brokers of a cluster, and the current and target replicas of its partitions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::Topics;
use schemars::JsonSchema;
use serde::Serialize;

use super::{Error, Reassignment, ids};
use crate::{Admin, ByPartition, Result, TopicPartition};

/// A snapshot of a cluster's brokers and replica assignments.
#[derive(Debug, Clone, Default)]
pub struct Topology {
    /// The registered brokers, by id.
    pub brokers: BTreeMap<i32, Broker>,
    /// All partitions.
    pub partitions: ByPartition<Partition>,
}

/// A registered broker.
#[derive(Debug, Clone)]
pub struct Broker {
    /// The `broker.rack`. Brokers without a rack count as one rack.
    pub rack: Option<String>,
    /// False if the broker is fenced.
    pub is_running: bool,
    /// True if the broker accepts no new replicas; `None` if it was not queried, or did not respond.
    pub is_cordoned: Option<bool>,
}

/// The assignment of one partition.
#[derive(Debug, Clone)]
pub struct Partition {
    /// The replicas, without those that a reassignment is adding.
    pub replicas: Vec<i32>,
    /// The target replicas of the reassignment in progress.
    pub moving_to: Option<Vec<i32>>,
    /// The ISR.
    pub in_sync_replicas: Vec<i32>,
    /// The leader; `None` if the partition is offline.
    pub leader: Option<i32>,
}

/// A change of one partition's replicas.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Move {
    /// The partition.
    #[serde(flatten)]
    pub partition: TopicPartition,
    /// The current replicas.
    pub from: Vec<i32>,
    /// The target replicas, the preferred leader first.
    pub to: Vec<i32>,
    /// True if the cluster is already executing the move.
    #[serde(rename = "under_way")]
    pub is_in_progress: bool,
}

impl Admin {
    /// Fetches the topology, without the cordons of brokers.
    pub async fn topology(&self) -> Result<Topology> {
        self.retrying(|| self.try_topology()).await
    }

    async fn try_topology(&self) -> Result<Topology> {
        let brokers = self.try_describe_cluster().await?.brokers;
        // The metadata has the old and the new replicas of a moving partition in one list. The same broker lists the reassignments before
        // and after, so that none is missed that starts or completes in between.
        let client = self.cluster.any().await?;
        let mut reassignments = self.reassignments_known_to(&client).await?;
        let metadata = self.cluster.metadata(Topics::All).await?;
        reassignments.extend(self.reassignments_known_to(&client).await?);

        let mut topology = Topology::default();
        for broker in brokers {
            topology
                .brokers
                .insert(broker.id, Broker { rack: broker.rack, is_running: !broker.fenced, is_cordoned: None });
        }
        for topic in &metadata.topics {
            let name = topic.name.as_ref().map(|name| name.as_str()).unwrap_or_default();
            for partition in &topic.partitions {
                let state = Partition {
                    replicas: ids(&partition.replica_nodes),
                    moving_to: None,
                    in_sync_replicas: ids(&partition.isr_nodes),
                    leader: Some(partition.leader_id.0).filter(|id| *id >= 0),
                };
                topology.partitions.insert(TopicPartition::new(name, partition.partition_index), state);
            }
        }
        for Reassignment { partition, replicas, adding, removing } in reassignments {
            let without = |others: &[i32]| replicas.iter().copied().filter(|id| !others.contains(id)).collect();
            if let Some(state) = topology.partitions.get_mut(&partition) {
                (state.replicas, state.moving_to) = (without(&adding), Some(without(&removing)));
            }
        }
        Ok(topology)
    }
}

impl Topology {
    /// The ids of the running brokers, in ascending order.
    pub fn running(&self) -> Vec<i32> {
        self.brokers.keys().copied().filter(|id| self.is_running(*id)).collect()
    }

    /// Returns true if `broker` is registered and not fenced.
    pub fn is_running(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| broker.is_running)
    }

    /// The topics that have a partition with a single replica.
    pub fn unreplicated_topics(&self) -> BTreeSet<&str> {
        let unreplicated = self.partitions.iter().filter(|(_, state)| state.target().len() == 1);
        unreplicated.map(|(partition, _)| partition.topic.as_str()).collect()
    }

    /// The move of `partition` to the replicas `to`. Errors: [`Error::UnknownPartition`].
    pub fn move_to(&self, partition: &TopicPartition, to: Vec<i32>) -> Result<Move, Error> {
        let state = self.partitions.get(partition).ok_or_else(|| Error::UnknownPartition(partition.clone()))?;
        let is_in_progress = state.moving_to.as_ref() == Some(&to);
        Ok(Move { partition: partition.clone(), from: state.replicas.clone(), to, is_in_progress })
    }

    /// The moves that the cluster is executing.
    pub fn moves_in_progress(&self) -> impl Iterator<Item = Move> {
        self.partitions.iter().filter_map(|(partition, state)| self.move_to(partition, state.moving_to.clone()?).ok())
    }

    pub(super) fn has_replicas(&self, broker: i32) -> bool {
        self.partitions.values().any(|state| state.all_replicas().contains(&broker))
    }

    pub(crate) fn check_drained(&self, broker: i32) -> Result<(), Error> {
        if self.has_replicas(broker) { Err(Error::NotDrained(broker)) } else { Ok(()) }
    }
}

impl Broker {
    /// Returns true if a plan may give the broker new replicas.
    pub fn is_eligible(&self) -> bool {
        self.is_running && self.is_cordoned != Some(true)
    }
}

impl Partition {
    /// The replicas once the reassignment in progress, if any, has completed.
    pub fn target(&self) -> &[i32] {
        self.moving_to.as_ref().unwrap_or(&self.replicas)
    }

    /// The current and the target replicas, with duplicates.
    pub(super) fn all_replicas(&self) -> Vec<i32> {
        [&self.replicas, self.target()].concat()
    }
}

impl Move {
    /// The brokers that must copy the partition.
    pub fn adding(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// The brokers that lose their replica.
    pub fn removing(&self) -> impl Iterator<Item = i32> {
        self.from.iter().copied().filter(|id| !self.to.contains(id))
    }
}
