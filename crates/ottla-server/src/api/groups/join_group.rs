//! JoinGroup (key 11): joins the group's next generation. The response comes when that generation begins.
//!
//! Versions 0 to 9. 1 has a rebalance timeout, 4 gives a new member its id first (KIP-394), 5 knows static members (KIP-345), 6 is
//! flexible, 7 names the protocol's type in the response (KIP-559), 8 carries a reason (KIP-800), 9 lets a static leader that rejoins skip
//! the assignment (KIP-814).

use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{Error, JoinGroup, JoinedGroup, JoinedMember, ParkedReply, Protocol};
use ottla_metadata::AclOperation;
use ottla_protocol::messages::join_group_response::JoinGroupResponseMember;
use ottla_protocol::messages::{JoinGroupRequest, JoinGroupResponse, StrBytes};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for JoinGroupRequest {
    const ACCESS: Access<Self> = Access::Group(
        AclOperation::Read,
        |request| &request.group_id,
        |_, failure, version| refusal(version, String::new(), &failure),
    );
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut JoinGroupResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: JoinGroupRequest) -> Outcome<JoinGroupResponse> {
    let version = call.version;
    let join = join(&call, request);
    let hosted = broker.coordinators.of_group(&join.group_id, &broker.image());
    let mut is_classic = true;
    let parked = hosted.and_then(|hosted| {
        let parked = hosted.park(|shard, now| {
            is_classic = shard.joins_classic_group(&join.group_id);
            shard.join_group(&join, now)
        })?;
        Ok((hosted, parked))
    });
    let member_id = join.member_id;
    let (hosted, parked) = match parked {
        Ok(parked) => parked,
        Err(code) => return Outcome::Done(refusal(version, String::new(), &code.into())),
    };
    Outcome::later(async move {
        match hosted.completed(parked).await {
            Ok(ParkedReply::Join(Ok(joined))) => response(version, joined),
            Ok(ParkedReply::Join(Err(error))) => {
                refusal(version, member_id_beside(&error, member_id, is_classic), &error.into())
            }
            Ok(ParkedReply::Sync(_)) => unreachable!("a join's ticket is completed by a join"),
            Err(code) => refusal(version, String::new(), &code.into()),
        }
    })
}

fn join(call: &Call<'_>, request: JoinGroupRequest) -> JoinGroup {
    let protocols = request.protocols.into_iter();
    JoinGroup {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
        client_id: call.client_id.as_ref().map(ToString::to_string).unwrap_or_default(),
        client_host: wire::client_host(call.connection.peer_address),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: match call.version {
            0 => request.session_timeout_ms,
            _ => request.rebalance_timeout_ms,
        },
        protocol_type: request.protocol_type.to_string(),
        protocols: protocols.map(|p| Protocol { name: p.name.as_str().into(), metadata: p.metadata }).collect(),
        requires_known_member_id: call.version >= 4,
        can_skip_assignment: call.version >= 9,
    }
}

fn response(version: i16, joined: JoinedGroup) -> JoinGroupResponse {
    let member = |member: JoinedMember| {
        JoinGroupResponseMember::default()
            .with_member_id(wire::text(member.member_id))
            .with_group_instance_id(member.group_instance_id.map(wire::text))
            .with_metadata(member.metadata)
    };
    JoinGroupResponse::default()
        .with_generation_id(joined.generation_id)
        .with_protocol_type(joined.protocol_type.map(wire::text))
        .with_protocol_name(nullable_from_7(version, joined.protocol_name.map(wire::text)))
        .with_leader(wire::text(joined.leader))
        .with_skip_assignment(joined.skip_assignment)
        .with_member_id(wire::text(joined.member_id))
        .with_members(joined.members.into_iter().map(member).collect())
}

/// The member id that Kafka returns with `error`. Of the types of groups, only a classic one repeats the requested id.
fn member_id_beside(error: &Error, requested: String, is_classic: bool) -> String {
    match error {
        Error::MemberIdRequired { member_id } => member_id.clone(),
        Error::EmptyGroupId | Error::InvalidSessionTimeout { .. } => requested,
        Error::GroupFull => String::new(),
        _ if is_classic => requested,
        _ => String::new(),
    }
}

fn refusal(version: i16, member_id: String, failure: &Failure) -> JoinGroupResponse {
    JoinGroupResponse::default()
        .with_error_code(failure.code.code())
        .with_generation_id(-1)
        .with_protocol_type(None)
        .with_protocol_name(nullable_from_7(version, None))
        .with_member_id(wire::text(member_id))
}

/// The name as `version` can carry it: before version 7 an empty string stands for null.
fn nullable_from_7(version: i16, name: Option<StrBytes>) -> Option<StrBytes> {
    if version >= 7 { name } else { Some(name.unwrap_or_default()) }
}
