//! [`ClientView`]: partitions as one client sees them, in Metadata and DescribeTopicPartitions. The client cannot reach
//! brokers that do not have its listener.

use std::ops::Range;
use std::sync::Arc;

use ottla_base::{BrokerId, PartitionIndex, TopicPartition};
use ottla_broker::cluster::endpoints::EndpointResolver;
use ottla_broker::{Broker, Unserved};
use ottla_metadata::{Image, Partition, Topic};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages;
use ottla_protocol::messages::metadata_response::MetadataResponsePartition;

use crate::api::handler::Call;

/// All that a client's view of a partition depends on besides the image.
#[derive(Debug)]
pub(crate) struct ClientView {
    /// The version of Metadata in which partitions are described.
    pub(crate) version: i16,
    pub(crate) endpoints: EndpointResolver,
    pub(crate) unserved: Arc<Unserved>,
    /// True if others may lead the partitions of this node by now.
    pub(crate) is_isolated: bool,
}

impl ClientView {
    /// The view of the client that has sent `call`, in `version` of Metadata.
    pub(crate) fn new(broker: &Broker, call: &Call<'_>, version: i16) -> ClientView {
        let endpoints = EndpointResolver::new(broker.broker_id(), broker.settings(), call.connection);
        ClientView {
            version,
            endpoints,
            unserved: broker.partitions.unserved().clone(),
            is_isolated: broker.cluster.is_isolated(),
        }
    }

    /// Describes those partitions of `topic` whose numbers are in `range`.
    pub(crate) fn partitions(
        &self,
        image: &Image,
        topic: &Topic,
        range: Range<usize>,
    ) -> Vec<MetadataResponsePartition> {
        let unserved = self.unserved.get();
        let is_unserved =
            |index| !unserved.is_empty() && unserved.contains(&TopicPartition::new(topic.name.clone(), index));
        let partitions = topic.indexed_partitions().skip(range.start).take(range.len());
        partitions.map(|(index, partition)| self.partition(image, index, partition, is_unserved(index))).collect()
    }

    /// Describes one partition. One that its leader could not open (`is_unserved`), or may have lost, is shown without
    /// a leader. Source: Kafka `KRaftMetadataCache.getPartitionMetadata`.
    fn partition(
        &self,
        image: &Image,
        index: PartitionIndex,
        partition: &Partition,
        is_unserved: bool,
    ) -> MetadataResponsePartition {
        let is_alive =
            |id: &BrokerId| image.brokers.get(*id).is_some_and(|broker| !broker.fenced && self.reaches(broker));
        // Version 0 has no field for offline replicas. It leaves out unreachable brokers, and reports that by
        // REPLICA_NOT_AVAILABLE.
        let shown = |ids: &[BrokerId]| -> Vec<messages::BrokerId> {
            let ids = ids.iter().filter(|id| self.version > 0 || is_alive(id));
            ids.map(|id| messages::BrokerId(id.0)).collect()
        };
        let replicas = shown(&partition.replicas);
        let isr = shown(&partition.isr);
        let may_be_lost = self.is_isolated && partition.replicas.len() > 1 && self.endpoints.is_own(partition.leader);
        let leader =
            if is_unserved || may_be_lost { Err(ErrorCode::LeaderNotAvailable) } else { self.leader(image, partition) };
        let error = match leader {
            Err(error) => error,
            Ok(_) if replicas.len() < partition.replicas.len() || isr.len() < partition.isr.len() => {
                ErrorCode::ReplicaNotAvailable
            }
            Ok(_) => ErrorCode::None,
        };
        let offline = partition.replicas.iter().filter(|id| !self.serves(image, partition, **id));
        MetadataResponsePartition::default()
            .with_error_code(error.code())
            .with_partition_index(index.0)
            .with_leader_id(messages::BrokerId(leader.map_or(-1, |leader| leader.0)))
            .with_leader_epoch(partition.leader_epoch.0)
            .with_offline_replicas(offline.map(|id| messages::BrokerId(id.0)).collect())
            .with_replica_nodes(replicas)
            .with_isr_nodes(isr)
    }

    /// The leader, if the client can reach it. Errors: LEADER_NOT_AVAILABLE if there is none; if the leader does not
    /// have the client's listener, LISTENER_NOT_FOUND from version 6 on and LEADER_NOT_AVAILABLE before.
    fn leader(&self, image: &Image, partition: &Partition) -> Result<BrokerId, ErrorCode> {
        let leader =
            partition.leader.and_then(|leader| image.brokers.get(leader)).ok_or(ErrorCode::LeaderNotAvailable)?;
        match self.reaches(leader) {
            true => Ok(leader.broker_id),
            false if self.version >= 6 => Err(ErrorCode::ListenerNotFound),
            false => Err(ErrorCode::LeaderNotAvailable),
        }
    }

    /// Returns true if the broker has the client's listener.
    fn reaches(&self, broker: &ottla_metadata::Broker) -> bool {
        self.endpoints.endpoint(broker).is_some()
    }

    /// Returns true if the broker's replica is online and the client can reach the broker.
    fn serves(&self, image: &Image, partition: &Partition, broker_id: BrokerId) -> bool {
        let broker = image.brokers.get(broker_id);
        let directory = partition.directory_of(broker_id);
        broker.zip(directory).is_some_and(|(broker, directory)| broker.serves(directory) && self.reaches(broker))
    }
}
