//! UnregisterController (key 94): removes a controller that has left for good from the metadata, so that it no longer holds back upgrades.
//!
//! Version 0. A voter is rejected. So is a controller that is running, unlike in Kafka.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_controller::{QuorumRequest, QuorumResponse};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{UnregisterControllerRequest, UnregisterControllerResponse};

use super::quorum_change::change_quorum;
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The time that each call to the active controller may take. The request names none.
const TIMEOUT: Duration = Duration::from_secs(15);

impl Handler for UnregisterControllerRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, |_, failure, _| rejection(failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    _: Call<'_>,
    request: UnregisterControllerRequest,
) -> Outcome<UnregisterControllerResponse> {
    let unregistered = unregister(broker.clone(), BrokerId(request.controller_id));
    Outcome::later(async move {
        match unregistered.await {
            Ok(()) => UnregisterControllerResponse::default().with_error_message(None),
            Err(failure) => rejection(failure),
        }
    })
}

async fn unregister(broker: Arc<Broker>, node_id: BrokerId) -> Result<(), Failure> {
    let QuorumResponse::Description(quorum) = broker.controller.ask_quorum(QuorumRequest::Describe, TIMEOUT).await?
    else {
        return Err(ErrorCode::UnknownServerError.into());
    };
    let invalid = |message: String| Failure::new(ErrorCode::InvalidRequest, message);

    let registration = broker.image().controllers.get(&node_id).cloned();
    if node_id == quorum.leader_id {
        return Err(invalid("Controller cannot unregister itself while it is active.".to_owned()));
    }
    if quorum.voters.iter().any(|it| it.node_id == node_id) || registration.as_ref().is_some_and(|it| it.is_vote_due())
    {
        return Err(invalid(format!("Controller {node_id} is a voter. Remove it from the quorum first.")));
    }
    let Some(registration) = registration else {
        let message = format!("Controller ID {node_id} is not currently registered.");
        return Err(Failure::new(ErrorCode::ControllerIdNotRegistered, message));
    };

    // The removal of a silent observer unregisters it, under the lock that keeps it from getting a vote meanwhile.
    let removal = QuorumRequest::RemoveVoter { node_id, directory_id: Some(registration.directory_id) };
    change_quorum(broker, None, removal, TIMEOUT).await.map_err(|failure| match failure.code {
        ErrorCode::VoterNotFound => invalid(format!("Controller {node_id} is running. Stop it first.")),
        _ => failure,
    })
}

fn rejection(failure: Failure) -> UnregisterControllerResponse {
    UnregisterControllerResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
