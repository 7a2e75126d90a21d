//! RestoreCluster and RecoverQuorum: a cluster continues from metadata that may lack its newest changes.

use ottla_base::{BrokerId, Generation, LeaderEpoch, Timestamp};
use serde::{Deserialize, Serialize};

use super::levels::new_generation;
use super::migrate::end_migration_pause;
use super::skipped_ids::{skip_epochs, skip_logged_epoch, skip_producer_id, skip_schema_id};
use super::{Context, Decide, Decision};
use crate::image::RECOVERED_AT;
use crate::image::recovered_starts::RECOVERED_START_COUNTERS;
use crate::{
    BrokerRegistrationChangeRecord, ConfigRecord, ConfigResource, DELETION_PAUSED, Image, Mirror, MirrorState,
    Partition, PartitionRecord, ProducerIdsRecord, Record, SCHEMA_ID_MIN, SeenStart, UnregisterControllerRecord,
};

/// The cluster's state has been rolled back. Pauses deletion and mirrors, and skips the ids and epochs that may have
/// been issued since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreCluster {
    /// The wall clock.
    pub now: Timestamp,
}

impl Decide for RestoreCluster {
    type Response = ();

    fn decide(&self, context: &Context<'_>) -> Decision<()> {
        Decision { records: after_rollback(context, self.now, |partition| partition), response: () }
    }
}

/// Continues from the metadata of one controller, which may be older than the logs of brokers. It includes all that
/// [`RestoreCluster`] does.
///
/// All controllers have to register again, so that new ones may take the ids of those that are lost. No ISR is trusted:
/// a partition gets a leader when all its replicas are back, except those on brokers that have been
/// [unregistered](super::UnregisterBroker). The one with the highest log position leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverQuorum {
    /// The wall clock.
    pub now: Timestamp,
    /// The node's knowledge beyond its metadata.
    pub seen: SeenMetadata,
}

/// The facts that a node has stored outside its metadata log, which may be an older copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenMetadata {
    /// The generations. The recovery ends them all.
    pub generations: Vec<Generation>,
    /// The highest leader epoch of any partition.
    pub leader_epoch_max: Option<LeaderEpoch>,
    /// The node, whose disks the operator has chosen as the newest.
    #[serde(default)]
    pub node_id: Option<BrokerId>,
}

impl RecoverQuorum {
    /// A recovery by a node that knows no more than its metadata.
    pub fn at(now: Timestamp) -> RecoverQuorum {
        RecoverQuorum { now, seen: SeenMetadata::default() }
    }

    /// See [`Image::recovered_starts`]. A broker may not have run since an earlier recovery.
    fn start_counters(&self, image: &Image) -> Record {
        let (earlier, mut starts) = (image.recovered_starts(), Vec::new());
        for broker in image.brokers.iter() {
            let is_chosen = Some(broker.broker_id) == self.seen.node_id;
            let kept = earlier.iter().filter(|seen| broker.directories.contains(&seen.directory)).copied();
            starts.extend(kept.chain(broker.seen_starts()).map(|seen| SeenStart { is_chosen, ..seen }));
        }
        recovered_starts(&starts)
    }

    fn beyond_seen_epochs(&self, partition: Partition) -> Partition {
        match self.seen.leader_epoch_max {
            Some(seen) if seen >= partition.leader_epoch => skip_logged_epoch(&partition, seen),
            _ => partition,
        }
    }
}

impl Decide for RecoverQuorum {
    /// The new generation of the metadata log; `None` on a single node.
    type Response = Option<Generation>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let image = context.image;
        if image.metadata_level() < 2 {
            let records = after_rollback(context, self.now, |partition| self.beyond_seen_epochs(partition));
            return Decision { records, response: None };
        }

        let mut generation = new_generation(context);
        for seen in &self.seen.generations {
            if !generation.earlier.contains(seen) {
                generation.earlier.push(*seen);
            }
        }
        let response = Some(generation.generation);
        let mut records = vec![Record::Generation(generation), self.start_counters(image)];

        for &controller_id in image.controllers.keys() {
            records.push(Record::UnregisterController(UnregisterControllerRecord { controller_id }));
        }
        for broker in image.brokers.iter() {
            let mut change = BrokerRegistrationChangeRecord::of(broker.broker_id, broker.broker_epoch);
            change.fenced = Some(true);
            // The broker may have been restored along with its controller. Elections compare the logs anyway.
            change.start_counter = Some(0);
            records.push(Record::BrokerRegistrationChange(change));
        }

        records
            .extend(after_rollback(context, self.now, |partition| without_leader(self.beyond_seen_epochs(partition))));
        Decision { records, response }
    }
}

/// A controller that a recovery has left behind has seen these starts of brokers. The recovered metadata may be older.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddSeenStarts {
    /// The starts.
    pub starts: Vec<SeenStart>,
}

impl Decide for AddSeenStarts {
    type Response = ();

    fn decide(&self, context: &Context<'_>) -> Decision<()> {
        let known = context.image.recovered_starts();
        let is_known = |seen: &SeenStart| {
            known.iter().any(|it| it.directory == seen.directory && it.start_counter >= seen.start_counter)
        };
        let newer = Vec::from_iter(self.starts.iter().copied().filter(|seen| !is_known(seen)));
        if newer.is_empty() {
            return Decision::unchanged(());
        }
        Decision { records: vec![recovered_starts(&[known, newer].concat())], response: () }
    }
}

fn recovered_starts(starts: &[SeenStart]) -> Record {
    cluster_setting(RECOVERED_START_COUNTERS, Vec::from_iter(starts.iter().map(SeenStart::to_string)).join(","))
}

/// The records that make older metadata safe to continue from. `change` is applied to every partition.
fn after_rollback(context: &Context<'_>, now: Timestamp, change: impl Fn(Partition) -> Partition) -> Vec<Record> {
    let Context { image, entropy, .. } = *context;
    let next_producer_id = skip_producer_id(image.next_producer_id, now, entropy);
    let mut records = pause_deletion(image);
    records.extend([
        cluster_setting(RECOVERED_AT, now.0.max(0)),
        cluster_setting(SCHEMA_ID_MIN, skip_schema_id(image.schema_id_min(), now, entropy)),
        Record::ProducerIds(ProducerIdsRecord { next_producer_id }),
    ]);

    for topic in image.topics.iter() {
        for (partition, state) in topic.indexed_partitions() {
            let state = change(skip_epochs(state, now));
            records.push(Record::Partition(PartitionRecord { topic_id: topic.topic_id, partition, state }));
        }
    }

    // The metadata may have lost a promotion, and the mirror would then write among the records of clients.
    for mirror in image.mirrors.values().filter(|mirror| mirror.state == MirrorState::Mirroring) {
        records.push(Record::Mirror(Mirror { state: MirrorState::Paused, ..Mirror::clone(mirror) }.into()));
    }
    records
}

/// The records that pause deletion because something may have been lost.
pub(super) fn pause_deletion(image: &Image) -> Vec<Record> {
    [cluster_setting(DELETION_PAUSED, true)].into_iter().chain(end_migration_pause(image)).collect()
}

pub(super) fn cluster_setting(name: &str, value: impl ToString) -> Record {
    let resource = ConfigResource::ClusterDefault;
    Record::Config(ConfigRecord { resource, name: name.to_owned(), value: Some(value.to_string()) })
}

/// The ISR may be outdated, so it proves no replica complete. It still shows that the others have been behind.
fn without_leader(partition: Partition) -> Partition {
    let members = partition.isr.iter().chain(&partition.elr).chain(&partition.last_known_elr).copied();
    Partition {
        isr: Vec::new(),
        elr: Vec::new(),
        // With cached acks, these would end the wait for the others.
        last_known_elr: members.filter(|_| partition.durable_acks).collect(),
        candidates: Vec::new(),
        leader: None,
        ..partition
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::skipped_ids::MARGIN;
    use crate::testing::{Cluster, roles};
    use crate::{ElectLeaders, ElectionReason, RegisterBroker, ReplicaCondition, UnregisterBroker};

    const NOW: Timestamp = Timestamp(1_800_000_000_000);

    #[test]
    fn two_restores_of_one_backup_pause_deletion_and_issue_different_ids() {
        let mut cluster = Cluster::of(1);
        let backup = cluster.image.clone();
        let [first, second] = [0, 1].map(|_| {
            cluster.image = backup.clone();
            cluster.submit(&RestoreCluster { now: NOW });
            cluster.image.clone()
        });

        assert!(first.is_deletion_paused() && !backup.is_deletion_paused());
        assert!(first.next_producer_id.0.abs_diff(second.next_producer_id.0) > 1_000_000);
        assert!(first.schema_id_min().abs_diff(second.schema_id_min()) > 1000);
    }

    #[test]
    fn a_recovery_keeps_the_starts_of_brokers_and_takes_only_newer_ones_from_others() {
        let mut cluster = Cluster::of(2);
        let before = Vec::from_iter(cluster.image.brokers.iter().flat_map(|broker| broker.seen_starts()));
        let seen = SeenMetadata { node_id: Some(BrokerId(0)), ..SeenMetadata::default() };
        cluster.submit(&RecoverQuorum { now: NOW, seen });

        let newer = SeenStart { start_counter: before[0].start_counter + 1, ..before[0] };
        cluster.submit_locally(&AddSeenStarts { starts: vec![newer, before[1]] });
        assert_eq!(cluster.image.recovered_starts(), [SeenStart { is_chosen: true, ..before[0] }, before[1], newer]);

        cluster.submit(&RecoverQuorum::at(NOW));
        assert_eq!(cluster.image.recovered_starts(), [before[0], newer, before[1]]);
    }

    #[test]
    fn the_leader_epoch_passes_those_in_the_logs() {
        let mut cluster = Cluster::of(2);
        cluster.create_on("t", &[0, 1], &[]);
        cluster.submit(&RecoverQuorum::at(NOW));
        let logged = cluster.partition("t").leader_epoch.0 + 3;

        cluster.unfence_with(0, vec![cluster.report("t", logged, 5, ReplicaCondition::Sound)]);
        cluster.unfence_with(1, vec![cluster.report("t", 0, 9, ReplicaCondition::Sound)]);
        assert_eq!(cluster.partition("t").leader, Some(BrokerId(0)));
        assert!(cluster.partition("t").leader_epoch.0 > logged + MARGIN);
    }

    #[test]
    fn a_partition_whose_logs_are_all_missing_does_not_come_back_empty() {
        for (second, leader) in [(ReplicaCondition::Lacking, None), (ReplicaCondition::Sound, Some(BrokerId(1)))] {
            let mut cluster = Cluster::of(2);
            cluster.create_on("t", &[0, 1], &[]);
            cluster.submit(&RecoverQuorum::at(NOW));
            // Resuming deletion is no consent to an empty partition.
            cluster.image.apply_record(&cluster_setting(DELETION_PAUSED, false));

            cluster.unfence_with(0, vec![cluster.report("t", -1, 0, ReplicaCondition::Lacking)]);
            cluster.unfence_with(1, vec![cluster.report("t", -1, 0, second)]);
            assert_eq!(cluster.partition("t").leader, leader);
        }
    }

    #[test]
    fn replica_of_an_unregistered_broker_gets_a_directory_of_its_successor() {
        let mut cluster = Cluster::of(3);
        cluster.create_on("t", &[0, 1, 2], &[]);
        cluster.submit(&RecoverQuorum::at(NOW)).expect("level 2");
        cluster.submit(&UnregisterBroker { broker_id: BrokerId(1) }).expect("it is fenced");
        let empty = ottla_base::DirectoryId(ottla_base::Uuid([99; 16]));
        for id in [1, 2] {
            let successor = RegisterBroker { directories: vec![empty], ..cluster.registration(id, 2, true) };
            cluster.submit(&successor).expect("no other process has the id");
        }
        let has_moved = |id| cluster.partition("t").directory_of(BrokerId(id)) == Some(empty);
        assert!(has_moved(1));
        assert!(!has_moved(2), "its disk may only be unmounted, and have the longest log");
    }

    #[test]
    fn a_survivor_that_was_out_of_sync_leads_only_at_an_operators_request() {
        let mut cluster = Cluster::of(3);
        cluster.create_on("t", &[1, 2, 0], &[]);
        cluster.alter(&cluster.isr_change("t", &[1, 2])).expect("a valid change");
        cluster.submit(&RecoverQuorum::at(NOW)).expect("level 2");
        cluster.unfence_with(0, vec![cluster.report("t", 0, 5, ReplicaCondition::Sound)]);

        let lost = [1, 2].map(|id| cluster.submit(&UnregisterBroker { broker_id: BrokerId(id) }));
        assert_eq!((lost, cluster.partition("t").leader), ([Ok(0), Ok(1)], None));

        for id in [1, 2] {
            let directories = vec![ottla_base::DirectoryId(ottla_base::Uuid([90 + id as u8; 16]))];
            cluster.submit(&RegisterBroker { directories, ..cluster.registration(id, 2, true) }).expect("a free id");
            cluster.unfence_with(id, vec![cluster.report("t", -1, 0, ReplicaCondition::Lacking)]);
        }
        let mut elect = |reason| {
            cluster.submit(&ElectLeaders { reason, partitions: None });
            cluster.partition("t").leader
        };
        assert_eq!(elect(ElectionReason::Overdue), None);
        assert_eq!(elect(ElectionReason::Unclean), Some(BrokerId(0)));
    }

    #[test]
    fn recovered_cluster_repeats_nothing_and_elects_the_best_of_those_that_are_left() {
        let mut cluster = Cluster::of(3);
        cluster.create_on("t", &[0, 1, 2], &[]);
        let before = cluster.image.clone();
        let founded = before.generation.as_ref().expect("level 2").generation;
        let generation = cluster.submit(&RecoverQuorum::at(NOW)).expect("level 2");
        let recovered = cluster.image.generation.as_ref().expect("level 2");
        assert_eq!((recovered.generation, &recovered.earlier), (generation, &vec![founded]));
        assert_ne!(generation, founded);
        assert!(cluster.image.next_producer_id.0 >= 1 << 40);
        assert_eq!(roles(cluster.partition("t")), (None, vec![], vec![]));

        cluster.unfence_with(0, vec![cluster.report("t", 0, 5, ReplicaCondition::Sound)]);
        cluster.unfence_with(1, vec![cluster.report("t", 0, 6, ReplicaCondition::Sound)]);
        assert_eq!(cluster.partition("t").leader, None, "broker 2 may have more");
        cluster.submit(&UnregisterBroker { broker_id: BrokerId(2) }).expect("it is fenced");
        assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]));
        let epochs = cluster.partition("t").leader_epoch.0
            - before.topics.by_name("t").expect("it exists").partitions[0].leader_epoch.0;
        assert!(epochs > MARGIN);
        assert_eq!(cluster.through_snapshot(), cluster.image);
    }

    #[test]
    fn a_partition_that_is_added_after_a_rollback_repeats_no_epoch() {
        let mut cluster = Cluster::of(1);
        cluster.create_on("t", &[0], &[]);
        let add_partition = |cluster: &mut Cluster, count| {
            let topics = vec![crate::NewPartitions { name: crate::testing::name("t"), count, assignments: None }];
            assert_eq!(cluster.submit(&crate::CreatePartitions { topics, validate_only: false }), [Ok(())]);
            cluster.image.topics.by_name("t").unwrap().partitions.last().unwrap().leader_epoch
        };
        assert_eq!(add_partition(&mut cluster, 2), LeaderEpoch(0));

        cluster.submit(&RestoreCluster { now: NOW });
        assert_eq!(add_partition(&mut cluster, 3), LeaderEpoch(crate::skip_epoch(0, NOW)));
    }
}
