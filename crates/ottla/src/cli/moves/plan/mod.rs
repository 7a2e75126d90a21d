//! [`plan`]: decides which brokers shall have the replicas of each partition. A plain function, without chance.
//!
//! It aims at these, each only as far as it does not harm the ones before:
//!
//! 1. the replicas of a partition are spread over the racks,
//! 2. all brokers have equally many replicas of each topic, whose partitions are usually alike in size and load,
//! 3. all brokers have equally many replicas (`replicas.rs`),
//! 4. the same for preferred leaders, which change without a copy (`leaders.rs`).
//!
//! It begins with the replicas as they are, and takes single steps of which each improves on one of these aims. So it ends, moves little,
//! and finds nothing to do in its own result. Sizes only choose among steps that are equally good: they change all the time, and must not
//! be a reason to move.

mod leaders;
#[cfg(test)]
mod plan_test;
mod replicas;
mod tally;

use std::collections::BTreeMap;

use anyhow::{bail, ensure};

use self::replicas::Layout;
use crate::cli::output::counted;
use crate::cli::partition::Name;

/// A registered broker.
#[derive(Debug, Clone)]
pub(in crate::cli) struct Broker {
    /// Brokers without a rack count as one rack.
    pub(in crate::cli) rack: Option<String>,
    pub(in crate::cli) is_running: bool,
    /// True if it is known to take no new replicas. Those that it has stay.
    pub(in crate::cli) is_cordoned: bool,
}

impl Broker {
    /// True if it can get new replicas.
    pub(in crate::cli) fn is_open(&self) -> bool {
        self.is_running && !self.is_cordoned
    }
}

/// A partition and its brokers.
#[derive(Debug, Clone)]
pub(in crate::cli) struct Placement {
    pub(in crate::cli) name: Name,
    /// The replicas, the preferred leader first. For a partition that is moving, those that it will have.
    pub(in crate::cli) replicas: Vec<i32>,
    pub(in crate::cli) in_sync: Vec<i32>,
    /// The size of one replica.
    pub(in crate::cli) bytes: u64,
}

/// The purpose of a plan.
#[derive(Debug, Clone)]
pub(in crate::cli) enum Goal {
    /// These brokers have no replicas. Those of other brokers stay.
    Drain(Vec<i32>),
    /// Each partition of `topic` has `factor` replicas. They are only added or only removed.
    Replicate { topic: String, factor: usize },
    /// All is even, and each partition has at least `factor_min` replicas.
    Rebalance { factor_min: usize },
}

/// A partition while it is planned.
struct Draft<'a> {
    before: &'a Placement,
    /// The number of its topic.
    topic: usize,
    replicas: Vec<i32>,
}

/// The new replicas of each of `partitions`, which are sorted by name. Errors: too few brokers run for the goal.
pub(super) fn plan(
    brokers: &BTreeMap<i32, Broker>,
    partitions: &[Placement],
    goal: &Goal,
) -> anyhow::Result<Vec<Vec<i32>>> {
    let open = brokers.iter().filter(|(id, broker)| broker.is_open() && !goal.drains(**id));
    let open: Vec<i32> = open.map(|(id, _)| *id).collect();
    partitions.iter().try_for_each(|partition| goal.check(partition, brokers, &open))?;
    let mut drafts = Vec::new();
    for (topic, partitions) in partitions.chunk_by(|one, other| one.name.topic == other.name.topic).enumerate() {
        drafts.extend(partitions.iter().map(|before| Draft { before, topic, replicas: before.replicas.clone() }));
    }
    Layout::new(brokers, &open, goal, &drafts).place(&mut drafts);
    leaders::balance(&mut drafts, &open, goal);
    Ok(drafts.into_iter().map(|draft| draft.replicas).collect())
}

impl Goal {
    /// True if the goal is about the partition `name`, which is on `replicas`.
    pub(super) fn concerns(&self, name: &Name, replicas: &[i32]) -> bool {
        match self {
            Goal::Drain(_) => replicas.iter().any(|id| self.drains(*id)),
            Goal::Replicate { topic, .. } => name.topic == *topic,
            Goal::Rebalance { .. } => true,
        }
    }

    fn drains(&self, broker: i32) -> bool {
        matches!(self, Goal::Drain(brokers) if brokers.contains(&broker))
    }

    fn is_rebalance(&self) -> bool {
        matches!(self, Goal::Rebalance { .. })
    }

    /// The number of replicas that `partition` shall have.
    fn factor(&self, partition: &Placement) -> usize {
        match self {
            Goal::Replicate { topic, factor } if partition.name.topic == *topic => *factor,
            Goal::Rebalance { factor_min } => partition.replicas.len().max(*factor_min),
            Goal::Replicate { .. } | Goal::Drain(_) => partition.replicas.len(),
        }
    }

    /// Checks that `partition` can reach the goal if only the `open` brokers get new replicas.
    fn check(&self, partition: &Placement, brokers: &BTreeMap<i32, Broker>, open: &[i32]) -> anyhow::Result<()> {
        let away: Vec<_> = partition.replicas.iter().filter(|id| !open.contains(id) && !self.drains(**id)).collect();
        let stopped = away.iter().find(|id| !brokers.get(**id).is_some_and(|broker| broker.is_running));
        if let (true, Some(id)) = (self.is_rebalance(), stopped) {
            bail!("broker {id} has replicas and does not run: start it, or move them with `ottla broker drain {id}`");
        }
        let (topic, factor, possible) = (&partition.name.topic, self.factor(partition), open.len() + away.len());
        let lower = match self {
            Goal::Drain(_) if possible > 0 => {
                format!(", or run `ottla topic alter {topic} --replication-factor {possible}`")
            }
            _ => String::new(),
        };
        ensure!(
            factor <= possible,
            "topic {topic} cannot have {} on {}: start another broker{lower}",
            counted(factor, "replica", "replicas"),
            counted(possible, "broker", "brokers")
        );
        Ok(())
    }
}
