//! AssignDirectories: records that an operator has moved replicas to another log directory than the metadata names (KIP-858).

use std::collections::BTreeSet;

use ottla_base::{BrokerEpoch, BrokerId, DirectoryId, PartitionEpoch, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

use super::brokers::current;
use super::election::Change;
use super::{Context, Decide, Decision};
use crate::{Error, Partition, PartitionRecord, Record};

/// A registered broker reports the directories of its replicas. It does so before it is unfenced, so that it may lead replicas whose former
/// directory is gone. Source: Kafka `ReplicationControlManager.handleAssignReplicasToDirs`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignDirectories {
    /// The broker.
    pub broker_id: BrokerId,
    /// The epoch of the broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The replicas and their directories. Replicas that are not assigned to the broker or named before are ignored. One in a directory
    /// that the broker has not registered is offline.
    pub replicas: Vec<(TopicId, PartitionIndex, DirectoryId)>,
}

impl Decide for AssignDirectories {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        if let Err(error) = current(context, self.broker_id, self.broker_epoch) {
            return Decision::unchanged(Err(error));
        }
        let mut named = BTreeSet::new();
        let record = |(topic_id, index, directory): &(TopicId, PartitionIndex, DirectoryId)| {
            if !named.insert((*topic_id, *index)) {
                return None;
            }
            let topic = context.image.topics.by_id(*topic_id)?;
            let partition = topic.partition(*index)?;
            let at = partition.replicas.iter().position(|replica| *replica == self.broker_id)?;
            if partition.directories[at] == *directory {
                return None;
            }
            if context.image.metadata_level() >= 2 {
                let mut change = Change::of(context, topic, *index, partition);
                change.set_directory(self.broker_id, *directory);
                return change.build(context.image).map(Record::PartitionChange);
            }
            // Level 1 has no change of directories, and elects when the broker is unfenced.
            let mut state = Partition::clone(partition);
            state.directories[at] = *directory;
            state.partition_epoch = PartitionEpoch(partition.partition_epoch.0 + 1);
            Some(Record::Partition(PartitionRecord { topic_id: *topic_id, partition: *index, state }))
        };
        Decision { records: self.replicas.iter().filter_map(record).collect(), response: Ok(()) }
    }
}
