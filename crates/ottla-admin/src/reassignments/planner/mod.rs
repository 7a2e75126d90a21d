//! The planner: assigns the replicas of each partition to brokers. It is a deterministic function without I/O.
//!
//! Its objectives, each only as far as it does not harm the earlier ones:
//!
//! 1. the replicas of a partition are spread over the racks,
//! 2. all brokers have the same number of replicas of each topic, whose partitions are usually alike in size and load,
//! 3. all brokers have the same number of replicas in total (`replicas.rs`),
//! 4. the same for preferred leaders, which change without copying data (`leaders.rs`).
//!
//! It starts from the current assignment and takes single steps, each of which improves one objective. So it terminates, moves little data,
//! and finds nothing to change in its own result. Sizes only break ties: they change all the time, and must not be a reason to move.
//! Automatic balancing (`steps.rs`) does weigh them, with a tolerance.

mod leaders;
mod replicas;
pub(super) mod steps;
mod tally;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use self::replicas::Layout;
use super::{Broker, Error, Partition};
use crate::TopicPartition;

/// The goal of a plan.
#[derive(Debug, Clone)]
pub enum Goal {
    /// Moves all replicas off these brokers, and no others.
    Drain(Vec<i32>),
    /// Changes the replication factor of a topic, by only adding or only removing replicas.
    Replicate {
        /// The topic's name.
        topic: String,
        /// The new replication factor, at least 1.
        factor: usize,
    },
    /// Balances replicas and preferred leaders over all brokers.
    Rebalance {
        /// The minimum replication factor. Partitions with fewer replicas get more.
        factor_min: usize,
    },
}

/// The planner's input for one partition.
#[derive(Debug, Clone)]
pub(super) struct Placement {
    pub(super) name: TopicPartition,
    /// The replicas, the preferred leader first. For a moving partition, the target replicas.
    pub(super) replicas: Vec<i32>,
    in_sync: Vec<i32>,
    /// The size of one replica.
    bytes: u64,
    /// True if balancing must leave it as it is.
    pub(super) is_pinned: bool,
}

/// A partition during planning.
struct Draft<'a> {
    before: &'a Placement,
    /// The index of its topic.
    topic: usize,
    replicas: Vec<i32>,
}

/// Returns the target replicas of each of `partitions`, which are sorted by name.
pub(super) fn assign(
    brokers: &BTreeMap<i32, Broker>,
    partitions: &[Placement],
    goal: &Goal,
) -> Result<Vec<Vec<i32>>, Error> {
    let eligible = brokers.iter().filter(|(id, broker)| broker.is_eligible() && !goal.drains(**id));
    let eligible: Vec<i32> = eligible.map(|(id, _)| *id).collect();
    partitions.iter().try_for_each(|partition| goal.check(partition, brokers, &eligible))?;
    let mut drafts = drafts_of(partitions);
    Layout::new(brokers, &eligible, goal, &drafts).place(&mut drafts);
    leaders::balance(&mut drafts, &eligible, goal);
    Ok(drafts.into_iter().map(|draft| draft.replicas).collect())
}

fn drafts_of(partitions: &[Placement]) -> Vec<Draft<'_>> {
    let mut drafts = Vec::new();
    for (topic, partitions) in partitions.chunk_by(|one, other| one.name.topic == other.name.topic).enumerate() {
        drafts.extend(partitions.iter().map(|before| Draft { before, topic, replicas: before.replicas.clone() }));
    }
    drafts
}

impl Placement {
    pub(super) fn new(name: &TopicPartition, state: &Partition, bytes: u64) -> Placement {
        Placement {
            name: name.clone(),
            replicas: state.target().to_vec(),
            in_sync: state.in_sync_replicas.clone(),
            bytes,
            is_pinned: false,
        }
    }
}

impl Goal {
    /// Returns true if the goal applies to `partition`, which is on `replicas`.
    pub(super) fn affects(&self, partition: &TopicPartition, replicas: &[i32]) -> bool {
        match self {
            Goal::Drain(_) => replicas.iter().any(|id| self.drains(*id)),
            Goal::Replicate { topic, .. } => partition.topic == *topic,
            Goal::Rebalance { .. } => true,
        }
    }

    pub(super) fn drains(&self, broker: i32) -> bool {
        matches!(self, Goal::Drain(brokers) if brokers.contains(&broker))
    }

    fn is_rebalance(&self) -> bool {
        matches!(self, Goal::Rebalance { .. })
    }

    /// The target replication factor of `partition`.
    fn factor(&self, partition: &Placement) -> usize {
        match self {
            Goal::Replicate { topic, factor } if partition.name.topic == *topic => *factor,
            Goal::Rebalance { factor_min } => partition.replicas.len().max(*factor_min),
            Goal::Replicate { .. } | Goal::Drain(_) => partition.replicas.len(),
        }
    }

    /// Checks that `partition` can reach the goal if only the `eligible` brokers get new replicas.
    fn check(&self, partition: &Placement, brokers: &BTreeMap<i32, Broker>, eligible: &[i32]) -> Result<(), Error> {
        let pinned =
            Vec::from_iter(partition.replicas.iter().copied().filter(|id| !eligible.contains(id) && !self.drains(*id)));
        let down = pinned.iter().find(|id| !brokers.get(*id).is_some_and(|broker| broker.is_running));
        if let (true, Some(id)) = (self.is_rebalance(), down) {
            return Err(Error::BrokerDown(*id));
        }
        let (replication_factor, available) = (self.factor(partition), eligible.len() + pinned.len());
        if replication_factor == 0 {
            return Err(Error::NoReplicas(partition.name.clone()));
        }
        if replication_factor > available {
            return Err(Error::NotEnoughBrokers { topic: partition.name.topic.clone(), replication_factor, available });
        }
        Ok(())
    }
}
