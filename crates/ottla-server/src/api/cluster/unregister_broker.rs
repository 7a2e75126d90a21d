//! UnregisterBroker (key 64): removes a broker that has left for good from the metadata.
//!
//! Version 0. Unlike in Kafka, a broker that is running is refused: it could go on only after a restart.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, UnregisterBroker};
use ottla_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The time that the response may take. The request names none.
const TIMEOUT: Duration = Duration::from_secs(15);

impl Handler for UnregisterBrokerRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, |_, failure, _| refusal(failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, _: Call<'_>, request: UnregisterBrokerRequest) -> Outcome<UnregisterBrokerResponse> {
    let (broker, broker_id) = (broker.clone(), BrokerId(request.broker_id.0));
    Outcome::later(async move {
        let decided = broker.controller.decide(UnregisterBroker { broker_id }, TIMEOUT).await;
        match decided.and_then(|refused| Ok(refused?)) {
            Ok(lost) => UnregisterBrokerResponse::default().with_error_message(warning(lost).map(wire::text)),
            Err(failure) => refusal(failure),
        }
    })
}

/// The warning about partitions that have lost their last replica with all records. It comes with a success.
fn warning(lost: usize) -> Option<String> {
    let words = "have acknowledged records only on that broker: `ottla partition elect-leader TOPIC --unclean` elects a leader without \
         them; without another replica, first add one with `ottla partition reassign`";
    (lost > 0).then(|| format!("{lost} partition(s) {words}"))
}

fn refusal(failure: Failure) -> UnregisterBrokerResponse {
    UnregisterBrokerResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
