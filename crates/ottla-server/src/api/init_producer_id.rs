//! InitProducerId (key 22): allocates the id of an idempotent producer (KIP-98).
//!
//! Versions 0 to 5. 2 is flexible, 3 lets a producer send its current id and epoch (KIP-360), 4 and 5 differ for transactions only. An
//! idempotent producer always gets a new id with epoch 0, even if it sends a current one: its sequence numbers restart in either case.
//!
//! Transactions are not served. A transactional id is refused with TRANSACTIONAL_ID_AUTHORIZATION_FAILED, because both librdkafka and the
//! Java client treat that code as final at once.

use std::sync::Arc;

use ottla_base::{ProducerEpoch, ProducerId};
use ottla_metadata::{AclOperation, AclResourceType};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{self, InitProducerIdRequest, InitProducerIdResponse};
use ottla_security::acl::{Resource, Rights};

use super::access::Access;
use super::handler::{Call, HandleFn, Handler, Outcome};
use crate::Broker;
use crate::error::Failure;

pub(super) struct InitProducerId;

impl Handler for InitProducerId {
    type Request = InitProducerIdRequest;

    const ACCESS: Access<InitProducerIdRequest> = Access::ByHandler;
    const HANDLE: HandleFn<InitProducerIdRequest> = handle;

    fn error_codes(response: &mut InitProducerIdResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: InitProducerIdRequest) -> Outcome<InitProducerIdResponse> {
    if let Err(refused) = authorize(&call.rights, &request).and_then(|()| check(&request)) {
        return Outcome::Done(response(Err(refused)));
    }
    if let Some(producer_id) = broker.producer_ids().take() {
        return Outcome::Done(response(Ok(producer_id)));
    }
    let broker = broker.clone();
    Outcome::later(async move { response(fetch(&broker).await) })
}

/// A client that may write to some topic needs no other right (KIP-679). A transactional id is refused anyway.
fn authorize(rights: &Rights, request: &InitProducerIdRequest) -> Result<(), ErrorCode> {
    if request.transactional_id.is_some() || rights.allows_on_any(AclOperation::Write, AclResourceType::Topic) {
        return Ok(());
    }
    rights.check(AclOperation::IdempotentWrite, Resource::CLUSTER)
}

fn check(request: &InitProducerIdRequest) -> Result<(), ErrorCode> {
    let names_id = request.producer_id.0 != ProducerId::NONE.0;
    let names_epoch = request.producer_epoch != ProducerEpoch::NONE.0;
    match &request.transactional_id {
        _ if names_id != names_epoch => Err(ErrorCode::InvalidRequest),
        None => Ok(()),
        Some(id) if id.is_empty() => Err(ErrorCode::InvalidRequest),
        Some(_) => Err(ErrorCode::TransactionalIdAuthorizationFailed),
    }
}

/// Takes the first id of a new block. Errors: COORDINATOR_LOAD_IN_PROGRESS, as in Kafka, if the controller allocates none. Clients retry
/// after that.
async fn fetch(broker: &Broker) -> Result<ProducerId, ErrorCode> {
    let fetched = match broker.broker_epoch() {
        Ok(broker_epoch) => broker.producer_ids().fetch(broker_epoch).await,
        Err(failure) => Err(failure),
    };
    fetched.map_err(|Failure { code, message, .. }| {
        tracing::warn!(error = %code, message = message.unwrap_or_default(), "there is no block of producer ids");
        ErrorCode::CoordinatorLoadInProgress
    })
}

fn response(producer_id: Result<ProducerId, ErrorCode>) -> InitProducerIdResponse {
    match producer_id {
        Ok(id) => InitProducerIdResponse::default().with_producer_id(messages::ProducerId(id.0)).with_producer_epoch(0),
        Err(error) => InitProducerIdResponse::default()
            .with_error_code(error.code())
            .with_producer_id(messages::ProducerId(ProducerId::NONE.0))
            .with_producer_epoch(ProducerEpoch::NONE.0),
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::messages::{StrBytes, TransactionalId};

    use super::*;

    fn checked(transactional_id: Option<&'static str>, producer_id: i64, epoch: i16) -> Result<(), ErrorCode> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(transactional_id.map(|id| TransactionalId(StrBytes::from_static_str(id))))
            .with_producer_id(messages::ProducerId(producer_id))
            .with_producer_epoch(epoch);
        check(&request)
    }

    #[test]
    fn an_idempotent_producer_sends_both_its_id_and_epoch_or_neither() {
        assert_eq!(checked(None, -1, -1), Ok(()));
        assert_eq!(checked(None, 4000, 3), Ok(()));
        assert_eq!(checked(None, 4000, -1), Err(ErrorCode::InvalidRequest));
        assert_eq!(checked(None, -1, 3), Err(ErrorCode::InvalidRequest));
    }

    #[test]
    fn transactional_ids_are_refused() {
        assert_eq!(checked(Some(""), -1, -1), Err(ErrorCode::InvalidRequest));
        assert_eq!(checked(Some("orders"), -1, -1), Err(ErrorCode::TransactionalIdAuthorizationFailed));
    }
}
