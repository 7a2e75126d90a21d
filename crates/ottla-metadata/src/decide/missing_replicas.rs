//! Topics that were created before all their brokers were there, and get the other replicas later.

use ottla_base::TopicId;
use serde::{Deserialize, Serialize};

use super::cordons::is_cordoned;
use super::election::Change;
use super::placement::Placer;
use super::reassignments::assign;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX};
use crate::{Image, Partition, Record, Topic, WantedReplicasRecord};

/// Gives topics the replicas that they miss, as far as brokers have come for them. The active controller asks for this by itself. Of the
/// topics, a request changes as many as one entry may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddMissingReplicas {}

impl AddMissingReplicas {
    /// Returns true if a topic can get replicas that it misses.
    pub fn is_due(image: &Image) -> bool {
        let mut incomplete = image.topics.iter().filter(|topic| topic.wanted_replicas.is_some()).peekable();
        incomplete.peek().is_some() && {
            let brokers = image.brokers.iter().filter(|it| it.may_lead() && !is_cordoned(image, it.broker_id)).count();
            incomplete.any(|topic| topic.partitions.iter().any(|p| can_grow(p, next_factor(topic, brokers))))
        }
    }
}

impl Decide for AddMissingReplicas {
    /// The number of partitions that get replicas.
    type Response = usize;

    /// The replicas come by a reassignment to the places that they would have had, so that leaders are spread as well.
    fn decide(&self, context: &Context<'_>) -> Decision<usize> {
        let mut placer = Placer::new(context);
        let (mut records, mut partitions) = (Vec::new(), 0);
        for topic in context.image.topics.iter() {
            let factor = next_factor(topic, placer.unfenced());
            let growing = topic.partitions.iter().filter(|partition| can_grow(partition, factor)).count();
            if growing == 0 {
                continue;
            }
            if partitions > 0 && records.len() + growing >= RECORDS_PER_REQUEST_MAX {
                break;
            }
            partitions += growing;
            for (index, partition) in topic.indexed_partitions().filter(|(_, partition)| can_grow(partition, factor)) {
                let target = placer.place(index, factor);
                let mut change = Change::of(context, topic, index, partition);
                assign(change.partition_mut(), &partition.replicas, &target, &mut placer);
                records.extend(change.build(context.image).map(Record::PartitionChange));
            }
            let is_met = |partition: &Partition| {
                can_grow(partition, factor) || partition.replicas.len() - partition.removing.len() >= factor
            };
            if topic.wanted_replicas == Some(factor as i16)
                && topic.partitions.iter().all(|partition| is_met(partition))
            {
                records.push(wanted_replicas(topic.topic_id, None));
            }
        }
        Decision { records, response: partitions }
    }
}

/// The number of replicas that a topic can have now; 0 if it misses none.
fn next_factor(topic: &Topic, brokers: usize) -> usize {
    topic.wanted_replicas.map_or(0, |wanted| usize::try_from(wanted).unwrap_or(0).min(brokers))
}

/// Returns true if a partition can get more replicas, up to `factor`. New ones need a leader to get their records from.
fn can_grow(partition: &Partition, factor: usize) -> bool {
    !partition.is_moving() && partition.leader.is_some() && partition.replicas.len() < factor
}

/// The record that a topic shall have more replicas, or no longer.
pub(super) fn wanted_replicas(topic_id: TopicId, replication_factor: Option<i16>) -> Record {
    Record::WantedReplicas(WantedReplicasRecord { topic_id, replication_factor })
}

#[cfg(test)]
mod tests {
    use ottla_base::{BrokerId, DirectoryId, PartitionIndex, Uuid};

    use super::*;
    use crate::testing::{Cluster, brokers, new_topic, roles};
    use crate::{
        AlterPartitionReassignments, Bootstrap, CreateTopics, Error, METADATA_LEVELS, Reassignment,
        internal_replication_factor,
    };

    /// A cluster that three controllers have founded a moment ago. Only broker 0 has joined.
    fn beginning() -> Cluster {
        let controllers = (0..3).map(|id| (BrokerId(id), DirectoryId(Uuid([id as u8; 16])))).collect();
        let founding = Bootstrap { level: METADATA_LEVELS.max, controllers, ..Bootstrap::default() };
        let mut cluster = Cluster::founded_by(founding);
        cluster.start(0, 1, true);
        cluster
    }

    fn awaits_brokers(cluster: &Cluster, factor: i16) -> bool {
        CreateTopics { topics: vec![new_topic("u", 1, factor)], validate_only: false }.awaits_brokers(&cluster.image)
    }

    /// Lets all replicas of partition 0 of `topic` catch up.
    fn catch_up(cluster: &mut Cluster, topic: &str) {
        let replicas: Vec<i32> = cluster.partition(topic).replicas.iter().map(|id| id.0).collect();
        cluster.alter(&cluster.isr_change(topic, &replicas)).expect("all are there");
    }

    #[test]
    fn topic_that_comes_before_its_brokers_gets_their_replicas_later() {
        let mut cluster = beginning();
        assert!(awaits_brokers(&cluster, -1) && awaits_brokers(&cluster, 2) && !awaits_brokers(&cluster, 1));
        let created = cluster.create(new_topic("t", 1, -1)).expect("new");
        assert_eq!((created.replication_factor, created.missing_replicas), (1, 2));
        assert!(!awaits_brokers(&cluster, -1), "once is enough");
        assert_eq!(cluster.through_snapshot(), cluster.image);
        assert!(!AddMissingReplicas::is_due(&cluster.image));
        assert_eq!(cluster.submit(&AddMissingReplicas {}), 0);

        for (broker_id, wanted) in [(1, Some(3)), (2, None)] {
            cluster.start(broker_id, 1, true);
            assert!(AddMissingReplicas::is_due(&cluster.image));
            assert_eq!(cluster.submit(&AddMissingReplicas {}), 1);
            assert!(!AddMissingReplicas::is_due(&cluster.image));
            assert_eq!(cluster.image.topics.by_name("t").expect("created").wanted_replicas, wanted);
            catch_up(&mut cluster, "t");
        }
        let mut isr = roles(cluster.partition("t")).1;
        isr.sort_unstable();
        assert_eq!(isr, [0, 1, 2]);
        assert_eq!(cluster.partition("t").replication_factor(), 3);
    }

    #[test]
    fn whoever_assigns_replicas_decides_their_number() {
        let mut cluster = beginning();
        let topic_id = cluster.create(new_topic("t", 1, -1)).expect("new").topic_id;
        let request = Reassignment { topic_id, partition: PartitionIndex(0), replicas: Some(brokers(&[0])) };
        assert_eq!(cluster.submit(&AlterPartitionReassignments { partitions: vec![request] }), [Ok(())]);
        [1, 2].into_iter().for_each(|broker_id| cluster.start(broker_id, 1, true));
        assert!(!AddMissingReplicas::is_due(&cluster.image));
    }

    #[test]
    fn more_replicas_than_there_can_be_are_refused() {
        let mut cluster = beginning();
        let refused = cluster.create(new_topic("t", 1, 4));
        assert_eq!(refused, Err(Error::TooFewBrokers { factor: 4, registered: 3 }));
        assert!(!awaits_brokers(&cluster, 4));
    }

    #[test]
    fn configured_factor_of_an_internal_topic_is_the_least() {
        let factors = |image: &Image| [1, 3, 5].map(|configured| internal_replication_factor(image, configured));
        assert_eq!(factors(&beginning().image), [3, 3, 3]);
        assert_eq!(factors(&Cluster::of(5).image), [3, 3, 5]);
        let mut alone = Cluster::founded_at(1);
        alone.start(0, 1, true);
        assert_eq!(factors(&alone.image), [1, 1, 1]);
    }
}
