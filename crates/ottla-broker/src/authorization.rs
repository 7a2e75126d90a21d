//! [`Authorization`]: gives each request its rights, by the ACLs that this broker has applied.

use std::net::IpAddr;

use ottla_base::Principal;
use ottla_metadata::AclOperation;
use ottla_net::ConnectionInfo;
use ottla_protocol::ApiKey;
use ottla_security::acl::{Authorizer, Resource, Rights};
use ottla_security::audit::Audit;

use crate::{ClusterView, PublishedImage};

/// The authorizer and the audit log.
pub struct Authorization {
    authorizer: Authorizer,
    audit: Audit,
    published: PublishedImage,
}

impl Authorization {
    /// Authorizes by the ACLs of `cluster`.
    pub fn new(authorizer: Authorizer, audit: Audit, cluster: &ClusterView) -> Authorization {
        Authorization { authorizer, audit, published: cluster.published().clone() }
    }

    /// The rights of a client in a request that arrives now. A broker has no clients before it has caught up with the
    /// metadata.
    #[inline]
    pub fn rights(&self, connection: &ConnectionInfo, api: ApiKey) -> Rights {
        self.authorizer.rights(connection, api.name(), || Some(self.published.get().acls.clone()))
    }

    /// The rights of a Redis client in a command that arrives now.
    pub(crate) fn rights_of_redis(&self, connection: &ConnectionInfo) -> Rights {
        self.authorizer.rights(connection, "Redis", || Some(self.published.get().acls.clone()))
    }

    /// The rights of a client in a call of the schema registry that arrives now.
    pub(crate) fn rights_of_registry(&self, connection: &ConnectionInfo) -> Rights {
        self.authorizer.rights(connection, "SchemaRegistry", || Some(self.published.get().acls.clone()))
    }

    /// The rights of a client in a call about mirrors that arrives now.
    pub fn rights_of_mirrors(&self, connection: &ConnectionInfo) -> Rights {
        self.authorizer.rights(connection, "Mirror", || Some(self.published.get().acls.clone()))
    }

    /// The rights of a client in a call about the backup that arrives now.
    pub fn rights_of_backup(&self, connection: &ConnectionInfo) -> Rights {
        self.authorizer.rights(connection, "Backup", || Some(self.published.get().acls.clone()))
    }

    /// The current rights of a request that has waited; `None` if the ACLs have not changed since it got `rights`.
    pub fn renew(&self, rights: &Rights) -> Option<Rights> {
        rights.renewed(|| self.published.get().acls.clone())
    }

    /// True if `principal` may now do from `address` what it has arranged earlier.
    pub(crate) fn allows(
        &self,
        principal: &Principal,
        address: IpAddr,
        operation: AclOperation,
        resource: Resource<'_>,
    ) -> bool {
        self.authorizer.allows(&self.published.get().acls, principal, address, operation, resource)
    }

    /// The audit log.
    pub fn audit(&self) -> &Audit {
        &self.audit
    }
}
