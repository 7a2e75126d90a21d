//! [`RemainingReplicas`]: asks the replicas of a partition what they have, on behalf of a retired one.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, Lane, Offset, TopicPartition};
use ottla_broker::wire;
use ottla_metadata::Image;
use ottla_net::transport::{Endpoint, Transport};
use ottla_net::{Client, ClientOptions, TaskScope, offload};
use ottla_peer::Repairs;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::ListOffsetsRequest;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_replica::{Partition, Replicas};
use ottla_storage::{Inventory, Retirement};

/// The timeout for connecting, and again for the response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The values of ListOffsets with which a consumer asks for the log start.
const EARLIEST: i64 = -2;
const CONSUMER: i32 = -1;

/// The ways to the replicas. Each method returns `None` if there is no response.
pub(super) struct RemainingReplicas {
    pub(super) broker_id: BrokerId,
    pub(super) replicas: Arc<Replicas>,
    pub(super) repairs: Repairs,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) scope: TaskScope,
}

impl RemainingReplicas {
    /// The new replica, if the partition is assigned to this broker again.
    pub(super) fn local(&self, Retirement { name, topic_id, .. }: &Retirement) -> Option<Arc<Partition>> {
        self.replicas.get(name.topic.as_str(), name.partition).filter(|replica| replica.topic_id() == *topic_id)
    }

    pub(super) async fn inventory(
        &self,
        image: &Image,
        source: BrokerId,
        of: &Retirement,
        from: Offset,
    ) -> Option<Inventory> {
        if source == self.broker_id {
            let replica = self.local(of)?;
            return Some(offload(&*self.repairs.workers, Lane::Background, move || replica.inventory(from)).await);
        }
        let inventory = self.repairs.inventory(image, source, (of.topic_id, of.name.partition), from).await?;
        if inventory != Inventory::Intact(Vec::new()) {
            return Some(inventory);
        }
        // An older node does not say why it sends no batches.
        let leader = image.partition(of.topic_id, of.name.partition)?.leader?;
        let log_start = self.log_start(image, leader, &of.name).await?;
        Some(if from < log_start { Inventory::DeletedBelow(log_start) } else { inventory })
    }

    async fn log_start(&self, image: &Image, leader: BrokerId, name: &TopicPartition) -> Option<Offset> {
        let listener = image.brokers.get(leader)?.listener(&self.repairs.listener)?;
        let endpoint = Endpoint::new(&listener.host, listener.port);
        let partition = ListOffsetsPartition::default().with_partition_index(name.partition.0).with_timestamp(EARLIEST);
        let topic =
            ListOffsetsTopic::default().with_name(wire::topic_name(&name.topic)).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id(CONSUMER.into()).with_topics(vec![topic]);

        let options = ClientOptions::default();
        let client = Client::connect(&*self.transport, &endpoint, options, TIMEOUT, &self.scope).await.ok()?;
        let response = client.call(1, &request, TIMEOUT).await.ok()?;
        let found = response.topics.first()?.partitions.first()?;
        if found.error_code == ErrorCode::TopicAuthorizationFailed.code() {
            // No retry would do better, and this excuses no record.
            return Some(Offset::ZERO);
        }
        (found.error_code == 0).then_some(Offset(found.offset))
    }
}
