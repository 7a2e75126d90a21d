//! Random histories: after any sequence of requests the image satisfies its invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, PartitionIndex, TopicId};
use proptest::prelude::*;

use crate::testing::{Cluster, directory_of, name, new_topic};
use crate::{
    AlterConfigs, AlterPartition, AlterPartitionReassignments, ConfigChange, ConfigResource, CreatePartitions,
    CreateTopics, DeleteTopics, ElectLeaders, ElectionReason, FenceBroker, Image, IsrMember, LeaderRecoveryState,
    NewPartitions, OfflineDirectories, Partition, PartitionAlteration, Reassignment, Record, ReplicaCondition,
    ReplicaReport, ReportReplicas, RequestType, ResourceChange, ShutDownBroker, TopicReference, UnfenceBroker,
    UnregisterBroker, decode_records, encode_records,
};

const TOPICS: [&str; 4] = ["a", "b.c", "b_c", "d"];
const BROKERS: i32 = 4;

#[derive(Clone, Debug)]
enum Step {
    Create { topic: usize, partitions: i32, factor: i16 },
    Delete { topic: usize },
    Grow { topic: usize, by: i32 },
    Restart { broker: i32, clean: bool },
    Unfence { broker: i32, condition: ReplicaCondition, end: i64 },
    Report { broker: i32, end: i64 },
    ShutDown { broker: i32 },
    Unregister { broker: i32 },
    Elect { topic: usize, reason: ElectionReason },
    Reassign { topic: usize, members: Option<u8> },
    Fence { broker: i32 },
    LoseDirectory { broker: i32 },
    Configure { topic: usize, caching: Option<bool>, min_isr: Option<u8> },
    AlterIsr { topic: usize, members: u8, durable: bool, recovered: bool },
}

/// Any step of a cluster with this number of brokers.
fn step(brokers: i32) -> impl Strategy<Value = Step> {
    let (topic, broker) = (0..TOPICS.len(), 0..brokers);
    let condition = prop_oneof![
        2 => Just(ReplicaCondition::Sound),
        1 => Just(ReplicaCondition::Suspect),
        1 => Just(ReplicaCondition::Lacking),
    ];
    let reason =
        prop_oneof![Just(ElectionReason::Preferred), Just(ElectionReason::Overdue), Just(ElectionReason::Unclean)];
    prop_oneof![
        2 => (topic.clone(), 1..4, 1..4i16).prop_map(|(topic, partitions, factor)| Step::Create { topic, partitions, factor }),
        1 => topic.clone().prop_map(|topic| Step::Delete { topic }),
        1 => (topic.clone(), 0..3).prop_map(|(topic, by)| Step::Grow { topic, by }),
        2 => (broker.clone(), any::<bool>()).prop_map(|(broker, clean)| Step::Restart { broker, clean }),
        4 => (broker.clone(), condition, 0..9i64)
            .prop_map(|(broker, condition, end)| Step::Unfence { broker, condition, end }),
        1 => (broker.clone(), 0..9i64).prop_map(|(broker, end)| Step::Report { broker, end }),
        1 => broker.clone().prop_map(|broker| Step::ShutDown { broker }),
        1 => broker.clone().prop_map(|broker| Step::Unregister { broker }),
        2 => (topic.clone(), reason).prop_map(|(topic, reason)| Step::Elect { topic, reason }),
        2 => (topic.clone(), any::<Option<u8>>()).prop_map(|(topic, members)| Step::Reassign { topic, members }),
        2 => broker.clone().prop_map(|broker| Step::Fence { broker }),
        1 => broker.prop_map(|broker| Step::LoseDirectory { broker }),
        1 => (topic.clone(), any::<Option<bool>>(), prop::option::of(1..4u8))
            .prop_map(|(topic, caching, min_isr)| Step::Configure { topic, caching, min_isr }),
        4 => (topic, any::<u8>(), any::<bool>(), any::<bool>())
            .prop_map(|(topic, members, durable, recovered)| Step::AlterIsr { topic, members, durable, recovered }),
    ]
}

/// A cluster, and the number of starts of each broker.
struct History {
    cluster: Cluster,
    starts: BTreeMap<i32, u64>,
}

impl History {
    /// Runs `steps` in a new cluster whose metadata has `level`.
    fn of(level: i16, steps: &[Step]) -> History {
        let mut history = History { cluster: Cluster::founded_at(level), starts: BTreeMap::new() };
        steps.iter().for_each(|step| history.run(step));
        history
    }

    fn submit<R: RequestType + Clone>(&mut self, request: &R) {
        let (before, entries) = (self.cluster.image.clone(), self.cluster.entries.len());
        self.cluster.submit(request);
        if let Some(records) = self.cluster.entries.get(entries) {
            check_change(&before, &self.cluster.image, records);
        }
    }

    fn run(&mut self, step: &Step) {
        match *step {
            Step::Create { topic, partitions, factor } => {
                let topics = vec![new_topic(TOPICS[topic], partitions, factor)];
                self.submit(&CreateTopics { topics, validate_only: false });
            }
            Step::Delete { topic } => {
                self.submit(&DeleteTopics { topics: vec![TopicReference::Name(name(TOPICS[topic]))] });
            }
            Step::Grow { topic, by } => {
                let count =
                    self.cluster.image.topics.by_name(TOPICS[topic]).map_or(0, |t| t.partitions.len()) as i32 + by;
                let topics = vec![NewPartitions { name: name(TOPICS[topic]), count, assignments: None }];
                self.submit(&CreatePartitions { topics, validate_only: false });
            }
            Step::Restart { broker, clean } => {
                let start = self.starts.entry(broker).or_insert(0);
                *start += 1;
                let registration = self.cluster.registration(broker, *start, clean);
                self.submit(&registration);
                let newest = self.cluster.image.brokers.get(BrokerId(broker)).map(|broker| broker.start_counter);
                if !clean && newest == Some(registration.start_counter) {
                    check_unclean_restart(&self.cluster.image, BrokerId(broker));
                }
            }
            Step::Unregister { broker } => self.submit(&UnregisterBroker { broker_id: BrokerId(broker) }),
            Step::Unfence { broker, .. }
            | Step::Report { broker, .. }
            | Step::Fence { broker }
            | Step::ShutDown { broker }
            | Step::LoseDirectory { broker } => {
                if let Some(registered) = self.cluster.image.brokers.get(BrokerId(broker)) {
                    self.change_broker(step, registered.broker_id, registered.broker_epoch);
                }
            }
            Step::Elect { topic, reason } => {
                let partitions = self.first_partition(topic).map(|(topic_id, _)| vec![(topic_id, PartitionIndex(0))]);
                self.submit(&ElectLeaders { reason, partitions });
            }
            Step::Reassign { topic, members } => {
                let Some((topic_id, _)) = self.first_partition(topic) else { return };
                let ids = |members| (0..BROKERS).filter(move |id| members & (1 << id) != 0).map(BrokerId).collect();
                let request = Reassignment { topic_id, partition: PartitionIndex(0), replicas: members.map(ids) };
                self.submit(&AlterPartitionReassignments { partitions: vec![request] });
            }
            Step::Configure { topic, caching, min_isr } => {
                let change = |name: &str, value: Option<String>| ConfigChange { name: name.to_owned(), value };
                let changes = vec![
                    change("write.caching", caching.map(|value| value.to_string())),
                    change("min.insync.replicas", min_isr.map(|value| value.to_string())),
                ];
                let resources = vec![ResourceChange {
                    resource: ConfigResource::Topic(name(TOPICS[topic])),
                    changes,
                    based_on: None,
                }];
                self.submit(&AlterConfigs { resources, validate_only: false });
            }
            Step::AlterIsr { topic, members, durable, recovered } => self.alter_isr(topic, members, durable, recovered),
        }
    }

    fn change_broker(&mut self, step: &Step, broker_id: BrokerId, broker_epoch: BrokerEpoch) {
        match *step {
            Step::Unfence { condition, end, .. } => {
                let Image { metadata_offset, .. } = self.cluster.image;
                let (generation, replicas) = (self.cluster.image.generation_id(), self.reports(condition, end));
                self.submit(&UnfenceBroker { broker_id, broker_epoch, metadata_offset, generation, replicas });
            }
            Step::Report { end, .. } => {
                let replicas = self.reports(ReplicaCondition::Sound, end);
                self.submit(&ReportReplicas { broker_id, broker_epoch, replicas });
            }
            Step::Fence { .. } => self.submit(&FenceBroker { broker_id, broker_epoch }),
            Step::ShutDown { .. } => self.submit(&ShutDownBroker { broker_id, broker_epoch }),
            _ => {
                let offline = vec![directory_of(broker_id.0)];
                self.submit(&OfflineDirectories { broker_id, broker_epoch, offline });
            }
        }
    }

    /// A report on the first partition of each topic.
    fn reports(&self, condition: ReplicaCondition, end: i64) -> Vec<ReplicaReport> {
        let topics = self.cluster.image.topics.iter();
        topics.map(|topic| self.cluster.report(topic.name.as_str(), 0, end, condition)).collect()
    }

    fn first_partition(&self, topic: usize) -> Option<(TopicId, Arc<Partition>)> {
        let topic = self.cluster.image.topics.by_name(TOPICS[topic])?;
        Some((topic.topic_id, topic.partitions[0].clone()))
    }

    /// Lets the leader of the topic's first partition propose an ISR of itself and the members whose bit is set.
    fn alter_isr(&mut self, topic: usize, members: u8, durable: bool, recovered: bool) {
        let Some((topic_id, partition)) = self.first_partition(topic) else { return };
        let Some(leader) = partition.leader else { return };
        let is_member = |id: &&BrokerId| **id == leader || members & (1 << id.0) != 0;
        let registered = |id| self.cluster.image.brokers.get(id).map_or(BrokerEpoch(-1), |it| it.broker_epoch);
        let member = |id: &BrokerId| IsrMember { broker_id: *id, broker_epoch: registered(*id) };
        let alteration = PartitionAlteration {
            topic_id,
            partition: PartitionIndex(0),
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: partition.replicas.iter().filter(is_member).map(member).collect(),
            recovery_state: if recovered { LeaderRecoveryState::Recovered } else { partition.recovery_state },
            make_durable: durable,
            successor: None,
        };
        let broker_epoch = self.cluster.broker_epoch(leader.0);
        self.submit(&AlterPartition { broker_id: leader, broker_epoch, partitions: vec![alteration] });
    }
}

/// Checks that an unclean restart has taken the broker out of every ISR and ELR whose members count by their page cache.
fn check_unclean_restart(image: &Image, broker_id: BrokerId) {
    for partition in image.topics.iter().flat_map(|topic| &topic.partitions).filter(|p| !p.durable_acks) {
        assert!(!partition.isr.contains(&broker_id) && !partition.elr.contains(&broker_id), "{partition:?}");
    }
}

/// Checks that each change adds one to the partition epoch, that leader epochs never go back, that only an able broker joins an ISR, and
/// that a leader without everything that was acknowledged is known to be one.
fn check_change(before: &Image, after: &Image, records: &[Record]) {
    for topic in before.topics.iter() {
        let Some(later) = after.topics.by_id(topic.topic_id) else { continue };
        for (index, old) in topic.indexed_partitions() {
            let new: &Partition = later.partition(index).expect("a topic only grows");
            let changes = changes_of(records, topic.topic_id, index);
            assert_eq!(new.partition_epoch.0, old.partition_epoch.0 + changes);
            assert!(new.leader_epoch >= old.leader_epoch);
            let is_new_leader = new.leader != old.leader;
            assert!(!is_new_leader || new.leader_epoch > old.leader_epoch, "a new leader has a new epoch");
            for joined in new.isr.iter().filter(|id| !old.isr.contains(id)) {
                let directory = new.directory_of(*joined).expect("a member is a replica");
                assert!(after.may_join(*joined, directory), "{joined} joined the ISR of {new:?}");
            }
            // A leader that is alive hands over only to a replica that it has just let into the ISR.
            let is_active = |id| old.directory_of(id).is_some_and(|directory| after.is_active(id, directory));
            let had_all = |id: &BrokerId| old.isr.contains(id) || old.elr.contains(id);
            let is_alone = !old.leader.is_some_and(is_active);
            if let Some(leader) = new.leader.filter(|id| is_alone && !had_all(id)) {
                assert_eq!(new.recovery_state, LeaderRecoveryState::Recovering, "{leader} leads {new:?} after {old:?}");
                assert_eq!(new.isr, [leader], "after an unclean election nobody else is in sync");
            }
        }
    }
}

fn changes_of(records: &[Record], topic_id: TopicId, index: PartitionIndex) -> i32 {
    let is_it = |r: &&Record| matches!(r, Record::PartitionChange(c) if c.topic_id == topic_id && c.partition == index);
    records.iter().filter(is_it).count() as i32
}

/// Checks that the log of `cluster`, and a snapshot, build its image.
fn check_replay(cluster: &Cluster) {
    assert_eq!(cluster.through_snapshot(), cluster.image);
    let mut replayed = Image::empty();
    for records in &cluster.entries {
        let mut bytes = Vec::new();
        encode_records(records, &mut bytes);
        let records = decode_records(&bytes).expect("written a moment ago");
        replayed = replayed.apply(&records, replayed.metadata_offset + 1);
    }
    assert_eq!(replayed, cluster.image);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn every_history_keeps_the_invariants_and_replays_to_the_same_image(
        steps in prop::collection::vec(step(BROKERS), 1..80),
    ) {
        check_replay(&History::of(4, &steps).cluster);
    }

    #[test]
    fn the_history_of_a_single_node_replays(steps in prop::collection::vec(step(1), 1..80)) {
        check_replay(&History::of(1, &steps).cluster);
    }

    #[test]
    fn changed_topics_match_a_full_comparison(
        steps in prop::collection::vec(step(BROKERS), 1..40),
        more in prop::collection::vec(step(BROKERS), 1..20),
    ) {
        let mut history = History::of(4, &steps);
        let older = history.cluster.image.clone();
        more.iter().for_each(|step| history.run(step));
        let newer = &history.cluster.image;

        let changes = newer.changed_topics(&older);
        let ids = |image: &Image| image.topics.iter().map(|t| t.topic_id).collect::<BTreeSet<_>>();
        let (old_ids, new_ids) = (ids(&older), ids(newer));
        let set = |topics: &[Arc<crate::Topic>]| topics.iter().map(|t| t.topic_id).collect::<BTreeSet<_>>();
        prop_assert_eq!(set(&changes.created), &new_ids - &old_ids);
        prop_assert_eq!(set(&changes.deleted), &old_ids - &new_ids);
        let differs = |id: &&TopicId| newer.topics.by_id(**id) != older.topics.by_id(**id);
        let changed = new_ids.intersection(&old_ids).filter(differs).count();
        let reported = changes.changed.iter().filter(|(old, new)| old != new).count();
        prop_assert_eq!(reported, changed);
    }
}
