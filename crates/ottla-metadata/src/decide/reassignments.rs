//! AlterPartitionReassignments (KIP-455): replicas that come to and leave a partition.
//!
//! ```text
//! [1,2,3] --> asked for [3,4]: replicas [3,4,1,2], adding [4], removing [1,2] --> 4 is in sync: [3,4]
//! ```
//!
//! `election.rs` ends a reassignment, in the change that brings the last new replica into the ISR.

use std::collections::BTreeSet;

use ottla_base::{BrokerId, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use super::elect_leaders::find;
use super::election::Change;
use super::missing_replicas::wanted_replicas;
use super::placement::{Placer, check_assignment};
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX, balance};
use crate::{Error, Partition, Record};

/// Changes the assignment of partitions. Each succeeds or fails by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterPartitionReassignments {
    /// The partitions, each at most once.
    pub partitions: Vec<Reassignment>,
}

/// One partition of [`AlterPartitionReassignments`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reassignment {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition in it.
    pub partition: PartitionIndex,
    /// The new assignment, the preferred leader first. `None` cancels the reassignment in progress.
    pub replicas: Option<Vec<BrokerId>>,
}

impl Decide for AlterPartitionReassignments {
    /// One result for each partition, in the order of the request.
    type Response = Vec<Result<(), Error>>;

    /// A move of automatic balancing that a client asks for too becomes the client's.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let Decision { mut records, response } = self.reassign(context);
        let accepted = self.partitions.iter().zip(&response).filter(|(_, result)| result.is_ok());
        records.extend(balance::disown(context.image, accepted.map(|(it, _)| (it.topic_id, it.partition)).collect()));
        Decision { records, response }
    }
}

impl AlterPartitionReassignments {
    /// At metadata level 1 there is one broker, and so nothing to change. Source: Kafka
    /// `ReplicationControlManager.alterPartitionReassignments`.
    pub(super) fn reassign(&self, context: &Context<'_>) -> Decision<Vec<Result<(), Error>>> {
        let mut placer = Placer::new(context);
        let mut records = Vec::new();
        let mut named = BTreeSet::new();
        let mut decided = BTreeSet::new();
        let mut reassign = |request: &Reassignment| {
            if !named.insert((request.topic_id, request.partition)) {
                return Err(Error::DuplicatePartition);
            }
            if records.len() == RECORDS_PER_REQUEST_MAX {
                return Err(Error::TooLarge);
            }
            records.extend(request.decide(context, &mut placer)?);
            decided.insert(request.topic_id);
            Ok(())
        };
        let response = self.partitions.iter().map(&mut reassign).collect();
        // Whoever assigns replicas has decided how many there shall be.
        let topics = decided.into_iter().filter_map(|topic_id| context.image.topics.by_id(topic_id));
        let settled = topics.filter(|topic| topic.wanted_replicas.is_some());
        records.extend(settled.map(|topic| wanted_replicas(topic.topic_id, None)));
        Decision { records, response }
    }
}

impl Reassignment {
    fn decide(&self, context: &Context<'_>, placer: &mut Placer<'_>) -> Result<Option<Record>, Error> {
        let (topic, partition) = find(context, self.topic_id, self.partition)?;
        let before: Vec<BrokerId> =
            partition.replicas.iter().copied().filter(|id| !partition.adding.contains(id)).collect();
        let target = match &self.replicas {
            Some(replicas) => {
                check_assignment(context.image, replicas, None)?;
                replicas
            }
            None if !partition.is_moving() => {
                return Err(Error::NoReassignmentInProgress);
            }
            None => &before,
        };
        let mut change = Change::of(context, topic, self.partition, partition);
        assign(change.partition_mut(), &before, target, placer);
        Ok(change.build(context.image).map(Record::PartitionChange))
    }
}

/// Has `partition` move from the replicas `before` to `target`. Replicas of an earlier reassignment that `target` does not have are dropped
/// at once, unless they have been in sync and may lead.
pub(super) fn assign(partition: &mut Partition, before: &[BrokerId], target: &[BrokerId], placer: &mut Placer<'_>) {
    let may_lead = |id: &BrokerId| partition.isr.contains(id) || partition.elr.contains(id);
    let leaves = |id: &BrokerId| !target.contains(id) && (before.contains(id) || may_lead(id));
    let removing: Vec<BrokerId> = partition.replicas.iter().copied().filter(leaves).collect();
    let replicas = [target, &removing].concat();
    let directory = |id: &BrokerId| partition.directory_of(*id).unwrap_or_else(|| placer.pick_directory(*id));
    partition.directories = replicas.iter().map(directory).collect();
    partition.adding = target.iter().copied().filter(|id| !before.contains(id)).collect();
    (partition.replicas, partition.removing) = (replicas, removing);
}
