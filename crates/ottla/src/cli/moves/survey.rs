//! [`Survey`]: the brokers of a cluster, and where its partitions are and are going.

use std::collections::BTreeMap;

use anyhow::Context as _;
use futures_util::future::join_all;
use ottla_client::Topics;
use ottla_protocol::messages::BrokerId;

use super::plan::Broker;
use super::{Move, cordon};
use crate::cli::cluster::describe_cluster;
use crate::cli::connect::Session;
use crate::cli::partition::{Name, Reassignment, reassignments_at};

/// A cluster at one moment.
#[derive(Debug)]
pub(in crate::cli) struct Survey {
    /// The registered brokers, by id.
    pub(in crate::cli) brokers: BTreeMap<i32, Broker>,
    pub(in crate::cli) partitions: BTreeMap<Name, Partition>,
}

/// One partition of a [`Survey`].
#[derive(Debug)]
pub(in crate::cli) struct Partition {
    /// The replicas, without those that a move is adding.
    pub(in crate::cli) replicas: Vec<i32>,
    /// The replicas after the move that is under way.
    pub(super) moving_to: Option<Vec<i32>>,
    pub(super) in_sync: Vec<i32>,
    pub(super) leader: Option<i32>,
}

impl Survey {
    /// Asks the cluster.
    pub(in crate::cli) async fn take(session: &Session) -> anyhow::Result<Survey> {
        session.retrying(async || Survey::ask(session).await).await
    }

    /// Also finds the brokers that are cordoned, which takes a request to each, and names them.
    pub(in crate::cli) async fn take_for_plan(session: &Session) -> anyhow::Result<Survey> {
        let mut survey = Survey::take(session).await?;
        let running = survey.brokers.iter_mut().filter(|(_, broker)| broker.is_running);
        join_all(running.map(async |(id, broker)| broker.is_cordoned = cordon::is_set(session, *id).await)).await;
        survey.brokers.iter().filter(|(_, broker)| broker.is_cordoned).for_each(|(id, _)| cordon::announce(*id));
        Ok(survey)
    }

    async fn ask(session: &Session) -> anyhow::Result<Survey> {
        let brokers = describe_cluster(session).await?.brokers.into_iter().map(|broker| {
            let rack = broker.rack.map(|rack| rack.to_string());
            (broker.broker_id.0, Broker { rack, is_running: !broker.is_fenced, is_cordoned: false })
        });
        // The metadata has the old and the new replicas of a moving partition in one list. The same broker is asked for the moves before
        // and afterwards, so that none is missed that ends or begins in between.
        let broker = session.cluster.any().await?;
        let mut moving = reassignments_at(session, &broker).await?;
        let metadata = session.cluster.metadata(Topics::All).await?;
        moving.extend(reassignments_at(session, &broker).await?);

        let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect();
        let mut partitions = BTreeMap::new();
        for topic in &metadata.topics {
            let name = topic.name.as_ref().map(|name| name.as_str()).unwrap_or_default();
            partitions.extend(topic.partitions.iter().map(|partition| {
                let (replicas, in_sync) = (ids(&partition.replica_nodes), ids(&partition.isr_nodes));
                let leader = Some(partition.leader_id.0).filter(|id| *id >= 0);
                (Name::new(name, partition.partition_index), Partition { replicas, moving_to: None, in_sync, leader })
            }));
        }
        for Reassignment { name, replicas, adding, removing } in moving {
            let without = |others: &[i32]| replicas.iter().copied().filter(|id| !others.contains(id)).collect();
            if let Some(partition) = partitions.get_mut(&name) {
                (partition.replicas, partition.moving_to) = (without(&adding), Some(without(&removing)));
            }
        }
        Ok(Survey { brokers: brokers.collect(), partitions })
    }

    /// The ids of the brokers that run.
    pub(in crate::cli) fn running(&self) -> impl Iterator<Item = i32> {
        self.brokers.keys().copied().filter(|id| self.is_running(*id))
    }

    pub(in crate::cli) fn is_running(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| broker.is_running)
    }

    pub(in crate::cli) fn has_replicas(&self, broker: i32) -> bool {
        self.partitions.values().any(|partition| partition.all_replicas().contains(&broker))
    }

    /// The move of a partition to the brokers `to`. Errors: there is no such partition.
    pub(in crate::cli) fn move_of(&self, name: &Name, to: Vec<i32>) -> anyhow::Result<Move> {
        let partition = self.partitions.get(name).with_context(|| format!("{name}: there is no such partition"))?;
        let under_way = partition.moving_to.as_ref() == Some(&to);
        Ok(Move { name: name.clone(), from: partition.replicas.clone(), to, under_way })
    }

    pub(in crate::cli) fn moves_under_way(&self) -> impl Iterator<Item = Move> {
        self.partitions.iter().filter_map(|(name, partition)| self.move_of(name, partition.moving_to.clone()?).ok())
    }
}

impl Partition {
    /// The replicas once nothing moves any more.
    pub(in crate::cli) fn target(&self) -> &[i32] {
        self.moving_to.as_ref().unwrap_or(&self.replicas)
    }

    /// The replicas that stay, come or leave. Some occur twice.
    pub(super) fn all_replicas(&self) -> Vec<i32> {
        [&self.replicas, self.target()].concat()
    }
}
