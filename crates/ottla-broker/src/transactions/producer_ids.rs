//! [`ProducerIds`]: allocates the ids of idempotent producers from blocks that the controller allocates to brokers.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use ottla_base::{BrokerEpoch, ProducerId};
use ottla_controller::Submit;
use ottla_metadata::{AllocateProducerIds, ProducerIdBlock};
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;

use crate::ClusterView;
use crate::error::Failure;

/// Allocates producer ids. Each is unique in the life of the cluster. A restart drops the rest of the block, whose ids
/// are then never used.
pub struct ProducerIds {
    cluster: ClusterView,
    controller: Arc<dyn Submit>,
    block: Mutex<Range<i64>>,
}

impl ProducerIds {
    /// An allocator that has no block yet.
    pub(crate) fn new(cluster: ClusterView, controller: Arc<dyn Submit>) -> ProducerIds {
        ProducerIds { cluster, controller, block: Mutex::new(0..0) }
    }

    /// Takes the next id of the current block; `None` if the block is used up, or from before a rollback.
    pub fn take(&self) -> Option<ProducerId> {
        let id_min = self.cluster.image().producer_id_min();
        self.block.lock().next().map(ProducerId).filter(|id| *id >= id_min)
    }

    /// Takes a producer id, from a new block if necessary. Errors: COORDINATOR_LOAD_IN_PROGRESS, as in Kafka, if the
    /// controller allocates none. Clients retry after that.
    pub async fn next(&self) -> Result<ProducerId, ErrorCode> {
        let fetched = match (self.take(), self.cluster.broker_epoch()) {
            (Some(producer_id), _) => Ok(producer_id),
            (None, Ok(broker_epoch)) => self.fetch(broker_epoch).await,
            (None, Err(failure)) => Err(failure),
        };
        fetched.map_err(|Failure { code, message, .. }| {
            tracing::warn!(
                code = "producer-id-allocation-failed",
                error = %code,
                reason = message.unwrap_or_default(),
                "failed to allocate a block of producer ids"
            );
            ErrorCode::CoordinatorLoadInProgress
        })
    }

    /// Requests a new block from the controller and takes its first id. Concurrent callers each get a block, and all
    /// but the last block are dropped. That wastes ids and does no other harm.
    async fn fetch(&self, broker_epoch: BrokerEpoch) -> Result<ProducerId, Failure> {
        let request = AllocateProducerIds { broker_id: self.cluster.broker_id(), broker_epoch };
        let ProducerIdBlock { first, len } = self.controller.submit(request).await?.response?;
        *self.block.lock() = first.0 + 1..first.0 + len;
        Ok(first)
    }
}

impl fmt::Debug for ProducerIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ProducerIds").field(&self.block.lock()).finish()
    }
}
