//! [`Plan`]: the moves that reach a goal, with their impact, for a front to preview.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_base::CollectMap as _;
use schemars::JsonSchema;
use serde::Serialize;

use super::planner::{self, Placement};
use super::sizes::Sizes;
use super::{Error, Goal, Move, Topology};
use crate::{Admin, Result};

/// The moves that reach a goal, and their impact. [`Admin::start_plan`] executes it.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Plan {
    /// The moves, sorted by partition. Those in progress are included.
    pub moves: Vec<Move>,
    /// The bytes that all moves have yet to copy.
    pub bytes_to_copy: u64,
    /// The impact on each broker, sorted by id.
    pub brokers: Vec<BrokerImpact>,
    /// The impact on each topic that has moves, sorted by name.
    #[serde(skip)]
    pub topics: Vec<TopicImpact>,
    /// The risks that an operator should see before the execution.
    #[serde(skip)]
    pub warnings: Vec<Warning>,
    #[serde(skip)]
    pub(super) goal: Goal,
    #[serde(skip)]
    pub(super) topology: Topology,
}

/// The impact of a plan on one broker.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct BrokerImpact {
    /// The broker's id.
    pub broker: i32,
    /// The current load.
    pub before: Load,
    /// The load once all moves have completed.
    pub after: Load,
    /// The bytes that new replicas will fetch from this broker.
    pub bytes_to_send: u64,
    /// The bytes that this broker's new replicas will fetch.
    pub bytes_to_receive: u64,
}

/// The load of one broker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Load {
    /// The number of replicas.
    pub replicas: usize,
    /// The number of partitions for which the broker is the preferred leader.
    pub preferred_leaders: usize,
    /// The size of the replicas.
    pub bytes: u64,
}

/// The impact of a plan on one topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicImpact {
    /// The topic's name.
    pub topic: String,
    /// The number of partitions that move.
    pub partitions: usize,
    /// The number of new replicas.
    pub replicas_added: usize,
    /// The number of replicas that are removed.
    pub replicas_removed: usize,
    /// The bytes that the moves have yet to copy.
    pub bytes_to_copy: u64,
}

/// A risk of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Warning {
    /// The broker with this id did not report its log directories, so there may be more to copy.
    UnknownSizes(i32),
    /// A broker would receive more data than it has disk space.
    NotEnoughDiskSpace {
        /// The broker's id.
        broker: i32,
        /// The bytes that it would receive.
        needed_bytes: u64,
        /// The free space of all its log directories.
        free_bytes: u64,
    },
    /// The topics among which this group has priorities would no longer have one leader.
    SeparatesPriorities(String),
}

impl Admin {
    /// Plans the moves from `topology` to `goal`, and changes nothing. Take `topology` from [`Admin::topology_with_cordons`].
    pub async fn plan_reassignment(&self, topology: Topology, goal: Goal) -> Result<Plan> {
        match &goal {
            Goal::Drain(brokers) => {
                if let Some(&id) =
                    brokers.iter().find(|id| !topology.brokers.contains_key(id) && !topology.has_replicas(**id))
                {
                    return Err(Error::UnknownBroker { id, registered: topology.brokers.into_keys().collect() }.into());
                }
            }
            Goal::Replicate { topic, .. } if !topology.partitions.keys().any(|partition| partition.topic == *topic) => {
                return Err(crate::Error::UnknownTopic(topic.clone()));
            }
            Goal::Replicate { .. } | Goal::Rebalance { .. } => {}
        }
        let sizes = Sizes::fetch(self, &topology).await;
        let placements =
            topology.partitions.iter().map(|(it, state)| Placement::new(it, state, sizes.of_partition(it)));
        let (mut placements, priorities) = (Vec::from_iter(placements), self.priorities().await);

        priorities.pin(&mut placements);
        let mut targets = planner::assign(&topology.brokers, &placements, &goal)?;
        let separated = priorities.keep_together(&placements, &mut targets);

        let moves = moves_to(&goal, &topology, targets)?;
        let mut plan = Plan::new(topology, goal, moves, &sizes);
        plan.warnings.extend(separated.into_iter().map(Warning::SeparatesPriorities));
        Ok(plan)
    }
}

impl Plan {
    /// The time that the busiest broker needs at a `throttle` in bytes per second; `None` if there is nothing to copy.
    pub fn duration_at(&self, throttle: u64) -> Option<Duration> {
        let bytes = self.brokers.iter().map(|impact| impact.bytes_to_send.max(impact.bytes_to_receive)).max()?;
        (bytes > 0 && throttle > 0).then(|| Duration::from_secs(bytes.div_ceil(throttle)))
    }

    /// The number of moves that the cluster is already executing.
    pub fn moves_in_progress(&self) -> usize {
        self.moves.iter().filter(|moving| moving.is_in_progress).count()
    }

    fn new(topology: Topology, goal: Goal, moves: Vec<Move>, sizes: &Sizes) -> Plan {
        let brokers = broker_impacts(&topology, &moves, sizes);
        let by_topic = moves.chunk_by(|one, other| one.partition.topic == other.partition.topic);
        let topics = Vec::from_iter(by_topic.map(|moves| TopicImpact::new(moves, sizes)));
        let mut warnings = Vec::from_iter(sizes.unresponsive.iter().copied().map(Warning::UnknownSizes));
        for &BrokerImpact { broker, bytes_to_receive: needed_bytes, .. } in &brokers {
            if let Some(&free_bytes) = sizes.free.get(&broker).filter(|free| **free < needed_bytes) {
                warnings.push(Warning::NotEnoughDiskSpace { broker, needed_bytes, free_bytes });
            }
        }
        let bytes_to_copy = topics.iter().map(|topic| topic.bytes_to_copy).sum();
        Plan { moves, bytes_to_copy, brokers, topics, warnings, goal, topology }
    }
}

fn moves_to(goal: &Goal, topology: &Topology, targets: Vec<Vec<i32>>) -> Result<Vec<Move>, Error> {
    let moves = topology.partitions.iter().zip(targets).filter(|((partition, state), to)| {
        goal.affects(partition, &state.all_replicas()) && (state.moving_to.is_some() || state.replicas != *to)
    });
    moves.map(|((partition, _), to)| topology.move_to(partition, to)).collect()
}

fn broker_impacts(topology: &Topology, moves: &[Move], sizes: &Sizes) -> Vec<BrokerImpact> {
    let mut brokers: BTreeMap<i32, BrokerImpact> =
        topology.brokers.keys().map(|id| (*id, BrokerImpact::default())).collect_map();
    let targets = moves.iter().map(|moving| (&moving.partition, &moving.to[..])).collect_map();
    for (partition, state) in &topology.partitions {
        let bytes = sizes.of_partition(partition);
        for (position, id) in state.replicas.iter().enumerate() {
            brokers.entry(*id).or_default().before.add(position == 0, bytes);
        }
        for (position, id) in targets.get(partition).copied().unwrap_or(state.target()).iter().enumerate() {
            brokers.entry(*id).or_default().after.add(position == 0, bytes);
        }
    }
    for moving in moves {
        for id in moving.adding() {
            brokers.entry(id).or_default().bytes_to_receive += sizes.missing_on(&moving.partition, id);
        }
        if let Some(leader) = topology.partitions[&moving.partition].leader {
            brokers.entry(leader).or_default().bytes_to_send += sizes.remaining(moving);
        }
    }
    brokers.into_iter().map(|(broker, impact)| BrokerImpact { broker, ..impact }).collect()
}

impl Load {
    fn add(&mut self, is_preferred_leader: bool, bytes: u64) {
        self.replicas += 1;
        self.preferred_leaders += usize::from(is_preferred_leader);
        self.bytes += bytes;
    }
}

impl TopicImpact {
    /// `moves` are those of one topic, and at least one.
    fn new(moves: &[Move], sizes: &Sizes) -> TopicImpact {
        TopicImpact {
            topic: moves[0].partition.topic.clone(),
            partitions: moves.len(),
            replicas_added: moves.iter().flat_map(Move::adding).count(),
            replicas_removed: moves.iter().flat_map(Move::removing).count(),
            bytes_to_copy: moves.iter().map(|moving| sizes.remaining(moving)).sum(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TopicPartition;
    use crate::reassignments::Partition;

    #[test]
    fn a_plan_counts_the_remaining_bytes_and_warns_of_a_small_disk() {
        let [first, second] = [0, 1].map(|number| TopicPartition::new("t", number));
        let on_1 = |moving_to| Partition { replicas: vec![1], moving_to, in_sync_replicas: vec![1], leader: Some(1) };
        let partitions = [(first.clone(), on_1(Some(vec![2]))), (second.clone(), on_1(None))].into();
        let topology = Topology { brokers: BTreeMap::new(), partitions };
        let moves = vec![topology.move_to(&first, vec![2]).unwrap(), topology.move_to(&second, vec![1, 2]).unwrap()];
        let replicas = [(first, [(1, 500), (2, 200)].into()), (second, [(1, 100)].into())].into();
        let sizes = Sizes { replicas, free: [(1, 0), (2, 399)].into(), unresponsive: Vec::new() };

        let plan = Plan::new(topology, Goal::Rebalance { factor_min: 1 }, moves, &sizes);
        let topic = TopicImpact {
            topic: "t".to_owned(),
            partitions: 2,
            replicas_added: 2,
            replicas_removed: 1,
            bytes_to_copy: 400,
        };
        assert_eq!(plan.topics, [topic]);
        let load = |replicas, preferred_leaders, bytes| Load { replicas, preferred_leaders, bytes };
        let loads = Vec::from_iter(plan.brokers.iter().map(|impact| (&impact.before, &impact.after)));
        assert_eq!(loads, [(&load(2, 2, 600), &load(1, 1, 100)), (&load(0, 0, 0), &load(2, 1, 600))]);
        assert_eq!((plan.moves_in_progress(), plan.bytes_to_copy), (1, 400));
        assert_eq!(plan.duration_at(2), Some(Duration::from_secs(200)));
        assert_eq!(plan.warnings, [Warning::NotEnoughDiskSpace { broker: 2, needed_bytes: 400, free_bytes: 399 }]);
    }
}
