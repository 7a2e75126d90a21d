//! Adds the source's ACLs on topics, groups and transactional ids to those of this cluster.
//!
//! None is ever removed, because a copied ACL cannot be told from one that was created here. ACLs on the cluster, on
//! users and on delegation tokens are not copied: they would give the source's brokers and operators control of this
//! cluster, or could take it from its own.

use std::collections::BTreeSet;

use ottla_admin::Admin;
use ottla_admin::mirrors::{Problem, ProblemKind};
use ottla_metadata::{Acl, AclFilter, AclPermission, AclResourceType, Mirror, MirrorSpec, PatternType};
use ottla_protocol::ErrorCode;

use super::checked_source;
use super::problems::about;
use super::source_topics::Scope;
use crate::context::Context;
use crate::problem;

/// Copies the ACLs that are missing here, if `mirror` copies ACLs.
pub(super) async fn copy(context: &Context, mirror: &Mirror) -> Result<Vec<Problem>, Problem> {
    if !mirror.spec.copies_acls {
        return Ok(Vec::new());
    }
    let source = checked_source(context, mirror).await?;
    let mut missing = read(context, &source, &mirror.spec).await?;
    let present = context.cluster.image().acls.clone();
    missing.retain(|acl| !present.contains(acl));
    // No client gains access in between, or while a DENY cannot be created.
    let (denying, allowing): (BTreeSet<_>, BTreeSet<_>) =
        missing.into_iter().partition(|acl| acl.permission == AclPermission::Deny);
    let local = context.local(&mirror.name);
    for acls in [denying, allowing] {
        let created = local.create_acls(&acls).await;
        created.map_err(|error| Problem::new(ProblemKind::Other, format!("cannot create ACLs here: {error}")))?;
    }
    Ok(Vec::new())
}

/// The ACLs of `source` that are copied. A source without an authorizer has none.
pub(super) async fn read(context: &Context, source: &Admin, spec: &MirrorSpec) -> Result<BTreeSet<Acl>, Problem> {
    let mut acls = match source.describe_acls(&[AclFilter::default()]).await {
        Ok(acls) => acls,
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => BTreeSet::new(),
        Err(error) => return Err(about("cannot read the source's ACLs", problem::of_admin(&error))),
    };
    let scope = Scope::new(context, spec)?;
    acls.retain(|acl| is_copied(acl, |topic| scope.has(topic)));
    Ok(acls)
}

/// An ALLOW that names a topic outside of the mirror would open a topic of that name here.
fn is_copied(acl: &Acl, is_mirrored: impl Fn(&str) -> bool) -> bool {
    match acl.resource_type {
        AclResourceType::Topic => {
            let names_one = acl.pattern_type == PatternType::Literal && acl.resource_name != Acl::WILDCARD;
            acl.permission == AclPermission::Deny || !names_one || is_mirrored(&acl.resource_name)
        }
        AclResourceType::Group | AclResourceType::TransactionalId => true,
        AclResourceType::Cluster | AclResourceType::DelegationToken | AclResourceType::User => false,
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Principal;
    use ottla_metadata::AclOperation;

    use super::*;

    #[test]
    fn rights_on_the_cluster_and_on_other_topics_are_not_copied() {
        use AclPermission::{Allow, Deny};
        use AclResourceType::{Cluster, Group, Topic, TransactionalId, User};
        use PatternType::{Literal, Prefixed};
        for (resource_type, name, pattern_type, permission, expected) in [
            (Topic, "orders", Literal, Allow, true),
            (Topic, "*", Literal, Allow, true),
            (Topic, "ord", Prefixed, Allow, true),
            (Topic, "other", Literal, Allow, false),
            (Topic, "other", Literal, Deny, true),
            (Group, "g", Literal, Allow, true),
            (TransactionalId, "t", Literal, Allow, true),
            (Cluster, "kafka-cluster", Literal, Allow, false),
            (Cluster, "kafka-cluster", Literal, Deny, false),
            (User, "User:admin", Literal, Allow, false),
        ] {
            let acl = Acl {
                resource_type,
                resource_name: name.to_owned(),
                pattern_type,
                principal: Principal::user("alice"),
                host: Acl::WILDCARD.to_owned(),
                operation: AclOperation::All,
                permission,
            };
            assert_eq!(is_copied(&acl, |topic| topic == "orders"), expected, "{acl:?}");
        }
    }
}
