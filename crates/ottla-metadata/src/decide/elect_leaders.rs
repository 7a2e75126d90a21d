//! ElectLeaders (KIP-460): leaders that an operator, or the controller's own clock, asks for.

use std::collections::BTreeSet;
use std::fmt;

use ottla_base::{PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use super::election::{Change, ElectionWait};
use super::recovery::pause_deletion;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX};
use crate::{Error, Image, LeaderRecoveryState, Partition, QUEUE_STATE_TOPIC, Record, Topic};

/// The reason for an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ElectionReason {
    /// The first replica of the assignment shall lead, if it is in sync. Leaders are then spread as the placement intended.
    Preferred,
    /// A partition without a leader has waited long enough for its absent replicas. If its topic allows unclean
    /// elections, or has cached acks and its last leader is back, the replica with the highest log position leads.
    Overdue,
    /// A partition without a leader shall have one, even if records are lost.
    Unclean,
}

impl fmt::Display for ElectionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ElectionReason::Preferred => "preferred leader election",
            ElectionReason::Overdue => "the wait for absent replicas has timed out",
            ElectionReason::Unclean => "unclean leader election",
        })
    }
}

/// Elects leaders. Each partition succeeds or fails by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectLeaders {
    /// The reason.
    pub reason: ElectionReason,
    /// The partitions; `None` means all that need the election. Of these, a request changes as many as one entry may hold, so that the rest
    /// needs another request.
    pub partitions: Option<Vec<(TopicId, PartitionIndex)>>,
}

impl Decide for ElectLeaders {
    /// One result for each partition. If the request names none, those that need no election are left out.
    type Response = Vec<(TopicId, PartitionIndex, Result<(), Error>)>;

    /// Source: Kafka `ReplicationControlManager.electLeaders`.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let mut records = Vec::new();
        let mut elect = |topic: &Topic, index, partition: &Partition| {
            if !self.reason.applies_to(partition) {
                return Err(Error::ElectionNotNeeded);
            }
            if records.len() == RECORDS_PER_REQUEST_MAX {
                return Err(Error::TooLarge);
            }
            records.push(self.reason.elect(context, topic, index, partition)?);
            Ok(())
        };
        let response = match &self.partitions {
            Some(partitions) => {
                let mut named = BTreeSet::new();
                let mut elect_named = |(topic_id, index): (TopicId, PartitionIndex)| {
                    if !named.insert((topic_id, index)) {
                        return Err(Error::DuplicatePartition);
                    }
                    let (topic, partition) = find(context, topic_id, index)?;
                    elect(topic, index, partition)
                };
                partitions
                    .iter()
                    .map(|(topic_id, index)| (*topic_id, *index, elect_named((*topic_id, *index))))
                    .collect()
            }
            None => {
                let topics = context.image.topics.iter();
                let partitions = topics.flat_map(|t| t.indexed_partitions().map(move |(index, p)| (t, index, p)));
                let results = partitions.map(|(topic, index, p)| (topic.topic_id, index, elect(topic, index, p)));
                let is_told =
                    |result: &Result<(), Error>| !matches!(result, Err(Error::ElectionNotNeeded | Error::TooLarge));
                results.filter(|(_, _, result)| is_told(result)).collect()
            }
        };

        // Retention would not wait for the jobs of a queue that the new leader does not know.
        if self.reason == ElectionReason::Unclean && records.iter().any(|it| may_lose_queues(context.image, it)) {
            records.extend(pause_deletion(context.image));
        }
        Decision { records, response }
    }
}

impl ElectionReason {
    fn applies_to(self, partition: &Partition) -> bool {
        match self {
            ElectionReason::Preferred => partition.leader != partition.replicas.first().copied(),
            ElectionReason::Overdue | ElectionReason::Unclean => partition.leader.is_none(),
        }
    }

    fn elect(
        self,
        context: &Context<'_>,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
    ) -> Result<Record, Error> {
        let mut change = Change::of(context, topic, index, partition);
        match self {
            ElectionReason::Preferred => change.prefer(partition.replicas.first().copied()),
            ElectionReason::Overdue => change.set_patience(ElectionWait::Over),
            ElectionReason::Unclean => change.set_patience(ElectionWait::Unclean),
        }
        let record = change.build(context.image).filter(|record| matches!(record.leader, Some(Some(_))));
        record.map(Record::PartitionChange).ok_or(match self {
            ElectionReason::Preferred => Error::PreferredLeaderNotAvailable,
            ElectionReason::Overdue | ElectionReason::Unclean => Error::EligibleLeadersNotAvailable,
        })
    }
}

/// True if `record` is an unclean election in the topic with the state of queues.
fn may_lose_queues(image: &Image, record: &Record) -> bool {
    let Record::PartitionChange(change) = record else { return false };
    change.recovery_state == Some(LeaderRecoveryState::Recovering)
        && image.topics.by_id(change.topic_id).is_some_and(|topic| topic.name.as_str() == QUEUE_STATE_TOPIC)
}

/// The partition with its topic. Errors: `UnknownTopicId`, `UnknownPartition`.
pub(super) fn find<'a>(
    context: &Context<'a>,
    topic_id: TopicId,
    partition: PartitionIndex,
) -> Result<(&'a Topic, &'a Partition), Error> {
    let topic = context.image.topics.by_id(topic_id).ok_or(Error::UnknownTopicId { topic_id })?;
    let found = topic.partition(partition).ok_or(Error::UnknownPartition { partition })?;
    Ok((topic, found))
}
