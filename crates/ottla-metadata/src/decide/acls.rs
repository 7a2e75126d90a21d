//! CreateAcls and DeleteAcls. A request takes effect as a whole or not at all: half of it could allow what its other half denies.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX, require_level_3};
use crate::{Acl, AclFilter, Acls, Error, Record};

/// The most comparisons of a filter with an ACL in one request. The controller's thread also sends the quorum's heartbeats.
const COMPARISONS_MAX: usize = 2_000_000;

/// The most bytes of text in the ACLs that one request deletes, so that they fit in an entry of the log and in the response.
const DELETED_BYTES_MAX: usize = 2 << 20;

/// Creates ACLs, which the caller has validated. One that exists is no error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateAcls {
    /// The ACLs.
    pub acls: Vec<Acl>,
}

impl Decide for CreateAcls {
    type Response = Result<(), Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        if let Err(error) = require_level_3(context) {
            return Decision::unchanged(Err(error));
        }
        let new: BTreeSet<_> = self.acls.iter().filter(|acl| !context.image.acls.contains(acl)).collect();
        if new.len() > RECORDS_PER_REQUEST_MAX {
            return Decision::unchanged(Err(Error::TooManyAcls));
        }
        Decision { records: new.into_iter().cloned().map(Record::Acl).collect(), response: Ok(()) }
    }
}

/// Deletes the ACLs that any of the filters selects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteAcls {
    /// The filters.
    pub filters: Vec<AclFilter>,
}

impl Decide for DeleteAcls {
    /// The ACLs that each filter has selected, in the order of the request.
    type Response = Result<Vec<Vec<Acl>>, Error>;

    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let response = self.select(&context.image.acls).ok_or(Error::TooManyAcls);
        let deleted: BTreeSet<&Acl> = response.iter().flatten().flatten().collect();
        Decision { records: deleted.into_iter().cloned().map(Record::RemoveAcl).collect(), response }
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

fn text_bytes(acl: &Acl) -> usize {
    acl.resource_name.len() + acl.principal.kind().len() + acl.principal.name().len() + acl.host.len()
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use ottla_base::Principal;

    use super::*;
    use crate::testing::Cluster;
    use crate::{AclOperation, AclPermission, AclResourceType, PatternType};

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
        CreateAcls { acls: prefixes.map(acl).collect() }
    }

    #[test]
    fn an_acl_exists_once_and_until_it_is_deleted() {
        let mut cluster = Cluster::of(1);
        assert_eq!([cluster.submit(&create(0..2)), cluster.submit(&create(1..3))], [Ok(()), Ok(())]);
        assert_eq!(cluster.through_snapshot().acls, cluster.image.acls);

        let covering = AclFilter { resource_name: Some("12".into()), covering: true, ..AclFilter::default() };
        let deleted = cluster.submit(&DeleteAcls { filters: vec![covering, AclFilter::default()] });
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
            assert_eq!(cluster.submit(&DeleteAcls { filters }), Err(Error::TooManyAcls));
        }
        assert_eq!(cluster.image.acls.iter().count(), 10_001);
    }

    #[test]
    fn a_cluster_of_an_older_version_needs_an_upgrade() {
        let refused = Cluster::founded_at(2).submit(&create(0..1));
        assert_eq!(refused, Err(Error::UpgradeRequired { level: 2, required: 3 }));
    }
}
