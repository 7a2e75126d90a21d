//! [`Access`]: the rights that an API needs. No handler compiles without saying so, and `tests/table.rs` holds each to its word.

#[cfg(test)]
mod cases;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use ottla_broker::error::Failure;
use ottla_metadata::AclOperation;
use ottla_protocol::Request;
use ottla_security::acl::{Resource, Rights};

/// The largest request, in bytes, that is decoded only to tell its client that all of it is refused.
const REFUSED_BYTES_MAX: usize = 1 << 20;

/// Makes the response to a request that is refused as a whole, in a version.
pub(super) type RefuseFn<R> = fn(&R, Failure, i16) -> <R as Request>::Response;

/// The rights that an API needs. Source: Kafka `KafkaApis`, `ControllerApis`.
pub(super) enum Access<R: Request> {
    /// None.
    Open,
    /// This one on the cluster. Without it the handler is not called.
    Cluster(AclOperation, RefuseFn<R>),
    /// This one on the group that the request names. Without it the handler is not called.
    Group(AclOperation, fn(&R) -> &str, RefuseFn<R>),
    /// The handler asks `call.rights` for each resource, before it looks whether that exists.
    ByHandler,
}

impl<R: Request> Access<R> {
    /// Returns true if a request of so many bytes is refused whatever it says, and is too large to decode for that.
    pub(super) fn refuses_unread(&self, rights: &Rights, bytes: usize) -> bool {
        match self {
            // Records are not decoded with their request, and a producer would send them again and again.
            _ if bytes <= REFUSED_BYTES_MAX || R::KEY.carries_records() => false,
            Access::Cluster(operation, _) => rights.check(*operation, Resource::CLUSTER).is_err(),
            Access::Open | Access::Group(..) | Access::ByHandler => !rights.admits_large(bytes),
        }
    }

    /// The response to `request`, if it is refused as a whole.
    pub(super) fn refusal(&self, rights: &Rights, request: &R, version: i16) -> Option<R::Response> {
        let (operation, resource, refuse) = match self {
            Access::Open | Access::ByHandler => return None,
            Access::Cluster(operation, refuse) => (operation, Resource::CLUSTER, refuse),
            Access::Group(operation, group_id, refuse) => (operation, Resource::group(group_id(request)), refuse),
        };
        let code = rights.check(*operation, resource).err()?;
        Some(refuse(request, Failure::unauthorized(code), version))
    }
}
