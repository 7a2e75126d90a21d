//! DescribeAcls (key 29): the ACLs that a filter selects (KIP-140).
//!
//! Versions 1 to 3. 2 is flexible, 3 knows users as resources (KIP-373). The response is sorted.

use std::sync::Arc;

use ottla_base::Lane;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{Acl, AclOperation};
use ottla_net::offload;
use ottla_protocol::messages::delete_acls_request::DeleteAclsFilter;
use ottla_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ottla_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};

use super::acls::{read_filter, require_authorizer};
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for DescribeAclsRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Describe, |_, failure, _| refusal(failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, _: Call<'_>, request: DescribeAclsRequest) -> Outcome<DescribeAclsResponse> {
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(request.resource_type_filter)
        .with_resource_name_filter(request.resource_name_filter)
        .with_pattern_type_filter(request.pattern_type_filter)
        .with_principal_filter(request.principal_filter)
        .with_host_filter(request.host_filter)
        .with_operation(request.operation)
        .with_permission_type(request.permission_type);
    let enabled = require_authorizer(broker, "No Authorizer is configured on the broker");
    let filter = match enabled.and_then(|()| read_filter(&filter)) {
        Ok(filter) => filter,
        Err(failure) => return Outcome::Done(refusal(failure)),
    };
    // A long list would hold up the other connections of this thread.
    let (acls, workers) = (broker.image().acls.clone(), broker.workers().clone());
    Outcome::LaterAlone(Box::pin(async move {
        offload(&*workers, Lane::ColdRead, move || response(&acls.select(&filter))).await
    }))
}

fn response(sorted: &[&Acl]) -> DescribeAclsResponse {
    let patterns = sorted.chunk_by(|a, b| {
        (a.resource_type, &a.resource_name, a.pattern_type) == (b.resource_type, &b.resource_name, b.pattern_type)
    });
    let description = |acl: &&Acl| {
        AclDescription::default()
            .with_principal(wire::text(&acl.principal))
            .with_host(wire::text(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    };
    let resources = patterns.map(|acls| {
        DescribeAclsResource::default()
            .with_resource_type(acls[0].resource_type.code())
            .with_resource_name(wire::text(&acls[0].resource_name))
            .with_pattern_type(acls[0].pattern_type.code())
            .with_acls(acls.iter().map(description).collect())
    });
    DescribeAclsResponse::default().with_resources(resources.collect())
}

fn refusal(failure: Failure) -> DescribeAclsResponse {
    DescribeAclsResponse::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}
