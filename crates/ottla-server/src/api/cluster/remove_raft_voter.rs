//! RemoveRaftVoter (key 81): takes the vote of a controller in the metadata quorum (KIP-853).
//!
//! Version 0.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_controller::QuorumRequest;
use ottla_metadata::AclOperation;
use ottla_protocol::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

use super::quorum_change::{change_quorum, named_directory};
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The time that the response may take. The request names none.
const TIMEOUT: Duration = Duration::from_secs(15);

impl Handler for RemoveRaftVoterRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, |_, failure, _| refusal(failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, _: Call<'_>, request: RemoveRaftVoterRequest) -> Outcome<RemoveRaftVoterResponse> {
    let (node_id, directory_id) = (BrokerId(request.voter_id), named_directory(request.voter_directory_id));
    let change = QuorumRequest::RemoveVoter { node_id, directory_id };
    let changed = change_quorum(broker.clone(), request.cluster_id, change, TIMEOUT);
    Outcome::later(async move {
        match changed.await {
            Ok(()) => RemoveRaftVoterResponse::default().with_error_message(None),
            Err(failure) => refusal(failure),
        }
    })
}

fn refusal(failure: Failure) -> RemoveRaftVoterResponse {
    RemoveRaftVoterResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
