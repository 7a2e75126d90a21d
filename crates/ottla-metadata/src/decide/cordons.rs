//! Brokers that the placement leaves out, because their dynamic `cordoned.log.dirs` is `*` (KIP-1066). As in Kafka, a manual assignment may
//! name them.
//!
//! The metadata has neither the paths of log directories nor the settings of a node's file, so no other value counts.

use ottla_base::BrokerId;

use crate::{ConfigRecord, ConfigResource, Error, Image, Record};

const SETTING: &str = "cordoned.log.dirs";

pub(super) fn is_cordoned(image: &Image, broker_id: BrokerId) -> bool {
    let value = image.broker_configs.get(&Some(broker_id)).and_then(|configs| configs.get(SETTING));
    value.is_some_and(|value| value.trim() == "*")
}

/// The registered brokers that are cordoned.
pub(super) fn cordoned(image: &Image) -> impl Iterator<Item = BrokerId> {
    image.brokers.iter().map(|broker| broker.broker_id).filter(|broker_id| is_cordoned(image, *broker_id))
}

/// The error for a lack of brokers, if a cordon has a part in it.
pub(super) fn blame(image: &Image) -> Option<Error> {
    cordoned(image).next().map(|broker_id| Error::TooFewUncordoned { broker_id })
}

/// The record that ends a broker's cordon, if it has one.
pub(super) fn lift(image: &Image, broker_id: BrokerId) -> Option<Record> {
    let record = ConfigRecord { resource: ConfigResource::Broker(broker_id), name: SETTING.to_owned(), value: None };
    is_cordoned(image, broker_id).then_some(Record::Config(record))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Cluster, name, new_topic};
    use crate::{
        AddMissingReplicas, AlterConfigs, ConfigChange, CreatePartitions, NewPartitions, ResourceChange,
        UnregisterBroker, internal_replication_factor,
    };

    fn set(cluster: &mut Cluster, broker_id: i32, value: Option<&str>) {
        let changes = vec![ConfigChange { name: SETTING.to_owned(), value: value.map(str::to_owned) }];
        let change = ResourceChange { resource: ConfigResource::Broker(BrokerId(broker_id)), changes, based_on: None };
        assert_eq!(cluster.submit(&AlterConfigs { resources: vec![change], validate_only: false }), [Ok(())]);
    }

    #[test]
    fn new_partitions_are_placed_on_the_other_brokers() {
        let mut cluster = Cluster::of(3);
        set(&mut cluster, 1, Some("*"));
        cluster.create(new_topic("t", 6, 2)).expect("two brokers are left");
        let topics = vec![NewPartitions { name: name("t"), count: 12, assignments: None }];
        assert_eq!(cluster.submit(&CreatePartitions { topics, validate_only: false }), [Ok(())]);
        let partitions = &cluster.image.topics.by_name("t").expect("created").partitions;
        assert!(partitions.iter().all(|partition| !partition.replicas.contains(&BrokerId(1))));
        assert_eq!(internal_replication_factor(&cluster.image, 3), 2);

        assert_eq!(cluster.create(new_topic("u", 1, 3)), Err(Error::TooFewUncordoned { broker_id: BrokerId(1) }));
        [0, 2].into_iter().for_each(|broker_id| set(&mut cluster, broker_id, Some("*")));
        assert_eq!(cluster.create(new_topic("u", 1, -1)), Err(Error::TooFewUncordoned { broker_id: BrokerId(0) }));
    }

    #[test]
    fn a_topic_with_the_default_factor_gets_its_last_replica_after_the_cordon() {
        let mut cluster = Cluster::of(3);
        set(&mut cluster, 1, Some("*"));
        let created = cluster.create(new_topic("t", 1, -1)).expect("new");
        assert_eq!((created.replication_factor, created.missing_replicas), (2, 1));
        assert!(!AddMissingReplicas::is_due(&cluster.image));
        set(&mut cluster, 1, None);
        assert!(AddMissingReplicas::is_due(&cluster.image));
        assert_eq!(cluster.submit(&AddMissingReplicas {}), 1);
    }

    #[test]
    fn an_assignment_may_name_a_cordoned_broker() {
        let mut cluster = Cluster::of(1);
        set(&mut cluster, 0, Some("*"));
        cluster.create_on("t", &[0], &[]);
    }

    #[test]
    fn the_next_node_with_the_id_of_an_unregistered_one_is_not_cordoned() {
        let mut cluster = Cluster::of(2);
        set(&mut cluster, 1, Some("*"));
        cluster.fence(1);
        assert_eq!(cluster.submit(&UnregisterBroker { broker_id: BrokerId(1) }), Ok(0));
        cluster.start(1, 2, true);
        cluster.create(new_topic("t", 1, 2)).expect("both take replicas");
    }
}
