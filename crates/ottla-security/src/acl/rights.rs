//! [`Rights`]: the things that the client of one request may do.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_metadata::AclOperation::{self, ClusterAction, Describe, DescribeConfigs, IdempotentWrite, Read};
use ottla_metadata::{AclResourceType, Acls};
use ottla_net::ConnectionInfo;
use ottla_protocol::ErrorCode;

use super::rules::Rules;
use super::{Policy, Resource};
use crate::audit::{Actor, Refusal};

/// The most refusals of one request that are reported. It can name a million resources.
const REPORTS_MAX: usize = 100;

/// The things that the client of one request may do, by the ACLs at its arrival. Clones share them.
#[derive(Clone, Debug)]
pub struct Rights(Option<Arc<Limited>>);

#[derive(Debug)]
struct Limited {
    policy: Arc<Policy>,
    connection: ConnectionInfo,
    api: &'static str,
    acls: Option<Arc<Acls>>,
    refusals: AtomicUsize,
}

impl Rights {
    /// The rights of a super user, of a mirror, and of everybody without an authorizer.
    pub const UNLIMITED: Rights = Rights(None);

    pub(super) fn limited(
        policy: Arc<Policy>,
        connection: ConnectionInfo,
        api: &'static str,
        acls: Option<Arc<Acls>>,
    ) -> Rights {
        Rights(Some(Arc::new(Limited { policy, connection, api, acls, refusals: AtomicUsize::new(0) })))
    }

    /// Returns true if everything is allowed, whatever the ACLs say.
    pub fn is_unlimited(&self) -> bool {
        self.0.is_none()
    }

    /// The ACLs that the rights depend on, if any.
    pub fn acls(&self) -> Option<&Arc<Acls>> {
        self.0.as_ref()?.acls.as_ref()
    }

    /// The rights by the `current` ACLs, for a request that has waited. `None` if they cannot have changed.
    pub fn renewed(&self, current: impl FnOnce() -> Arc<Acls>) -> Option<Rights> {
        let Limited { policy, connection, api, acls, .. } = self.0.as_deref()?;
        let current = current();
        let has_changed = !Arc::ptr_eq(acls.as_ref()?, &current);
        has_changed.then(|| Rights::limited(policy.clone(), connection.clone(), api, Some(current)))
    }

    /// Checks something that the client asks for. A refusal goes to the audit log and the node's log.
    #[inline]
    pub fn check(&self, operation: AclOperation, resource: Resource<'_>) -> Result<(), ErrorCode> {
        match &self.0 {
            Some(limited) if !limited.allows(operation, resource) => {
                limited.report(operation, resource);
                Err(resource.error_code())
            }
            _ => Ok(()),
        }
    }

    /// Like [`Rights::check`] for the creation or deletion of a topic, for which the same right on the cluster will do too.
    pub fn check_topic_or_cluster(&self, operation: AclOperation, name: &str) -> Result<(), ErrorCode> {
        let topic = Resource::topic(name);
        let is_reserved = self.0.as_ref().is_some_and(|limited| limited.is_audit_topic(topic));
        if !is_reserved && self.allows(operation, Resource::CLUSTER) { Ok(()) } else { self.check(operation, topic) }
    }

    /// Returns true if the operation is allowed. This reports nothing: it is for listings, and for the first of two rights that will do.
    pub fn allows(&self, operation: AclOperation, resource: Resource<'_>) -> bool {
        self.0.as_ref().is_none_or(|limited| limited.allows(operation, resource))
    }

    /// Returns true if the operation is allowed on some resource of a type (KIP-679).
    pub fn allows_on_any(&self, operation: AclOperation, resource_type: AclResourceType) -> bool {
        self.0
            .as_ref()
            .is_none_or(|limited| limited.rules().is_some_and(|rules| rules.allow_on_any(operation, resource_type)))
    }

    /// Returns false if the client has been given no right at all. The node does no costly work for such a one.
    pub fn has_any(&self) -> bool {
        self.0.as_ref().is_none_or(|limited| limited.rules().is_some_and(|rules| rules.grant_anything()))
    }

    /// Like [`Rights::has_any`], before a request of so many bytes is decoded. A refusal goes to the audit log and the node's log.
    pub fn admits_large(&self, bytes: usize) -> bool {
        let Some(Limited { policy, connection, api, .. }) = self.0.as_deref().filter(|_| !self.has_any()) else {
            return true;
        };
        let principal = connection.session.principal();
        let reason =
            format_args!("{principal} has no permissions, so its request of {bytes} bytes was not read ({api})");
        connection.refuse(("authorization", api), reason, None);
        policy.audit.refused(&Actor::of(connection), Refusal::RequestUnread { api });
        false
    }

    /// The allowed operations on `resource`, as a bit for the code of each (KIP-430).
    pub fn operations(&self, resource: Resource<'_>) -> i32 {
        if resource == Resource::CLUSTER && !self.allows(Describe, resource) {
            return 0;
        }
        let allowed = resource.resource_type.operations().iter().filter(|it| self.allows(**it, resource));
        allowed.map(|operation| 1 << operation.code()).sum()
    }
}

impl Limited {
    fn rules(&self) -> Option<Rules<'_>> {
        Some(Rules {
            acls: self.acls.as_ref()?,
            principal: self.connection.session.principal(),
            address: self.connection.peer_address.ip(),
            allows_without_acls: self.policy.allows_without_acls,
        })
    }

    fn allows(&self, operation: AclOperation, resource: Resource<'_>) -> bool {
        let (operation, resource) = self.needed_for(operation, resource);
        self.rules().is_some_and(|rules| rules.allow(operation, resource))
    }

    /// The right that an operation needs. A right on all topics must not be enough to forge or erase the audit log.
    fn needed_for<'a>(&self, operation: AclOperation, resource: Resource<'a>) -> (AclOperation, Resource<'a>) {
        match self.is_audit_topic(resource) && !matches!(operation, Read | Describe | DescribeConfigs) {
            true => (ClusterAction, Resource::CLUSTER),
            false => (operation, resource),
        }
    }

    fn is_audit_topic(&self, resource: Resource<'_>) -> bool {
        self.policy.audit_topic.as_deref().map(Resource::topic) == Some(resource)
    }

    fn report(&self, operation: AclOperation, resource: Resource<'_>) {
        let Limited { policy, connection, api, .. } = self;
        let earlier = self.refusals.fetch_add(1, Ordering::Relaxed);
        if earlier == 0 {
            let (principal, (operation, resource)) =
                (connection.session.principal(), self.needed_for(operation, resource));
            // This is the first refusal that a producer meets, and the right on the cluster is not the one to give it.
            let other = if operation == IdempotentWrite { "WRITE on any topic, or " } else { "" };
            let reason = format_args!("{principal} is not authorized for {other}{operation} on {resource} ({api})");
            connection.refuse(("authorization", api), reason, None);
        }
        if earlier < REPORTS_MAX {
            let (resource_type, resource_name) = (resource.resource_type, resource.name.to_owned());
            policy.audit.refused(
                &Actor::of(connection),
                Refusal::AuthorizationFailed { api, operation, resource_type, resource_name },
            );
        }
    }
}
