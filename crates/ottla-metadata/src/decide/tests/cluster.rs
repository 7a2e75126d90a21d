//! What only several nodes need: levels, controllers, elections without a sound replica, stops, and reassignments.

use std::collections::BTreeMap;

use ottla_base::{
    BrokerId, DirectoryId, Incarnation, LeaderEpoch, Offset, PartitionIndex, SeededEntropy, TopicId, Uuid,
};

use crate::testing::{Cluster, brokers, directory_of, new_topic, roles};
use crate::{
    AlterConfigs, AlterPartitionReassignments, Bootstrap, ConfigChange, ConfigResource, Context, Decide, Defaults,
    ElectLeaders, ElectionReason, Error, FenceBroker, Image, LeaderRecoveryState, METADATA_FEATURE, RaiseStartCounter,
    Reassignment, Record, RecoverQuorum, RegisterController, RegisterControllerRecord, ReplicaCondition, ReplicaReport,
    ReportReplicas, ResourceChange, SecurityProtocol, ShutDownBroker, UnregisterBroker, UnregisterController,
    UpdateFeatures, effective_min_isr, encode_records, supported_features,
};

pub(super) const MIN_ISR_2: [(&str, &str); 1] = [("min.insync.replicas", "2")];
const CACHED: [(&str, &str); 1] = [("write.caching", "true")];

fn topic_id(cluster: &Cluster, topic: &str) -> TopicId {
    cluster.image.topics.by_name(topic).expect("it exists").topic_id
}

pub(crate) fn elect(cluster: &mut Cluster, reason: ElectionReason, topic: &str) -> Result<(), Error> {
    let partitions = Some(vec![(topic_id(cluster, topic), PartitionIndex(0))]);
    cluster.submit(&ElectLeaders { reason, partitions }).remove(0).2
}

pub(crate) fn reassign(cluster: &mut Cluster, topic: &str, replicas: Option<&[i32]>) -> Result<(), Error> {
    let (topic_id, partition) = (topic_id(cluster, topic), PartitionIndex(0));
    let request = Reassignment { topic_id, partition, replicas: replicas.map(brokers) };
    cluster.submit(&AlterPartitionReassignments { partitions: vec![request] }).remove(0)
}

fn raise(cluster: &mut Cluster, feature: &str, level: i16) -> Result<(), Error> {
    cluster.submit(&UpdateFeatures { levels: BTreeMap::from([(feature.to_owned(), level)]), validate_only: false })
}

fn controller(controller_id: i32, directory: u8, run: u8, start_counter: u64) -> RegisterController {
    let registration = RegisterControllerRecord {
        controller_id: BrokerId(controller_id),
        directory_id: DirectoryId(Uuid([directory; 16])),
        incarnation: Incarnation(Uuid([run; 16])),
        start_counter,
        features: supported_features(),
        listeners: Vec::new(),
        is_broker: true,
    };
    RegisterController { registration }
}

/// Restarts brokers 0 to `count`, as after a power cut.
pub(super) fn restart_all(cluster: &mut Cluster, count: i32) {
    for broker_id in 0..count {
        cluster.submit(&cluster.registration(broker_id, 2, false)).expect("restarted");
    }
}

#[test]
fn single_node_becomes_a_cluster_once() {
    let mut cluster = Cluster::founded_at(1);
    cluster.defaults = Defaults::of([("num.partitions", "5")]);
    cluster.start(0, 1, true);
    cluster.create(new_topic("t", -1, -1)).expect("new");
    let stop = ShutDownBroker { broker_id: BrokerId(0), broker_epoch: cluster.broker_epoch(0) };
    assert_eq!(cluster.submit(&stop), Err(Error::LevelTooLow { level: 1 }));
    assert_eq!(cluster.submit(&cluster.registration(1, 1, true)), Err(Error::LevelTooLow { level: 1 }));
    assert!(cluster.image.generation.is_none() && cluster.image.brokers.iter().all(|b| b.features.is_empty()));
    let protocol = |cluster: &Cluster| cluster.image.brokers.get(BrokerId(0))?.listener("PLAINTEXT")?.security_protocol;
    assert_eq!(protocol(&cluster), None);

    raise(&mut cluster, METADATA_FEATURE, 2).expect("this version knows it");
    cluster.submit(&cluster.registration(1, 1, true)).expect("there may be several now");
    let generation = cluster.image.generation.clone();
    assert!(generation.is_some());
    raise(&mut cluster, METADATA_FEATURE, 4).expect("it has got the level of its records");
    assert_eq!(cluster.image.generation, generation);
    cluster.defaults = Defaults::default();
    assert_eq!(
        cluster.create(new_topic("u", -1, -1)).expect("new").partitions,
        5,
        "the settings are the cluster's now"
    );
    cluster.start(0, 2, true);
    assert_eq!(protocol(&cluster), Some(SecurityProtocol::Plaintext));
    assert_eq!(cluster.through_snapshot(), cluster.image);

    let back = Error::LevelGoesBack { feature: METADATA_FEATURE.to_owned(), level: 1, current: 4 };
    assert_eq!(raise(&mut cluster, METADATA_FEATURE, 1), Err(back));
    let unknown = Error::UnknownLevel { feature: METADATA_FEATURE.to_owned(), level: 99 };
    assert_eq!(raise(&mut cluster, METADATA_FEATURE, 99), Err(unknown));
}

#[test]
fn every_cluster_has_its_own_generation_and_a_secret_that_no_log_shows() {
    let founded = |seed| {
        let entropy = SeededEntropy::new(seed);
        let (image, defaults) = (Image::empty(), Defaults::default());
        let settings = BTreeMap::from([("default.replication.factor".to_owned(), "2".to_owned())]);
        let found = Bootstrap { level: 2, cluster_id: Some(Uuid([7; 16])), settings, ..Bootstrap::default() };
        let context = Context { image: &image, entropy: &entropy, defaults: &defaults };
        image.apply(&found.decide(&context).records, Offset(0))
    };
    let (one, other) = (founded(1), founded(2));
    assert_eq!((one.cluster_id, other.cluster_id), (Some(Uuid([7; 16])), Some(Uuid([7; 16]))));
    assert_eq!(one.configs(&ConfigResource::ClusterDefault)["default.replication.factor"], "2");
    let (one, other) = (one.generation.expect("level 2"), other.generation.expect("level 2"));
    assert!(one.generation != other.generation && one.secret != other.secret);
    assert!(format!("{one:?}").contains("ClusterSecret(..)"));
}

#[test]
fn default_replication_follows_the_number_of_nodes() {
    let mut cluster = Cluster::of(1);
    assert_eq!(cluster.create(new_topic("a", 1, -1)).expect("new").replication_factor, 1);
    [1, 2, 3].into_iter().for_each(|id| cluster.start(id, 1, true));
    assert_eq!(cluster.create(new_topic("b", 1, -1)).expect("new").replication_factor, 3);
    let min_isr = |topic: &str| {
        let topic = cluster.image.topics.by_name(topic).expect("created");
        effective_min_isr(&cluster.image, &cluster.defaults, topic, &topic.partitions[0])
    };
    assert_eq!((min_isr("a"), min_isr("b")), (1, 2));
}

#[test]
fn settings_that_equal_the_defaults_are_the_clusters_too() {
    let own =
        [("default.replication.factor", "1"), ("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")];
    let dynamic = ("num.partitions", "4");
    let mut cluster = Cluster::founded_at(1);
    cluster.defaults = Defaults::of(own.into_iter().chain([("log.dirs", "/data"), (dynamic.0, "7")]));
    let changes = vec![ConfigChange { name: dynamic.0.to_owned(), value: Some(dynamic.1.to_owned()) }];
    let resources = vec![ResourceChange { resource: ConfigResource::ClusterDefault, changes, based_on: None }];
    cluster.submit(&AlterConfigs { resources, validate_only: false }).remove(0).expect("a valid change");
    raise(&mut cluster, METADATA_FEATURE, 2).expect("this version knows it");
    let settings = cluster.image.configs(&ConfigResource::ClusterDefault);
    let settings: Vec<_> = settings.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    assert_eq!(settings, [own[0], own[1], dynamic, own[2]]);

    for id in 0..3 {
        cluster.start(id, 1, true);
        cluster.submit(&controller(id, id as u8, 1, 1)).expect("new");
    }
    assert_eq!(cluster.create(new_topic("a", 1, -1)).expect("new").replication_factor, 1);
    cluster.create_on("b", &[0, 1, 2], &[]);
    let topic = cluster.image.topics.by_name("b").expect("created");
    assert_eq!(effective_min_isr(&cluster.image, &cluster.defaults, topic, &topic.partitions[0]), 1);
}

/// An entry must fit into a segment of the metadata log, which has 32 MiB.
#[test]
fn entries_about_200_000_partitions_fit_into_the_log() {
    let mut cluster = Cluster::of(3);
    for topic in ["a", "b"] {
        cluster.create(new_topic(topic, 5_000, 3)).expect("new");
    }
    let mut sizes = Vec::new();
    let mut measure = |records: &[Record]| {
        let mut bytes = Vec::new();
        encode_records(records, &mut bytes);
        sizes.push((bytes.len() * 20) >> 20);
    };
    let broker_epoch = cluster.broker_epoch(0);
    measure(&cluster.decide(&FenceBroker { broker_id: BrokerId(0), broker_epoch }).records);
    measure(&cluster.decide(&cluster.registration(0, 2, false)).records);
    measure(&cluster.decide(&RecoverQuorum::at(ottla_base::Timestamp(0))).records);
    assert!(sizes.iter().all(|mib| *mib < 24), "{sizes:?} MiB");
}

#[test]
fn controller_on_an_old_copy_of_its_directory_is_refused() {
    let found = Bootstrap { controllers: [(BrokerId(1), DirectoryId(Uuid([1; 16])))].into(), ..Bootstrap::default() };
    let mut cluster = Cluster::founded_by(Bootstrap { level: 2, ..found });
    assert_eq!(cluster.image.controllers.len(), 1, "it counts before it has started");
    cluster.submit(&controller(1, 1, 1, 5)).expect("its first start");
    let raise = RaiseStartCounter { node_id: BrokerId(1), incarnation: Incarnation(Uuid([1; 16])), start_counter: 8 };
    cluster.submit(&raise).expect("it is running");
    let stale = |start_counter| Err(Error::SupersededStart { start_counter, newest: 8 });
    assert_eq!(cluster.submit(&controller(1, 1, 2, 6)), stale(6));
    assert_eq!(cluster.submit(&controller(1, 1, 2, 8)), stale(8));
    cluster.submit(&controller(1, 1, 2, 9)).expect("the next start");
    let offset = cluster.image.metadata_offset;
    cluster.submit(&controller(1, 1, 2, 9)).expect("a retry");
    assert_eq!(cluster.image.metadata_offset, offset, "nothing was recorded");

    let wiped = controller(1, 2, 3, 1);
    assert_eq!(cluster.submit(&wiped), Err(Error::DuplicateController { controller_id: BrokerId(1) }));
    let remove = UnregisterController { controller_id: BrokerId(1) };
    cluster.submit(&remove).expect("it is registered");
    assert_eq!(cluster.submit(&remove), Err(Error::UnknownController { controller_id: BrokerId(1) }));
    cluster.submit(&wiped).expect("the id is free");
    assert_eq!(cluster.through_snapshot(), cluster.image);
}

#[test]
fn start_counter_of_a_broker_rises_during_a_run() {
    let mut cluster = Cluster::of(1);
    let incarnation = cluster.registration(0, 1, true).incarnation;
    let raise = RaiseStartCounter { node_id: BrokerId(0), incarnation, start_counter: 4 };
    cluster.submit(&raise).expect("it is running");
    let other_run = RaiseStartCounter { incarnation: Incarnation(Uuid([9; 16])), ..raise };
    assert_eq!(cluster.submit(&other_run), Err(Error::UnknownBroker { broker_id: BrokerId(0) }));
    assert!(cluster.image.brokers.get(BrokerId(0)).is_some_and(|b| b.start_counter == 4 && !b.fenced));
    let copy = cluster.submit(&cluster.registration(0, 4, true));
    assert_eq!(copy, Err(Error::SupersededStart { start_counter: 4, newest: 4 }));
}

#[test]
fn sound_replica_is_preferred_to_suspect_ones() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1, 2], &MIN_ISR_2);
    restart_all(&mut cluster, 3);
    assert_eq!(roles(cluster.partition("t")), (None, vec![0, 1, 2], vec![]));
    cluster.unfence_with(0, vec![cluster.report("t", 0, 90, ReplicaCondition::Suspect)]);
    assert_eq!(roles(cluster.partition("t")), (None, vec![0, 1, 2], vec![]), "a sound one may return");
    cluster.unfence(1, Vec::new());
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1, 2], vec![]));
    assert_eq!(cluster.partition("t").recovery_state, LeaderRecoveryState::Recovered);
}

#[test]
fn highest_suspect_leads_once_no_absent_replica_may_hold_more() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1, 2], &MIN_ISR_2);
    restart_all(&mut cluster, 3);
    cluster.unfence_with(0, vec![cluster.report("t", 0, 90, ReplicaCondition::Suspect)]);
    cluster.unfence_with(1, vec![cluster.report("t", 1, 80, ReplicaCondition::Suspect)]);
    assert_eq!(cluster.partition("t").leader, None);
    assert_eq!(cluster.through_snapshot(), cluster.image, "the next active controller knows the candidates");
    assert_eq!(elect(&mut cluster, ElectionReason::Overdue, "t"), Err(Error::EligibleLeadersNotAvailable));
    cluster.unfence_with(2, vec![cluster.report("t", 2, 99, ReplicaCondition::Lacking)]);
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]), "the last epoch counts before the offset");
    assert_eq!(cluster.partition("t").recovery_state, LeaderRecoveryState::Recovered);
    assert_eq!(elect(&mut cluster, ElectionReason::Overdue, "t"), Err(Error::ElectionNotNeeded));
}

#[test]
fn suspects_do_not_wait_when_all_are_back() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    restart_all(&mut cluster, 2);
    cluster.unfence_with(0, vec![cluster.report("t", 0, 7, ReplicaCondition::Suspect)]);
    cluster.unfence_with(1, vec![cluster.report("t", 0, 7, ReplicaCondition::Suspect)]);
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(0)), "of equal ones the first of the assignment");
}

#[test]
fn longest_log_leads_among_replicas_in_doubt() {
    for shorter in [ReplicaCondition::Suspect, ReplicaCondition::Lacking] {
        let mut cluster = Cluster::of(2);
        cluster.create_on("t", &[0, 1], &MIN_ISR_2);
        restart_all(&mut cluster, 2);
        cluster.unfence_with(0, vec![cluster.report("t", 0, 1, shorter)]);
        cluster.unfence_with(1, vec![cluster.report("t", 0, 1000, ReplicaCondition::Lacking)]);
        assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]));
    }
}

#[test]
fn log_that_retention_has_emptied_beats_one_that_ends_before_it() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    restart_all(&mut cluster, 2);
    cluster.unfence_with(0, vec![cluster.report("t", 0, 500, ReplicaCondition::Lacking)]);
    cluster.unfence_with(1, vec![cluster.report("t", -1, 1000, ReplicaCondition::Lacking)]);
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(1)));
}

#[test]
fn suspect_replica_is_not_eligible_beside_a_sound_leader() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    restart_all(&mut cluster, 2);
    cluster.unfence(1, Vec::new());
    cluster.unfence_with(0, vec![cluster.report("t", 0, 5, ReplicaCondition::Suspect)]);
    cluster.fence(1);
    assert_eq!(roles(cluster.partition("t")), (None, vec![1], vec![]));
}

#[test]
fn leader_that_opens_its_log_late_and_lacks_records_is_replaced() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    let replicas = vec![cluster.report("t", 0, 3, ReplicaCondition::Lacking)];
    let report = ReportReplicas { broker_id: BrokerId(0), broker_epoch: cluster.broker_epoch(0), replicas };
    cluster.submit(&report).expect("it is registered");
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]));
}

#[test]
fn leader_hands_over_to_the_successor_that_it_adds_to_the_isr() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1, 2], &MIN_ISR_2);
    cluster.alter(&cluster.isr_change("t", &[0, 1])).expect("broker 2 is behind");
    let mut handover = cluster.isr_change("t", &[0, 1, 2]);
    handover.partitions[0].successor = Some(BrokerId(2));
    cluster.alter(&handover).expect("it may join");
    assert_eq!(roles(cluster.partition("t")), (Some(2), vec![0, 1, 2], vec![]));
}

#[test]
fn lacking_replica_waits_for_one_with_records() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &[]);
    cluster.fence(1);
    cluster.fence(0);
    assert_eq!(roles(cluster.partition("t")), (None, vec![0], vec![]));
    cluster.unfence(0, vec![(topic_id(&cluster, "t"), PartitionIndex(0))]);
    assert_eq!(roles(cluster.partition("t")), (None, vec![], vec![]));
    assert!(cluster.partition("t").last_known_elr.is_empty(), "it has lost that place, too");
    assert_eq!(elect(&mut cluster, ElectionReason::Overdue, "t"), Err(Error::EligibleLeadersNotAvailable));
    cluster.unfence_with(1, vec![cluster.report("t", 0, 5, ReplicaCondition::Sound)]);
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]), "it is the best there is");
    assert_eq!(cluster.partition("t").recovery_state, LeaderRecoveryState::Recovering);
}

#[test]
fn follower_that_loses_its_records_is_not_elected() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    cluster.fence(1);
    cluster.unfence(1, Vec::new());
    assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0], vec![1]));
    for broker_id in [0, 1] {
        let lacking = cluster.report("t", 0, 0, ReplicaCondition::Lacking);
        let replicas = vec![ReplicaReport { leader_epoch: LeaderEpoch::NONE, ..lacking }];
        let broker_epoch = cluster.broker_epoch(broker_id);
        let report = ReportReplicas { broker_id: BrokerId(broker_id), broker_epoch, replicas };
        cluster.submit(&report).expect("it is registered");
    }
    assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0], vec![]), "the leader goes on");
    cluster.fence(0);
    assert_eq!(roles(cluster.partition("t")), (None, vec![0], vec![]));
}

#[test]
fn report_of_an_earlier_epoch_does_not_count() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &CACHED);
    let late = cluster.report("t", 0, 5, ReplicaCondition::Suspect);
    cluster.fence(0);
    cluster.fence(1);
    for (report, isr) in [(late, vec![1]), (cluster.report("t", 0, 5, ReplicaCondition::Suspect), vec![])] {
        let (broker_id, broker_epoch) = (BrokerId(1), cluster.broker_epoch(1));
        cluster.submit(&ReportReplicas { broker_id, broker_epoch, replicas: vec![report] }).expect("it is registered");
        assert_eq!(roles(cluster.partition("t")), (None, isr, vec![]));
    }
}

#[test]
fn cached_partition_gets_its_highest_replica_once_all_are_back() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1, 2], &CACHED);
    restart_all(&mut cluster, 3);
    assert_eq!(roles(cluster.partition("t")), (None, vec![], vec![]));
    cluster.unfence_with(0, vec![cluster.report("t", 0, 10, ReplicaCondition::Sound)]);
    cluster.unfence_with(1, vec![cluster.report("t", 0, 30, ReplicaCondition::Suspect)]);
    assert_eq!(cluster.partition("t").leader, None);
    cluster.unfence_with(2, vec![cluster.report("t", 0, 20, ReplicaCondition::Sound)]);
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]));
}

#[test]
fn replica_whose_position_is_not_known_is_no_candidate() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &CACHED);
    restart_all(&mut cluster, 2);
    let stale = ReplicaReport { leader_epoch: LeaderEpoch(0), ..cluster.report("t", 0, 50, ReplicaCondition::Sound) };
    cluster.unfence_with(0, vec![stale]);
    cluster.unfence_with(1, vec![cluster.report("t", 0, 30, ReplicaCondition::Sound)]);
    assert_eq!(cluster.partition("t").leader, None, "broker 0 may have more");
    let replicas = vec![cluster.report("t", 0, 40, ReplicaCondition::Sound)];
    let report = ReportReplicas { broker_id: BrokerId(0), broker_epoch: cluster.broker_epoch(0), replicas };
    cluster.submit(&report).expect("it is registered");
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(0)));
}

#[test]
fn unclean_election_by_setting_waits_for_nobody_who_has_left() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &[("unclean.leader.election.enable", "true")]);
    cluster.fence(1);
    cluster.fence(0);
    assert_eq!(cluster.submit(&UnregisterBroker { broker_id: BrokerId(0) }), Ok(1), "nobody else has everything");
    assert_eq!(roles(cluster.partition("t")), (None, vec![0], vec![]));
    cluster.unfence_with(1, vec![cluster.report("t", 0, 5, ReplicaCondition::Sound)]);
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(1)));
}

#[test]
fn last_leader_of_a_cached_partition_is_enough_after_a_while() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &CACHED);
    cluster.fence(1);
    cluster.submit(&cluster.registration(0, 2, false)).expect("restarted");
    cluster.unfence_with(0, vec![cluster.report("t", 0, 10, ReplicaCondition::Sound)]);
    assert_eq!(cluster.partition("t").leader, None, "the other may come");
    elect(&mut cluster, ElectionReason::Overdue, "t").expect("the last leader is back");
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(0)));
}

#[test]
fn last_eligible_replica_of_a_cached_partition_is_enough_after_a_while() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &[CACHED[0], MIN_ISR_2[0]]);
    cluster.fence(0);
    cluster.submit(&cluster.registration(1, 2, false)).expect("restarted");
    assert_eq!(roles(cluster.partition("t")), (None, vec![], vec![0]));
    cluster.submit(&cluster.registration(0, 2, false)).expect("restarted");
    cluster.unfence_with(0, vec![cluster.report("t", 0, 10, ReplicaCondition::Sound)]);
    assert_eq!(cluster.partition("t").leader, None, "the other may come");
    elect(&mut cluster, ElectionReason::Overdue, "t").expect("the other does not come");
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(0)));
}

#[test]
fn unclean_election_takes_the_highest_log() {
    let mut cluster = Cluster::of(3);
    let min_isr_1 = ("min.insync.replicas", "1");
    cluster.create_on("t", &[2, 0, 1], &[min_isr_1]);
    cluster.create_on("u", &[2, 0, 1], &[min_isr_1, ("unclean.leader.election.enable", "true")]);
    for topic in ["t", "u"] {
        cluster.alter(&cluster.isr_change(topic, &[2])).expect("a valid change");
    }
    cluster.fence(2);
    assert_eq!((cluster.partition("t").leader, cluster.partition("u").leader), (None, None));
    for (broker_id, end) in [(0, 4), (1, 6)] {
        let replicas = ["t", "u"].map(|topic| cluster.report(topic, 0, end, ReplicaCondition::Sound));
        let broker_epoch = cluster.broker_epoch(broker_id);
        let report = ReportReplicas { broker_id: BrokerId(broker_id), broker_epoch, replicas: replicas.into() };
        cluster.submit(&report).expect("it is registered");
    }
    assert_eq!(cluster.partition("u").leader, None, "the member of the ISR may come a second later");
    elect(&mut cluster, ElectionReason::Overdue, "u").expect("the topic prefers it to waiting for ever");
    assert_eq!(roles(cluster.partition("u")), (Some(1), vec![1], vec![]));
    assert_eq!(elect(&mut cluster, ElectionReason::Overdue, "t"), Err(Error::EligibleLeadersNotAvailable));
    assert_eq!(roles(cluster.partition("t")), (None, vec![2], vec![]));
    elect(&mut cluster, ElectionReason::Unclean, "t").expect("an operator wants it");
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]));
    assert_eq!(cluster.partition("t").recovery_state, LeaderRecoveryState::Recovering);
}

#[test]
fn unclean_election_pauses_deletion_only_if_it_may_lose_queues() {
    for (topic, is_paused) in [("t", false), (crate::QUEUE_STATE_TOPIC, true)] {
        let mut cluster = Cluster::of(2);
        cluster.create_on(topic, &[1, 0], &[("min.insync.replicas", "1")]);
        cluster.alter(&cluster.isr_change(topic, &[1])).expect("a valid change");
        cluster.fence(1);
        let replicas = vec![cluster.report(topic, 0, 4, ReplicaCondition::Sound)];
        let report = ReportReplicas { broker_id: BrokerId(0), broker_epoch: cluster.broker_epoch(0), replicas };
        cluster.submit(&report).expect("it is registered");

        elect(&mut cluster, ElectionReason::Unclean, topic).expect("an operator wants it");

        assert_eq!(cluster.image.is_deletion_paused(), is_paused, "{topic}");
    }
}

#[test]
fn preferred_leaders_come_back_in_one_request() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("a", &[0, 1], &[]);
    cluster.create_on("b", &[1, 0], &[]);
    cluster.submit(&cluster.registration(0, 2, true)).expect("restarted");
    cluster.unfence(0, Vec::new());
    assert_eq!(cluster.partition("a").leader, Some(BrokerId(1)));
    let a = topic_id(&cluster, "a");
    let all = ElectLeaders { reason: ElectionReason::Preferred, partitions: None };
    assert_eq!(cluster.submit(&all), [(a, PartitionIndex(0), Ok(()))]);
    assert_eq!(roles(cluster.partition("a")), (Some(0), vec![0, 1], vec![]));
    assert!(cluster.submit(&all).is_empty());
    assert_eq!(elect(&mut cluster, ElectionReason::Preferred, "a"), Err(Error::ElectionNotNeeded));

    cluster.fence(0);
    assert_eq!(elect(&mut cluster, ElectionReason::Preferred, "a"), Err(Error::PreferredLeaderNotAvailable));
    let unknown = (TopicId(Uuid([9; 16])), PartitionIndex(0));
    let request = ElectLeaders { reason: ElectionReason::Preferred, partitions: Some(vec![unknown; 2]) };
    let results = cluster.submit(&request);
    assert_eq!(results[0].2, Err(Error::UnknownTopicId { topic_id: unknown.0 }));
    assert_eq!(results[1].2, Err(Error::DuplicatePartition));
}

#[test]
fn stopping_broker_hands_over_what_others_can_lead() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("shared", &[0, 1], &[]);
    cluster.create_on("own", &[0], &[]);
    let stop = ShutDownBroker { broker_id: BrokerId(0), broker_epoch: cluster.broker_epoch(0) };
    assert_eq!(cluster.submit(&stop), Ok(1));
    assert_eq!(roles(cluster.partition("shared")), (Some(1), vec![0, 1], vec![]), "it goes on replicating");
    assert_eq!(cluster.partition("own").leader, Some(BrokerId(0)));
    let offset = cluster.image.metadata_offset;
    assert_eq!(cluster.submit(&stop), Ok(1));
    assert_eq!(cluster.image.metadata_offset, offset, "nothing was recorded");

    cluster.alter(&cluster.isr_change("shared", &[1])).expect("a valid change");
    let back = cluster.alter(&cluster.isr_change("shared", &[0, 1]));
    assert_eq!(back, Err(Error::IneligibleReplica { broker_id: BrokerId(0) }));
    let created = cluster.create(new_topic("new", 4, 1)).expect("broker 1 is there");
    let topic = cluster.image.topics.by_id(created.topic_id).expect("created");
    assert!(topic.partitions.iter().all(|partition| partition.replicas == brokers(&[1])));
    cluster.start(0, 2, true);
    assert!(cluster.image.brokers.get(BrokerId(0)).is_some_and(|broker| !broker.shutting_down));
}

#[test]
fn after_a_stop_of_the_whole_cluster_the_first_that_returns_leads() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1, 2], &[("min.insync.replicas", "1")]);
    for broker_id in 0..3 {
        let broker_epoch = cluster.broker_epoch(broker_id);
        cluster.submit(&ShutDownBroker { broker_id: BrokerId(broker_id), broker_epoch }).expect("it is registered");
    }
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(2)), "nobody else could take over");
    [2, 0, 1].into_iter().for_each(|broker_id| cluster.fence(broker_id));
    assert_eq!(roles(cluster.partition("t")), (None, vec![0, 1, 2], vec![]), "nothing was acknowledged without them");
    cluster.start(2, 2, true);
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(2)));
}

#[test]
fn broker_is_unregistered_only_when_it_is_gone() {
    let mut cluster = Cluster::of(2);
    cluster.create_on("t", &[0, 1], &[]);
    let leave = UnregisterBroker { broker_id: BrokerId(0) };
    assert_eq!(cluster.submit(&leave), Err(Error::BrokerIsRunning { broker_id: BrokerId(0) }));
    cluster.fence(0);
    assert_eq!(cluster.submit(&leave), Ok(0), "broker 1 has everything");
    assert_eq!(cluster.submit(&leave), Err(Error::UnknownBroker { broker_id: BrokerId(0) }));
    assert_eq!(cluster.partition("t").replicas, brokers(&[0, 1]), "a reassignment moves its replicas");
    reassign(&mut cluster, "t", Some(&[1])).expect("broker 1 is in sync");
    assert_eq!(cluster.partition("t").replicas, brokers(&[1]));
    cluster.start(0, 1, true);
}

#[test]
fn reassignment_ends_when_the_new_replicas_are_in_sync() {
    let mut cluster = Cluster::of(4);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    reassign(&mut cluster, "t", Some(&[2, 3])).expect("they are registered");
    let partition = cluster.partition("t").clone();
    assert_eq!(partition.replicas, brokers(&[2, 3, 0, 1]));
    assert_eq!((&partition.adding, &partition.removing), (&brokers(&[2, 3]), &brokers(&[0, 1])));
    assert_eq!(partition.directories, [2, 3, 0, 1].map(directory_of));
    assert_eq!(roles(&partition), (Some(0), vec![0, 1], vec![]));
    assert_eq!(partition.replication_factor(), 2);

    cluster.alter(&cluster.isr_change("t", &[0, 1, 2])).expect("a valid change");
    assert_eq!(cluster.partition("t").replicas.len(), 4);
    assert_eq!(cluster.through_snapshot(), cluster.image);
    cluster.alter(&cluster.isr_change("t", &[0, 1, 2, 3])).expect("a valid change");
    let partition = cluster.partition("t").clone();
    assert_eq!((&partition.replicas, roles(&partition)), (&brokers(&[2, 3]), (Some(2), vec![2, 3], vec![])));
    assert!(partition.adding.is_empty() && partition.removing.is_empty());
}

#[test]
fn reassignment_is_cancelled_or_replaced() {
    let mut cluster = Cluster::of(4);
    cluster.create_on("t", &[0, 1], &[]);
    assert_eq!(reassign(&mut cluster, "t", None), Err(Error::NoReassignmentInProgress));
    reassign(&mut cluster, "t", Some(&[2])).expect("it is registered");
    reassign(&mut cluster, "t", Some(&[3, 0])).expect("it is registered");
    let partition = cluster.partition("t").clone();
    assert_eq!(partition.replicas, brokers(&[3, 0, 1]), "broker 2 had nothing yet");
    assert_eq!((&partition.adding, &partition.removing), (&brokers(&[3]), &brokers(&[1])));
    reassign(&mut cluster, "t", None).expect("there is one");
    let partition = cluster.partition("t");
    assert_eq!((&partition.replicas, roles(partition)), (&brokers(&[0, 1]), (Some(0), vec![0, 1], vec![])));
    assert!(partition.adding.is_empty() && partition.removing.is_empty());
    assert!(matches!(reassign(&mut cluster, "t", Some(&[9])), Err(Error::InvalidAssignment { .. })));
    assert!(matches!(reassign(&mut cluster, "t", Some(&[])), Err(Error::InvalidAssignment { .. })));
}

#[test]
fn replica_of_a_replaced_reassignment_stays_while_it_is_eligible() {
    let mut cluster = Cluster::of(4);
    cluster.create_on("t", &[0, 1], &MIN_ISR_2);
    reassign(&mut cluster, "t", Some(&[0, 1, 2, 3])).expect("they are registered");
    cluster.alter(&cluster.isr_change("t", &[0, 1, 2])).expect("a valid change");
    cluster.alter(&cluster.isr_change("t", &[0])).expect("a valid change");
    reassign(&mut cluster, "t", Some(&[0, 1, 3])).expect("they are registered");
    assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0], vec![1, 2]));
    [0, 1].into_iter().for_each(|broker_id| cluster.fence(broker_id));
    assert_eq!(cluster.partition("t").leader, Some(BrokerId(2)), "it has everything that was acknowledged");
}

#[test]
fn replicas_are_added_and_taken_away() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0], &[]);
    reassign(&mut cluster, "t", Some(&[0, 1, 2])).expect("they are registered");
    cluster.alter(&cluster.isr_change("t", &[0, 1, 2])).expect("a valid change");
    assert!(cluster.partition("t").adding.is_empty());
    reassign(&mut cluster, "t", Some(&[1])).expect("it is in sync");
    let partition = cluster.partition("t");
    assert_eq!((&partition.replicas, roles(partition)), (&brokers(&[1]), (Some(1), vec![1], vec![])));
}
