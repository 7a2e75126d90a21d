//! Properties of plans, on random clusters.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::subsequence;

use super::*;

const REBALANCE: Goal = Goal::Rebalance { factor_min: 1 };

#[derive(Debug, Clone)]
struct Cluster {
    brokers: BTreeMap<i32, Broker>,
    partitions: Vec<Placement>,
}

impl Cluster {
    /// Brokers from 0 on in these racks, and topics `t0`, `t1` and so on with the replicas and the size of each partition.
    fn new(racks: &[u8], topics: Vec<Vec<(Vec<i32>, u64)>>) -> Cluster {
        let brokers =
            racks.iter().map(|rack| Broker { rack: Some(rack.to_string()), is_running: true, is_cordoned: None });
        let partitions = topics.into_iter().enumerate().flat_map(|(topic, partitions)| {
            (0..).zip(partitions).map(move |(index, (replicas, bytes))| Placement {
                name: TopicPartition::new(format!("t{topic}"), index),
                in_sync: replicas.clone(),
                replicas,
                bytes,
                is_pinned: false,
            })
        });
        Cluster { brokers: (0..).zip(brokers).collect(), partitions: partitions.collect() }
    }

    /// The cluster after the plan for `goal`. Checks the invariants of every plan.
    fn after(&self, goal: &Goal) -> Cluster {
        let planned = assign(&self.brokers, &self.partitions, goal).unwrap();
        let mut after = self.clone();
        for (partition, replicas) in after.partitions.iter_mut().zip(&planned) {
            assert_eq!(replicas.iter().collect::<BTreeSet<_>>().len(), goal.factor(partition));
            assert_eq!(replicas.len(), goal.factor(partition));
            assert!(goal.affects(&partition.name, &partition.replicas) || partition.replicas == *replicas);
            (partition.replicas, partition.in_sync) = (replicas.clone(), replicas.clone());
        }
        let mut grown = after.partitions.clone();
        grown.iter_mut().for_each(|partition| partition.bytes = partition.bytes * 7 % 1000);
        assert_eq!(assign(&self.brokers, &grown, goal).unwrap(), planned, "a second run moves nothing");
        after
    }

    fn copies_since(&self, before: &Cluster) -> usize {
        let pairs = self.partitions.iter().zip(&before.partitions);
        pairs.map(|(new, old)| new.replicas.iter().filter(|id| !old.replicas.contains(id)).count()).sum()
    }

    fn topics(&self) -> impl Iterator<Item = &[Placement]> {
        self.partitions.chunk_by(|one, other| one.name.topic == other.name.topic)
    }

    fn racks<'a>(&self, brokers: impl IntoIterator<Item = &'a i32>) -> usize {
        brokers.into_iter().map(|id| &self.brokers[id].rack).collect::<BTreeSet<_>>().len()
    }

    /// The largest difference of `count` between two brokers in one rack.
    fn spread(&self, partitions: &[Placement], count: fn(&[Placement], i32) -> usize) -> usize {
        let pairs = self.brokers.keys().flat_map(|one| self.brokers.keys().map(move |other| [one, other]));
        let pairs = pairs.filter(|pair| self.racks(*pair) == 1);
        pairs.map(|[one, other]| count(partitions, *one).abs_diff(count(partitions, *other))).max().unwrap()
    }
}

fn replicas(partitions: &[Placement], broker: i32) -> usize {
    partitions.iter().filter(|partition| partition.replicas.contains(&broker)).count()
}

fn leaders(partitions: &[Placement], broker: i32) -> usize {
    partitions.iter().filter(|partition| partition.replicas[0] == broker).count()
}

/// Four to eight brokers in up to `racks` racks. Each topic uses only the first few of them.
fn clusters(racks: u8) -> impl Strategy<Value = Cluster> {
    vec(0..racks, 4..=8).prop_flat_map(|racks| {
        let topic = (1..=3_usize, 3..=racks.len() as i32).prop_flat_map(|(factor, used)| {
            vec((subsequence(Vec::from_iter(0..used), factor).prop_shuffle(), 0..1000_u64), 1..16)
        });
        vec(topic, 1..10).prop_map(move |topics| Cluster::new(&racks, topics))
    })
}

proptest! {
    #[test]
    fn a_rebalance_spreads_partitions_over_racks_and_balances_each_rack(before in clusters(4), factor_min in 1..4_usize) {
        let after = before.after(&Goal::Rebalance { factor_min });
        for Placement { replicas, .. } in &after.partitions {
            prop_assert_eq!(after.racks(replicas), after.racks(after.brokers.keys()).min(replicas.len()));
        }
        prop_assert!(after.topics().all(|topic| after.spread(topic, replicas) <= 1));
        prop_assert!(after.spread(&after.partitions, replicas) <= 1);
    }

    #[test]
    fn a_rebalance_balances_the_leaders_of_each_topic(before in clusters(1)) {
        let after = before.after(&REBALANCE);
        prop_assert!(after.topics().all(|topic| after.spread(topic, leaders) <= 1));
    }

    #[test]
    fn a_new_broker_costs_few_copies_besides_its_own(before in clusters(1)) {
        let mut before = before.after(&REBALANCE);
        before.brokers.insert(99, before.brokers[&0].clone());
        let after = before.after(&REBALANCE);
        prop_assert!(after.spread(&after.partitions, replicas) <= 1);
        prop_assert!(after.copies_since(&before) < replicas(&after.partitions, 99) + after.topics().count());
    }

    #[test]
    fn a_drain_copies_only_the_replicas_of_its_broker_and_keeps_racks_apart(before in clusters(3)) {
        let after = before.after(&Goal::Drain(vec![0]));
        prop_assert_eq!(replicas(&after.partitions, 0), 0);
        prop_assert_eq!(after.copies_since(&before), replicas(&before.partitions, 0));
        let left = after.racks(after.brokers.keys().skip(1));
        for (new, old) in after.partitions.iter().zip(&before.partitions) {
            prop_assert!(after.racks(&new.replicas) >= before.racks(&old.replicas).min(left));
        }
    }

    #[test]
    fn a_cordoned_broker_gets_no_replica(mut before in clusters(3)) {
        before.brokers.get_mut(&0).unwrap().is_cordoned = Some(true);
        for goal in [Goal::Rebalance { factor_min: 2 }, Goal::Replicate { topic: "t0".to_owned(), factor: 3 }] {
            for (new, old) in before.after(&goal).partitions.iter().zip(&before.partitions) {
                prop_assert!(!new.replicas.contains(&0) || old.replicas.contains(&0));
            }
        }
    }

    #[test]
    fn another_factor_copies_only_the_replicas_that_are_missing(before in clusters(3), factor in 1..=4_usize) {
        let after = before.after(&Goal::Replicate { topic: "t0".to_owned(), factor });
        let topic = before.topics().next().unwrap();
        prop_assert_eq!(after.copies_since(&before), topic.len() * factor.saturating_sub(topic[0].replicas.len()));
    }
}

#[test]
fn the_topics_of_a_first_node_get_replicas_and_leaders_everywhere() {
    let topics = [50, 1, 1, 1, 1, 4, 2].map(|partitions| vec![(vec![0], 10); partitions]);
    let after = Cluster::new(&[0; 4], topics.into()).after(&Goal::Rebalance { factor_min: 3 });
    let counts = [0, 1, 2, 3].map(|id| (replicas(&after.partitions, id), leaders(&after.partitions, id)));
    assert_eq!(counts, [(45, 15); 4]);
}

#[test]
fn a_new_broker_gets_large_partitions_as_well_as_small_ones() {
    let topics = [1, 1, 1, 1, 900, 900, 900, 900].map(|bytes| vec![(vec![0], bytes)]);
    let after = Cluster::new(&[0, 0], topics.into()).after(&REBALANCE);
    let moved = after.partitions.iter().filter(|partition| partition.replicas == [1]);
    assert_eq!(moved.map(|partition| partition.bytes).sum::<u64>(), 1802);
}

#[test]
fn a_broker_that_is_down_gets_nothing_and_is_the_first_to_lose_a_replica() {
    let mut before = Cluster::new(&[0; 4], vec![vec![(vec![0, 1], 1)], vec![(vec![3], 1); 5]]);
    before.partitions[0].in_sync = vec![1];
    [0, 2].iter().for_each(|id| before.brokers.get_mut(id).unwrap().is_running = false);
    let replicate = |factor| Goal::Replicate { topic: "t0".to_owned(), factor };
    assert_eq!(before.after(&replicate(1)).partitions[0].replicas, [1]);
    assert_eq!(before.after(&Goal::Drain(vec![0])).partitions[0].replicas, [1, 3]);
    let error = |goal| assign(&before.brokers, &before.partitions, &goal).unwrap_err();
    let too_few = |replication_factor, available| Error::NotEnoughBrokers {
        topic: "t0".to_owned(),
        replication_factor,
        available,
    };
    assert_eq!(error(REBALANCE), Error::BrokerDown(0));
    assert_eq!(error(replicate(4)), too_few(4, 3));
    assert_eq!(error(Goal::Drain(vec![0, 1])), too_few(2, 1));
    assert_eq!(error(replicate(0)), Error::NoReplicas(TopicPartition::new("t0", 0)));
}
