//! CreateAcls and DeleteAcls. A request takes effect as a whole or not at all: half of it could allow what its other half denies.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX};
use crate::{Acl, AclFilter, AclMarkRecord, AclResourceType, Acls, Error, Image, Mirror, Record};

/// The most comparisons of a filter with an ACL in one request. The controller's thread also sends the quorum's heartbeats.
const COMPARISONS_MAX: usize = 2_000_000;

/// The most bytes of text in the ACLs that one request deletes, so that they fit in an entry of the log and in the response.
const DELETED_BYTES_MAX: usize = 2 << 20;

/// Creates ACLs, which the caller has validated. One that exists is no error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateAcls {
    /// The ACLs.
    pub acls: Vec<Acl>,
    /// The mirror that copies them. It [marks](crate::AclMarks) all but those that an operator has created.
    #[serde(default)]
    pub mirror: Option<String>,
}

impl Decide for CreateAcls {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let image = context.image;
        let mirror = self.mirror.as_ref().and_then(|name| image.mirrors.get(name)).filter(|_| image.marks_acls());
        let changes = |acl: &&Acl| match (&self.mirror, mirror) {
            _ if !image.acls.contains(acl) => true,
            (None, _) => image.acl_marks.is_marked(acl),
            (Some(_), mirror) => mirror.is_some_and(|it| image.acl_marks.lacks(it.mirror_id, acl)),
        };
        let new: BTreeSet<_> = self.acls.iter().filter(changes).collect();
        if new.len() > RECORDS_PER_REQUEST_MAX {
            return Decision::unchanged(Err(Error::TooManyAcls));
        }

        let mut records = Vec::new();
        for acl in new {
            // This record also removes the marks, which only an operator may do.
            records.extend((mirror.is_none() || !image.acls.contains(acl)).then(|| Record::Acl(acl.clone())));
            records.extend(mirror.map(|mirror| mark(mirror, acl, true)));
        }
        Decision { records, response: Ok(()) }
    }
}

/// Deletes the ACLs that any of the filters selects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteAcls {
    /// The filters.
    pub filters: Vec<AclFilter>,
    /// The mirror whose source has lost them. Only ACLs that it alone has marked are deleted, and none on its promoted topics.
    #[serde(default)]
    pub mirror: Option<String>,
}

impl Decide for DeleteAcls {
    /// The ACLs that each filter has selected, in the order of the request.
    type Response = Result<Vec<Vec<Acl>>, Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let Some(mut selected) = self.select(&context.image.acls) else {
            return Decision::unchanged(Err(Error::TooManyAcls));
        };
        let mut records = Vec::new();
        if let Some(mirror) = &self.mirror {
            records = narrow_to_mirror(context.image, mirror, &mut selected);
        }

        let deleted: BTreeSet<&Acl> = selected.iter().flatten().collect();
        records.extend(deleted.into_iter().cloned().map(Record::RemoveAcl));
        Decision { records, response: Ok(selected) }
    }
}

impl DeleteAcls {
    /// The ACLs of each filter; `None` if a limit is passed.
    fn select(&self, acls: &Acls) -> Option<Vec<Vec<Acl>>> {
        let (mut comparisons, mut records, mut bytes) = (COMPARISONS_MAX, RECORDS_PER_REQUEST_MAX, DELETED_BYTES_MAX);
        let select = |filter| {
            comparisons = comparisons.checked_sub(acls.candidates(filter).count())?;
            let selected = acls.select(filter);
            records = records.checked_sub(selected.len())?;
            bytes = bytes.checked_sub(selected.iter().copied().map(text_bytes).sum())?;
            Some(selected.into_iter().cloned().collect())
        };
        self.filters.iter().map(select).collect()
    }
}

/// Leaves in `selected` what the mirror `name` may delete. Returns the records that remove its mark from the ACLs that
/// another mirror still needs.
fn narrow_to_mirror(image: &Image, name: &str, selected: &mut [Vec<Acl>]) -> Vec<Record> {
    let Some(mirror) = image.mirrors.get(name).filter(|mirror| mirror.state.is_open()) else {
        selected.iter_mut().for_each(Vec::clear);
        return Vec::new();
    };
    let (marks, promoted) = (&image.acl_marks, image.promoted_topics(mirror.mirror_id));
    let is_other = |mirror_id| mirror_id != mirror.mirror_id && image.mirror_by_id(mirror_id).is_some();

    let mut records = Vec::new();
    for acls in selected {
        acls.retain(|acl| marks.contains(mirror.mirror_id, acl) && !acl.covers_any(AclResourceType::Topic, &promoted));
        let shared = acls.extract_if(.., |acl| marks.mirrors_of(acl).any(is_other));
        records.extend(shared.map(|acl| mark(mirror, &acl, false)));
    }
    records
}

fn mark(mirror: &Mirror, acl: &Acl, is_set: bool) -> Record {
    Record::AclMark(AclMarkRecord { mirror_id: mirror.mirror_id, acl: acl.clone(), is_set })
}

fn text_bytes(acl: &Acl) -> usize {
    acl.resource_name.len() + acl.principal.kind().len() + acl.principal.name().len() + acl.host.len()
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use ottla_base::Principal;

    use super::*;
    use crate::testing::{Cluster, name, new_topic};
    use crate::{
        AclOperation, AclPermission, AlterMirror, AlterMirroredTopics, CreateMirror, Ending, MIRROR_FEATURE,
        MirrorChange, MirrorSpec, NewMirroredTopic, PatternType, TopicsChange, UpdateFeatures,
    };

    fn create(prefixes: Range<usize>) -> CreateAcls {
        let acl = |prefix: usize| Acl {
            resource_type: AclResourceType::Topic,
            resource_name: prefix.to_string(),
            pattern_type: PatternType::Prefixed,
            principal: Principal::user("alice"),
            host: "*".into(),
            operation: AclOperation::Read,
            permission: AclPermission::Allow,
        };
        CreateAcls { acls: prefixes.map(acl).collect(), mirror: None }
    }

    #[test]
    fn an_acl_exists_once_and_until_it_is_deleted() {
        let mut cluster = Cluster::of(1);
        assert_eq!([cluster.submit(&create(0..2)), cluster.submit(&create(1..3))], [Ok(()), Ok(())]);
        assert_eq!(cluster.through_snapshot().acls, cluster.image.acls);

        let covering = AclFilter { resource_name: Some("12".into()), covering: true, ..AclFilter::default() };
        let deleted = cluster.submit(&DeleteAcls { filters: vec![covering, AclFilter::default()], mirror: None });
        assert_eq!(deleted, Ok(vec![create(1..2).acls, create(0..3).acls]));
        assert_eq!(*cluster.image.acls, Acls::default());
    }

    #[test]
    fn a_request_beyond_the_limits_changes_nothing() {
        let mut cluster = Cluster::of(1);
        assert_eq!(cluster.submit(&create(0..10_001)), Err(Error::TooManyAcls));
        assert!(cluster.image.acls.is_empty());

        assert_eq!([cluster.submit(&create(0..1)), cluster.submit(&create(1..10_001))], [Ok(()), Ok(())]);
        let in_vain = AclFilter { operation: Some(AclOperation::Write), ..AclFilter::default() };
        for filters in [vec![AclFilter::default()], vec![in_vain; 200]] {
            assert_eq!(cluster.submit(&DeleteAcls { filters, mirror: None }), Err(Error::TooManyAcls));
        }
        assert_eq!(cluster.image.acls.iter().count(), 10_001);
    }

    /// A cluster with the mirrors `a` and `b`.
    fn mirroring(level: i16) -> Cluster {
        let mut cluster = Cluster::of(1);
        let levels = [(MIRROR_FEATURE.to_owned(), level)].into();
        cluster.submit(&UpdateFeatures { levels, validate_only: false }).unwrap();
        for name in ["a", "b"] {
            let spec = MirrorSpec::of(name);
            cluster.submit(&CreateMirror { name: name.into(), source_cluster_id: name.into(), spec }).unwrap();
        }
        cluster
    }

    fn copy(cluster: &mut Cluster, mirror: &str, prefixes: Range<usize>) {
        cluster.submit(&CreateAcls { mirror: Some(mirror.into()), ..create(prefixes) }).unwrap();
        assert_eq!(cluster.through_snapshot(), cluster.image);
    }

    /// Has `mirror` delete all that it may, and returns the prefixes that are left.
    fn revoke_all(cluster: &mut Cluster, mirror: &str) -> String {
        cluster.submit(&DeleteAcls { filters: vec![AclFilter::default()], mirror: Some(mirror.into()) }).unwrap();
        cluster.image.acls.select(&AclFilter::default()).iter().map(|acl| acl.resource_name.as_str()).collect()
    }

    fn alter(cluster: &mut Cluster, mirror: &str, change: MirrorChange) {
        cluster.submit(&AlterMirror { mirror_id: cluster.image.mirrors[mirror].mirror_id, change }).unwrap();
    }

    #[test]
    fn a_mirror_deletes_no_acl_that_an_operator_or_another_mirror_has_created_too() {
        let mut cluster = mirroring(2);
        cluster.submit(&create(0..1)).unwrap();
        copy(&mut cluster, "a", 0..4);
        cluster.submit(&create(1..2)).unwrap();
        copy(&mut cluster, "b", 0..3);

        assert_eq!(revoke_all(&mut cluster, "a"), "012");
        assert_eq!(revoke_all(&mut cluster, "b"), "01");
        assert_eq!(cluster.image.acl_marks, Default::default());
    }

    #[test]
    fn a_mirror_deletes_no_acl_of_a_promoted_topic_and_none_after_its_end() {
        let mut cluster = mirroring(2);
        let topic = NewMirroredTopic { topic: new_topic("1st", 1, 1), source_topic_id: None };
        let mirror_id = cluster.image.mirrors["a"].mirror_id;
        cluster.submit(&AlterMirroredTopics { mirror_id, change: TopicsChange::Create(vec![topic]) }).unwrap();
        copy(&mut cluster, "a", 0..3);
        alter(&mut cluster, "a", MirrorChange::Stop { topics: vec![name("1st")], ending: Ending::Promote });
        assert_eq!(revoke_all(&mut cluster, "a"), "1");

        copy(&mut cluster, "a", 0..3);
        alter(&mut cluster, "a", MirrorChange::Stop { topics: Vec::new(), ending: Ending::Failover });
        assert_eq!(revoke_all(&mut cluster, "a"), "012");
    }

    #[test]
    fn the_successor_of_a_deleted_mirror_takes_its_acls_over() {
        let mut cluster = mirroring(2);
        copy(&mut cluster, "a", 0..2);
        alter(&mut cluster, "a", MirrorChange::Delete { deletes_topics: true });
        copy(&mut cluster, "b", 0..1);
        assert_eq!(revoke_all(&mut cluster, "b"), "1");
    }

    #[test]
    fn nothing_is_marked_before_the_upgrade() {
        let mut cluster = mirroring(1);
        copy(&mut cluster, "a", 0..2);
        assert_eq!(revoke_all(&mut cluster, "a"), "01");
    }
}
