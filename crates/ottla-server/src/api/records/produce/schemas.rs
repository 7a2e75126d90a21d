//! [`Schemas`]: the schema validation of a Produce, for its batches whose topics have it.

use bytes::Bytes;
use ottla_broker::Broker;
use ottla_broker::registry::Unavailable;
use ottla_broker::validation::{Halt, SchemaCheck};
use ottla_net::ConnectionId;
use ottla_replica::Partition;
use tokio::sync::OwnedSemaphorePermit;

/// The validation of one request.
pub(super) struct Schemas {
    connection: ConnectionId,
    /// `None` until a batch needs it.
    check: Option<Box<SchemaCheck>>,
    is_unresolved: bool,
    /// The request's part of the `VerificationMemory`, once it has waited for the registry.
    memory: Option<OwnedSemaphorePermit>,
}

impl Schemas {
    pub(super) fn new(connection: ConnectionId) -> Schemas {
        Schemas { connection, check: None, is_unresolved: false, memory: None }
    }

    /// Checks a batch for `partition`: see [`SchemaCheck::check`].
    pub(super) fn check(
        &mut self,
        broker: &Broker,
        partition: &Partition,
        records: Bytes,
        may_block: bool,
    ) -> Result<(), Halt> {
        let check = self.check.get_or_insert_with(|| Box::new(SchemaCheck::new(broker.registry.clone())));
        let check = || check.check(partition, records.clone(), may_block);
        let checked = broker.held_sequences.in_order(self.connection, partition, &records, check);
        self.is_unresolved = matches!(checked, Err(Halt::Unresolved));
        checked
    }

    /// True if the next batch waits for [`Schemas::resolve`].
    pub(super) fn is_unresolved(&self) -> bool {
        self.is_unresolved
    }

    /// Asks the registry about the next batch's ids. Meanwhile the request holds `request_bytes` of memory.
    pub(super) async fn resolve(&mut self, broker: &Broker, request_bytes: usize) {
        let Some(check) = &mut self.check else { return };
        self.is_unresolved = false;
        self.memory =
            self.memory.take().or_else(|| broker.transactions.verification_memory.reserve(request_bytes).ok());
        match self.memory {
            Some(_) => check.resolve().await,
            None => check.abandon(Unavailable("Too many batches are waiting for the schema registry".to_owned())),
        }
    }
}
