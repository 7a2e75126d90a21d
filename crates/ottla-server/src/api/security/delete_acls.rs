//! DeleteAcls (key 31): deletes the ACLs that filters select, and returns them (KIP-140).
//!
//! Versions 1 to 3. 2 is flexible, 3 knows users as resources (KIP-373).

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_broker::audit::settle;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{Acl, AclOperation, DeleteAcls, Error, RECORDS_PER_REQUEST_MAX};
use ottla_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use ottla_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse};
use ottla_security::audit::{Actor, Attempt, Change};

use super::acls::{change_acls, mirror_of, read_filter, require_authorizer};
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for DeleteAclsRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, |request, failure, _| refusal(request, failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DeleteAclsRequest) -> Outcome<DeleteAclsResponse> {
    if let Err(failure) = require_authorizer(broker, "No Authorizer is configured.") {
        return Outcome::Done(refusal(&request, failure));
    }
    if request.filters.len() > RECORDS_PER_REQUEST_MAX {
        return Outcome::Done(refusal(&request, Error::TooManyAcls.into()));
    }
    let filters: Vec<_> = request.filters.iter().map(read_filter).collect();
    let (broker, actor, memory) = (broker.clone(), Actor::of(call.connection), call.memory);
    let request =
        DeleteAcls { filters: filters.iter().flatten().cloned().collect(), mirror: mirror_of(call.connection) };
    Outcome::later(async move {
        // The filters were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let mut deleted = delete(&broker, &actor, request).await.map(Vec::into_iter);
        let mut next = || match &mut deleted {
            Ok(deleted) => Ok(deleted.next().expect("there is a decision for each valid filter")),
            Err(failure) => Err(failure.clone()),
        };
        let results = filters.into_iter().map(|filter| result(filter.and_then(|_| next())));
        DeleteAclsResponse::default().with_filter_results(results.collect())
    })
}

/// Deletes ACLs, and reports each to the audit log. As long as they are not known, the filters stand for them there.
async fn delete(broker: &Broker, actor: &Actor, request: DeleteAcls) -> Result<Vec<Vec<Acl>>, Failure> {
    let attempt = |change| broker.authorization.audit().attempt(actor, change);
    let attempts: Vec<_> =
        request.filters.iter().cloned().map(|filter| attempt(Change::AclsDeleted { filter })).collect();
    let deleted = change_acls(broker, request).await;
    match &deleted {
        Ok(acls) => {
            attempts.into_iter().for_each(Attempt::withdraw);
            for acl in BTreeSet::from_iter(acls.iter().flatten()) {
                attempt(Change::AclDeleted { acl: acl.clone() }).done();
            }
        }
        Err(_) => attempts.into_iter().for_each(|attempt| settle(attempt, &deleted)),
    }
    broker.authorization.audit().written().await;
    deleted
}

fn result(deleted: Result<Vec<Acl>, Failure>) -> DeleteAclsFilterResult {
    let matching = |acl: Acl| {
        DeleteAclsMatchingAcl::default()
            .with_error_message(None)
            .with_resource_type(acl.resource_type.code())
            .with_resource_name(wire::text(acl.resource_name))
            .with_pattern_type(acl.pattern_type.code())
            .with_principal(wire::text(acl.principal))
            .with_host(wire::text(acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    };
    let result = DeleteAclsFilterResult::default().with_error_message(None);
    match deleted {
        Ok(acls) => result.with_matching_acls(acls.into_iter().map(matching).collect()),
        Err(failure) => result.with_error_code(failure.code.code()).with_error_message(failure.message.map(wire::text)),
    }
}

fn refusal(request: &DeleteAclsRequest, failure: Failure) -> DeleteAclsResponse {
    DeleteAclsResponse::default().with_filter_results(vec![result(Err(failure)); request.filters.len()])
}
