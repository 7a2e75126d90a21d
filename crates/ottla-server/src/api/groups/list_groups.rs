//! ListGroups (key 16): the groups that this node coordinates.
//!
//! Versions 0 to 5. 3 is flexible, 4 returns the state and can filter by it (KIP-518), 5 does the same with the type (KIP-848). Filters
//! ignore case.
//!
//! While a coordinator is loading, the response is COORDINATOR_LOAD_IN_PROGRESS, because clients would take a partial list for a complete
//! one.

use std::sync::Arc;

use ottla_broker::coordinators::Query;
use ottla_broker::{Broker, wire};
use ottla_coordinator::ListedGroup as Listed;
use ottla_metadata::AclOperation;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::list_groups_response::ListedGroup;
use ottla_protocol::messages::{GroupId, ListGroupsRequest, ListGroupsResponse, StrBytes};
use ottla_security::acl::Resource;

use crate::api::access::Access;
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for ListGroupsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ListGroupsRequest) -> Outcome<ListGroupsResponse> {
    // Kafka trims the states, but not the types.
    let states: Vec<_> = request.states_filter.iter().map(|state| state.trim().to_owned()).collect();
    let types: Vec<_> = request.types_filter.iter().map(ToString::to_string).collect();
    let (sees_all, rights) = (call.rights.allows(AclOperation::Describe, Resource::CLUSTER), call.rights);
    let is_visible =
        move |group: &Listed| sees_all || rights.allows(AclOperation::Describe, Resource::group(&group.group_id));
    let coordinators = broker.coordinators.groups.all().into_iter();
    let queries = coordinators.map(|shard| Query::on_shard(shard, |shard, _| shard.list_groups())).collect();
    respond_to_all(queries, move |replies| {
        let mut response = ListGroupsResponse::default();
        for reply in replies {
            match reply {
                Ok(groups) => {
                    let passes =
                        |group: &Listed| passes(&states, group.state.as_str()) && passes(&types, group.group_type);
                    response.groups.extend(groups.into_iter().filter(passes).filter(&is_visible).map(listed));
                }
                // The shard has moved to another node, which lists its groups.
                Err(ErrorCode::NotCoordinator) => {}
                Err(code) => return ListGroupsResponse::default().with_error_code(code.code()),
            }
        }
        response
    })
}

fn passes(filter: &[String], name: &str) -> bool {
    filter.is_empty() || filter.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
}

fn listed(group: Listed) -> ListedGroup {
    ListedGroup::default()
        .with_group_id(GroupId(wire::text(group.group_id)))
        .with_protocol_type(wire::text(group.protocol_type))
        .with_group_state(wire::text(group.state))
        .with_group_type(StrBytes::from_static_str(group.group_type))
}
