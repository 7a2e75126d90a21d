//! Makes the ACLs on topics, groups and transactional ids follow those of the source.
//!
//! The controller marks the ACLs that a mirror creates, and the mirror deletes only those. ACLs on the cluster, on users
//! and on delegation tokens are not copied: they would give the source's brokers and operators control of this cluster,
//! or could take it from its own.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_admin::Admin;
use ottla_admin::mirrors::{ExtraAcls, Problem, ProblemKind};
use ottla_metadata::{
    Acl, AclFilter, AclOperation, AclPermission, AclResourceType, Acls, Mirror, MirrorSpec, MirrorState, PatternType,
};
use ottla_net::timer;
use ottla_protocol::ErrorCode;

use super::checked_source;
use super::problems::about;
use super::source_topics::Scope;
use crate::context::Context;
use crate::{groups, problem};

/// The time that the source has for its ACLs at a failover.
const LAST_COPY_MAX: Duration = Duration::from_secs(5);

/// The things of the promoted topics, whose clients have moved here and keep their rights.
#[derive(Debug, Default)]
struct Promoted {
    topics: BTreeSet<String>,
    /// The groups that read them; `None` if they are unknown.
    groups: Option<BTreeSet<String>>,
}

/// Creates the ACLs that are missing here and deletes the revoked ones, if `mirror` copies ACLs.
pub(super) async fn copy(context: &Context, mirror: &Mirror) -> Result<Vec<Problem>, Problem> {
    if !mirror.spec.copies_acls {
        return Ok(Vec::new());
    }
    // It is older than the listing, so that this pass undoes nothing that an overlapping one has done.
    let image = context.cluster.image();
    let source = checked_source(context, mirror).await?;
    let Some(theirs) = list(&source).await? else { return Ok(Vec::new()) };

    let (scope, marks) = (Scope::new(context, &mirror.spec)?, &image.acl_marks);
    let is_in_scope = |acl: &Acl| is_copied(acl, |topic| scope.has(topic));
    let is_missing = |acl: &Acl| !image.acls.contains(acl) || marks.lacks(mirror.mirror_id, acl);
    let missing = Vec::from_iter(theirs.iter().filter(|acl| is_in_scope(acl) && is_missing(acl)));
    let (revoked, mut extra): (Vec<&Acl>, Vec<&Acl>) =
        image.acls.iter().filter(|acl| !theirs.contains(*acl)).partition(|acl| marks.contains(mirror.mirror_id, acl));
    extra.retain(|acl| is_in_scope(acl) && !marks.mirrors_of(acl).any(|id| image.mirror_by_id(id).is_some()));

    let promoted = if revoked.is_empty() { Promoted::default() } else { Promoted::find(context, mirror).await };
    let (kept, deleted) = promoted.divide(&image.acls, revoked);
    let still_mirrored = image.topics_of_mirror(mirror.mirror_id).map(|(topic, _)| topic.name.to_string());
    let leaks = leaks(&kept, &still_mirrored.filter(|topic| !promoted.topics.contains(topic)).collect());

    extra.extend(kept);
    context.health.set_extra_acls(mirror.mirror_id, ExtraAcls::of(extra));
    change(&context.local(&mirror.name), &missing, &deleted).await.map(|()| leaks)
}

/// A problem for each revoked ALLOW that is `kept` for a promoted topic, but also opens one that is `still_mirrored`.
fn leaks(kept: &[&Acl], still_mirrored: &BTreeSet<String>) -> Vec<Problem> {
    let opens =
        |acl: &&&Acl| acl.permission == AclPermission::Allow && acl.covers_any(AclResourceType::Topic, still_mirrored);
    let describe = |acl| {
        format!(
            "the source has revoked the ACL '{acl}', which stays for a promoted topic but also covers mirrored ones: replace it with \
             ACLs on the promoted topics"
        )
    };
    kept.iter().filter(opens).map(|acl| Problem::new(ProblemKind::Other, describe(acl))).collect()
}

/// Copies the ACLs if the source responds soon, so that a failover does not keep a right that was just revoked.
pub(crate) async fn copy_last_acls(context: &Context, mirror: &Mirror) {
    // A paused mirror leaves its source alone.
    if mirror.state == MirrorState::Mirroring && mirror.spec.copies_acls {
        // The mirror's own passes report the problems.
        let _ = timer::timeout(LAST_COPY_MAX, Box::pin(copy(context, mirror))).await;
    }
}

/// The ACLs of `source` that are copied.
pub(super) async fn read(context: &Context, source: &Admin, spec: &MirrorSpec) -> Result<BTreeSet<Acl>, Problem> {
    let mut acls = list(source).await?.unwrap_or_default();
    let scope = Scope::new(context, spec)?;
    acls.retain(|acl| is_copied(acl, |topic| scope.has(topic)));
    Ok(acls)
}

/// All ACLs of `source`; `None` if it has no authorizer, which revokes nothing.
async fn list(source: &Admin) -> Result<Option<BTreeSet<Acl>>, Problem> {
    match source.describe_acls(&[AclFilter::default()]).await {
        Ok(acls) => Ok(Some(acls)),
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
        Err(error) => Err(about("cannot read the source's ACLs", problem::of_admin(&error))),
    }
}

/// Makes the changes in an order in which no client gains access, also if one of them fails.
async fn change(local: &Admin, missing: &[&Acl], revoked: &[&Acl]) -> Result<(), Problem> {
    use AclPermission::{Allow, Deny};
    let with = |permission, acls: &[&Acl]| {
        BTreeSet::from_iter(acls.iter().filter(|acl| acl.permission == permission).map(|acl| Acl::clone(acl)))
    };
    let failure = |error| Problem::new(ProblemKind::Other, format!("cannot change ACLs here: {error}"));

    let mut created = local.create_acls(&with(Deny, missing)).await;
    if created.is_ok() {
        created = local.create_acls(&with(Allow, missing)).await;
    }
    // An ACL that is invalid here must not hold up a revocation.
    local.delete_acls(&with(Allow, revoked)).await.map_err(failure)?;
    created.map_err(failure)?;
    local.delete_acls(&with(Deny, revoked)).await.map_err(failure)
}

impl Promoted {
    async fn find(context: &Context, mirror: &Mirror) -> Promoted {
        let topics = context.cluster.image().promoted_topics(mirror.mirror_id);
        Promoted { groups: groups::readers(context, mirror, &topics).await, topics }
    }

    /// Divides the `revoked` ones of `acls` into those that stay and those that go.
    fn divide<'a>(&self, acls: &Acls, revoked: Vec<&'a Acl>) -> (Vec<&'a Acl>, Vec<&'a Acl>) {
        let (mut kept, mut deleted): (Vec<&Acl>, Vec<&Acl>) = revoked.into_iter().partition(|acl| self.uses(acls, acl));
        let limits_kept = |acl: &mut &Acl| kept.iter().any(|allow| limits(acl, allow));
        let limiting = Vec::from_iter(deleted.extract_if(.., limits_kept));
        kept.extend(limiting);
        (kept, deleted)
    }

    fn uses(&self, acls: &Acls, acl: &Acl) -> bool {
        let is_on_topics = |acl: &Acl| acl.covers_any(AclResourceType::Topic, &self.topics);
        match acl.resource_type {
            AclResourceType::Group => {
                self.groups.as_ref().is_none_or(|groups| acl.covers_any(AclResourceType::Group, groups))
            }
            // Nothing ties a transactional id to a topic, except the user that writes with it.
            AclResourceType::TransactionalId => {
                let writes = |it: &&Acl| matches!(it.operation, AclOperation::Write | AclOperation::All);
                acls.of_principal(&acl.principal).filter(writes).any(is_on_topics)
            }
            _ => is_on_topics(acl),
        }
    }
}

/// True if `deny` is a DENY that may take a right from the ALLOW `allow`.
fn limits(deny: &Acl, allow: &Acl) -> bool {
    let is_everybody = |acl: &Acl| acl.principal.name() == Acl::WILDCARD;
    (deny.permission, allow.permission) == (AclPermission::Deny, AclPermission::Allow)
        && deny.resource_type == allow.resource_type
        && (deny.covers(&allow.resource_name) || allow.covers(&deny.resource_name))
        && (deny.principal == allow.principal || is_everybody(deny) || is_everybody(allow))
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

    /// An ACL from a text such as `ann ALLOW TOPIC ord*`.
    fn acl(text: &str) -> Acl {
        let [user, permission, resource_type, name] = Vec::from_iter(text.split(' '))[..] else { panic!("{text}") };
        let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
        Acl {
            resource_type: *AclResourceType::ALL.iter().find(|it| it.name() == resource_type).unwrap(),
            resource_name: prefix.unwrap_or(name).to_owned(),
            pattern_type: if prefix.is_some() { PatternType::Prefixed } else { PatternType::Literal },
            principal: Principal::user(user.to_owned()),
            host: Acl::WILDCARD.to_owned(),
            operation: AclOperation::All,
            permission: *AclPermission::ALL.iter().find(|it| it.name() == permission).unwrap(),
        }
    }

    #[test]
    fn a_revoked_acl_stays_if_a_promoted_topic_uses_it_or_if_it_limits_one_that_stays() {
        let table = [
            ("ann ALLOW TOPIC orders", true),
            ("ann ALLOW TOPIC ord*", true),
            ("cid ALLOW TOPIC *", true),
            ("bob ALLOW TOPIC orders-2", false),
            ("bob ALLOW TOPIC pay*", false),
            ("ann DENY TOPIC ord-secret", true),
            ("* DENY TOPIC ord-secret", true),
            ("bob DENY TOPIC ord-secret", false),
            ("ann DENY TOPIC payroll", false),
            ("bob ALLOW GROUP bill*", true),
            ("ann ALLOW GROUP orders", false),
            ("ann ALLOW TRANSACTIONAL_ID shop", true),
            ("bob ALLOW TRANSACTIONAL_ID shop", false),
        ];
        let revoked = table.map(|(text, _)| acl(text));
        let mut acls = Acls::default();
        revoked.iter().for_each(|acl| acls.insert(acl.clone()));
        let topics = BTreeSet::from(["audit".to_owned(), "orders".to_owned()]);
        let mut promoted = Promoted { topics, groups: Some(["billing".to_owned()].into()) };

        let (kept, deleted) = promoted.divide(&acls, revoked.iter().collect());
        for (text, stays) in table {
            assert_eq!((kept.contains(&&acl(text)), deleted.contains(&&acl(text))), (stays, !stays), "{text}");
        }

        let leaking = leaks(&kept, &BTreeSet::from(["payroll".to_owned()]));
        assert!(matches!(&leaking[..], [only] if only.message.contains("User:cid")), "{leaking:?}");

        promoted.groups = None;
        assert!(promoted.uses(&acls, &acl("ann ALLOW GROUP orders")), "the groups are unknown");
    }
}
