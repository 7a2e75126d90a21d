//! [`ReplicaAssignment`]: the value of `kafka-topics.sh --replica-assignment`.

use anyhow::{Context as _, ensure};
use ottla_protocol::messages::BrokerId;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsAssignment;
use ottla_protocol::messages::create_topics_request::CreatableReplicaAssignment;

use super::duplicates;
use crate::cli::table::list;

/// The brokers of each partition from 0 on, the preferred leader first.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ReplicaAssignment(Vec<Vec<BrokerId>>);

impl ReplicaAssignment {
    /// Reads `1:2,2:3`. The errors have the words of Kafka's tool.
    pub(super) fn parse(text: &str) -> anyhow::Result<ReplicaAssignment> {
        let mut partitions: Vec<Vec<BrokerId>> = Vec::new();
        for (index, brokers) in text.split_terminator(',').enumerate() {
            let id = |id: &str| id.trim().parse().ok().with_context(|| format!("For input string: \"{}\"", id.trim()));
            let ids: Vec<i32> = brokers.split(':').map(id).collect::<anyhow::Result<_>>()?;
            let twice = duplicates(&ids);
            ensure!(twice.is_empty(), "Partition replica lists may not contain duplicate entries: {}", list(&twice));
            let is_alike = partitions.first().is_none_or(|first| first.len() == ids.len());
            ensure!(is_alike, "Partition {index} has different replication factor: {ids:?}");
            partitions.push(ids.into_iter().map(BrokerId).collect());
        }
        Ok(ReplicaAssignment(partitions))
    }

    /// All partitions, for a new topic.
    pub(super) fn of_new_topic(&self) -> Vec<CreatableReplicaAssignment> {
        let partition = |(index, brokers): (i32, &Vec<BrokerId>)| {
            CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(brokers.clone())
        };
        (0..).zip(&self.0).map(partition).collect()
    }

    /// The partitions that a topic gets which has `count`. Those that it has stay where they are, whatever is named for them.
    pub(super) fn after(&self, count: usize) -> Vec<CreatePartitionsAssignment> {
        let added = self.0.iter().skip(count);
        added.map(|brokers| CreatePartitionsAssignment::default().with_broker_ids(brokers.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colons_separate_replicas_and_commas_partitions() {
        let expected = [[1, 2], [3, 1]].map(|ids| ids.map(BrokerId).to_vec());
        assert_eq!(ReplicaAssignment::parse("1 : 2, 3:1,").unwrap(), ReplicaAssignment(expected.to_vec()));
        for wrong in ["1:1", "1:2,3", "1,,2", "a", "1;2"] {
            assert!(ReplicaAssignment::parse(wrong).is_err(), "{wrong}");
        }
    }
}
