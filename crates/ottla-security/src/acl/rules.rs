//! [`Rules`]: the meaning of ACLs. Source: Kafka `StandardAuthorizerData`, `Authorizer.authorizeByResourceType`.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_base::Principal;
use ottla_metadata::AclOperation::{self, All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
use ottla_metadata::AclPermission::{Allow, Deny};
use ottla_metadata::{Acl, AclResourceType, Acls, PatternType};

use super::{Hosts, Resource};

/// The ACLs as they apply to one client that is no super user.
pub(super) struct Rules<'a> {
    pub(super) acls: &'a Acls,
    pub(super) principal: &'a Principal,
    pub(super) address: IpAddr,
    /// The verdict on a resource that no ACL covers, of whichever principal.
    pub(super) allows_without_acls: bool,
}

impl Rules<'_> {
    /// Returns true if an ACL allows the operation and none denies it.
    pub(super) fn allow(&self, operation: AclOperation, resource: Resource<'_>) -> bool {
        self.verdict(operation, self.acls.covering(resource.resource_type, resource.name))
    }

    /// Returns true if there can be a resource of this type on which the operation is allowed.
    pub(super) fn allow_on_any(&self, operation: AclOperation, resource_type: AclResourceType) -> bool {
        // Stands for the names that begin with `prefix` and have no ACL of their own.
        let is_allowed_behind = |prefix: &str| {
            let is_for_many =
                |acl: &Acl| acl.pattern_type == PatternType::Prefixed || acl.resource_name == Acl::WILDCARD;
            self.verdict(operation, self.acls.covering(resource_type, prefix).filter(|acls| is_for_many(&acls[0])))
        };
        let is_effective = |acl: &Acl| match acl.pattern_type {
            PatternType::Literal => self.allow(operation, Resource { resource_type, name: &acl.resource_name }),
            PatternType::Prefixed => is_allowed_behind(&acl.resource_name),
        };
        let mut grants = self.grants().filter(|acl| acl.resource_type == resource_type && self.applies(acl, operation));
        is_allowed_behind("") || grants.any(is_effective)
    }

    /// Returns false if nothing speaks for the client, so that every operation is refused. Denials are not looked at.
    pub(super) fn grant_anything(&self) -> bool {
        self.allows_without_acls || self.grants().any(|acl| self.applies(acl, acl.operation))
    }

    /// The ACLs that allow the principal something, at whichever host.
    fn grants(&self) -> impl Iterator<Item = &Acl> {
        let own = self.acls.of_principal(self.principal).chain(self.acls.of_principal(Principal::everybody()));
        own.filter(|acl| acl.permission == Allow)
    }

    /// Decides by the ACLs of some patterns, which are sorted by principal.
    fn verdict<'a>(&self, operation: AclOperation, patterns: impl Iterator<Item = &'a [Arc<Acl>]>) -> bool {
        let (mut is_covered, mut is_allowed) = (false, false);
        for acls in patterns {
            is_covered = true;
            let own = of_principal(acls, self.principal).chain(of_principal(acls, Principal::everybody()));
            for acl in own.filter(|acl| self.applies(acl, operation)) {
                match acl.permission {
                    Deny => return false,
                    Allow => is_allowed = true,
                }
            }
        }
        if is_covered { is_allowed } else { self.allows_without_acls }
    }

    /// Returns true if `acl` is about this operation and the client's address.
    fn applies(&self, acl: &Acl, operation: AclOperation) -> bool {
        let is_implied = matches!(
            (acl.permission, acl.operation, operation),
            (_, All, _) | (Allow, Read | Write | Delete | Alter, Describe) | (Allow, AlterConfigs, DescribeConfigs)
        );
        (acl.operation == operation || is_implied) && acl.host.parse().is_ok_and(|it: Hosts| it.contains(self.address))
    }
}

fn of_principal<'a>(sorted: &'a [Arc<Acl>], principal: &Principal) -> impl Iterator<Item = &'a Arc<Acl>> {
    let first = sorted.partition_point(|acl| acl.principal < *principal);
    sorted[first..].iter().take_while(move |acl| acl.principal == *principal)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ottla_metadata::AclFilter;
    use ottla_metadata::AclResourceType::{Group, Topic};
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const NAMES: &[&str] = &["*", "*a", "a", "ab", "abc", "aé", "é", "a.b", "a_b"];
    const OPERATIONS: &[AclOperation] = Topic.operations();

    fn acl() -> impl Strategy<Value = Acl> {
        let pattern = (select(&[Topic, Topic, Group][..]), select(NAMES), select(PatternType::ALL));
        let client = (
            select(&["User:a", "User:b", "User:*", "Team:a", "Team:*"][..]),
            select(&["*", "*", "10.0.0.1", "10.0.0.0/24", "10.0.0.2", "10.0.0.2/31"][..]),
        );
        (pattern, client, prop_oneof![Just(All), select(OPERATIONS)], select(&[Allow, Allow, Deny][..])).prop_map(
            |((resource_type, name, pattern_type), (principal, host), operation, permission)| {
                let (resource_name, principal, host) = (name.into(), principal.parse().unwrap(), host.into());
                Acl { resource_type, resource_name, pattern_type, principal, host, operation, permission }
            },
        )
    }

    /// The rules as Kafka's documentation has them, for `User:a` at 10.0.0.1.
    fn model(acls: &BTreeSet<Acl>, operation: AclOperation, topic: &str, without_acls: bool) -> bool {
        let covering = || acls.iter().filter(|acl| acl.resource_type == Topic && acl.covers(topic));
        let has = |permission, operations: &[AclOperation]| {
            let mut own = covering().filter(|acl| matches!(&*acl.principal.to_string(), "User:a" | "User:*"));
            own.any(|acl| {
                !acl.host.starts_with("10.0.0.2") && acl.permission == permission && operations.contains(&acl.operation)
            })
        };
        let is_allowed = has(Allow, &[All, operation])
            || (operation == Describe && has(Allow, &[Read, Write, Delete, Alter]))
            || (operation == DescribeConfigs && has(Allow, &[AlterConfigs]));
        (is_allowed && !has(Deny, &[All, operation])) || (without_acls && covering().count() == 0)
    }

    proptest! {
        #[test]
        fn the_index_decides_like_a_search_of_all_acls(
            created in prop::collection::vec((acl(), prop::bool::weighted(0.2)), 0..40),
            allows_without_acls: bool,
        ) {
            let (mut acls, mut all) = (Acls::default(), BTreeSet::new());
            for (acl, _) in &created {
                acls.insert(acl.clone());
                all.insert(acl.clone());
            }
            for (acl, _) in created.iter().filter(|(_, is_deleted)| *is_deleted) {
                acls.remove(acl);
                all.remove(acl);
            }
            prop_assert_eq!(acls.select(&AclFilter::default()), Vec::from_iter(&all));

            let (principal, address) = (&Principal::user("a"), "::ffff:10.0.0.1".parse().unwrap());
            let rules = Rules { acls: &acls, principal, address, allows_without_acls };
            for &operation in OPERATIONS {
                let mut on_any = false;
                for topic in NAMES.iter().chain(&[""]).flat_map(|name| [name.to_string(), format!("{name}z")]) {
                    let expected = model(&all, operation, &topic, allows_without_acls);
                    prop_assert_eq!(rules.allow(operation, Resource::topic(&topic)), expected, "{} {}", operation, topic);
                    on_any |= expected;
                }
                prop_assert_eq!(rules.allow_on_any(operation, Topic), on_any, "{}", operation);
                prop_assert!(rules.grant_anything() || !on_any);
            }
        }
    }

    /// A search of all ACLs would need ten thousand million comparisons here.
    #[test]
    fn each_of_100_000_acls_is_found() {
        let acl = |number: usize| Acl {
            resource_type: Topic,
            resource_name: if number.is_multiple_of(3) { "shared".into() } else { format!("team-{number}.") },
            pattern_type: PatternType::ALL[number % 2],
            principal: Principal::user(format!("{number:06}")),
            host: "0:0:0:0:0:0:0:1".into(),
            operation: Read,
            permission: Allow,
        };
        let (mut acls, address) = (Acls::default(), "::1".parse().unwrap());
        (0..100_000).for_each(|number| acls.insert(acl(number)));
        for Acl { principal, resource_name, .. } in (0..100_000).map(acl) {
            let rules = Rules { acls: &acls, principal: &principal, address, allows_without_acls: false };
            assert!(rules.allow(Read, Resource::topic(&resource_name)) && !rules.allow_on_any(Write, Topic));
        }
    }
}
