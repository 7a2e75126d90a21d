//! The deletion of versions and subjects: first soft, then permanent.
//!
//! A soft-deleted schema is still served by its id, with its references. So it keeps them from permanent deletion.

use std::collections::BTreeSet;

use ottla_protocol::registry::{Deleted, Error, ErrorKind, Reply, VersionSelector};

use super::catalog::{Catalog, ID_MAX, ID_MIN, VersionView};
use super::record::{Record, VersionValue};
use super::shard::Decision;

impl Catalog {
    pub(super) fn decide_delete_subject(&self, subject: &str, permanent: bool) -> Result<Decision, Error> {
        self.check_writable(subject)?;
        let name = self.latest(subject, Deleted::Include)?.subject;
        let is_deleted = self.latest(subject, Deleted::Exclude).is_err();
        let kinds = [ErrorKind::SubjectSoftDeleted, ErrorKind::SubjectNotSoftDeleted];
        check_order(&format!("Subject '{subject}'"), is_deleted, permanent, kinds)?;
        let versions = Vec::from_iter(self.versions(subject, if permanent { Deleted::Only } else { Deleted::Exclude }));
        let mut decision = self.decide_delete(&versions, permanent)?;
        if permanent {
            decision.records.extend([Record::Config(name.clone(), None), Record::Mode(name.clone(), None)]);
        }
        Ok(decision)
    }

    pub(super) fn decide_delete_version(
        &self,
        subject: &str,
        selector: VersionSelector,
        permanent: bool,
    ) -> Result<Decision, Error> {
        self.check_writable(subject)?;
        let is_latest_live = selector == VersionSelector::Latest && !permanent;
        let version =
            self.version(subject, selector, if is_latest_live { Deleted::Exclude } else { Deleted::Include })?;
        let kinds = [ErrorKind::VersionSoftDeleted, ErrorKind::VersionNotSoftDeleted];
        let what = format!("Version {} of subject '{subject}'", version.number);
        check_order(&what, version.is_deleted, permanent, kinds)?;
        self.decide_delete(&[version], permanent)
    }

    /// Deletes `versions`, which are of one subject and in order.
    fn decide_delete(&self, versions: &[VersionView<'_>], permanent: bool) -> Result<Decision, Error> {
        let stays = |other: &VersionView<'_>| {
            let index = versions.binary_search_by_key(&other.number, |version| version.number);
            !index.is_ok_and(|index| versions[index].subject == other.subject)
        };
        let mut records = Vec::new();
        for version in versions {
            let referrers = self.referrers_of(*version, ID_MIN..=ID_MAX).flat_map(|id| self.uses_of(id));
            if let Some(referrer) = referrers.filter(stays).find(|referrer| permanent || !referrer.is_deleted) {
                return Err(still_referenced(*version, referrer));
            }
            let is_local = self.is_local(*version);
            let value = (!permanent).then_some(VersionValue { id: version.id, is_deleted: true, is_local });
            records.push(Record::Version(version.subject.clone(), version.number, value));
        }
        if let Some(first) = versions.first().filter(|_| permanent) {
            let ids = BTreeSet::from_iter(versions.iter().map(|version| version.id));
            let unused = ids.into_iter().filter(|id| !self.uses_of(*id).any(|other| stays(&other)));
            records.extend(unused.map(|id| Record::Schema(id, None)));
            if !self.versions(first.subject, Deleted::Include).any(|other| stays(&other)) {
                records.push(Record::MaxVersion(first.subject.clone(), None));
            }
        }
        Ok(Decision { records, reply: Reply::Deleted(versions.iter().map(|version| version.number).collect()) })
    }
}

/// Checks that a soft deletion comes first, and only once.
fn check_order(what: &str, is_deleted: bool, permanent: bool, [again, early]: [ErrorKind; 2]) -> Result<(), Error> {
    match (is_deleted, permanent) {
        (true, false) => Err(Error::new(again, format!("{what} was soft deleted: it can only be deleted permanently"))),
        (false, true) => Err(Error::new(early, format!("{what} was not deleted first: soft-delete it"))),
        _ => Ok(()),
    }
}

/// The message names the referrer by its id, because the user may have no right to describe its subject.
fn still_referenced(version: VersionView<'_>, referrer: VersionView<'_>) -> Error {
    let VersionView { subject, number, .. } = version;
    let remedy =
        if referrer.is_deleted { "delete its soft-deleted versions permanently" } else { "delete its versions" };
    let message = format!("Version {number} of subject '{subject}' is referenced by schema {}: {remedy}", referrer.id);
    Error::new(ErrorKind::StillReferenced, message)
}
