//! The rules for the topic of the schema registry. An id must never name two schemas, so nothing may lose its records.

use super::levels::feature_level;
use crate::feature::REGISTRY_TOPIC_FEATURE;
use crate::{Error, Image, REGISTRY_TOPIC, Record, Topic};

/// The record that marks a new topic as the registry's. Brokers do not let clients create a topic of this name.
pub(super) fn mark(topic: &str) -> Option<Record> {
    (topic == REGISTRY_TOPIC).then(|| feature_level(REGISTRY_TOPIC_FEATURE, 1))
}

/// Rejects a change that could lose records, if `topic` is the registry's. Errors: `RegistryTopic`.
pub(super) fn protect(image: &Image, topic: &str) -> Result<(), Error> {
    if topic == REGISTRY_TOPIC && image.registry_topic().is_some() { Err(Error::RegistryTopic) } else { Ok(()) }
}

/// True if the only replica of `topic` is offline although its broker runs. A single node has no remedy for that but to delete it.
/// `schema.registry.id.min` keeps the lost ids from being issued again.
pub(super) fn is_on_lost_disk(image: &Image, topic: &Topic) -> bool {
    let is_running = |id| image.brokers.get(id).is_some_and(|broker| !broker.fenced && !broker.shutting_down);
    topic.partitions.iter().all(|it| it.leader.is_none() && matches!(it.replicas[..], [only] if is_running(only)))
}

#[cfg(test)]
mod tests {
    use ottla_base::TopicName;

    use super::*;
    use crate::testing::Cluster;
    use crate::{
        AlterConfigs, ConfigChange, ConfigResource, CreatePartitions, CreateTopics, DeleteTopics, NewPartitions,
        NewTopic, ResourceChange, TopicReference,
    };

    fn name() -> TopicName {
        TopicName::new(REGISTRY_TOPIC).unwrap()
    }

    fn create(cluster: &mut Cluster) {
        let configs = [("cleanup.policy".to_owned(), "compact".to_owned())].into();
        let topic = NewTopic { name: name(), partitions: 1, replication_factor: 1, assignments: Vec::new(), configs };
        cluster.submit(&CreateTopics { topics: vec![topic], validate_only: false }).remove(0).unwrap();
    }

    fn unset(cluster: &mut Cluster, config: &str) -> Result<(), Error> {
        let changes = vec![ConfigChange { name: config.to_owned(), value: None }];
        let resources = vec![ResourceChange { resource: ConfigResource::Topic(name()), changes, based_on: None }];
        cluster.submit(&AlterConfigs { resources, validate_only: false }).remove(0)
    }

    /// Ends the topic's compaction, adds a partition, and deletes it.
    fn harm(cluster: &mut Cluster) -> [Result<(), Error>; 3] {
        let topics = vec![NewPartitions { name: name(), count: 2, assignments: None }];
        [
            unset(cluster, "cleanup.policy"),
            cluster.submit(&CreatePartitions { topics, validate_only: false }).remove(0),
            cluster.submit(&DeleteTopics { topics: vec![TopicReference::Name(name())] }).remove(0).map(drop),
        ]
    }

    #[test]
    fn only_a_topic_that_was_created_for_the_registry_is_protected() {
        let mut cluster = Cluster::of(1);
        create(&mut cluster);
        cluster.image.apply_record(&feature_level(REGISTRY_TOPIC_FEATURE, 0));
        assert_eq!(cluster.image.registry_topic(), None, "a user created it before there was a registry");
        assert_eq!(harm(&mut cluster), [Ok(()), Ok(()), Ok(())]);

        create(&mut cluster);
        assert!(cluster.image.registry_topic().is_some());
        assert_eq!(harm(&mut cluster), [const { Err(Error::RegistryTopic) }; 3]);
        assert_eq!(unset(&mut cluster, "min.insync.replicas"), Ok(()));

        cluster.fence(cluster.partition(REGISTRY_TOPIC).leader.unwrap().0);
        assert_eq!(harm(&mut cluster)[2], Err(Error::RegistryTopic), "its broker is only down");
    }
}
