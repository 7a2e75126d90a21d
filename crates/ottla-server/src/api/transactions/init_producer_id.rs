//! InitProducerId (key 22): gives a producer its id and epoch (KIP-98).
//!
//! Versions 0 to 5. 2 is flexible, 3 lets a producer send its current id and epoch (KIP-360), 4 knows PRODUCER_FENCED. An idempotent
//! producer always gets a new id with epoch 0, even if it sends a current one: its sequence numbers restart in either case.
//!
//! A transactional producer gets the next epoch of its transactional id. If that has a transaction, the response waits for its abort, where
//! Kafka returns CONCURRENT_TRANSACTIONS.

use std::sync::Arc;

use ottla_base::{ProducerEpoch, ProducerId};
use ottla_broker::transactions::{self, HOLD_MAX};
use ottla_broker::{Broker, wire};
use ottla_coordinator::{InitProducer, Producer};
use ottla_metadata::{AclOperation, AclResourceType};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{self, InitProducerIdRequest, InitProducerIdResponse};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for InitProducerIdRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut InitProducerIdResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: InitProducerIdRequest) -> Outcome<InitProducerIdResponse> {
    let init = match authorize(&call.rights, &request).and_then(|()| current_producer(&request)) {
        Ok(current) => InitProducer { timeout_ms: request.transaction_timeout_ms, current },
        Err(code) => return Outcome::Done(response(Err(code))),
    };
    let (broker, transactional_id) = (broker.clone(), request.transactional_id.map(|id| id.to_string()));
    Outcome::begun(async move {
        response(match transactional_id {
            Some(id) => init_transactional(&broker, &id, init).await,
            None => broker.transactions.producer_ids.next().await.map(|id| Producer { id, epoch: ProducerEpoch(0) }),
        })
    })
}

/// An idempotent producer that may write to some topic needs no other right (KIP-679).
fn authorize(rights: &Rights, request: &InitProducerIdRequest) -> Result<(), ErrorCode> {
    match &request.transactional_id {
        Some(id) => rights.check(AclOperation::Write, Resource::transactional_id(id)),
        None if rights.allows_on_any(AclOperation::Write, AclResourceType::Topic) => Ok(()),
        None => rights.check(AclOperation::IdempotentWrite, Resource::CLUSTER),
    }
}

/// The id and epoch that the producer has had so far. Errors: INVALID_REQUEST if it names only one of them.
fn current_producer(request: &InitProducerIdRequest) -> Result<Option<Producer>, ErrorCode> {
    let producer = wire::producer(request.producer_id, request.producer_epoch);
    match (producer.id == ProducerId::NONE, producer.epoch == ProducerEpoch::NONE) {
        (true, true) => Ok(None),
        (false, false) => Ok(Some(producer)),
        _ => Err(ErrorCode::InvalidRequest),
    }
}

async fn init_transactional(broker: &Broker, id: &str, init: InitProducer) -> Result<Producer, ErrorCode> {
    transactions::run(&broker.transactions, id, HOLD_MAX, |shard, id, new_id, now| {
        shard.init_producer(id, init, new_id, now)
    })
    .await
}

fn response(producer: Result<Producer, ErrorCode>) -> InitProducerIdResponse {
    let Producer { id, epoch } = producer.unwrap_or(Producer { id: ProducerId::NONE, epoch: ProducerEpoch::NONE });
    InitProducerIdResponse::default()
        .with_error_code(producer.err().unwrap_or(ErrorCode::None).code())
        .with_producer_id(messages::ProducerId(id.0))
        .with_producer_epoch(epoch.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_producer_sends_both_its_id_and_epoch_or_neither() {
        let has_current = |producer_id, epoch| {
            let request = InitProducerIdRequest::default().with_producer_id(messages::ProducerId(producer_id));
            current_producer(&request.with_producer_epoch(epoch)).map(|current| current.is_some())
        };
        assert_eq!(has_current(-1, -1), Ok(false));
        assert_eq!(has_current(4000, 3), Ok(true));
        assert_eq!(has_current(4000, -1), Err(ErrorCode::InvalidRequest));
        assert_eq!(has_current(-1, 3), Err(ErrorCode::InvalidRequest));
    }
}
