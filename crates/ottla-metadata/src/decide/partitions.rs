//! CreatePartitions: adds partitions to a topic, which never shrinks.

use ottla_base::{BrokerId, LeaderEpoch, PartitionIndex, TopicName};
use serde::{Deserialize, Serialize};

use super::placement::{Placer, check_assignment};
use super::settings::write_caching;
use super::topics::count;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX, registry};
use crate::{Error, InvalidAssignment, Record, Topic};

/// Adds partitions to topics. Each topic succeeds or fails by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreatePartitions {
    /// The topics.
    pub topics: Vec<NewPartitions>,
    /// Returns the response, but changes nothing.
    pub validate_only: bool,
}

/// One topic of [`CreatePartitions`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewPartitions {
    /// The topic.
    pub name: TopicName,
    /// The new number of partitions, including the existing ones.
    pub count: i32,
    /// The brokers of each new partition; `None` leaves the placement to the controller.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

impl Decide for CreatePartitions {
    /// One result for each topic, in the order of the request.
    type Response = Vec<Result<(), Error>>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        self.decide_unless(context, Topic::is_mirrored)
    }
}

impl CreatePartitions {
    /// The decision for the mirror that the topics belong to.
    pub(super) fn decide_for_mirror(&self, context: &Context<'_>) -> Decision<Vec<Result<(), Error>>> {
        self.decide_unless(context, |_| false)
    }

    fn decide_unless(
        &self,
        context: &Context<'_>,
        is_read_only: fn(&Topic) -> bool,
    ) -> Decision<Vec<Result<(), Error>>> {
        let mut placer = Placer::new(context);
        let mut records = Vec::new();
        let times = count(self.topics.iter().map(|topic| &topic.name));
        let grow = |topic: &NewPartitions| {
            if times[&topic.name] > 1 {
                return Err(Error::DuplicateTopic);
            }
            if context.image.topics.by_name(topic.name.as_str()).is_some_and(|topic| is_read_only(topic)) {
                return Err(Error::MirroredTopic);
            }
            let room = RECORDS_PER_REQUEST_MAX - records.len();
            records.extend(add_partitions(context, &mut placer, topic, room)?);
            Ok(())
        };
        let response = self.topics.iter().map(grow).collect();
        if self.validate_only {
            records.clear();
        }
        Decision { records, response }
    }
}

fn add_partitions(
    context: &Context<'_>,
    placer: &mut Placer<'_>,
    request: &NewPartitions,
    room: usize,
) -> Result<Vec<Record>, Error> {
    let topic = context.image.topics.by_name(request.name.as_str());
    let topic = topic.ok_or_else(|| Error::UnknownTopic { name: request.name.clone() })?;
    registry::protect(context.image, topic.name.as_str())?;
    let current = topic.partitions.len();
    let added = usize::try_from(request.count).ok().and_then(|count| count.checked_sub(current)).filter(|n| *n > 0);
    let added =
        added.ok_or_else(|| Error::NoIncrease { name: request.name.clone(), current, requested: request.count })?;
    if added > room {
        return Err(Error::TooLarge);
    }
    let indexes = (current as i32..request.count).map(PartitionIndex);
    let assignments = assignments(context, placer, topic, added, request)?;
    let durable_acks = !write_caching(context.image, context.defaults, &topic.configs);

    // Queues and consumers tell the records of a forgotten partition of the same number by their lower epochs.
    let leader_epoch = topic.skipped_epoch().unwrap_or(LeaderEpoch(0));
    let mut records = Vec::new();
    for (index, replicas) in indexes.zip(assignments) {
        let mut record = placer.partition(topic.topic_id, index, replicas, durable_acks)?;
        record.state.leader_epoch = leader_epoch;
        records.push(Record::Partition(record));
    }
    Ok(records)
}

fn assignments(
    context: &Context<'_>,
    placer: &mut Placer<'_>,
    topic: &Topic,
    added: usize,
    request: &NewPartitions,
) -> Result<Vec<Vec<BrokerId>>, Error> {
    let factor = topic.replication_factor();
    let Some(assignments) = &request.assignments else {
        placer.check(factor)?;
        let first = topic.partitions.len() as i32;
        return Ok((first..request.count).map(|index| placer.place(PartitionIndex(index), factor)).collect());
    };
    if assignments.len() != added {
        return Err(InvalidAssignment::AssignmentCount { added, assigned: assignments.len() }.into());
    }
    for replicas in assignments {
        check_assignment(context.image, replicas, Some(factor))?;
    }
    Ok(assignments.clone())
}
