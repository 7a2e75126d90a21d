//! Decides what a client may do. A node's [`Authorizer`] gives each request its [`Rights`], which ask the ACLs by the rules in `rules.rs`.

mod hosts;
mod resource;
mod rights;
mod rules;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_base::Principal;
use ottla_metadata::{AclOperation, Acls};
use ottla_net::ConnectionInfo;
use ottla_settings::Authorization;

pub use hosts::{Hosts, InvalidHost};
pub use resource::Resource;
pub use rights::Rights;

use crate::audit::Audit;

/// The authorizer of a node. Clones share it. The default is switched off: it allows everything, and costs nothing.
#[derive(Clone, Debug, Default)]
pub struct Authorizer(Option<Arc<Policy>>);

/// All that a decision depends on besides the ACLs and the client.
#[derive(Debug)]
struct Policy {
    super_users: BTreeSet<Principal>,
    allows_without_acls: bool,
    audit_topic: Option<String>,
    audit: Audit,
}

impl Authorizer {
    /// The authorizer that `settings` ask for. It reports refusals to `audit`.
    pub fn new(settings: &Authorization, audit: Audit) -> Authorizer {
        let policy = Policy {
            super_users: settings.super_users().filter_map(|entry| entry.parse().ok()).collect(),
            allows_without_acls: settings.allow_everyone_if_no_acl_found,
            audit_topic: settings.audit_log_topic.clone(),
            audit,
        };
        Authorizer(settings.has_authorizer().then(|| Arc::new(policy)))
    }

    /// Like [`Rights::allows`], for a user who is not connected.
    pub fn allows(
        &self,
        acls: &Acls,
        principal: &Principal,
        address: IpAddr,
        operation: AclOperation,
        resource: Resource<'_>,
    ) -> bool {
        let Some(policy) = self.0.as_ref().filter(|policy| !policy.super_users.contains(principal)) else {
            return true;
        };
        rules::Rules { acls, principal, address, allows_without_acls: policy.allows_without_acls }
            .allow(operation, resource)
    }

    /// The rights of the client of `connection` in one request of `api`. `acls` is called only if they matter. It returns `None` while the
    /// node does not know them, and then only super users have rights.
    pub fn rights(
        &self,
        connection: &ConnectionInfo,
        api: &'static str,
        acls: impl FnOnce() -> Option<Arc<Acls>>,
    ) -> Rights {
        let session = &connection.session;
        match &self.0 {
            Some(policy) if !policy.super_users.contains(session.principal()) && !session.is_internal() => {
                Rights::limited(policy.clone(), connection.clone(), api, acls())
            }
            _ => Rights::UNLIMITED,
        }
    }
}
