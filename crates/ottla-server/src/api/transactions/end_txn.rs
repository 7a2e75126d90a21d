//! EndTxn (key 26): commits or aborts a transaction.
//!
//! Versions 0 to 5. 2 knows PRODUCER_FENCED, 3 is flexible, 5 raises the producer's epoch and returns it (KIP-890). The response comes once
//! the decision is on every in-sync replica of the coordinator's partition. The markers follow.

use std::sync::Arc;

use ottla_broker::{Broker, transactions, wire};
use ottla_coordinator::{EndTransaction, Producer, TransactionVersion};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{EndTxnRequest, EndTxnResponse, ProducerId};
use ottla_records::TransactionResult;
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that raises the epoch.
const RAISES_EPOCH_FROM: i16 = 5;

impl Handler for EndTxnRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut EndTxnResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: EndTxnRequest) -> Outcome<EndTxnResponse> {
    let id = request.transactional_id.to_string();
    if let Err(code) = call.rights.check(AclOperation::Write, Resource::transactional_id(&id)) {
        return Outcome::Done(response(Err(code)));
    }
    let end = EndTransaction {
        producer: wire::producer(request.producer_id, request.producer_epoch),
        result: if request.committed { TransactionResult::Commit } else { TransactionResult::Abort },
        version: if call.version >= RAISES_EPOCH_FROM { TransactionVersion::V2 } else { TransactionVersion::V1 },
    };
    let broker = broker.clone();
    Outcome::begun(async move { response(transactions::end_transaction(&broker.transactions, &id, end).await) })
}

fn response(next: Result<Producer, ErrorCode>) -> EndTxnResponse {
    match next {
        Ok(next) => EndTxnResponse::default().with_producer_id(ProducerId(next.id.0)).with_producer_epoch(next.epoch.0),
        Err(code) => EndTxnResponse::default().with_error_code(code.code()),
    }
}
