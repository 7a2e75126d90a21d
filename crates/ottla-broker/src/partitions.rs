//! [`Partitions`]: finds the replica that a request names, or the error code for its absence.

use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicId, TopicPartition};
use ottla_protocol::ErrorCode;
use ottla_records::Header;
use ottla_replica::{AppendResult, Partition, Replicas};
use ottla_storage::AbortedTxn;

use crate::error::Failure;
use crate::{ClusterView, Unserved};

/// The replicas on this broker.
#[derive(Clone)]
pub struct Partitions {
    replicas: Arc<Replicas>,
    unserved: Arc<Unserved>,
    cluster: ClusterView,
}

impl Partitions {
    /// The open `replicas`, and the `unserved` ones that the broker should lead and could not open.
    pub fn new(replicas: Arc<Replicas>, unserved: Arc<Unserved>, cluster: &ClusterView) -> Partitions {
        Partitions { replicas, unserved, cluster: cluster.clone() }
    }

    /// The replica of a partition. Errors: UNKNOWN_TOPIC_OR_PARTITION, also for a name that no topic can have, as in
    /// Kafka; KAFKA_STORAGE_ERROR if the broker should lead the partition and could not open it; NOT_LEADER_OR_FOLLOWER
    /// if it has no replica here, or if the broker [may have lost](ClusterView::may_have_lost) the partition.
    #[inline]
    pub fn get(&self, topic: &str, partition: PartitionIndex) -> Result<Arc<Partition>, Failure> {
        if self.cluster.is_isolated() && self.cluster.may_have_lost(&self.cluster.image(), topic, partition) {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        self.replicas.get(topic, partition).ok_or_else(|| self.missing(topic, partition))
    }

    /// The replica of a partition of the topic with this id. Errors: as [`Partitions::get`], and UNKNOWN_TOPIC_ID, also
    /// if the topic's name belongs to another topic by now.
    #[inline]
    pub fn get_by_id(&self, topic_id: TopicId, partition: PartitionIndex) -> Result<Arc<Partition>, Failure> {
        let image = self.cluster.image();
        let topic = image.topics.by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let replica = self.get(topic.name.as_str(), partition)?;
        if replica.topic_id() == topic_id { Ok(replica) } else { Err(ErrorCode::UnknownTopicId.into()) }
    }

    /// The metadata against which the replicas are looked up.
    pub(crate) fn cluster(&self) -> &ClusterView {
        &self.cluster
    }

    /// All open replicas, without the checks of [`Partitions::get`].
    #[inline]
    pub fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    /// The partitions that the broker should lead and could not open.
    pub fn unserved(&self) -> &Arc<Unserved> {
        &self.unserved
    }

    fn missing(&self, topic: &str, partition: PartitionIndex) -> Failure {
        let image = self.cluster.image();
        let Some(topic) = image.topics.by_name(topic).filter(|topic| topic.partition(partition).is_some()) else {
            return ErrorCode::UnknownTopicOrPartition.into();
        };
        let is_unserved = self.unserved.get().contains(&TopicPartition::new(topic.name.clone(), partition));
        if is_unserved { ErrorCode::KafkaStorageError.into() } else { ErrorCode::NotLeaderOrFollower.into() }
    }
}

/// Waits until every in-sync replica has the batch. Has no deadline: the caller sets one.
pub async fn acknowledged(partition: &Partition, appended: &AppendResult) -> Result<(), Failure> {
    loop {
        // The wait is created before the check, so that it does not miss an interruption between the check and the
        // await.
        let wait = partition.wait_for_high_watermark(appended.end_offset);
        if partition.is_acknowledged(appended)? {
            return Ok(());
        }
        wait.await;
    }
}

/// Returns true if the batch is empty or aborted. `aborted` is empty for `read_uncommitted`.
pub(crate) fn is_void(header: &Header, aborted: &[AbortedTxn]) -> bool {
    let has_batch = |txn: &AbortedTxn| {
        txn.producer_id == header.producer_id && (txn.first_offset..=txn.last_offset).contains(&header.base_offset)
    };
    let is_transactional_data = header.attributes.is_transactional() && !header.attributes.is_control();
    header.record_count == 0 || (is_transactional_data && aborted.iter().any(has_batch))
}
