//! [`Repairs`]: gets sound copies of corrupt batches from the other replicas, and serves such requests.
//!
//! Any replica answers, leader or not. The log checks that the batches are its own (`ottla_storage::Repair`).

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{BrokerEpoch, BrokerId, Lane, Offset, PartitionIndex, TopicId, Workers};
use ottla_metadata::Image;
use ottla_net::transport::Endpoint;
use ottla_net::{offload, timer};
use ottla_replica::{Comparison, Inventory, Partition};

use super::progress::Leading;
use crate::messages::{BatchesRequest, REPLICA_BATCHES, decode_batches, to_json};
use crate::{CallError, Connections, DialError, Purpose};

/// The bytes in one response, unless a single batch is larger.
const RESPONSE_BYTES: usize = 1 << 20;

/// The time for one other replica, from the connection to its last response.
const SOURCE_TIME_MAX: Duration = Duration::from_secs(5);

/// Repairs the replicas of this broker in place.
#[derive(Debug)]
pub struct Repairs {
    /// Connections of its own, because progress reports must not wait behind a read from the disk.
    pub connections: Connections,
    /// The epoch of this broker's registration.
    pub broker_epoch: BrokerEpoch,
    /// The name of the inter-broker listener.
    pub listener: String,
    /// The workers that read and write segments.
    pub workers: Arc<dyn Workers>,
}

impl Repairs {
    /// Tries `sources` one after the other. Returns true once the corruption that `replica` has found is repaired.
    pub async fn repair(&self, replica: &Arc<Partition>, image: &Image, sources: &[BrokerId]) -> bool {
        for source in sources {
            if self.locate(image, *source).is_some() && self.repair_from(replica, *source).await.is_some() {
                return true;
            }
        }
        false
    }

    /// Has `source` verify some of its batches from `from` on. `None` if it does not respond, is too old, or waits for
    /// the bucket.
    pub async fn inventory(
        &self,
        image: &Image,
        source: BrokerId,
        (topic_id, partition): (TopicId, PartitionIndex),
        from: Offset,
    ) -> Option<Inventory> {
        self.locate(image, source)?;
        let request = BatchesRequest { wants_inventory: true, ..self.request(topic_id, partition, from)? };
        self.fetch(source, &request, timer::now() + SOURCE_TIME_MAX).await.and_then(Inventory::decode)
    }

    /// Has `target` report the `losses` of a partition too. Nothing confirms that, so the caller repeats it.
    pub async fn report_losses(
        &self,
        image: &Image,
        target: BrokerId,
        (topic_id, partition): (TopicId, PartitionIndex),
        losses: Vec<Range<Offset>>,
    ) {
        if !losses.is_empty()
            && self.locate(image, target).is_some()
            && let Some(request) = self.request(topic_id, partition, Offset::MAX)
        {
            self.fetch(target, &BatchesRequest { losses, ..request }, timer::now() + SOURCE_TIME_MAX).await;
        }
    }

    fn request(&self, topic_id: TopicId, partition: PartitionIndex, from: Offset) -> Option<BatchesRequest> {
        let (broker_epoch, proof) = (self.broker_epoch, self.connections.follower_proof(self.broker_epoch)?);
        Some(BatchesRequest {
            broker_epoch,
            proof,
            topic_id,
            partition,
            from,
            wants_inventory: false,
            losses: Vec::new(),
        })
    }

    /// Gives the connections the address of `source`. `None` if it is offline.
    fn locate(&self, image: &Image, source: BrokerId) -> Option<()> {
        let listener = image.brokers.get(source).filter(|broker| !broker.fenced)?.listener(&self.listener)?;
        self.connections.set_broker_address(source, Endpoint::new(&listener.host, listener.port));
        Some(())
    }

    async fn repair_from(&self, replica: &Arc<Partition>, source: BrokerId) -> Option<()> {
        let (workers, deadline) = (&*self.workers, timer::now() + SOURCE_TIME_MAX);
        let corrupt = replica.clone();
        let mut repair = offload(workers, Lane::Replication, move || corrupt.begin_repair()).await?;
        loop {
            let request =
                self.request(replica.topic_id(), replica.topic_partition().partition, repair.next_offset())?;
            let records = self.fetch(source, &request, deadline).await?;
            let compare = move || repair.compare(records).map(|comparison| (repair, comparison));
            repair = match offload(workers, Lane::Replication, compare).await.ok()? {
                (repair, Comparison::Incomplete) => repair,
                (repair, Comparison::Complete) => {
                    let replica = replica.clone();
                    return offload(workers, Lane::Replication, move || replica.finish_repair(&repair))
                        .await
                        .then_some(());
                }
                (_, Comparison::Mismatch) => return None,
            };
        }
    }

    async fn fetch(&self, source: BrokerId, request: &BatchesRequest, deadline: timer::Instant) -> Option<Bytes> {
        let body = to_json(request);
        while timer::now() < deadline {
            let within = deadline - timer::now();
            match self.connections.call(source, Purpose::ReplicaProgress, REPLICA_BATCHES, &body, within).await {
                Ok(response) => return decode_batches(response),
                // The call has waited for a connection that is still being opened.
                Err(CallError::NotConnected(DialError::Pending { .. })) => {}
                Err(error) => {
                    tracing::debug!(%error, "failed to fetch batches for a repair");
                    break;
                }
            }
        }
        None
    }
}

impl Leading {
    /// The batches that `request` asks for. Empty if this node has none that are sound.
    pub(crate) async fn read_batches(&self, image: &Image, request: &BatchesRequest) -> Bytes {
        let (replica, from) = (self.replica(image, request.topic_id, request.partition), request.from);
        if request.wants_inventory {
            let verify = move || replica.map_or(Some(Inventory::Unreadable), |replica| replica.inventory(from));
            return offload(&*self.workers, Lane::ColdRead, verify).await.map_or(Bytes::new(), |it| it.encode());
        }
        let Some(replica) = replica else { return Bytes::new() };
        if !request.losses.is_empty() {
            let losses = request.losses.clone();
            let inherit = move || losses.into_iter().try_for_each(|lost| replica.inherit_loss(lost));
            // The caller repeats its report.
            _ = offload(&*self.workers, Lane::ColdRead, inherit).await;
            return Bytes::new();
        }
        offload(&*self.workers, Lane::ColdRead, move || replica.read_for_repair(from, RESPONSE_BYTES)).await
    }
}
