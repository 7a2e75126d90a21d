//! [`Admission`]: decides which accounts of the provider get a session, and keep it.
//!
//! The provider's names and the cluster's own are both `User:NAME`. So a name that the cluster has given to somebody else is reserved.

use std::collections::BTreeSet;

use ottla_base::Principal;
use ottla_metadata::{AclOperation, AclPermission, Image};
use ottla_settings::BrokerSettings;

use super::account::Reader;

/// The settings of a node that concern the names of accounts.
pub(in crate::sasl) struct Admission {
    /// `console.oidc.allowed.users`.
    allowed: BTreeSet<Principal>,
    /// `console.oidc.linked.users`.
    linked: BTreeSet<Principal>,
    /// The super users, and the users whose passwords are in the settings.
    reserved: BTreeSet<Principal>,
    /// Without an authorizer, an ACL would admit its user to everything.
    has_authorizer: bool,
    /// True if names are converted to lower case, which those in ACLs are not.
    ignores_case: bool,
}

/// The reason why an account is not admitted. It follows the user's name.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::sasl) enum Denial {
    #[error("stands for other clients in ACLs")]
    Placeholder,
    #[error("is a super user, a node or a user with a password, and is not in console.oidc.linked.users")]
    Reserved,
    #[error("has no ACL, and is not in console.oidc.allowed.users, .domains or .groups")]
    Unknown,
    #[error("is denied something as {0}, which would not apply: write that ACL in lower case")]
    DeniedAs(Principal),
}

impl Admission {
    /// `listed` are the users whose passwords are in the settings.
    pub(super) fn new(settings: &BrokerSettings, listed: BTreeSet<String>, accounts: &Reader) -> Admission {
        let users = |names: &[String]| BTreeSet::from_iter(names.iter().map(|name| accounts.user(name)));
        let super_users = settings.authorization.super_users().filter_map(|entry| entry.parse::<Principal>().ok());
        Admission {
            allowed: users(&settings.console.oidc_allowed_users),
            linked: users(&settings.console.oidc_linked_users),
            reserved: super_users.chain(listed.into_iter().map(Principal::user)).collect(),
            has_authorizer: settings.authorization.has_authorizer(),
            ignores_case: accounts.ignores_case(),
        }
    }

    /// Checks the account `user`, which `is_member` of an allowed domain or group, or is not.
    pub(in crate::sasl) fn check(&self, image: &Image, user: &Principal, is_member: bool) -> Result<(), Denial> {
        if [Principal::everybody(), Principal::anonymous()].contains(&user) {
            return Err(Denial::Placeholder);
        }
        if let Some(denied) = self.denied_in_capitals(image, user) {
            return Err(Denial::DeniedAs(denied.clone()));
        }
        if self.linked.contains(user) {
            return Ok(());
        }

        let grants = || image.acls.of_principal(user).filter(|acl| acl.permission == AclPermission::Allow);
        let is_node = grants().any(|acl| acl.operation == AclOperation::ClusterAction);
        if is_node || self.reserved.contains(user) || image.credentials.user(user.name()).is_some() {
            return Err(Denial::Reserved);
        }

        let is_named = self.has_authorizer && grants().next().is_some();
        if is_named || is_member || self.allowed.contains(user) { Ok(()) } else { Err(Denial::Unknown) }
    }

    /// The principal of a DENY that is meant for `user`, but spells its address otherwise.
    fn denied_in_capitals<'a>(&self, image: &'a Image, user: &Principal) -> Option<&'a Principal> {
        if !self.ignores_case {
            return None;
        }
        let mut denied =
            image.acls.iter().filter(|acl| acl.permission == AclPermission::Deny).map(|acl| &acl.principal);
        denied.find(|other| other.name() != user.name() && other.name().eq_ignore_ascii_case(user.name()))
    }
}
