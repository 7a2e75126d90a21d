//! The common part of AddRaftVoter and RemoveRaftVoter: checks the ids and has the active controller change its quorum.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{DirectoryId, Uuid};
use ottla_broker::Broker;
use ottla_broker::error::Failure;
use ottla_controller::{QuorumRequest, QuorumResponse};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{self, StrBytes};

/// The reason against another voter at metadata level 1, at which no other controller can register.
const SINGLE_NODE: &str = "the cluster's metadata is at single-node level: run `ottla cluster upgrade` first";

/// Has the active controller change the voters as `request` says. `cluster_id` is the cluster that the client means, if it says so.
pub(crate) async fn change_quorum(
    broker: Arc<Broker>,
    cluster_id: Option<StrBytes>,
    request: QuorumRequest,
    timeout: Duration,
) -> Result<(), Failure> {
    let own_id = broker.image().cluster_id.map(|id| id.to_string());
    if cluster_id.is_some_and(|named| Some(named.as_str()) != own_id.as_deref()) {
        return Err(Failure::new(ErrorCode::InconsistentClusterId, "The request is for another cluster."));
    }
    if let QuorumRequest::AddVoter { node_id, .. } | QuorumRequest::RemoveVoter { node_id, .. } = request
        && node_id.0 < 0
    {
        return Err(Failure::new(
            ErrorCode::InvalidRequest,
            format!("{node_id} is not a valid node id: ids are 0 or more"),
        ));
    }
    let adds_another = matches!(request, QuorumRequest::AddVoter { node_id, .. } if node_id != broker.broker_id());
    if adds_another && broker.image().metadata_level() < 2 {
        return Err(Failure::new(ErrorCode::UnsupportedVersion, SINGLE_NODE));
    }
    match broker.controller.ask_quorum(request, timeout).await? {
        QuorumResponse::Changed(changed) => Ok(changed?),
        QuorumResponse::Description(_) => Err(ErrorCode::UnknownServerError.into()),
    }
}

/// The directory that a request names; `None` for the nil id, by which it leaves the directory open.
pub(crate) fn named_directory(id: messages::Uuid) -> Option<DirectoryId> {
    (!id.is_nil()).then(|| DirectoryId(Uuid(id.into_bytes())))
}
