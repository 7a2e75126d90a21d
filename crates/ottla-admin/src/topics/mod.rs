//! Topics: their metadata, creation, growth and deletion, and the deletion of records.

mod alter;
mod create;
mod delete;
mod delete_records;
mod describe;
mod growth;
mod internal;

use ottla_base::CollectMap as _;
use ottla_client::Topics;
pub(crate) use ottla_client::topic_name;
use ottla_protocol::messages::BrokerId;
use ottla_protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use ottla_protocol::{ApiKey, ErrorCode};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::alter::{AlteredTopic, NewPartitions};
pub use self::create::{CreatedTopic, NewTopic};
pub use self::delete_records::{LowWatermarks, RecordDeletion};
pub use self::describe::{PartitionDescription, TopicDescription};
pub use self::growth::{GroupAtRisk, Growth};
pub use self::internal::Hazard;
use crate::{Admin, Error, Partitions, Rejection, Result};

/// The metadata of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// The topic's name.
    pub name: String,
    /// The topic's id.
    pub id: ottla_base::Uuid,
    /// True for the cluster's own topics, such as `__consumer_offsets`.
    pub is_internal: bool,
    /// The partitions, in ascending order.
    pub partitions: Vec<Partition>,
}

/// The metadata of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Partition {
    /// The partition's number.
    pub partition: i32,
    /// The leader; `None` if the partition is offline.
    pub leader: Option<i32>,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The brokers of the replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The ISR.
    pub in_sync_replicas: Vec<i32>,
}

impl Admin {
    /// Lists all topics, internal ones included, sorted by name.
    pub async fn list_topics(&self) -> Result<Vec<Topic>> {
        let metadata = self.metadata(Topics::All).await?;
        let mut topics: Vec<Topic> = metadata.topics.iter().filter_map(Topic::read).collect();
        topics.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(topics)
    }

    /// Fetches the metadata of one topic. Errors: [`Error::UnknownTopic`].
    pub async fn topic(&self, name: &str) -> Result<Topic> {
        self.retrying(|| async {
            let metadata = self.cluster.metadata(Topics::Named(&[name])).await?;
            let topic = metadata.topics.first().ok_or(Error::InvalidResponse(ApiKey::Metadata))?;
            if topic.error_code == ErrorCode::UnknownTopicOrPartition.code() {
                return Err(Error::UnknownTopic(name.to_owned()));
            }
            Rejection::check(topic.error_code, None)?;
            Topic::read(topic).ok_or(Error::InvalidResponse(ApiKey::Metadata))
        })
        .await
    }

    /// The partitions of `topic`, or of all topics. With a `replica`, only those that have one on this broker. Errors:
    /// [`Error::UnknownTopic`].
    pub async fn list_partitions(&self, topic: Option<&str>, replica: Option<i32>) -> Result<Partitions> {
        let topics = match topic {
            Some(topic) => vec![self.topic(topic).await?],
            None => self.list_topics().await?,
        };
        let hosted = |mut topic: Topic| {
            topic.partitions.retain(|partition| replica.is_none_or(|id| partition.replicas.contains(&id)));
            let numbers = topic.partition_numbers();
            (topic.name, numbers)
        };
        Ok(topics.into_iter().map(hosted).collect_map())
    }
}

impl Topic {
    /// The numbers of all partitions, in ascending order.
    pub fn partition_numbers(&self) -> Vec<i32> {
        self.partitions.iter().map(|partition| partition.partition).collect()
    }

    /// The partition with this number. Errors: [`Error::UnknownPartition`].
    pub fn partition(&self, number: i32) -> Result<&Partition> {
        let count = self.partitions.len();
        let unknown = || Error::UnknownPartition { topic: self.name.clone(), partition: number, count };
        self.partitions.iter().find(|partition| partition.partition == number).ok_or_else(unknown)
    }

    /// The partitions in `numbers`, or all if it is empty, in ascending order. Errors: [`Error::UnknownPartition`].
    pub fn select(&self, numbers: &[i32]) -> Result<Vec<i32>> {
        for number in numbers {
            self.partition(*number)?;
        }
        let mut selected = self.partition_numbers();
        selected.retain(|number| numbers.is_empty() || numbers.contains(number));
        Ok(selected)
    }

    /// The highest number of replicas of any partition.
    pub fn replication_factor(&self) -> usize {
        self.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or_default()
    }

    fn read(topic: &MetadataResponseTopic) -> Option<Topic> {
        let mut partitions: Vec<Partition> = topic.partitions.iter().map(Partition::read).collect();
        partitions.sort_by_key(|partition| partition.partition);
        Some(Topic {
            name: topic.name.as_ref()?.to_string(),
            id: ottla_base::Uuid(topic.topic_id.into_bytes()),
            is_internal: topic.is_internal,
            partitions,
        })
    }
}

impl Partition {
    fn read(partition: &MetadataResponsePartition) -> Partition {
        let ids = |brokers: &[BrokerId]| brokers.iter().map(|broker| broker.0).collect();
        Partition {
            partition: partition.partition_index,
            leader: Some(partition.leader_id.0).filter(|leader| *leader >= 0),
            leader_epoch: partition.leader_epoch,
            replicas: ids(&partition.replica_nodes),
            in_sync_replicas: ids(&partition.isr_nodes),
        }
    }
}

fn broker_ids(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}
