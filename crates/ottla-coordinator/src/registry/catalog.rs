//! [`Catalog`]: the state of the registry, the effect of each record on it, and the look-ups by key.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use ottla_base::Offset;
use ottla_protocol::registry::{
    Config, Deleted, Error, ErrorKind, Guid, Mode, Reference, SchemaId, SchemaKey, Summary, Version, VersionSelector,
};

use super::fingerprint::Fingerprint;
use super::record::{Record, SchemaValue, VersionValue};
use super::schema::SchemaEntry;
use crate::record::{DecodeError, Encoded};
use crate::runtime::StateMachine;

pub(super) const ID_MIN: SchemaId = SchemaId(i32::MIN);
pub(super) const ID_MAX: SchemaId = SchemaId(i32::MAX);

/// The schemas, subjects and settings. A schema exists as long as a version has it, even a soft-deleted one.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Catalog {
    /// The highest id that was ever assigned.
    pub(super) max_id: i32,
    pub(super) schemas: BTreeMap<SchemaId, Arc<SchemaEntry>>,
    pub(super) subjects: BTreeMap<Arc<str>, Subject>,
    /// The configs by subject. The empty one is the whole registry.
    pub(super) configs: BTreeMap<Arc<str>, Config>,
    /// The modes, likewise.
    pub(super) modes: BTreeMap<Arc<str>, Mode>,

    // The rest is derived from the above.
    /// An import can give one schema several ids.
    by_fingerprint: BTreeSet<(Fingerprint, SchemaId)>,
    by_guid: BTreeSet<(Guid, SchemaId)>,
    /// Each version by its id, subject and number, with true if it is soft-deleted.
    pub(super) uses: BTreeMap<(SchemaId, Arc<str>, i32), bool>,
    /// The subject and version of each reference, with the schema that has it.
    pub(super) referrers: BTreeSet<(Arc<str>, i32, SchemaId)>,
    pub(super) schema_bytes: usize,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Subject {
    pub(super) versions: BTreeMap<i32, VersionValue>,
    /// The highest version that it has had.
    pub(super) max_version: i32,
}

/// A version with its place.
#[derive(Clone, Copy, Debug)]
pub(super) struct VersionView<'a> {
    pub(super) subject: &'a Arc<str>,
    pub(super) number: i32,
    pub(super) id: SchemaId,
    pub(super) is_deleted: bool,
}

impl Catalog {
    pub(super) fn schema(&self, key: SchemaKey) -> Result<&Arc<SchemaEntry>, Error> {
        let id = match key {
            SchemaKey::Id(id) => Some(id),
            SchemaKey::Guid(guid) => self.by_guid.range((guid, ID_MIN)..=(guid, ID_MAX)).next().map(|(_, id)| *id),
        };
        let schema = id.and_then(|id| self.schemas.get(&id));
        schema.ok_or_else(|| Error::new(ErrorKind::SchemaNotFound, format!("Schema {key} not found")))
    }

    /// The schema of a version.
    pub(super) fn schema_of(&self, version: VersionView<'_>) -> Result<&Arc<SchemaEntry>, Error> {
        self.schema(SchemaKey::Id(version.id))
    }

    pub(super) fn ids_of(&self, fingerprint: Fingerprint) -> impl Iterator<Item = SchemaId> {
        self.by_fingerprint.range((fingerprint, ID_MIN)..=(fingerprint, ID_MAX)).map(|(_, id)| *id)
    }

    /// The versions of a subject that `deleted` selects, in order.
    pub(super) fn versions<'a>(
        &'a self,
        subject: &str,
        deleted: Deleted,
    ) -> impl DoubleEndedIterator<Item = VersionView<'a>> + use<'a> {
        let all = self.subjects.get_key_value(subject).into_iter().flat_map(|(name, subject)| {
            subject.versions.iter().map(move |(number, value)| VersionView::new(name, *number, *value))
        });
        all.filter(move |version| version.is_selected(deleted))
    }

    /// The highest version that `deleted` selects. Errors: `SubjectNotFound`.
    pub(super) fn latest(&self, subject: &str, deleted: Deleted) -> Result<VersionView<'_>, Error> {
        let not_found = || Error::new(ErrorKind::SubjectNotFound, format!("Subject '{subject}' not found"));
        self.versions(subject, deleted).next_back().ok_or_else(not_found)
    }

    pub(super) fn numbered(&self, subject: &str, number: i32) -> Option<VersionView<'_>> {
        let (name, subject) = self.subjects.get_key_value(subject)?;
        Some(VersionView::new(name, number, *subject.versions.get(&number)?))
    }

    /// Errors: `SubjectNotFound`, `VersionNotFound`, `InvalidVersion`.
    pub(super) fn version(
        &self,
        subject: &str,
        selector: VersionSelector,
        deleted: Deleted,
    ) -> Result<VersionView<'_>, Error> {
        let number = match selector {
            VersionSelector::Latest | VersionSelector::Number(-1) => return self.latest(subject, deleted),
            VersionSelector::Number(number @ 1..) => number,
            VersionSelector::Number(number) => {
                let message = format!("Invalid version {number}: use a number from 1, or latest");
                return Err(Error::new(ErrorKind::InvalidVersion, message));
            }
        };
        if let Some(version) = self.numbered(subject, number).filter(|version| version.is_selected(deleted)) {
            return Ok(version);
        }
        self.latest(subject, deleted)?;
        Err(Error::new(ErrorKind::VersionNotFound, format!("Version {number} not found in subject '{subject}'")))
    }

    /// The versions that have the schema `id`, by subject and number.
    pub(super) fn uses_of(&self, id: SchemaId) -> impl Iterator<Item = VersionView<'_>> {
        self.uses_from(id, Arc::default(), i32::MIN)
    }

    /// The same, from a version on.
    pub(super) fn uses_from(
        &self,
        id: SchemaId,
        subject: Arc<str>,
        number: i32,
    ) -> impl Iterator<Item = VersionView<'_>> {
        self.uses.range((id, subject, number)..).map(VersionView::of_use).take_while(move |version| version.id == id)
    }

    /// The versions of `subject` that have the schema `id`.
    pub(super) fn uses_in<'a>(
        &'a self,
        id: SchemaId,
        subject: &str,
    ) -> impl Iterator<Item = VersionView<'a>> + use<'a> {
        let range = |name: &Arc<str>| (id, name.clone(), i32::MIN)..=(id, name.clone(), i32::MAX);
        let range = self.subjects.get_key_value(subject).map(|(name, _)| range(name));
        range.into_iter().flat_map(|range| self.uses.range(range)).map(VersionView::of_use)
    }

    /// Those of the schemas `ids` that refer to `target`.
    pub(super) fn referrers_of<'a>(
        &'a self,
        target: VersionView<'_>,
        ids: RangeInclusive<SchemaId>,
    ) -> impl Iterator<Item = SchemaId> + use<'a> {
        let key = |id: &SchemaId| (target.subject.clone(), target.number, *id);
        self.referrers.range(key(ids.start())..=key(ids.end())).map(|(.., id)| *id)
    }

    /// A version with a copy of its schema.
    pub(super) fn describe(&self, version: VersionView<'_>) -> Result<Version, Error> {
        Ok(Version {
            subject: version.subject.to_string(),
            version: version.number,
            is_deleted: version.is_deleted,
            schema: self.schema_of(version)?.stored.clone(),
        })
    }

    pub(super) fn summarize(&self, version: VersionView<'_>) -> Result<Summary, Error> {
        Ok(Summary {
            subject: version.subject.to_string(),
            version: version.number,
            is_deleted: version.is_deleted,
            id: version.id,
            format: self.schema_of(version)?.stored.definition.format,
            is_local: self.is_local(version),
        })
    }

    /// See [`Summary::is_local`].
    pub(super) fn is_local(&self, version: VersionView<'_>) -> bool {
        let value = self.subjects.get(version.subject).and_then(|subject| subject.versions.get(&version.number));
        value.is_some_and(|value| value.is_local)
    }

    /// Makes the state consistent after a load. If records were lost, the counters may be too low, and versions may lack
    /// their schema. Those would fail every list and check, and keep an import from restoring them.
    pub(super) fn on_loaded(&mut self) {
        let ids = self.schemas.keys().chain(self.uses.keys().map(|(id, ..)| id));
        self.max_id = ids.map(|id| id.0).fold(self.max_id, i32::max);
        for subject in self.subjects.values_mut() {
            subject.max_version = subject.versions.keys().copied().fold(subject.max_version, i32::max);
        }
        let dangling = Vec::from_iter(self.uses.keys().filter(|(id, ..)| !self.schemas.contains_key(id)).cloned());
        for (_, name, number) in dangling {
            self.set_version(name, number, None);
        }
    }

    fn add_schema(&mut self, SchemaValue { stored, fingerprint, target_ids }: SchemaValue) {
        let id = stored.id;
        // A target is missing only if compaction has removed it, and then a later record deletes this schema too.
        let targets = target_ids.iter().filter_map(|id| self.schemas.get(id).cloned()).collect();
        let schema = SchemaEntry::new(stored, fingerprint, targets);
        self.by_fingerprint.insert((fingerprint, id));
        self.by_guid.insert((schema.stored.guid, id));
        self.referrers.extend(referrer_keys(&schema));
        self.schema_bytes += schema.size_in_bytes;
        self.schemas.insert(id, Arc::new(schema));
    }

    fn remove_schema(&mut self, id: SchemaId) {
        let Some(schema) = self.schemas.remove(&id) else { return };
        self.by_fingerprint.remove(&(schema.fingerprint, id));
        self.by_guid.remove(&(schema.stored.guid, id));
        for key in referrer_keys(&schema) {
            self.referrers.remove(&key);
        }
        self.schema_bytes -= schema.size_in_bytes;
    }

    fn set_version(&mut self, name: Arc<str>, number: i32, value: Option<VersionValue>) {
        // All versions share the name's memory.
        let name = self.subjects.get_key_value(&name).map_or(name, |(known, _)| known.clone());
        if let Some(old) = self.change_subject(name.clone(), |subject| set(&mut subject.versions, number, value)) {
            self.uses.remove(&(old.id, name.clone(), number));
        }
        if let Some(new) = value {
            self.uses.insert((new.id, name, number), new.is_deleted);
        }
    }

    fn change_subject<R>(&mut self, name: Arc<str>, change: impl FnOnce(&mut Subject) -> R) -> R {
        let subject = self.subjects.entry(name.clone()).or_default();
        let result = change(subject);
        if *subject == Subject::default() {
            self.subjects.remove(&name);
        }
        result
    }
}

impl StateMachine for Catalog {
    type Record = Record;

    fn encode(record: &Record) -> Encoded {
        record.encode()
    }

    fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Record, DecodeError> {
        Record::decode(key, value)
    }

    fn apply(&mut self, record: Record, _: Offset) {
        match record {
            Record::NoOp => {}
            Record::MaxId(id) => self.max_id = id.0,
            Record::Schema(id, value) => {
                self.remove_schema(id);
                value.into_iter().for_each(|value| self.add_schema(*value));
            }
            Record::Version(subject, number, value) => self.set_version(subject, number, value),
            Record::MaxVersion(name, number) => self.change_subject(name, |it| it.max_version = number.unwrap_or(0)),
            Record::Config(subject, config) => drop(set(&mut self.configs, subject, config)),
            Record::Mode(subject, mode) => drop(set(&mut self.modes, subject, mode)),
        }
    }
}

impl<'a> VersionView<'a> {
    pub(super) fn new(subject: &'a Arc<str>, number: i32, value: VersionValue) -> VersionView<'a> {
        VersionView { subject, number, id: value.id, is_deleted: value.is_deleted }
    }

    fn of_use(((id, subject, number), is_deleted): (&'a (SchemaId, Arc<str>, i32), &bool)) -> VersionView<'a> {
        VersionView { subject, number: *number, id: *id, is_deleted: *is_deleted }
    }

    pub(super) fn is_selected(self, deleted: Deleted) -> bool {
        match deleted {
            Deleted::Exclude => !self.is_deleted,
            Deleted::Include => true,
            Deleted::Only => self.is_deleted,
        }
    }
}

fn referrer_keys(schema: &SchemaEntry) -> impl Iterator<Item = (Arc<str>, i32, SchemaId)> {
    let key = |reference: &Reference| (reference.subject.as_str().into(), reference.version, schema.stored.id);
    schema.stored.definition.references.iter().map(key)
}

/// Returns the previous value.
fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) -> Option<V> {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    }
}
