//! Runs the steps on models of clusters until there are none.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::subsequence;

use super::*;
use crate::log_dirs::Replica;
use crate::reassignments::{Broker, Partition};

const POLICY: Policy = Policy { tolerance_bytes: 0, ..Policy::DEFAULT };
const LARGE: u64 = 1_000_000;

#[derive(Clone, Debug, Default)]
struct Model {
    /// The rack and the capacity of each broker, from 0 on.
    brokers: Vec<(u8, u64)>,
    /// The replicas and the size of each partition. They belong to the topics `t0` and `t1` in turn.
    partitions: Vec<(Vec<i32>, u64)>,
    gone: Option<i32>,
    in_doubt: Vec<usize>,
    prioritized: Vec<&'static str>,
}

fn name(at: usize) -> TopicPartition {
    TopicPartition::new(format!("t{}", at % 2), at as i32)
}

impl Model {
    fn new(brokers: usize, partitions: Vec<(Vec<i32>, u64)>) -> Model {
        Model { brokers: vec![(0, LARGE); brokers], partitions, ..Model::default() }
    }

    fn replicas_of(&self, id: i32) -> impl Iterator<Item = Replica> {
        let own = self.partitions.iter().enumerate().filter(move |(_, (replicas, _))| replicas.contains(&id));
        own.map(|(at, (_, bytes))| Replica { partition: name(at), size_bytes: *bytes, offset_lag: 0, is_future: false })
    }

    fn sizes(&self) -> Vec<u64> {
        (0..self.brokers.len() as i32).map(|id| self.replicas_of(id).map(|replica| replica.size_bytes).sum()).collect()
    }

    fn survey(&self) -> Survey {
        let (mut topology, mut log_dirs) = (Topology::default(), BTreeMap::new());
        for ((id, (rack, capacity)), used) in (0..).zip(&self.brokers).zip(self.sizes()) {
            let is_running = self.gone != Some(id);
            topology.brokers.insert(id, Broker { rack: Some(rack.to_string()), is_running, is_cordoned: None });
            let log_dir = LogDir {
                path: "/data".into(),
                is_offline: false,
                is_full: false,
                free_bytes: Some(capacity.saturating_sub(used)),
                capacity_bytes: Some(*capacity),
                replicas: self.replicas_of(id).collect(),
                findings: Default::default(),
            };
            log_dirs.extend(is_running.then(|| (id, vec![log_dir])));
        }
        for (at, (replicas, _)) in self.partitions.iter().enumerate() {
            let in_sync_replicas = Vec::from_iter(replicas.iter().copied().filter(|id| self.gone != Some(*id)));
            let leader = in_sync_replicas.first().copied();
            topology
                .partitions
                .insert(name(at), Partition { replicas: replicas.clone(), moving_to: None, in_sync_replicas, leader });
        }

        let in_doubt = self.in_doubt.iter().copied().map(name).collect();
        let priorities = vec![self.prioritized.iter().map(ToString::to_string).collect()];
        Survey { gone: self.gone, in_doubt, priorities, ..Survey::new(topology, log_dirs) }
    }

    /// Checks the rules of each step, and returns the number of copies.
    fn balance(&mut self, policy: &Policy) -> usize {
        let mut copies = 0;
        for _ in 0..200 {
            let (steps, mut sizes) = (self.survey().next_steps(policy), self.sizes());
            if steps.is_empty() {
                return copies;
            }
            assert!(steps.len() <= policy.moves_max || steps[0].reason == Reason::Leaders);

            for Step { partition, replicas, .. } in steps {
                let (before, bytes) = &mut self.partitions[partition.partition as usize];
                let racks = |ids: &[i32]| BTreeSet::from_iter(ids.iter().map(|id| self.brokers[*id as usize].0)).len();
                assert_eq!(BTreeSet::from_iter(&replicas).len(), before.len());
                assert!(racks(&replicas) >= racks(before));

                for added in replicas.iter().filter(|id| !before.contains(id)).map(|id| *id as usize) {
                    sizes[added] += *bytes;
                    assert!(sizes[added] * 100 <= self.brokers[added].1 * 85, "broker {added} is overfilled");
                    copies += 1;
                }
                *before = replicas;
            }
        }
        panic!("the steps do not end");
    }
}

#[test]
fn a_new_broker_gets_its_share_of_replicas_and_leaders_with_the_fewest_copies() {
    let mut model = Model::new(4, vec![(vec![0, 1, 2], 100); 8]);
    assert_eq!(model.balance(&POLICY), 6);
    assert_eq!(model.sizes(), [600; 4]);
    assert_eq!(model.partitions.iter().filter(|(replicas, _)| replicas[0] == 3).count(), 2);
}

#[test]
fn equal_counts_of_unequal_partitions_are_exchanged_beyond_the_tolerance() {
    let mut model = Model::new(2, [(0, 600), (0, 600), (1, 400), (1, 400)].map(|(id, bytes)| (vec![id], bytes)).into());
    assert_eq!(model.balance(&Policy { tolerance_bytes: 400, ..POLICY }), 0);
    assert_eq!(model.balance(&POLICY), 2);
    assert_eq!(model.sizes(), [1000, 1000]);
}

#[test]
fn a_small_gain_is_not_worth_a_large_copy() {
    let mut model = Model::new(2, vec![(vec![0], 1010), (vec![0], 1020), (vec![1], 1000)]);
    assert_eq!(model.balance(&POLICY), 0);
}

#[test]
fn a_small_disk_is_relieved_and_not_filled_again() {
    let mut model = Model::new(2, Vec::from_iter((0..20).map(|at| (vec![at / 10], 100))));
    model.brokers[0].1 = 1050;
    assert_eq!(model.balance(&POLICY), 1);
    assert_eq!(model.sizes(), [900, 1100]);
}

#[test]
fn topics_with_priorities_leave_only_a_broker_that_is_gone_and_partitions_in_doubt_never() {
    let mut model =
        Model { prioritized: vec!["t0", "t1"], in_doubt: vec![0], ..Model::new(4, vec![(vec![0, 1], 100); 6]) };
    assert_eq!(model.balance(&POLICY), 0);

    model.gone = Some(0);
    assert_eq!(model.balance(&POLICY), 5);
    assert_eq!(Vec::from_iter(model.partitions.iter().map(|(replicas, _)| replicas[0])), [0, 1, 1, 1, 1, 1]);
    assert!(model.survey().obstacle(&POLICY).unwrap().starts_with("cannot restore all replicas of broker 0"));
}

#[test]
fn topics_with_priorities_get_one_leader_in_the_place_of_one_that_is_gone() {
    for replicas in [[vec![0, 1, 2], vec![0, 2, 1]], [vec![0, 1], vec![0, 2]], [vec![0, 3, 2], vec![0, 1, 2]]] {
        let partitions = replicas.iter().cycle().take(6).map(|replicas| (replicas.clone(), 100)).collect();
        let mut model = Model { gone: Some(0), prioritized: vec!["t0", "t1"], ..Model::new(5, partitions) };

        assert_eq!(model.balance(&POLICY), 6);
        let leaders = BTreeSet::from_iter(model.partitions.iter().map(|(replicas, _)| replicas[0]));
        assert_eq!(leaders.len(), 1, "{replicas:?} became {:?}", model.partitions);
    }
}

#[test]
fn a_full_disk_goes_before_moves_that_are_not_urgent_or_names_its_obstacle() {
    let mut model = Model::new(4, vec![(vec![0], 100); 10]);
    model.brokers[0].1 = 1050;
    model.gone = Some(3);
    let waiting = |model: &Model, source| model.survey().waiting_for_relief(&[source].into(), &POLICY);
    assert_eq!([0, 1, 3].map(|source| waiting(&model, source)), [None, Some(0), None]);

    (model.gone, model.prioritized) = (None, vec!["t0", "t1"]);
    assert_eq!(waiting(&model, 1), None);
    assert!(model.survey().obstacle(&POLICY).unwrap().contains("t0 and the other topics of share.topic.priorities"));
}

#[test]
fn a_replica_is_restored_in_the_rack_that_has_lost_it() {
    let brokers = [0, 1, 0, 1].map(|rack| (rack, LARGE)).into();
    let mut model =
        Model { brokers, gone: Some(1), prioritized: vec!["t0", "t1"], ..Model::new(4, vec![(vec![0, 1], 100); 4]) };
    assert_eq!(model.balance(&POLICY), 4);
    assert_eq!(model.sizes(), [400, 0, 0, 400]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn steps_keep_their_rules_and_end(
        brokers in vec((0..3u8, 2_000..20_000u64), 4..7),
        partitions in vec((subsequence(vec![0, 1, 2, 3], 1..4), 0..1000u64), 1..25),
        tolerance_bytes in 0..2000u64,
    ) {
        Model { brokers, partitions, ..Model::default() }.balance(&Policy { tolerance_bytes, ..POLICY });
    }

    #[test]
    fn many_small_partitions_end_within_a_tenth(partitions in vec((subsequence(vec![0, 1, 2], 2), 100..1000u64), 40)) {
        let mut model = Model::new(4, partitions);
        model.balance(&POLICY);
        let sizes = model.sizes();
        prop_assert!(sizes.iter().max().unwrap() * 10 <= sizes.iter().min().unwrap() * 11, "{sizes:?}");
    }
}
