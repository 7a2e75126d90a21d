//! [`ProducerIds`]: allocates the ids of idempotent producers from blocks that the controller allocates to brokers.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use ottla_base::{BrokerEpoch, BrokerId, ProducerId};
use ottla_controller::Submit;
use ottla_metadata::{AllocateProducerIds, ProducerIdBlock};
use parking_lot::Mutex;

use crate::error::Failure;

/// Allocates producer ids. Each is unique in the life of the cluster. A restart drops the rest of the block, whose ids are then never used.
pub(crate) struct ProducerIds {
    broker_id: BrokerId,
    controller: Arc<dyn Submit>,
    block: Mutex<Range<i64>>,
}

impl ProducerIds {
    /// An allocator that has no block yet.
    pub(crate) fn new(broker_id: BrokerId, controller: Arc<dyn Submit>) -> ProducerIds {
        ProducerIds { broker_id, controller, block: Mutex::new(0..0) }
    }

    /// Takes the next id of the current block; `None` if the block is used up.
    pub(crate) fn take(&self) -> Option<ProducerId> {
        self.block.lock().next().map(ProducerId)
    }

    /// Requests a new block from the controller and takes its first id. Concurrent callers each get a block, and all but the last block are
    /// dropped. That wastes ids and does no other harm.
    pub(crate) async fn fetch(&self, broker_epoch: BrokerEpoch) -> Result<ProducerId, Failure> {
        let request = AllocateProducerIds { broker_id: self.broker_id, broker_epoch };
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
