//! AddRaftVoter (key 80): gives a controller a vote in the metadata quorum (KIP-853).
//!
//! Versions 0 and 1. The controller has to run. Its addresses are those that it has registered, not those in the request. 1 can ask for the
//! response before the change is committed (KIP-1186). A controller that joins here needs no such response, so it always comes afterwards.

use std::sync::Arc;

use ottla_base::BrokerId;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_controller::QuorumRequest;
use ottla_metadata::AclOperation;
use ottla_protocol::messages::{AddRaftVoterRequest, AddRaftVoterResponse};

use super::quorum_change::{change_quorum, named_directory};
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for AddRaftVoterRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, |_, failure, _| refusal(failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, _: Call<'_>, request: AddRaftVoterRequest) -> Outcome<AddRaftVoterResponse> {
    let (node_id, directory_id) = (BrokerId(request.voter_id), named_directory(request.voter_directory_id));
    let change = QuorumRequest::AddVoter { node_id, directory_id };
    let changed = change_quorum(broker.clone(), request.cluster_id, change, wire::millis(request.timeout_ms));
    Outcome::later(async move {
        match changed.await {
            Ok(()) => AddRaftVoterResponse::default().with_error_message(None),
            Err(failure) => refusal(failure),
        }
    })
}

fn refusal(failure: Failure) -> AddRaftVoterResponse {
    AddRaftVoterResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
