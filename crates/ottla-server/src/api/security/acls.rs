//! The common part of CreateAcls, DescribeAcls and DeleteAcls.

use ottla_broker::Broker;
use ottla_broker::error::Failure;
use ottla_metadata::{AclFilter, AclOperation, AclPermission, AclResourceType, Error, PatternType, RequestType};
use ottla_net::ConnectionInfo;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_acls_request::DeleteAclsFilter;

/// The code that matches everything, in each field of a filter.
const ANY: i8 = 1;

/// Kafka's `PatternType.MATCH`.
const MATCH: i8 = 2;

/// Errors: SECURITY_DISABLED, with Kafka's `message`, if this broker enforces no ACLs.
pub(crate) fn require_authorizer(broker: &Broker, message: &str) -> Result<(), Failure> {
    match broker.settings().authorization.has_authorizer() {
        true => Ok(()),
        false => Err(Failure::new(ErrorCode::SecurityDisabled, message)),
    }
}

/// Has the active controller change ACLs, and waits until this broker enforces the result.
pub(crate) async fn change_acls<T>(
    broker: &Broker,
    request: impl RequestType<Response = Result<T, Error>>,
) -> Result<T, Failure> {
    Ok(broker.controller.decide_with_default_timeout(request).await??)
}

/// The name of the mirror that is the client of `connection`, if one is.
pub(crate) fn mirror_of(connection: &ConnectionInfo) -> Option<String> {
    let principal = connection.session.principal();
    principal.is_mirror().then(|| principal.name().to_owned())
}

/// Reads a filter. Errors: INVALID_REQUEST for an unknown code.
pub(crate) fn read_filter(filter: &DeleteAclsFilter) -> Result<AclFilter, Failure> {
    let covering = filter.pattern_type_filter == MATCH;
    Ok(AclFilter {
        resource_type: choice(filter.resource_type_filter, AclResourceType::of, "patternFilter")?,
        resource_name: filter.resource_name_filter.as_deref().map(str::to_owned),
        covering,
        pattern_type: if covering {
            None
        } else {
            choice(filter.pattern_type_filter, PatternType::of, "patternFilter")?
        },
        principal: filter.principal_filter.as_deref().map(str::to_owned),
        host: filter.host_filter.as_deref().map(str::to_owned),
        operation: choice(filter.operation, AclOperation::of, "entryFilter")?,
        permission: choice(filter.permission_type, AclPermission::of, "entryFilter")?,
    })
}

fn choice<T>(code: i8, of: fn(i8) -> Option<T>, part: &str) -> Result<Option<T>, Failure> {
    match of(code) {
        None if code != ANY => Err(Failure::new(ErrorCode::InvalidRequest, format!("Unknown {part}."))),
        choice => Ok(choice),
    }
}
