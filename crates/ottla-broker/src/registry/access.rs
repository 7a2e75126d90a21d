//! The rights that a call needs.
//!
//! Kafka's tools know no resource type for subjects. So `T-key` and `T-value` count as the topic T, and any other
//! subject as a topic of its name.

use std::collections::{BTreeSet, VecDeque};

use ottla_coordinator::registry::Listing;
use ottla_metadata::AclOperation::{self, Alter, AlterConfigs, Delete, Describe, Write};
use ottla_protocol::registry::{Call, Candidate, Deleted, Error, ErrorKind, Imported, Mode, VersionSelector};
use ottla_schema::wire::Part;
use ottla_security::acl::{Resource, Rights};

use super::Registry;
use super::lists::Cursor;

/// The most versions whose referrers are searched for one that the client may describe.
const SEARCHED_MAX: usize = 100;

impl Registry {
    /// Checks the rights that do not depend on the call's result. Errors: `Forbidden`, `Unavailable`.
    pub(super) async fn authorize(&self, rights: &Rights, call: &Call) -> Result<(), Error> {
        if rights.is_unlimited() {
            return Ok(());
        }
        match call {
            Call::IsInUse | Call::ListSubjects { .. } | Call::ListSchemas { .. } => Ok(()),
            Call::Register { candidate, imported } => {
                if *imported != Imported::default() {
                    check_cluster(rights, Alter)?;
                }
                self.check_candidate(rights, Write, candidate).await
            }
            Call::LookUp { candidate, .. } | Call::Check { candidate, .. } => {
                self.check_candidate(rights, Describe, candidate).await
            }
            Call::GetVersion { subject, version: VersionSelector::Number(number), .. } => {
                self.check_version(rights, subject, *number).await
            }
            Call::GetVersion { subject, .. }
            | Call::ListVersions { subject, .. }
            | Call::ReferencedBy { subject, .. }
            | Call::GetConfig { subject: Some(subject), .. }
            | Call::GetMode { subject: Some(subject), .. } => check(rights, Describe, subject),
            Call::GetSchema(_) | Call::Uses { .. } | Call::MaxId | Call::GetConfig { .. } | Call::GetMode { .. } => {
                if rights.has_any() {
                    Ok(())
                } else {
                    check_cluster(rights, Describe)
                }
            }
            Call::DeleteSubject { subject, .. } | Call::DeleteVersion { subject, .. } => check(rights, Delete, subject),
            Call::ForeignEnds { topic, .. } => check(rights, Describe, &Part::Value.subject(topic)),
            Call::SetMode { mode: Mode::Import, .. } | Call::Confirm { .. } => check_cluster(rights, Alter),
            Call::SetConfig { subject, .. }
            | Call::DeleteConfig { subject }
            | Call::SetMode { subject, .. }
            | Call::DeleteMode { subject } => match subject {
                Some(subject) => check(rights, AlterConfigs, subject),
                None => check_cluster(rights, Alter),
            },
        }
    }

    /// A schema gives access to its references, so the client must have that access already.
    async fn check_candidate(
        &self,
        rights: &Rights,
        operation: AclOperation,
        candidate: &Candidate,
    ) -> Result<(), Error> {
        check(rights, operation, &candidate.subject)?;
        for reference in &candidate.definition.references {
            self.check_version(rights, &reference.subject, reference.version).await?;
        }
        Ok(())
    }

    /// Checks that the client may read one version. Deserializers fetch the references of a schema by their subjects.
    async fn check_version(&self, rights: &Rights, subject: &str, number: i32) -> Result<(), Error> {
        let may_be_covered = !may_describe(rights, subject) && number > 0 && rights.has_any();
        if may_be_covered && self.has_describable_referrer(rights, subject, number).await? {
            return Ok(());
        }
        check(rights, Describe, subject)
    }

    /// Returns true if a subject that the client may describe refers to this version, also indirectly.
    async fn has_describable_referrer(&self, rights: &Rights, subject: &str, number: i32) -> Result<bool, Error> {
        let mut unsearched = VecDeque::from([(subject.to_owned(), number)]);
        let mut seen = BTreeSet::new();
        while let Some((subject, number)) = unsearched.pop_front() {
            let listing = Listing::Referrers(subject, VersionSelector::Number(number));
            let mut cursor = Cursor::new(&self.route, listing, Deleted::Include);
            while let Some(referrer) = cursor.next().await.or_else(none_if_missing)? {
                if may_describe(rights, &referrer.subject) {
                    return Ok(true);
                }
                let version = (referrer.subject, referrer.version);
                if seen.len() < SEARCHED_MAX && seen.insert(version.clone()) {
                    unsearched.push_back(version);
                }
            }
        }
        Ok(false)
    }
}

/// Returns true if the client may read the subject. Unlike a check, this reports nothing.
pub(super) fn may_describe(rights: &Rights, subject: &str) -> bool {
    rights.allows(Describe, resource(subject))
}

/// Reports that the client may describe none of the subjects of a schema. The error does not name them.
pub(super) fn deny_schema(rights: &Rights, subjects: &[String]) -> Error {
    if let Some(subject) = subjects.first() {
        let _ = check(rights, Describe, subject);
    }
    Error::new(ErrorKind::Forbidden, "User is denied: reading a schema needs DESCRIBE on a topic whose subject has it")
}

fn resource(subject: &str) -> Resource<'_> {
    Resource::topic(topic_of(subject).unwrap_or(subject))
}

/// The topic that `subject` is named after.
pub(super) fn topic_of(subject: &str) -> Option<&str> {
    subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"))
}

fn check(rights: &Rights, operation: AclOperation, subject: &str) -> Result<(), Error> {
    let resource = resource(subject);
    let denial = |_| format!("User is denied: subject '{subject}' needs {operation} on {resource}");
    rights.check(operation, resource).map_err(|code| Error::new(ErrorKind::Forbidden, denial(code)))
}

fn check_cluster(rights: &Rights, operation: AclOperation) -> Result<(), Error> {
    let denial = |_| Error::new(ErrorKind::Forbidden, format!("User is denied: this needs {operation} on the cluster"));
    rights.check(operation, Resource::CLUSTER).map_err(denial)
}

/// A client without rights must not learn whether a version exists.
fn none_if_missing<T>(error: Error) -> Result<Option<T>, Error> {
    if matches!(error.kind, ErrorKind::SubjectNotFound | ErrorKind::VersionNotFound) { Ok(None) } else { Err(error) }
}
