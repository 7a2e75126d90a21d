//! SyncGroup (key 14): the group's leader sends the assignment of a generation, and every member gets its own part.
//!
//! Versions 0 to 5. 3 knows static members, 4 is flexible, 5 names the protocol, so that a member that has missed a change of the protocol
//! gets an error (KIP-559).

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{ParkedReply, SyncGroup, SyncedGroup};
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{SyncGroupRequest, SyncGroupResponse};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for SyncGroupRequest {
    const ACCESS: Access<Self> =
        Access::Group(AclOperation::Read, |request| &request.group_id, |_, failure, _| refusal(&failure));
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut SyncGroupResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: SyncGroupRequest) -> Outcome<SyncGroupResponse> {
    if call.version >= 5 && (request.protocol_type.is_none() || request.protocol_name.is_none()) {
        return Outcome::Done(refusal(&ErrorCode::InconsistentGroupProtocol.into()));
    }
    let sync = sync(request);
    let hosted = broker.coordinators.of_group(&sync.group_id, &broker.image());
    let parked = hosted.and_then(|hosted| {
        let parked = hosted.park(|shard, now| shard.sync_group(&sync, now))?;
        Ok((hosted, parked))
    });
    let (hosted, parked) = match parked {
        Ok(parked) => parked,
        Err(code) => return Outcome::Done(refusal(&code.into())),
    };
    Outcome::later(async move {
        match hosted.completed(parked).await {
            Ok(ParkedReply::Sync(Ok(synced))) => response(synced),
            Ok(ParkedReply::Sync(Err(error))) => refusal(&error.into()),
            Ok(ParkedReply::Join(_)) => unreachable!("a sync's ticket is completed by a sync"),
            Err(code) => refusal(&code.into()),
        }
    })
}

fn sync(request: SyncGroupRequest) -> SyncGroup {
    let assignments = request.assignments.into_iter();
    SyncGroup {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
        generation_id: request.generation_id,
        protocol_type: request.protocol_type.map(|text| text.to_string()),
        protocol_name: request.protocol_name.map(|text| text.to_string()),
        assignments: assignments.map(|member| (member.member_id.to_string(), member.assignment)).collect(),
    }
}

fn response(synced: SyncedGroup) -> SyncGroupResponse {
    SyncGroupResponse::default()
        .with_protocol_type(synced.protocol_type.map(wire::text))
        .with_protocol_name(synced.protocol_name.map(wire::text))
        .with_assignment(synced.assignment)
}

fn refusal(failure: &Failure) -> SyncGroupResponse {
    SyncGroupResponse::default().with_error_code(failure.code.code())
}
