//! AdoptPartitions: makes logs that brokers have staged from set-aside data the leaders of their partitions.
//!
//! The staged log is alone in the ISR, and the other replicas fetch from it. Its broker recognizes the adoption by the
//! leader epoch, so no new kind of record is needed.

use std::collections::BTreeMap;

use ottla_base::{
    BrokerId, CollectMap as _, DirectoryId, LeaderEpoch, PartitionEpoch, PartitionIndex, TopicId, TopicName,
};
use serde::{Deserialize, Serialize};

use super::placement::{Placer, check_assignment};
use super::settings::write_caching;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX, registry};
use crate::{ConfigRecord, ConfigResource, Error, Image, Partition, PartitionRecord, Record, Topic, TopicRecord};

/// A higher epoch comes from a corrupt batch, and would leave too few for later elections.
const LEADER_EPOCH_MAX: LeaderEpoch = LeaderEpoch(i32::MAX - (1 << 20));

/// Adopts partitions of one topic, all or none, and creates the topic if it does not exist. The caller has checked that
/// existing partitions among them have no records beyond an older state of their staged log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdoptPartitions {
    /// The topic.
    pub name: TopicName,
    /// The id in the staged logs.
    pub topic_id: TopicId,
    /// The settings, if the topic is created.
    pub configs: BTreeMap<String, String>,
    /// The least number of partitions, if the topic is created.
    pub partitions_min: usize,
    /// The least replication factor, if the topic is created and there are enough brokers.
    pub replicas_min: usize,
    /// The partitions with a staged log.
    pub partitions: Vec<AdoptedLog>,
}

/// One partition of [`AdoptPartitions`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdoptedLog {
    /// The partition.
    pub partition: PartitionIndex,
    /// The brokers that get replicas in any case. The first has the staged log.
    pub holders: Vec<BrokerId>,
    /// The log directory of the staged log.
    pub directory: DirectoryId,
    /// An epoch beyond those in the logs and in the metadata.
    pub leader_epoch: LeaderEpoch,
}

impl Decide for AdoptPartitions {
    /// The partitions that had to be created without a log, or a message for the operator.
    type Response = Result<Vec<PartitionIndex>, String>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let mut records = Vec::new();
        match self.adopt(context, &mut records) {
            Ok(empty) => Decision { records, response: Ok(empty) },
            Err(error) => Decision::unchanged(Err(error.to_string())),
        }
    }
}

type Rejection = Box<dyn std::error::Error>;

impl AdoptPartitions {
    fn adopt(&self, context: &Context<'_>, records: &mut Vec<Record>) -> Result<Vec<PartitionIndex>, Rejection> {
        let existing = self.existing_topic(context.image)?;
        let logs = self.partitions.iter().map(|log| (log.partition, log)).collect_map();
        let last = logs.keys().next_back().ok_or("no partition is named")?;
        let mut count = usize::try_from(last.0)? + 1;
        if existing.is_none() {
            count = count.max(self.partitions_min);
            records.extend(self.topic_records());
        }
        if count.saturating_add(records.len()) > RECORDS_PER_REQUEST_MAX {
            return Err(Error::TooLarge.into());
        }

        let mut placer = Placer::new(context);
        placer.check(1)?;
        let copies = logs.values().map(|log| log.holders.len()).fold(self.replicas_min.max(1), usize::max);
        let factor = existing.map_or(copies, Topic::replication_factor);
        let configs = existing.map_or(&self.configs, |topic| &*topic.configs);
        let durable_acks = !write_caching(context.image, context.defaults, configs);
        let mut empty = Vec::new();
        for index in (0..).map(PartitionIndex).take(count) {
            let old = existing.and_then(|topic| topic.partition(index)).map(|old| &**old);
            let placed = placer.place(index, factor);
            if let Some(log) = logs.get(&index) {
                let state = Partition { durable_acks, ..log.state(context.image, old, placed, &mut placer)? };
                records.push(Record::Partition(PartitionRecord { topic_id: self.topic_id, partition: index, state }));
            } else if old.is_none() {
                let mut record = placer.partition(self.topic_id, index, placed, durable_acks)?;
                // It has existed before, and its epochs must not repeat.
                record.state.leader_epoch = logs[last].leader_epoch;
                records.push(Record::Partition(record));
                empty.push(index);
            }
        }
        Ok(empty)
    }

    fn existing_topic<'a>(&self, image: &'a Image) -> Result<Option<&'a Topic>, Rejection> {
        if let Some(existing) = image.topics.collision(&self.name) {
            return Err(Error::TopicCollision { name: self.name.clone(), existing: existing.clone() }.into());
        }
        let found = image.topics.by_name(self.name.as_str()).or_else(|| image.topics.by_id(self.topic_id));
        let Some(topic) = found else { return Ok(None) };
        if topic.name != self.name {
            return Err(
                format!("these are the renamed files of topic {}: adopt them with `--as NAME`", topic.name).into()
            );
        }
        if topic.topic_id != self.topic_id {
            return Err(Error::TopicExists { name: topic.name.clone() }.into());
        }
        if topic.is_mirrored() {
            return Err(format!("topic {} is mirrored, so only its mirror writes to it", topic.name).into());
        }
        Ok(Some(topic))
    }

    fn topic_records(&self) -> Vec<Record> {
        let mut records = vec![Record::Topic(TopicRecord { name: self.name.clone(), topic_id: self.topic_id })];
        records.extend(registry::mark(self.name.as_str()));
        for (name, value) in &self.configs {
            let resource = ConfigResource::Topic(self.name.clone());
            records.push(Record::Config(ConfigRecord { resource, name: name.clone(), value: Some(value.clone()) }));
        }
        records
    }
}

impl AdoptedLog {
    /// The partition that this log leads. Brokers of `placed` join until it has as many replicas.
    fn state(
        &self,
        image: &Image,
        old: Option<&Partition>,
        placed: Vec<BrokerId>,
        placer: &mut Placer<'_>,
    ) -> Result<Partition, Rejection> {
        check_assignment(image, &self.holders, None)?;
        let leader = self.holders[0];
        if !image.may_join(leader, self.directory) {
            return Err(format!("broker {leader} or its log directory is offline").into());
        }
        if self.leader_epoch > LEADER_EPOCH_MAX || self.leader_epoch <= old.map_or(LeaderEpoch(0), |it| it.leader_epoch)
        {
            return Err(format!("partition {} cannot begin leader epoch {}", self.partition, self.leader_epoch).into());
        }

        let mut replicas = self.holders.clone();
        let missing = placed.len().saturating_sub(replicas.len());
        replicas.extend(placed.into_iter().filter(|id| !self.holders.contains(id)).take(missing));
        let mut directories = vec![self.directory];
        for follower in &replicas[1..] {
            let current = old.and_then(|old| old.directory_of(*follower)).filter(|it| image.is_active(*follower, *it));
            directories.push(current.unwrap_or_else(|| placer.pick_directory(*follower)));
        }
        Ok(Partition {
            leader_epoch: self.leader_epoch,
            partition_epoch: PartitionEpoch(old.map_or(0, |old| old.partition_epoch.0 + 1)),
            ..Partition::new(replicas, directories, vec![leader])
        })
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;
    use crate::testing::{Cluster, brokers, directory_of, name, roles};

    fn adoption(topic_id: TopicId, partition: i32, holders: &[i32]) -> AdoptPartitions {
        let log = AdoptedLog {
            partition: PartitionIndex(partition),
            holders: brokers(holders),
            directory: directory_of(holders[0]),
            leader_epoch: LeaderEpoch(5000),
        };
        let configs = BTreeMap::new();
        AdoptPartitions {
            name: name("t"),
            topic_id,
            configs,
            partitions_min: 1,
            replicas_min: 1,
            partitions: vec![log],
        }
    }

    #[test]
    fn a_forgotten_topic_returns_with_its_id_and_names_the_partitions_without_a_copy() {
        let mut cluster = Cluster::of(4);
        let topic_id = TopicId(Uuid([7; 16]));
        assert_eq!(cluster.submit(&adoption(topic_id, 1, &[3, 1])), Ok(vec![PartitionIndex(0)]));
        let adopted = cluster.image.partition(topic_id, PartitionIndex(1)).unwrap();
        assert_eq!(roles(adopted), (Some(3), vec![3], vec![]));
        assert_eq!((&adopted.replicas, adopted.leader_epoch), (&brokers(&[3, 1]), LeaderEpoch(5000)));
        assert_eq!(cluster.partition("t").leader_epoch, LeaderEpoch(5000));
    }

    #[test]
    fn an_existing_partition_is_adopted_once_and_only_from_its_own_topic() {
        let mut cluster = Cluster::of(4);
        cluster.create_on("t", &[1, 2], &[]);
        let topic_id = cluster.image.topics.by_name("t").unwrap().topic_id;
        cluster.submit(&adoption(TopicId(Uuid([7; 16])), 0, &[3])).unwrap_err();
        cluster.submit(&adoption(topic_id, i32::MAX, &[3])).unwrap_err();
        cluster.submit(&adoption(topic_id, 0, &[3])).unwrap();
        assert_eq!(roles(cluster.partition("t")), (Some(3), vec![3], vec![]));
        assert_eq!(cluster.partition("t").replicas.len(), 2);
        cluster.submit(&adoption(topic_id, 0, &[2])).unwrap_err();
    }
}
