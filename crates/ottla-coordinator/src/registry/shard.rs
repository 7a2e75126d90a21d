//! [`RegistryShard`]: the loaded partition of `__schemas`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_protocol::registry::{Call, Error, ErrorKind, Level, Reply, SchemaId, SchemaKey};

use super::catalog::Catalog;
use super::fingerprint::{Fingerprint, hash};
use super::listing::{Chunk, Scan};
use super::record::Record;
use super::registration::NewSchema;
use super::schema::SchemaEntry;
use super::submission::{Findings, Inputs, NewId, Purpose, Step, Submission, invalid_schema};
use crate::runtime::Journal;
use crate::{AppendError, LoadError, LoadReport, PartitionWriter};

/// The most texts whose fingerprints are remembered.
const SPELLINGS_MAX: usize = 50_000;

/// The most versions whose subjects come with a schema.
const SUBJECTS_MAX: usize = 16;

/// The registry. No reply may be sent before the high watermark has reached [`RegistryShard::changed_offset`].
#[derive(Debug)]
pub struct RegistryShard<W> {
    pub(super) journal: Journal<W>,
    pub(super) catalog: Catalog,
    changed_offset: Offset,
    /// True if the load has skipped records. They may have assigned ids, so only schemas that are found are served.
    is_incomplete: bool,
    /// The fingerprints of texts that were parsed before, by [`spelling`]. Producers all send the same few.
    spellings: BTreeMap<[u8; 32], [Fingerprint; 2]>,
    /// The only id that a new schema may get now. It outlasts a failed append, so that retries leave no gaps.
    reserved: Option<NewId>,
}

/// The size of the registry, with all that is soft-deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The number of subjects.
    pub subjects: usize,
    /// The number of their versions.
    pub versions: usize,
    /// The approximate memory of the schemas.
    pub schema_bytes: usize,
}

/// The records of a change, and its reply.
pub(super) struct Decision {
    pub(super) records: Vec<Record>,
    pub(super) reply: Reply,
}

impl<W: PartitionWriter> RegistryShard<W> {
    /// Loads the shard from the partition of `writer`, which this node leads in `leader_epoch`.
    pub fn load(writer: W, leader_epoch: LeaderEpoch) -> Result<(RegistryShard<W>, LoadReport), LoadError> {
        let mut catalog = Catalog::default();
        let (journal, report) = Journal::load(writer, leader_epoch, &mut catalog)?;
        let changed_offset = journal.end_offset();
        let is_incomplete = report.skipped_count > 0;
        let spellings = BTreeMap::new();
        catalog.on_loaded();
        Ok((RegistryShard { journal, catalog, changed_offset, is_incomplete, spellings, reserved: None }, report))
    }

    /// The highest id that the log knows of; 0 if there is none.
    pub fn max_id(&self) -> i32 {
        self.catalog.max_id
    }

    /// Completes a [`Step::Reserve`].
    pub fn on_reserved(&mut self, id: NewId) {
        self.reserved = Some(id);
    }

    /// Drops an unused reservation, unless it was the last one before `id_min`. Ids were skipped since then.
    pub fn on_id_min(&mut self, id_min: i32) {
        self.reserved.take_if(|reserved| matches!(*reserved, NewId::Assigned(id) if id.saturating_add(1) < id_min));
    }

    /// The offset after the last record.
    pub fn end_offset(&self) -> Offset {
        self.journal.end_offset()
    }

    /// The offset after the last record that has changed something.
    pub fn changed_offset(&self) -> Offset {
        self.changed_offset
    }

    /// The size of the registry.
    pub fn usage(&self) -> Usage {
        let Catalog { subjects, uses, schema_bytes, .. } = &self.catalog;
        Usage { subjects: subjects.len(), versions: uses.len(), schema_bytes: *schema_bytes }
    }

    /// Sees to it that the log has a record at `offset`, which was once its end. When the high watermark has passed
    /// that record, this node was still the leader after that moment. All who ask for one offset share one record.
    pub fn confirm_leadership(&mut self, offset: Offset, now: Timestamp) -> Result<(), Error> {
        if self.end_offset() > offset {
            return Ok(());
        }
        self.journal.append(&mut self.catalog, vec![Record::NoOp], now).map_err(append_failure)
    }

    /// A schema, and the first few subjects that have it. With `subject`, a version of that one must have it and not be
    /// soft-deleted. Errors: `SchemaNotFound`.
    pub fn schema(&self, key: SchemaKey, subject: Option<&str>) -> Result<(Arc<SchemaEntry>, Vec<String>), Error> {
        let schema = self.catalog.schema(key).or_else(|error| self.check_complete().and(Err(error)))?;
        let id = schema.stored.id;
        let subjects = match subject {
            None => self.catalog.uses_of(id).take(SUBJECTS_MAX).map(|version| version.subject.to_string()).collect(),
            Some(subject) if self.catalog.uses_in(id, subject).any(|it| !it.is_deleted) => vec![subject.to_owned()],
            Some(subject) => return self.check_complete().and(Err(not_in_subject(subject))),
        };
        Ok((schema.clone(), subjects))
    }

    /// The schemas with `ids`; `None` for those that are deleted.
    pub fn schemas(&self, ids: &[SchemaId]) -> Vec<Option<Arc<SchemaEntry>>> {
        ids.iter().map(|id| self.catalog.schemas.get(id).cloned()).collect()
    }

    /// One chunk of a list.
    pub fn scan(&self, scan: &Scan) -> Result<Chunk, Error> {
        self.check_complete()?;
        self.catalog.scan(scan)
    }

    /// Serves a call that needs no [`Submission`], no [`Scan`] and no [`RegistryShard::schema`].
    pub fn execute(&mut self, call: &Call, now: Timestamp) -> Result<Reply, Error> {
        self.check_complete()?;
        let catalog = &self.catalog;
        let decision = match call {
            Call::MaxId => return Ok(Reply::MaxId(catalog.max_id)),
            Call::GetVersion { subject, version, deleted } => {
                return catalog.describe(catalog.version(subject, *version, *deleted)?).map(Reply::Version);
            }
            Call::ListVersions { subject, deleted } => {
                catalog.latest(subject, *deleted)?;
                let summaries = catalog.versions(subject, *deleted).map(|version| catalog.summarize(version));
                return summaries.collect::<Result<_, _>>().map(Reply::Summaries);
            }
            Call::GetConfig { subject, inherit } => {
                return catalog.config(subject.as_deref(), *inherit).map(Reply::Config);
            }
            Call::GetMode { subject, inherit } => return catalog.mode(subject.as_deref(), *inherit).map(Reply::Mode),
            Call::DeleteSubject { subject, permanent } => catalog.decide_delete_subject(subject, *permanent),
            Call::DeleteVersion { subject, version, permanent } => {
                catalog.decide_delete_version(subject, *version, *permanent)
            }
            Call::SetConfig { subject, config } => catalog.decide_set_config(subject.as_deref(), config),
            Call::DeleteConfig { subject } => catalog.decide_delete_config(subject.as_deref()),
            Call::SetMode { subject, mode, force } => catalog.decide_set_mode(subject.as_deref(), *mode, *force),
            Call::DeleteMode { subject } => catalog.decide_delete_mode(subject.as_deref()),
            Call::Confirm { subject, versions } => catalog.decide_confirm(subject, versions),
            Call::IsInUse
            | Call::ForeignEnds { .. }
            | Call::Register { .. }
            | Call::LookUp { .. }
            | Call::Check { .. }
            | Call::GetSchema(_)
            | Call::Uses { .. }
            | Call::ListSubjects { .. }
            | Call::ListSchemas { .. }
            | Call::ReferencedBy { .. } => {
                Err(Error::new(ErrorKind::NotPermitted, "The shard does not serve this call"))
            }
        };
        self.commit(decision?, now)
    }

    /// Takes a submission as far as `findings` allow. It appends only if they are based on the current state.
    pub fn submit(&mut self, submission: &Submission, findings: &Findings, now: Timestamp) -> Result<Step, Error> {
        self.check_complete()?;
        let subject = &submission.candidate.subject;
        if let Purpose::LookUp(deleted) = submission.purpose {
            self.catalog.latest(subject, deleted)?;
        }
        let inputs = self.catalog.inputs(submission)?;
        let parsed = findings.parsed.as_ref().filter(|(basis, _)| *basis == inputs).map(|(_, parsed)| parsed);
        let of_text = submission.text_digest.with(&inputs.references);
        let spelling = spelling(of_text, &inputs);
        if let Some(Ok(parsed)) = parsed {
            self.remember(spelling, [parsed.digest, parsed.original_digest].map(|it| it.with(&inputs.references)));
        }
        let fingerprints =
            Vec::from_iter(self.spellings.get(&spelling).into_iter().flatten().copied().chain([of_text]));
        if let Some(reply) = self.catalog.known(submission, &fingerprints)? {
            return Ok(Step::Done(reply));
        }
        if let Purpose::Register(imported) = submission.purpose {
            self.catalog.check_mode(subject, imported)?;
        }
        let id_min = if let Some(NewId::Assigned(id)) = self.reserved { id } else { 0 };
        let new = match parsed {
            None => return Ok(Step::Parse(inputs)),
            Some(Ok(parsed)) => NewSchema { text: &parsed.text, fingerprint: fingerprints[0], inputs: &inputs, id_min },
            Some(Err(_)) if self.catalog.is_import(submission) => {
                NewSchema { text: &submission.candidate.definition.text, fingerprint: of_text, inputs: &inputs, id_min }
            }
            Some(Err(reason)) => return Err(invalid_schema(reason)),
        };
        self.submit_new(submission, findings, &fingerprints, &new, now)
    }

    /// Continues with a schema that the subject does not have.
    fn submit_new(
        &mut self,
        submission: &Submission,
        findings: &Findings,
        fingerprints: &[Fingerprint],
        new: &NewSchema<'_>,
        now: Timestamp,
    ) -> Result<Step, Error> {
        let subject = &submission.candidate.subject;
        let baseline = match submission.purpose {
            Purpose::LookUp(_) => return Err(not_in_subject(subject)),
            Purpose::Register(_) => self.catalog.baseline(subject, None)?,
            Purpose::Check(against) => self.catalog.baseline(subject, against)?,
        };
        let conflicts = match &findings.conflicts {
            _ if baseline.versions.is_empty() || self.catalog.is_import(submission) => &[][..],
            Some((basis, conflicts)) if *basis == baseline => conflicts,
            _ => return Ok(Step::Check(baseline)),
        };
        let Purpose::Register(imported) = submission.purpose else {
            return Ok(Step::Done(Reply::Conflicts(conflicts.to_vec())));
        };
        if !conflicts.is_empty() {
            return Err(incompatible(subject, baseline.level, conflicts));
        }
        let decision = self.catalog.decide_register(submission, imported, fingerprints, new)?;
        let new_id = decision.records.iter().find_map(|record| match record {
            Record::Schema(id, _) if imported.id.is_some() => Some(NewId::Imported(id.0)),
            Record::Schema(id, _) => Some(NewId::Assigned(id.0)),
            _ => None,
        });
        if let Some(unreserved) = new_id.filter(|id| Some(*id) != self.reserved) {
            return Ok(Step::Reserve(unreserved));
        }
        self.commit(decision, now).map(Step::Done)
    }

    fn remember(&mut self, spelling: [u8; 32], fingerprints: [Fingerprint; 2]) {
        if self.spellings.len() >= SPELLINGS_MAX {
            // The keys are hashes, so the successor is a random one.
            let successor = self.spellings.range(spelling..).next().or(self.spellings.first_key_value());
            if let Some(evicted) = successor.map(|(key, _)| *key) {
                self.spellings.remove(&evicted);
            }
        }
        self.spellings.insert(spelling, fingerprints);
    }

    fn commit(&mut self, Decision { records, reply }: Decision, now: Timestamp) -> Result<Reply, Error> {
        if !records.is_empty() {
            self.journal.append(&mut self.catalog, records, now).map_err(append_failure)?;
            self.changed_offset = self.end_offset();
        }
        Ok(reply)
    }

    fn check_complete(&self) -> Result<(), Error> {
        if !self.is_incomplete {
            return Ok(());
        }
        let message = "The leader of __schemas has records that its version does not understand: upgrade that broker";
        Err(Error::new(ErrorKind::Unavailable, message))
    }
}

/// The hash of all that the parser's result depends on.
fn spelling(of_text: Fingerprint, inputs: &Inputs) -> [u8; 32] {
    let targets = inputs.targets.iter().map(|target| &target.fingerprint.hash[..]);
    hash([&of_text.hash[..], &[u8::from(inputs.normalize)]].into_iter().chain(targets))
}

fn not_in_subject(subject: &str) -> Error {
    Error::new(ErrorKind::SchemaNotFound, format!("Schema not found in subject '{subject}'"))
}

fn incompatible(subject: &str, level: Level, conflicts: &[String]) -> Error {
    let conflicts = conflicts.join("\n");
    let lead = "Schema being registered is incompatible with an earlier schema";
    Error::new(ErrorKind::Incompatible, format!("{lead} for subject '{subject}', whose level is {level}:\n{conflicts}"))
}

fn append_failure(error: AppendError) -> Error {
    let kind = if error == AppendError::TooLarge { ErrorKind::TooLarge } else { ErrorKind::Unavailable };
    Error::new(kind, format!("The schema registry cannot write to __schemas: {error}"))
}
