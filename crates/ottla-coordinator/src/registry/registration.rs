//! The decisions about a [`Submission`]: its references, the version that has it already, and its new id and version.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_protocol::registry::{
    Definition, Deleted, Error, ErrorKind, Guid, Imported, Level, Mode, Reference, Reply, SchemaId, SchemaKey, Stored,
    Version, VersionSelector,
};

use super::catalog::{Catalog, VersionView};
use super::fingerprint::{Fingerprint, hash};
use super::record::{Record, SchemaValue, VersionValue};
use super::schema::SchemaEntry;
use super::shard::Decision;
use super::submission::{Baseline, Inputs, Purpose, Submission, invalid_schema};

/// The most versions of one subject. It bounds the work under the lock, and the batch that deletes the subject.
const SUBJECT_VERSIONS_MAX: usize = 10_000;

/// The most versions of all subjects, and the size of all schemas.
const VERSIONS_MAX: usize = 1_000_000;
const SCHEMA_BYTES_MAX: usize = 1 << 30;

/// The longest chain of references.
const DEPTH_MAX: usize = 100;

/// A submitted schema as it would be stored.
pub(super) struct NewSchema<'a> {
    pub(super) text: &'a str,
    pub(super) fingerprint: Fingerprint,
    pub(super) inputs: &'a Inputs,
    /// The lowest id that it may be assigned.
    pub(super) id_min: i32,
}

impl Catalog {
    /// Returns true if the submission is stored with the names that it brings, and without checks.
    pub(super) fn is_import(&self, submission: &Submission) -> bool {
        matches!(submission.purpose, Purpose::Register(Imported { id: Some(_), .. }))
            && self.mode_of(&submission.candidate.subject) == Mode::Import
    }

    /// Resolves the references. Errors: `InvalidSchema` if one is missing; `TooLarge`.
    pub(super) fn inputs(&self, submission: &Submission) -> Result<Inputs, Error> {
        let candidate = &submission.candidate;
        let is_import = self.is_import(submission);
        let takes_deleted = is_import || matches!(submission.purpose, Purpose::LookUp(_));
        let by_config = || !is_import && self.config_of(&candidate.subject).normalize == Some(true);
        let normalize = candidate.normalize.unwrap_or_else(by_config);
        let mut inputs = Inputs { references: Vec::new(), targets: Vec::new(), normalize };
        for reference @ Reference { name, subject, version } in &candidate.definition.references {
            let deleted = if takes_deleted && *version != -1 { Deleted::Include } else { Deleted::Exclude };
            let target = self.version(subject, VersionSelector::Number(*version), deleted);
            let target =
                target.map_err(|error| invalid_schema(format!("the reference '{name}' is missing: {error}")))?;
            inputs.references.push(Reference { version: target.number, ..reference.clone() });
            inputs.targets.push(self.schema_of(target)?.clone());
        }
        if inputs.targets.iter().any(|target| target.depth >= DEPTH_MAX) {
            return Err(Error::new(ErrorKind::TooLarge, format!("References may be nested {DEPTH_MAX} deep")));
        }
        Ok(inputs)
    }

    /// The reply if the subject has the schema already, which is one of `fingerprints`.
    pub(super) fn known(&self, submission: &Submission, fingerprints: &[Fingerprint]) -> Result<Option<Reply>, Error> {
        let ids = fingerprints.iter().flat_map(|fingerprint| self.ids_of(*fingerprint));
        let versions = ids.flat_map(|id| self.uses_in(id, &submission.candidate.subject));
        let is_wanted = |version: &VersionView<'_>| match submission.purpose {
            // An import is repeated with its soft-deleted versions.
            Purpose::Register(Imported { id, version: number, .. }) => {
                id.is_none_or(|id| id == version.id) && number.map_or(!version.is_deleted, |it| it == version.number)
            }
            Purpose::LookUp(deleted) => version.is_selected(deleted),
            Purpose::Check(against) => against.is_none() && !version.is_deleted,
        };
        let Some(version) = versions.filter(is_wanted).max_by_key(|it| (!it.is_deleted, it.number)) else {
            return Ok(None);
        };
        Ok(Some(match submission.purpose {
            Purpose::Check(_) => Reply::Conflicts(Vec::new()),
            Purpose::Register(_) | Purpose::LookUp(_) => Reply::Version(self.describe(version)?),
        }))
    }

    /// The versions that a new schema of `subject` must be compatible with: `against`, or those of its level.
    pub(super) fn baseline(&self, subject: &str, against: Option<VersionSelector>) -> Result<Baseline, Error> {
        let level = self.config_of(subject).level.unwrap_or_default();
        let count = match level {
            Level::None => 0,
            Level::Backward | Level::Forward | Level::Full => 1,
            Level::BackwardTransitive | Level::ForwardTransitive | Level::FullTransitive => usize::MAX,
        };
        let with_schema = |version: VersionView<'_>| Ok((version.number, self.schema_of(version)?.clone()));
        let versions: Result<_, Error> = match against {
            // Clients also check a subject's first schema against the latest version, and expect it to pass.
            Some(VersionSelector::Latest | VersionSelector::Number(-1)) => {
                self.versions(subject, Deleted::Exclude).rev().take(count).take(1).map(with_schema).collect()
            }
            Some(it) => {
                [self.version(subject, it, Deleted::Exclude)?].into_iter().take(count).map(with_schema).collect()
            }
            None => self.versions(subject, Deleted::Exclude).rev().take(count).map(with_schema).collect(),
        };
        Ok(Baseline { level, versions: versions? })
    }

    /// Checks that the mode of `subject` allows a new version with these names. Errors: `NotPermitted`.
    pub(super) fn check_mode(&self, subject: &str, imported: Imported) -> Result<(), Error> {
        self.check_writable(subject)?;
        let flaw = match self.mode_of(subject) {
            Mode::Import if imported.id.is_none() => {
                "is in import mode: give the schema's id, or set the mode READWRITE"
            }
            Mode::ReadWrite if imported != Imported::default() => {
                "is not in import mode, which an id or a version needs"
            }
            _ => return Ok(()),
        };
        Err(Error::new(ErrorKind::NotPermitted, format!("Subject '{subject}' {flaw}")))
    }

    /// Adds a version. The schema keeps its id if it is stored under one of `fingerprints`.
    pub(super) fn decide_register(
        &self,
        submission: &Submission,
        imported: Imported,
        fingerprints: &[Fingerprint],
        new: &NewSchema<'_>,
    ) -> Result<Decision, Error> {
        let name: Arc<str> = submission.candidate.subject.as_str().into();
        let number = self.new_version(&name, imported.version)?;
        let mut records = Vec::new();
        let schema = match self.stored_as(imported.id, fingerprints)? {
            Some(schema) => schema.stored.clone(),
            None => {
                let value = self.new_schema(&submission.candidate.definition, imported, new)?;
                let stored = value.stored.clone();
                records.extend((stored.id.0 > self.max_id).then_some(Record::MaxId(stored.id)));
                records.push(Record::Schema(stored.id, Some(Box::new(value))));
                stored
            }
        };
        let is_highest = self.subjects.get(&name).is_none_or(|subject| number > subject.max_version);
        records.extend(is_highest.then(|| Record::MaxVersion(name.clone(), Some(number))));
        let value = VersionValue { id: schema.id, is_deleted: false, is_local: imported.id.is_none() };
        records.push(Record::Version(name.clone(), number, Some(value)));
        let version = Version { subject: name.to_string(), version: number, is_deleted: false, schema };
        Ok(Decision { records, reply: Reply::Version(version) })
    }

    /// Ends the local state of those of the `numbers` of `subject` that have it.
    pub(super) fn decide_confirm(&self, subject: &str, numbers: &[i32]) -> Result<Decision, Error> {
        let numbers = BTreeSet::from_iter(numbers);
        let versions = self.versions(subject, Deleted::Include);
        let local = Vec::from_iter(versions.filter(|it| numbers.contains(&it.number) && self.is_local(*it)));
        let record = |version: &VersionView<'_>| {
            let value = VersionValue { id: version.id, is_deleted: version.is_deleted, is_local: false };
            Record::Version(version.subject.clone(), version.number, Some(value))
        };
        let summaries = local.iter().map(|version| self.summarize(*version)).collect::<Result<_, _>>()?;
        Ok(Decision { records: local.iter().map(record).collect(), reply: Reply::Summaries(summaries) })
    }

    fn new_version(&self, name: &str, imported: Option<i32>) -> Result<i32, Error> {
        let subject = self.subjects.get(name);
        if subject.is_some_and(|it| it.versions.len() >= SUBJECT_VERSIONS_MAX) || self.uses.len() >= VERSIONS_MAX {
            return Err(full(format!("{SUBJECT_VERSIONS_MAX} versions of a subject, and {VERSIONS_MAX} in all")));
        }
        match imported {
            Some(number) if self.numbered(name, number).is_some() => {
                let message = format!("Version {number} of subject '{name}' has another schema or id already");
                Err(Error::new(ErrorKind::NotPermitted, message))
            }
            Some(number) => Ok(number),
            None => next(subject.map_or(0, |subject| subject.max_version), "version"),
        }
    }

    /// The stored schema that a new version shares, if any. Errors: the imported id names another one.
    fn stored_as(
        &self,
        imported: Option<SchemaId>,
        fingerprints: &[Fingerprint],
    ) -> Result<Option<&SchemaEntry>, Error> {
        let id = imported.or_else(|| fingerprints.iter().find_map(|fingerprint| self.ids_of(*fingerprint).next()));
        match id.and_then(|id| self.schemas.get(&id)) {
            Some(other) if !fingerprints.contains(&other.fingerprint) => {
                let message =
                    format!("Overwriting schema {} is not permitted: the id names another one", other.stored.id);
                Err(Error::new(ErrorKind::NotPermitted, message))
            }
            schema => Ok(schema.map(Arc::as_ref)),
        }
    }

    fn new_schema(&self, given: &Definition, imported: Imported, new: &NewSchema<'_>) -> Result<SchemaValue, Error> {
        if self.schema_bytes + new.text.len() > SCHEMA_BYTES_MAX {
            return Err(full(format!("{SCHEMA_BYTES_MAX} bytes of schemas")));
        }
        let id = imported.id.map_or_else(|| next(self.max_id, "id").map(|id| SchemaId(id.max(new.id_min))), Ok)?;
        let definition = Definition {
            format: given.format,
            text: new.text.to_owned(),
            references: new.inputs.references.clone(),
            metadata: given.metadata.clone(),
            rule_set: given.rule_set.clone(),
        };
        Ok(SchemaValue {
            stored: Stored { id, guid: self.new_guid(id, imported.guid, new.fingerprint)?, definition },
            fingerprint: new.fingerprint,
            target_ids: new.inputs.targets.iter().map(|target| target.stored.id).collect(),
        })
    }

    /// The imported GUID, or else one that depends only on the schema. A second id of a schema gets one of its own.
    fn new_guid(&self, id: SchemaId, imported: Option<Guid>, fingerprint: Fingerprint) -> Result<Guid, Error> {
        let of_hash = |hash: [u8; 32]| Guid(std::array::from_fn(|index| hash[index]));
        let owner = |guid| self.schema(SchemaKey::Guid(guid)).ok();
        let mut guid = imported.unwrap_or(of_hash(fingerprint.hash));
        if owner(guid).is_some_and(|other| other.fingerprint == fingerprint || imported.is_none()) {
            guid = of_hash(hash([&fingerprint.hash[..], &id.0.to_be_bytes()]));
        }
        match owner(guid) {
            Some(other) => {
                Err(Error::new(ErrorKind::IdMismatch, format!("The GUID {guid} belongs to schema {}", other.stored.id)))
            }
            None => Ok(guid),
        }
    }
}

fn next(highest: i32, what: &str) -> Result<i32, Error> {
    let exhausted = || Error::new(ErrorKind::NotPermitted, format!("No {what} is left above the imported {highest}"));
    highest.checked_add(1).ok_or_else(exhausted)
}

fn full(limit: String) -> Error {
    Error::new(ErrorKind::TooLarge, format!("The registry holds at most {limit}: delete some permanently"))
}
