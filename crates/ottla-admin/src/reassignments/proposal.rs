//! [`Topology::propose`]: an assignment of some topics to some brokers, which the caller may edit and submit later.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::CollectMap as _;

use super::planner::{Placement, assign};
use super::{Broker, Error, Goal, Topology};
use crate::ByPartition;

impl Topology {
    /// Spreads the partitions of `topics` evenly over the running `brokers`, and leaves as many replicas as possible in place. Errors:
    /// [`Error::NotEnoughBrokers`].
    pub fn propose(
        &self,
        topics: &[String],
        brokers: &[i32],
        is_rack_aware: bool,
    ) -> Result<ByPartition<Vec<i32>>, Error> {
        let chosen = self.brokers.iter().filter(|(id, broker)| brokers.contains(id) && broker.is_running);
        let chosen: BTreeMap<i32, Broker> = chosen
            .map(|(id, broker)| (*id, Broker { rack: broker.rack.clone().filter(|_| is_rack_aware), ..broker.clone() }))
            .collect_map();
        let partitions = self.partitions.iter().filter(|(partition, _)| topics.contains(&partition.topic));
        let mut placements = Vec::from_iter(partitions.map(|(partition, state)| Placement::new(partition, state, 0)));
        let used: BTreeSet<i32> = placements.iter().flat_map(|placement| placement.replicas.iter().copied()).collect();
        let others = used.into_iter().filter(|id| !chosen.contains_key(id)).collect();
        for goal in [Goal::Drain(others), Goal::Rebalance { factor_min: 0 }] {
            let targets = assign(&chosen, &placements, &goal)?;
            placements.iter_mut().zip(targets).for_each(|(placement, replicas)| placement.replicas = replicas);
        }
        Ok(placements.into_iter().map(|placement| (placement.name, placement.replicas)).collect_map())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TopicPartition;
    use crate::reassignments::Partition;

    /// Brokers 1 to 4, of which only 4 is in the rack `b`. Topics `t` and `other` have six partitions, all on brokers 1 and 2.
    fn topology() -> Topology {
        let rack = |id| Some(if id == 4 { "b" } else { "a" }.to_owned());
        let broker = |id| (id, Broker { rack: rack(id), is_running: true, is_cordoned: None });
        let partition =
            || Partition { replicas: vec![1, 2], moving_to: None, in_sync_replicas: vec![1, 2], leader: Some(1) };
        let names =
            ["t", "other"].into_iter().flat_map(|topic| (0..6).map(move |index| TopicPartition::new(topic, index)));
        Topology { brokers: (1..=4).map(broker).collect(), partitions: names.map(|name| (name, partition())).collect() }
    }

    /// The numbers of replicas and of leaders that brokers 1 to 4 get.
    fn load(brokers: &[i32], is_rack_aware: bool) -> [(usize, usize); 4] {
        let proposed = topology().propose(&["t".to_owned()], brokers, is_rack_aware).unwrap();
        assert!(proposed.keys().all(|name| name.topic == "t"));
        let count = |has: &dyn Fn(&[i32]) -> bool| proposed.values().filter(|replicas| has(replicas)).count();
        [1, 2, 3, 4].map(|id| (count(&|replicas| replicas.contains(&id)), count(&|replicas| replicas[0] == id)))
    }

    #[test]
    fn replicas_and_leaders_are_spread_over_the_named_brokers_alone() {
        assert_eq!(load(&[2, 3, 4, 9], false), [(0, 0), (4, 2), (4, 2), (4, 2)]);
        assert_eq!(load(&[1, 2], true), [(6, 3), (6, 3), (0, 0), (0, 0)]);
    }

    #[test]
    fn each_partition_gets_into_both_racks() {
        assert_eq!(load(&[2, 3, 4], true).map(|(replicas, _)| replicas), [0, 3, 3, 6]);
    }

    #[test]
    fn too_few_brokers_are_an_error() {
        assert!(topology().propose(&["t".to_owned()], &[3, 9], true).is_err());
    }
}
