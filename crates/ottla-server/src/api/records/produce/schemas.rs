//! [`Schemas`]: the schema validation of a Produce, for its batches whose topics have it.

use std::sync::Arc;

use bytes::Bytes;
use ottla_base::Lane;
use ottla_broker::Broker;
use ottla_broker::registry::Unavailable;
use ottla_broker::validation::{Allowance, Halt, SchemaCheck};
use ottla_net::{ConnectionId, offload};
use ottla_replica::Partition;
use tokio::sync::OwnedSemaphorePermit;

/// The validation of one request.
pub(super) struct Schemas {
    connection: ConnectionId,
    /// `None` until a batch needs it.
    check: Option<Box<SchemaCheck>>,
    is_unresolved: bool,
    /// The next batch, while it waits for [`Schemas::check_payloads`].
    unchecked: Option<(Arc<Partition>, Bytes)>,
    /// The batch of that check, and its outcome.
    checked: Option<(Bytes, Result<(), Halt>)>,
    /// The request's part of the `VerificationMemory`, once it has waited for the registry.
    memory: Option<OwnedSemaphorePermit>,
}

impl Schemas {
    pub(super) fn new(connection: ConnectionId) -> Schemas {
        Schemas { connection, check: None, is_unresolved: false, unchecked: None, checked: None, memory: None }
    }

    /// Checks a batch for `partition`: see [`SchemaCheck::check`].
    pub(super) fn check(
        &mut self,
        broker: &Broker,
        partition: &Arc<Partition>,
        records: Bytes,
        may_block: bool,
    ) -> Result<(), Halt> {
        let check = self.check.get_or_insert_with(|| Box::new(SchemaCheck::new(broker.registry.clone())));
        let outcome = self.checked.take().filter(|(batch, _)| std::ptr::eq::<[u8]>(&**batch, &*records));
        let check = || match outcome {
            Some((_, outcome)) => outcome,
            None if SchemaCheck::lane(partition) == Lane::Validation => {
                self.unchecked = Some((partition.clone(), records.clone()));
                Err(Halt::WouldBlock)
            }
            None => check.check(partition, records.clone(), may_block.then(Allowance::default).as_ref()),
        };
        let checked = broker.held_sequences.in_order(self.connection, partition, &records, check);
        self.is_unresolved = matches!(checked, Err(Halt::Unresolved));
        checked
    }

    /// Checks the payloads of the next batch, if it waits for that. The batch is appended also if its client has gone.
    pub(super) async fn check_payloads(&mut self, broker: &Broker) {
        let Some((partition, records)) = self.unchecked.take() else { return };
        let Some(mut check) = self.check.take() else { return };

        let batch = records.clone();
        let work = move || (check.check(&partition, batch, Some(&Allowance::default())), check);
        let (outcome, check) = offload(&**broker.workers(), Lane::Validation, work).await;
        (self.check, self.checked) = (Some(check), Some((records, outcome)));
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
