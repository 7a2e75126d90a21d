//! CreateAcls (key 30): creates ACLs (KIP-140). The valid ones of a request take effect together.
//!
//! Versions 1 to 3. 2 is flexible, 3 knows users as resources (KIP-373). Source of the checks and their messages: Kafka `AclApis`,
//! `AclControlManager.validateNewAcl`.

use std::sync::Arc;

use ottla_broker::audit::settle;
use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{Acl, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME, CreateAcls, PatternType};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_acls_request::AclCreation;
use ottla_protocol::messages::create_acls_response::AclCreationResult;
use ottla_protocol::messages::{CreateAclsRequest, CreateAclsResponse};
use ottla_security::acl::Hosts;
use ottla_security::audit::{Actor, Change};

use super::acls::{change_acls, mirror_of, require_authorizer};
use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The longest text that version 1 of DescribeAcls can tell.
const TEXT_BYTES_MAX: usize = i16::MAX as usize;

impl Handler for CreateAclsRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::Alter, |request, failure, _| refusal(request, failure));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: CreateAclsRequest) -> Outcome<CreateAclsResponse> {
    if let Err(failure) = require_authorizer(broker, "No Authorizer is configured.") {
        return Outcome::Done(refusal(&request, failure));
    }
    let invalid = |message| Failure::new(ErrorCode::InvalidRequest, message);
    let read: Vec<_> = request.creations.iter().map(|creation| read(creation).map_err(invalid)).collect();
    let acls: Vec<Acl> = read.iter().flatten().cloned().collect();
    if let Some(Acl { host, .. }) = acls.iter().find(|it| it.host.parse::<Hosts>().is_err()) {
        tracing::warn!(
            code = "acl-host-invalid",
            host,
            "ACL matches no client because its host is not an IP address, a CIDR range or *"
        );
    }
    let (broker, actor, memory) = (broker.clone(), Actor::of(call.connection), call.memory);
    let mirror = mirror_of(call.connection);
    Outcome::later(async move {
        // The ACLs were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let attempt = |acl| broker.authorization.audit().attempt(&actor, Change::AclCreated { acl });
        let attempts: Vec<_> = acls.iter().cloned().map(attempt).collect();
        let created = change_acls(&broker, CreateAcls { acls, mirror }).await;
        attempts.into_iter().for_each(|attempt| settle(attempt, &created));
        broker.authorization.audit().written().await;
        let results = read.into_iter().map(|acl| result(acl.and_then(|_| created.clone())));
        CreateAclsResponse::default().with_results(results.collect())
    })
}

fn read(creation: &AclCreation) -> Result<Acl, String> {
    let AclCreation { resource_name, principal, host, .. } = creation;
    if creation.resource_type == AclResourceType::Cluster.code() && resource_name.as_str() != CLUSTER_NAME {
        return Err(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}"));
    }
    if resource_name.is_empty() {
        return Err("Invalid empty resource name".to_owned());
    }
    if [resource_name, principal, host].iter().any(|text| text.len() > TEXT_BYTES_MAX) {
        return Err(format!("The resource name, the principal and the host have at most {TEXT_BYTES_MAX} bytes each"));
    }
    if let Some(error) = host.parse::<Hosts>().err().filter(|_| host.contains('/')) {
        return Err(format!("Invalid CIDR notation '{:.200}': {error}", host.as_str()));
    }
    let no_colon = "no colon is present separating the principal type from the principal name";
    Ok(Acl {
        resource_type: AclResourceType::of(creation.resource_type).ok_or("Invalid resourceType UNKNOWN")?,
        resource_name: resource_name.to_string(),
        pattern_type: PatternType::of(creation.resource_pattern_type).ok_or("Invalid patternType UNKNOWN")?,
        operation: AclOperation::of(creation.operation).ok_or("Invalid operation UNKNOWN")?,
        permission: AclPermission::of(creation.permission_type).ok_or("Invalid permissionType UNKNOWN")?,
        principal: principal
            .parse()
            .map_err(|_| format!("Could not parse principal from `{:.200}` ({no_colon})", principal.as_str()))?,
        host: host.to_string(),
    })
}

fn result(created: Result<(), Failure>) -> AclCreationResult {
    let Err(failure) = created else { return AclCreationResult::default() };
    AclCreationResult::default()
        .with_error_code(failure.code.code())
        .with_error_message(failure.message.map(wire::text))
}

fn refusal(request: &CreateAclsRequest, failure: Failure) -> CreateAclsResponse {
    CreateAclsResponse::default().with_results(vec![result(Err(failure)); request.creations.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_range_is_rejected_and_a_name_is_taken_as_in_kafka() {
        let read = |host: &'static str| {
            let pattern = AclCreation::default().with_resource_type(2).with_resource_name("t".into());
            let entry = pattern.with_resource_pattern_type(3).with_operation(3).with_permission_type(2);
            read(&entry.with_principal("User:a".into()).with_host(host.into())).map(|acl| acl.host)
        };
        assert_eq!([read("10.0.0.0/8"), read("a.name")], [Ok("10.0.0.0/8".to_owned()), Ok("a.name".to_owned())]);
        assert!(read("10.0.0.0/33").unwrap_err().starts_with("Invalid CIDR notation '10.0.0.0/33'"));
    }
}
