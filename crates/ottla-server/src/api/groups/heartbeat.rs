//! Heartbeat (key 12): keeps a member's session alive, and tells the member when the group rebalances.
//!
//! Versions 0 to 4. 3 knows static members, 4 is flexible.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_coordinator::Heartbeat;
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{HeartbeatRequest, HeartbeatResponse};

use crate::api::access::Access;
use crate::api::common::queries::respond;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for HeartbeatRequest {
    const ACCESS: Access<Self> = Access::Group(
        AclOperation::Read,
        |request| &request.group_id,
        |_, failure, _| HeartbeatResponse::default().with_error_code(failure.code.code()),
    );
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut HeartbeatResponse) -> impl Iterator<Item = &mut i16> {
        [&mut response.error_code].into_iter()
    }
}

fn handle(broker: &Arc<Broker>, _: Call<'_>, request: HeartbeatRequest) -> Outcome<HeartbeatResponse> {
    let beat = Heartbeat {
        group_id: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        group_instance_id: request.group_instance_id.map(|id| id.to_string()),
        generation_id: request.generation_id,
    };
    let query = broker.query_group(&beat.group_id, |shard, now| shard.heartbeat(&beat, now));
    respond(query, |reply| {
        let code = reply.map_or_else(|failure| failure.code, |()| ErrorCode::None);
        HeartbeatResponse::default().with_error_code(code.code())
    })
}
