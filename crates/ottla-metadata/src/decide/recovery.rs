//! RecoverQuorum: a cluster goes on after the majority of its controllers is lost for good.

use ottla_base::{BrokerId, Generation, LeaderEpoch, PartitionEpoch, PartitionIndex, ProducerId, TopicId};
use serde::{Deserialize, Serialize};

use super::levels::new_generation;
use super::{Context, Decide, Decision, require_level_2};
use crate::{
    BrokerRegistrationChangeRecord, Error, Mirror, MirrorState, Partition, PartitionRecord, ProducerIdsRecord, Record,
    UnregisterControllerRecord,
};

/// The number of leader and partition epochs that a recovery leaves out.
const EPOCHS_SKIPPED: i32 = 1_000_000;

/// The number of producer ids that a recovery leaves out.
const PRODUCER_IDS_SKIPPED: i64 = 1 << 40;

/// Goes on from the metadata of one surviving controller, which may lack the newest entries.
///
/// All controllers have to register again, so that new ones may take the ids of those that are lost. No epoch and no producer id that the
/// missing entries may have given out is given out again, and no ISR is believed: a partition gets a leader when all
/// its replicas are back, except those on brokers that have been [unregistered](super::UnregisterBroker). The one with the highest log
/// position leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoverQuorum {}

impl Decide for RecoverQuorum {
    /// The new generation of the metadata log.
    type Response = Result<Generation, Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        if let Err(error) = require_level_2(context) {
            return Decision::unchanged(Err(error));
        }
        let image = context.image;
        let generation = new_generation(context);
        let next_producer_id = ProducerId(image.next_producer_id.0.saturating_add(PRODUCER_IDS_SKIPPED));
        let response = Ok(generation.generation);
        let mut records =
            vec![Record::Generation(generation), Record::ProducerIds(ProducerIdsRecord { next_producer_id })];
        let controllers = image.controllers.keys().copied();
        records.extend(
            controllers.map(|controller_id| Record::UnregisterController(UnregisterControllerRecord { controller_id })),
        );
        records.extend(image.brokers.unfenced().map(|broker| {
            let change = BrokerRegistrationChangeRecord::of(broker.broker_id, broker.broker_epoch);
            Record::BrokerRegistrationChange(BrokerRegistrationChangeRecord { fenced: Some(true), ..change })
        }));
        for topic in image.topics.iter() {
            let partitions = topic.indexed_partitions();
            records.extend(partitions.map(|(index, p)| Record::Partition(without_leader(topic.topic_id, index, p))));
        }
        // The metadata may have lost a promotion, and the mirror would then write among the records of clients.
        let mirrors = image.mirrors.values().filter(|mirror| mirror.state == MirrorState::Mirroring);
        records.extend(
            mirrors.map(|it| Record::Mirror(Mirror { state: MirrorState::Paused, ..Mirror::clone(it) }.into())),
        );
        Decision { records, response }
    }
}

fn without_leader(topic_id: TopicId, index: PartitionIndex, partition: &Partition) -> PartitionRecord {
    let nobody = Vec::<BrokerId>::new;
    let state = Partition {
        isr: nobody(),
        elr: nobody(),
        last_known_elr: nobody(),
        candidates: Vec::new(),
        leader: None,
        leader_epoch: LeaderEpoch(partition.leader_epoch.0 + EPOCHS_SKIPPED),
        partition_epoch: PartitionEpoch(partition.partition_epoch.0 + EPOCHS_SKIPPED),
        ..partition.clone()
    };
    PartitionRecord { topic_id, partition: index, state }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Cluster, roles};
    use crate::{RegisterBroker, ReplicaCondition, UnregisterBroker};

    #[test]
    fn replica_of_an_unregistered_broker_gets_a_directory_of_its_successor() {
        let mut cluster = Cluster::of(3);
        cluster.create_on("t", &[0, 1, 2], &[]);
        cluster.submit(&RecoverQuorum {}).expect("level 2");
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
    fn recovered_cluster_repeats_nothing_and_elects_the_best_of_those_that_are_left() {
        let mut cluster = Cluster::of(3);
        cluster.create_on("t", &[0, 1, 2], &[]);
        let before = cluster.image.clone();
        let founded = before.generation.as_ref().expect("level 2").generation;
        let generation = cluster.submit(&RecoverQuorum {}).expect("level 2");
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
        assert!(epochs > EPOCHS_SKIPPED);
        assert_eq!(cluster.through_snapshot(), cluster.image);
    }
}
