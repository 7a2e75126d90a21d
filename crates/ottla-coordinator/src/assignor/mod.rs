//! [`Assignor`]: shares the partitions of topics among the members that subscribe to them. A plain function, which knows no group.
//!
//! Both assignors put balance first, then racks; `uniform` then leaves members the partitions that they have. They sort partitions into
//! *pools*, whose units any subscriber of the pool may get, decide how many units each member gets (`quotas.rs`), and then which
//! (`pool.rs`).

mod pool;
mod quotas;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{CollectMap as _, PartitionIndex, TopicId};

use crate::partitions::{PartitionId, Partitions};
use pool::{Pool, Unit};

/// A way to share partitions among the members of a consumer group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Members get the same number of partitions, over all topics, as far as their subscriptions allow.
    Uniform,
    /// Members get the same number of partitions of each topic. Of topics with the same subscribers and the same number of partitions, a
    /// member gets the same indexes, so that it can join them by key. As in Kafka, the ranges follow the order of the members.
    Range,
}

/// A topic that members subscribe to.
#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub(crate) topic_id: TopicId,
    /// For each partition, the racks that have a replica of it.
    pub(crate) racks: Vec<BTreeSet<String>>,
    /// The positions of its subscribers among the members, in ascending order.
    pub(crate) subscribers: Vec<usize>,
}

/// A member that is to get partitions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member<'a> {
    pub(crate) rack: Option<&'a str>,
    /// The partitions of its last assignment. They need not exist any more, and other members may have them too.
    pub(crate) previous: &'a Partitions,
}

impl Assignor {
    /// The assignor of a name in requests, or of a name or a class of Kafka's in `group.consumer.assignors`.
    pub fn named(name: &str) -> Option<Assignor> {
        match name.trim_start_matches("org.apache.kafka.coordinator.group.assignor.") {
            "uniform" | "UniformAssignor" => Some(Assignor::Uniform),
            "range" | "RangeAssignor" => Some(Assignor::Range),
            _ => None,
        }
    }

    /// The name by which members choose it.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// The partitions of each of `members`. Every partition of a topic with a subscriber goes to exactly one subscriber.
    pub(crate) fn assign(self, topics: &[Topic], members: &[Member<'_>]) -> Vec<Partitions> {
        let owners =
            members.iter().enumerate().flat_map(|(at, member)| member.previous.iter().map(move |it| (*it, at)));
        let owners: BTreeMap<PartitionId, usize> = owners.filter(|_| self == Assignor::Uniform).collect_map();
        let mut alike = BTreeMap::<(&[usize], Option<usize>), Vec<&Topic>>::new();
        for topic in topics.iter().filter(|topic| !topic.subscribers.is_empty()) {
            let size = (self == Assignor::Range).then_some(topic.racks.len());
            alike.entry((&topic.subscribers, size)).or_default().push(topic);
        }
        let pool = |((subscribers, _), topics): ((_, _), Vec<_>)| Pool::new(subscribers, self.units(&topics), &owners);
        let mut pools: Vec<Pool<'_>> = alike.into_iter().map(pool).collect();
        match self {
            Assignor::Uniform => quotas::balance(&mut pools, members.len()),
            Assignor::Range => pools.iter_mut().for_each(quotas::divide),
        }
        let mut assigned = vec![Partitions::new(); members.len()];
        for (member, unit) in pools.iter().flat_map(|pool| pool.share(members)) {
            assigned[member].extend(&unit.partitions);
        }
        assigned
    }

    /// The units of a pool, ordered by index, so that neighbouring units are of different topics.
    fn units<'a>(self, topics: &[&'a Topic]) -> Vec<Unit<'a>> {
        let mut by_index = Vec::<Vec<Unit<'a>>>::new();
        for topic in topics {
            by_index.resize_with(by_index.len().max(topic.racks.len()), Vec::new);
            for ((index, racks), units) in (0..).zip(&topic.racks).zip(&mut by_index) {
                let partition = (topic.topic_id, PartitionIndex(index));
                match (self, units.first_mut()) {
                    (Assignor::Range, Some(unit)) => {
                        unit.partitions.push(partition);
                        unit.racks.retain(|rack| racks.contains(*rack));
                    }
                    _ => units
                        .push(Unit { partitions: vec![partition], racks: racks.iter().map(String::as_str).collect() }),
                }
            }
        }
        by_index.into_iter().flatten().collect()
    }
}
