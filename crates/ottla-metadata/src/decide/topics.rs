//! CreateTopics and DeleteTopics.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{BrokerId, PartitionIndex, TopicId, TopicName, Uuid};
use serde::{Deserialize, Serialize};

use super::missing_replicas::wanted_replicas;
use super::placement::{Placer, check_assignment};
use super::recovery::pause_deletion;
use super::settings::{num_partitions, replication_factor, write_caching};
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX, cordons, registry};
use crate::image::metric_name;
use crate::{
    ConfigRecord, ConfigResource, Defaults, Error, Image, InvalidAssignment, QUEUE_STATE_TOPIC, Record,
    RemoveTopicRecord, Topic, TopicRecord,
};

/// Creates topics. Each succeeds or fails by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateTopics {
    /// The topics.
    pub topics: Vec<NewTopic>,
    /// Returns the response, but changes nothing.
    pub validate_only: bool,
}

/// One topic of [`CreateTopics`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTopic {
    /// The name.
    pub name: TopicName,
    /// The number of partitions; -1 means `num.partitions`, or the number in `assignments`.
    pub partitions: i32,
    /// The number of replicas of each partition; -1 means `default.replication.factor`, or the number in `assignments`.
    pub replication_factor: i16,
    /// The brokers of each partition; empty leaves the placement to the controller.
    pub assignments: Vec<(PartitionIndex, Vec<BrokerId>)>,
    /// The settings, which the caller has validated.
    pub configs: BTreeMap<String, String>,
}

/// A topic that was created, or with `validate_only` would have been created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatedTopic {
    /// Its id.
    pub topic_id: TopicId,
    /// The number of partitions.
    pub partitions: i32,
    /// The number of replicas of each partition.
    pub replication_factor: i16,
    /// The number of replicas that each partition gets later, because too few brokers are there.
    #[serde(default)]
    pub missing_replicas: i16,
}

/// Deletes topics. Each succeeds or fails by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteTopics {
    /// The topics.
    pub topics: Vec<TopicReference>,
}

/// A topic's name or id, whichever the client sent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TopicReference {
    /// By name.
    Name(TopicName),
    /// By id.
    Id(TopicId),
}

/// A topic that was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id.
    pub topic_id: TopicId,
}

impl Decide for CreateTopics {
    /// One result for each topic, in the order of the request.
    type Response = Vec<Result<CreatedTopic, Error>>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let mut placer = Placer::new(context);
        let mut records = Vec::new();
        let mut created = CreatedNames::new();
        let mut response = Vec::with_capacity(self.topics.len());
        let times = count(self.topics.iter().map(|topic| &topic.name));
        // This check comes before any placement, because a short request can ask for any number of partitions.
        let records_at_least = |topic: &NewTopic| 1 + topic.partition_count(context);
        if self.topics.iter().map(records_at_least).fold(0, usize::saturating_add) > RECORDS_PER_REQUEST_MAX {
            return Decision { records, response: vec![Err(Error::TooLarge); self.topics.len()] };
        }
        for topic in &self.topics {
            let result = if times[&topic.name] > 1 {
                Err(Error::DuplicateTopic)
            } else {
                create_topic(context, &mut placer, &created, topic).and_then(|(created_topic, topic_records)| {
                    let fits = records.len() + topic_records.len() <= RECORDS_PER_REQUEST_MAX;
                    if fits { Ok((created_topic, topic_records)) } else { Err(Error::TooLarge) }
                })
            };
            response.push(result.map(|(created_topic, topic_records)| {
                created.insert(metric_name(topic.name.as_str()).collect(), topic.name.clone());
                records.extend(topic_records);
                created_topic
            }));
        }
        if self.validate_only {
            records.clear();
        }
        Decision { records, response }
    }
}

impl CreateTopics {
    /// Returns true if a topic would get fewer replicas than it should have, because not all brokers have joined the cluster yet. The
    /// sender then waits a while for another image. If a topic misses replicas already, somebody has waited in vain.
    pub fn awaits_brokers(&self, image: &Image) -> bool {
        let registered = image.brokers.len();
        let is_short = |topic: &NewTopic| {
            let wanted = wanted_factor(image, &Defaults::default(), topic);
            topic.assignments.is_empty() && wanted.is_ok_and(|wanted| wanted > registered)
        };
        image.metadata_level() >= 2
            && self.topics.iter().any(is_short)
            && image.topics.iter().all(|topic| topic.wanted_replicas.is_none())
    }
}

impl NewTopic {
    /// The requested number of partitions; 0 if that is negative.
    fn partition_count(&self, context: &Context<'_>) -> usize {
        let count =
            if self.partitions == -1 { num_partitions(context.image, context.defaults) } else { self.partitions };
        if self.assignments.is_empty() { usize::try_from(count).unwrap_or(0) } else { self.assignments.len() }
    }
}

/// Number of occurrences of each of `keys`.
pub(super) fn count<'a, T: Ord>(keys: impl Iterator<Item = &'a T>) -> BTreeMap<&'a T, usize> {
    let mut times = BTreeMap::new();
    keys.for_each(|key| *times.entry(key).or_default() += 1);
    times
}

/// The names of the topics that a request has created so far, by their names in metrics.
type CreatedNames = BTreeMap<Vec<u8>, TopicName>;

fn create_topic(
    context: &Context<'_>,
    placer: &mut Placer<'_>,
    created: &CreatedNames,
    topic: &NewTopic,
) -> Result<(CreatedTopic, Vec<Record>), Error> {
    check_name(context.image, created, &topic.name)?;
    let (assignments, missing_replicas) = assignments(context, placer, topic)?;
    if 1 + topic.configs.len() + assignments.len() > RECORDS_PER_REQUEST_MAX {
        return Err(Error::TooLarge);
    }
    let topic_id = TopicId(Uuid::random(context.entropy));
    let created_topic = CreatedTopic {
        topic_id,
        partitions: assignments.len() as i32,
        replication_factor: assignments.first().map_or(0, Vec::len) as i16,
        missing_replicas,
    };
    let mut records = vec![Record::Topic(TopicRecord { name: topic.name.clone(), topic_id })];
    records.extend(registry::mark(topic.name.as_str()));
    if missing_replicas > 0 {
        records.push(wanted_replicas(topic_id, Some(created_topic.replication_factor + missing_replicas)));
    }
    records.extend(topic.configs.iter().map(|(name, value)| {
        let resource = ConfigResource::Topic(topic.name.clone());
        Record::Config(ConfigRecord { resource, name: name.clone(), value: Some(value.clone()) })
    }));
    // A new log is empty, so all of it is on disk.
    let durable_acks = !write_caching(context.image, context.defaults, &topic.configs);
    let leader_epoch = context.image.former_epochs.first_epoch(&topic.name);
    for (index, replicas) in (0..).map(PartitionIndex).zip(assignments) {
        let mut record = placer.partition(topic_id, index, replicas, durable_acks)?;
        record.state.leader_epoch = leader_epoch;
        records.push(Record::Partition(record));
    }
    Ok((created_topic, records))
}

fn check_name(image: &Image, created: &CreatedNames, name: &TopicName) -> Result<(), Error> {
    if image.topics.by_name(name.as_str()).is_some() {
        return Err(Error::TopicExists { name: name.clone() });
    }
    if image.backup.reserves(name) {
        return Err(Error::Restoring);
    }
    let created = || created.get(&metric_name(name.as_str()).collect::<Vec<u8>>());
    match image.topics.collision(name).or_else(created) {
        Some(existing) => Err(Error::TopicCollision { name: name.clone(), existing: existing.clone() }),
        None => Ok(()),
    }
}

/// The replicas of each partition, from the request or from the placement, and the number that each misses.
fn assignments(
    context: &Context<'_>,
    placer: &mut Placer<'_>,
    topic: &NewTopic,
) -> Result<(Vec<Vec<BrokerId>>, i16), Error> {
    if !topic.assignments.is_empty() {
        if topic.partitions != -1 || topic.replication_factor != -1 {
            return Err(Error::CountsBesideAssignment);
        }
        return Ok((manual_assignments(context.image, &topic.assignments)?, 0));
    }
    let wanted = wanted_factor(context.image, context.defaults, topic)?;
    let partitions =
        if topic.partitions == -1 { num_partitions(context.image, context.defaults) } else { topic.partitions };
    if partitions <= 0 {
        return Err(Error::InvalidPartitionCount { count: topic.partitions });
    }
    let factor = if context.image.metadata_level() < 2 { wanted } else { wanted.min(placer.registered()) };
    placer.check(factor)?;
    let assignments = (0..partitions).map(|index| placer.place(PartitionIndex(index), factor)).collect();
    Ok((assignments, (wanted - factor) as i16))
}

/// The number of replicas that a topic without an assignment shall have. Errors: `InvalidReplicationFactor`; `TooFewBrokers` if its creator
/// names more than the cluster has brokers, `TooFewUncordoned` if more than take new replicas.
fn wanted_factor(image: &Image, defaults: &Defaults, topic: &NewTopic) -> Result<usize, Error> {
    let is_named = topic.replication_factor != -1;
    let factor = if is_named { topic.replication_factor } else { replication_factor(image, defaults) };
    let factor = usize::try_from(factor).ok().filter(|n| *n > 0);
    let factor = factor.ok_or(Error::InvalidReplicationFactor { factor: topic.replication_factor })?;
    match (image.expected_brokers(), cordons::blame(image)) {
        (registered, _) if is_named && factor > registered => Err(Error::TooFewBrokers { factor, registered }),
        (registered, Some(error)) if is_named && factor > registered - cordons::cordoned(image).count() => Err(error),
        _ => Ok(factor),
    }
}

fn manual_assignments(
    image: &Image,
    assignments: &[(PartitionIndex, Vec<BrokerId>)],
) -> Result<Vec<Vec<BrokerId>>, InvalidAssignment> {
    let mut by_index = BTreeMap::new();
    let factor = assignments.first().map(|(_, replicas)| replicas.len());
    for (partition, replicas) in assignments {
        check_assignment(image, replicas, factor)?;
        if by_index.insert(partition, replicas.clone()).is_some() {
            return Err(InvalidAssignment::DuplicatePartition { partition: *partition });
        }
    }
    if by_index.keys().zip(0..).any(|(partition, expected)| partition.0 != expected) {
        return Err(InvalidAssignment::PartitionsNotConsecutive);
    }
    Ok(by_index.into_values().collect())
}

impl Decide for DeleteTopics {
    /// One result for each topic, in the order of the request.
    type Response = Vec<Result<DeletedTopic, Error>>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let mut records = Vec::new();
        let mut removed = BTreeSet::new();
        let mut delete = |reference: &TopicReference| {
            let topic = find(context.image, reference)?;
            if !registry::is_on_lost_disk(context.image, topic) {
                registry::protect(context.image, topic.name.as_str())?;
            }
            if !removed.insert(topic.topic_id) {
                return Err(Error::DuplicateTopic);
            }
            if records.len() == RECORDS_PER_REQUEST_MAX {
                return Err(Error::TooLarge);
            }
            records.push(Record::RemoveTopic(RemoveTopicRecord { topic_id: topic.topic_id }));
            Ok(DeletedTopic { name: topic.name.clone(), topic_id: topic.topic_id })
        };
        let response: Self::Response = self.topics.iter().map(&mut delete).collect();

        // Retention would not wait for the jobs of the queues that are lost with it.
        if response.iter().flatten().any(|topic| topic.name.as_str() == QUEUE_STATE_TOPIC) {
            records.extend(pause_deletion(context.image));
        }
        Decision { records, response }
    }
}

fn find<'a>(image: &'a Image, reference: &TopicReference) -> Result<&'a Topic, Error> {
    let topic = match reference {
        TopicReference::Name(name) => {
            image.topics.by_name(name.as_str()).ok_or_else(|| Error::UnknownTopic { name: name.clone() })
        }
        TopicReference::Id(topic_id) => {
            image.topics.by_id(*topic_id).ok_or(Error::UnknownTopicId { topic_id: *topic_id })
        }
    };
    topic.map(|topic| &**topic)
}
