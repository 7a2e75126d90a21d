//! Metadata for tests: the topic `t`, on brokers 1 to 3.

use ottla_base::{
    BrokerId, DirectoryId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, TopicId, TopicName, Uuid,
};
use ottla_metadata::{Image, Partition, PartitionRecord, Record, TopicRecord};

const TOPIC: TopicId = TopicId(Uuid([7; 16]));

/// A partition with this leader, these replicas and this ISR.
pub(super) fn partition(leader: Option<i32>, replicas: &[i32], isr: &[i32]) -> Partition {
    let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
    let directories = replicas.iter().map(|id| DirectoryId(Uuid([*id as u8; 16]))).collect();
    Partition {
        leader: leader.map(BrokerId),
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(1),
        ..Partition::new(ids(replicas), directories, ids(isr))
    }
}

/// Metadata with these partitions, which get their numbers here.
pub(super) fn image_of(partitions: &[Partition]) -> Image {
    let topic = Record::Topic(TopicRecord { name: TopicName::new("t").expect("a valid name"), topic_id: TOPIC });
    let numbered = (0..).map(PartitionIndex).zip(partitions.iter().cloned());
    let partitions =
        numbered.map(|(partition, state)| Record::Partition(PartitionRecord { topic_id: TOPIC, partition, state }));
    Image::empty().apply(&[topic].into_iter().chain(partitions).collect::<Vec<_>>(), Offset(1))
}
