//! [`RemainingReplicas`]: asks the replicas of a partition what they have, on behalf of a retired one.

use std::sync::Arc;

use ottla_base::{BrokerId, Lane, Offset};
use ottla_metadata::Image;
use ottla_net::offload;
use ottla_peer::Repairs;
use ottla_replica::{Partition, Replicas};
use ottla_storage::{Inventory, Retirement};

/// The ways to the replicas. Each method returns `None` if there is no response.
pub(super) struct RemainingReplicas {
    pub(super) broker_id: BrokerId,
    pub(super) replicas: Arc<Replicas>,
    pub(super) repairs: Repairs,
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
            return offload(&*self.repairs.workers, Lane::Background, move || replica.inventory(from)).await;
        }
        self.repairs.inventory(image, source, (of.topic_id, of.name.partition), from).await
    }
}
