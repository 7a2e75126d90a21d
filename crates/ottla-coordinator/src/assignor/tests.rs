//! The properties of both assignors, over groups that a seed draws and changes.

use ottla_base::{Entropy, SeededEntropy, Uuid};

use super::*;

const SEEDS: u64 = 200;
const RACKS: [&str; 3] = ["a", "b", "c"];

#[derive(Clone)]
struct Case {
    topics: Vec<Topic>,
    racks: Vec<Option<&'static str>>,
    previous: Vec<Partitions>,
}

fn topic(number: usize, partitions: usize, subscribers: impl IntoIterator<Item = usize>) -> Topic {
    let topic_id = TopicId(Uuid((number as u128).to_be_bytes()));
    Topic { topic_id, racks: vec![BTreeSet::new(); partitions], subscribers: subscribers.into_iter().collect() }
}

fn partitions_of(topic: &Topic) -> impl Iterator<Item = PartitionId> {
    (0..topic.racks.len() as i32).map(|index| (topic.topic_id, PartitionIndex(index)))
}

impl Case {
    fn new(topics: Vec<Topic>, member_count: usize) -> Case {
        Case { topics, racks: vec![None; member_count], previous: vec![Partitions::new(); member_count] }
    }

    /// A group whose last assignment is arbitrary: it has partitions twice, and some that do not exist.
    fn drawn(seed: u64, is_alike: bool, has_racks: bool) -> Case {
        let entropy = SeededEntropy::new(seed);
        let below = |bound: usize| entropy.below(bound as u64) as usize;
        let member_count = 1 + below(12);
        let subscribers = || (0..member_count).filter(|_| is_alike || entropy.one_in(2));
        let topics = (0..1 + below(6)).map(|number| topic(number, [1, 6, 6, 25][below(4)], subscribers()));
        let mut case = Case::new(topics.collect(), member_count);
        for _ in 0..below(80) {
            let partition = (topic(below(7), 0, []).topic_id, PartitionIndex(below(27) as i32));
            case.previous[below(member_count)].insert(partition);
        }
        if has_racks {
            case.racks.fill_with(|| RACKS.get(below(4)).copied());
            for racks in case.topics.iter_mut().flat_map(|topic| &mut topic.racks) {
                racks.extend((0..below(3)).map(|_| RACKS[below(3)].to_owned()));
            }
        }
        case
    }

    fn assign(&self, assignor: Assignor) -> Vec<Partitions> {
        let members = self.racks.iter().zip(&self.previous).map(|(rack, previous)| Member { rack: *rack, previous });
        assignor.assign(&self.topics, &members.collect::<Vec<_>>())
    }

    fn after(&self, assignor: Assignor) -> Case {
        Case { previous: self.assign(assignor), ..self.clone() }
    }
}

fn all_cases() -> impl Iterator<Item = (u64, Case)> {
    (0..4 * SEEDS).map(|seed| (seed, Case::drawn(seed, seed % 2 == 0, seed % 4 < 2)))
}

/// The number of partitions that members had and have no more.
fn lost(before: &[Partitions], after: &[Partitions]) -> usize {
    before.iter().zip(after).map(|(before, after)| before.difference(after).count()).sum()
}

#[test]
fn every_partition_goes_to_exactly_one_subscriber() {
    for ((seed, case), assignor) in all_cases().flat_map(|it| [(it.clone(), Assignor::Uniform), (it, Assignor::Range)])
    {
        let assigned = case.assign(assignor);
        let mut count = 0;
        for topic in case.topics.iter().filter(|topic| !topic.subscribers.is_empty()) {
            for partition in partitions_of(topic) {
                let owners = topic.subscribers.iter().filter(|member| assigned[**member].contains(&partition));
                assert_eq!(owners.count(), 1, "seed {seed}, {assignor:?}, {partition:?}");
                count += 1;
            }
        }
        assert_eq!(assigned.iter().map(Partitions::len).sum::<usize>(), count, "seed {seed}, {assignor:?}");
    }
}

#[test]
fn uniform_leaves_no_partition_that_a_subscriber_with_two_fewer_could_take() {
    for (seed, case) in all_cases() {
        let assigned = case.assign(Assignor::Uniform);
        for topic in &case.topics {
            let shares = || topic.subscribers.iter().map(|member| &assigned[*member]);
            let holders = shares().filter(|share| partitions_of(topic).any(|partition| share.contains(&partition)));
            let (most, least) = (holders.map(Partitions::len).max(), shares().map(Partitions::len).min());
            assert!(most <= least.map(|least| least + 1), "seed {seed}: {most:?} and {least:?}");
        }
    }
}

#[test]
fn range_balances_each_topic_and_gives_like_topics_the_same_indexes() {
    for (seed, case) in all_cases() {
        let assigned = case.assign(Assignor::Range);
        let indexes = |topic: &Topic| -> Vec<Vec<PartitionIndex>> {
            let of = |member: usize| {
                partitions_of(topic).filter(|it| assigned[member].contains(it)).map(|it| it.1).collect()
            };
            topic.subscribers.iter().copied().map(of).collect()
        };
        for topic in &case.topics {
            let counts: Vec<usize> = indexes(topic).iter().map(Vec::len).collect();
            assert!(counts.iter().max().copied() <= counts.iter().min().map(|least| least + 1), "seed {seed}");
            let is_like =
                |other: &&Topic| other.subscribers == topic.subscribers && other.racks.len() == topic.racks.len();
            case.topics
                .iter()
                .filter(is_like)
                .for_each(|other| assert_eq!(indexes(other), indexes(topic), "seed {seed}"));
        }
    }
}

#[test]
fn range_gives_ranges_in_the_order_of_the_members_whatever_they_had() {
    let assigned = Case::new(vec![topic(0, 7, 0..3)], 3).after(Assignor::Uniform).assign(Assignor::Range);
    let indexes: Vec<Vec<i32>> = assigned.iter().map(|share| share.iter().map(|it| it.1.0).collect()).collect();
    assert_eq!(indexes, [vec![0, 1, 2], vec![3, 4], vec![5, 6]]);
}

#[test]
fn nothing_moves_in_a_group_that_has_not_changed() {
    for (seed, case) in all_cases() {
        for assignor in [Assignor::Uniform, Assignor::Range] {
            let settled = case.after(assignor);
            assert_eq!(settled.assign(assignor), settled.previous, "seed {seed}, {assignor:?}");
        }
    }
}

#[test]
fn uniform_moves_only_the_share_of_a_member_that_comes_or_goes() {
    for seed in 0..SEEDS {
        let settled = Case::drawn(seed, true, false).after(Assignor::Uniform);
        let (mut grown, mut shrunk) = (settled.clone(), settled.clone());
        let newcomer = settled.racks.len();
        grown.racks.push(None);
        grown.previous.push(Partitions::new());
        grown.topics.iter_mut().for_each(|topic| topic.subscribers.push(newcomer));
        let assigned = grown.assign(Assignor::Uniform);
        assert_eq!(lost(&settled.previous, &assigned), assigned[newcomer].len(), "seed {seed}");

        shrunk.topics.iter_mut().for_each(|topic| topic.subscribers.retain(|member| *member != 0));
        let moved = lost(&settled.previous, &shrunk.assign(Assignor::Uniform));
        assert_eq!(moved, settled.previous[0].len(), "seed {seed}");
    }
}

#[test]
fn partitions_go_to_members_in_their_racks_even_if_others_have_them() {
    for assignor in [Assignor::Uniform, Assignor::Range] {
        let mut case = Case::new(vec![topic(0, 24, 0..6), topic(1, 24, 0..6)], 6).after(assignor);
        case.racks = (0..6).map(|member| Some(RACKS[member % 3])).collect();
        for topic in &mut case.topics {
            topic.racks = (0..24).map(|index| BTreeSet::from([RACKS[index % 3].to_owned()])).collect();
        }
        for (member, share) in case.assign(assignor).iter().enumerate() {
            assert_eq!(share.len(), 8, "{assignor:?}");
            assert!(share.iter().all(|(_, index)| index.0 as usize % 3 == member % 3), "{assignor:?}: {share:?}");
        }
    }
}

#[test]
fn thousands_of_members_with_different_subscriptions_are_balanced() {
    let topics = (0..20).map(|number| topic(number, 1000, (0..2000).filter(|member| (member + number) % 10 < 5)));
    let assigned = Case::new(topics.collect(), 2000).assign(Assignor::Uniform);
    assert!(assigned.iter().all(|share| (9..=11).contains(&share.len())));
}
