//! Copies an [`Archive`] into the registry, with its ids, versions and GUIDs.
//!
//! An import compares before it writes, so it can be repeated, and continues where an earlier one has ended. A subject is
//! in [`Mode::Import`] only while it is written to; all others serve their clients as usual.

mod order;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use futures_util::FutureExt;
use futures_util::stream::{self, StreamExt};
use ottla_protocol::registry::{
    Call, Candidate, Config, Deleted, Error, ErrorKind, Imported, Mode, SchemaId, Version, VersionSelector,
};
use serde::Serialize;

use self::order::{Action, Place, Step};
use super::archive::CONCURRENT_SUBJECTS;
use super::operations::optional;
use super::{Archive, ArchivedSubject, ArchivedVersion, Result};
use crate::Admin;

/// The outcome of an import.
#[derive(Debug, Default, Serialize)]
pub struct ImportReport {
    /// The number of versions that were added.
    pub imported: usize,
    /// The number of versions that the registry had already.
    pub present: usize,
    /// The number of those that were soft-deleted now.
    pub deleted: usize,
    /// The things that could not be copied. The import has continued after each.
    pub problems: Vec<Problem>,
    /// The result of [`Admin::unusable_schemas`], if the caller has asked for it.
    pub unusable: Vec<Problem>,
    /// The registry's settings, if they differ from the archive's and were kept, because other subjects inherit them.
    pub kept_config: Option<Config>,
    /// The reason that the import has ended early.
    pub stopped: Option<String>,
    /// The subjects whose mode could not be restored.
    pub left_in_import_mode: Vec<String>,
}

/// A subject, a version or a setting that could not be copied.
#[derive(Debug, Serialize)]
pub struct Problem {
    /// The subject; `None` for the registry's settings.
    pub subject: Option<String>,
    /// The version, if the problem is that of one.
    pub version: Option<i32>,
    /// The cause.
    pub message: String,
}

struct Import<'a> {
    admin: &'a Admin,
    subjects: BTreeMap<&'a str, Progress<'a>>,
    /// The versions that the registry lacks, or has with another schema.
    failed: BTreeSet<Place<'a>>,
    report: ImportReport,
    /// True if the whole registry is in [`Mode::Import`], as under a mirror.
    is_registry_open: bool,
}

/// The state of one subject during an import.
struct Progress<'a> {
    source: &'a ArchivedSubject,
    /// The subject in this registry before the import.
    target: ArchivedSubject,
    /// True if its mode may be [`Mode::Import`].
    is_open: bool,
    /// True if one of its versions differs from the source, so that it is another subject of the same name.
    is_foreign: bool,
    /// The versions that the registry had already, with the same ids and schemas.
    present: Vec<i32>,
    steps_left: usize,
}

impl Admin {
    /// Copies the versions and settings of `archive` that the registry lacks, until `stop` is ready. It deletes nothing
    /// permanently, and leaves the registry's mode alone. A subject keeps its own mode, or else gets that of the archive.
    pub async fn import_schemas(&self, archive: &Archive, stop: impl Future<Output = ()>) -> ImportReport {
        let is_registry_open = self.schema_mode(None).await.is_ok_and(|mode| mode == Mode::Import);
        let mut import = Import {
            admin: self,
            subjects: BTreeMap::new(),
            failed: BTreeSet::new(),
            report: ImportReport::default(),
            is_registry_open,
        };
        if let Err(error) = import.run(archive, stop).await {
            import.report.stopped = Some(error.message);
        }
        import.restore_modes().await;
        import.report
    }
}

impl<'a> Import<'a> {
    async fn run(&mut self, archive: &'a Archive, stop: impl Future<Output = ()>) -> Result<()> {
        let mut stop = pin!(stop);
        let interrupted = || Error::new(ErrorKind::Unavailable, "interrupted");
        tokio::select! {
            biased;
            () = &mut stop => return Err(interrupted()),
            read = self.read_target(archive) => read?,
        }
        let copied = self.copy_registry_config(archive).await;
        self.tolerate(None, None, copied)?;
        if let Some(next_id) = archive.next_id
            && let Err(error) = self.admin.raise_next_schema_id(next_id).await
        {
            let message = format!("the ids below {} may be assigned again: {error}", next_id.0);
            self.report.problems.push(Problem { subject: None, version: None, message });
        }

        let mut steps = order::steps(archive);
        steps.retain(|step| self.subjects.contains_key(step.subject));
        steps.iter().for_each(|step| self.progress(step.subject).steps_left += 1);
        for step in steps {
            // Only between steps: an abandoned call could change a mode after it was restored.
            if stop.as_mut().now_or_never().is_some() {
                return Err(interrupted());
            }
            self.take(step).await?;
        }
        Ok(())
    }

    async fn read_target(&mut self, archive: &'a Archive) -> Result<()> {
        let admin = self.admin;
        let names = Vec::from_iter(archive.subjects.iter().map(|source| source.subject.clone()));
        let mut targets = stream::iter(names).map(|name| admin.export_subject(name)).buffered(CONCURRENT_SUBJECTS);
        for source in &archive.subjects {
            let target = targets.next().await.expect("each subject is read");
            let Some(target) = self.tolerate(Some(&source.subject), None, target)? else { continue };
            // An import that was killed has left this mode behind.
            let is_open = target.mode == Some(Mode::Import);
            let progress = Progress { source, target, is_open, is_foreign: false, present: Vec::new(), steps_left: 0 };
            self.subjects.insert(&source.subject, progress);
        }
        Ok(())
    }

    async fn copy_registry_config(&mut self, archive: &Archive) -> Result<()> {
        let current = self.admin.schema_config(None).await?;
        if !changes(&archive.config, &current) {
            return Ok(());
        }
        let subjects = self.admin.schema_subjects("", Deleted::Exclude).await?;
        if subjects.iter().any(|latest| !self.subjects.contains_key(latest.subject.as_str())) {
            self.report.kept_config = Some(current);
            return Ok(());
        }
        self.admin.registry(Call::SetConfig { subject: None, config: archive.config.clone() }).await.map(drop)
    }

    /// Takes one step, and finishes its subject if it is the last.
    async fn take(&mut self, step: Step<'a>) -> Result<()> {
        let Step { action, subject, version } = step;
        let place = (subject, version.version);
        let outcome = match action {
            Action::Register => self.register(subject, version).await,
            Action::SoftDelete if self.failed.contains(&place) => Ok(()),
            Action::SoftDelete => self.soft_delete(subject, version.version).await,
        };
        if self.tolerate(Some(subject), Some(version.version), outcome)?.is_none() {
            self.failed.insert(place);
        }
        self.progress(subject).steps_left -= 1;
        if self.progress(subject).steps_left == 0 {
            let finished = self.finish(subject).await;
            self.tolerate(Some(subject), None, finished)?;
        }
        Ok(())
    }

    async fn register(&mut self, subject: &'a str, version: &ArchivedVersion) -> Result<()> {
        // The reference would be resolved to another schema, or to none.
        if let Some((other, number)) = order::references(version).find(|place| self.failed.contains(place)) {
            return Err(conflict(format!("it refers to version {number} of {other}, which was not imported")));
        }
        let candidate =
            Candidate { subject: subject.to_owned(), definition: version.definition(), normalize: Some(false) };
        if let Some(existing) = self.subjects[subject].existing(version.version) {
            let compared = compare(self.admin, existing, version.id, candidate).await;
            compared.inspect_err(|_| self.progress(subject).is_foreign = true)?;
            self.progress(subject).present.push(version.version);
            self.report.present += 1;
            return Ok(());
        }
        if self.subjects[subject].is_foreign {
            return Err(conflict("it is left out, because an earlier version differs in this registry".to_owned()));
        }
        self.open(subject).await?;
        let imported = Imported { id: Some(version.id), version: Some(version.version), guid: version.guid };
        let stored: Version = self.admin.registry_as(Call::Register { candidate, imported }).await?;
        if (stored.version, stored.schema.id) != (version.version, version.id) {
            let (number, id) = (stored.version, stored.schema.id);
            return Err(conflict(format!("this registry has its schema as version {number} with id {id}")));
        }
        self.report.imported += 1;
        Ok(())
    }

    async fn soft_delete(&mut self, subject: &'a str, number: i32) -> Result<()> {
        let was_deleted = self.subjects[subject].existing(number).map(|existing| existing.deleted);
        if was_deleted == Some(true) {
            return Ok(());
        }
        self.open(subject).await?;
        let version = VersionSelector::Number(number);
        self.admin.registry(Call::DeleteVersion { subject: subject.to_owned(), version, permanent: false }).await?;
        self.report.deleted += usize::from(was_deleted.is_some());
        Ok(())
    }

    /// Copies the settings of `subject`, and restores its mode.
    async fn finish(&mut self, subject: &'a str) -> Result<()> {
        let progress = &self.subjects[subject];
        let Progress { source, target, is_foreign, .. } = progress;
        let changes_mode = progress.final_mode() != target.mode;
        if !is_foreign && (changes_mode || changes(&source.config, &target.config)) {
            let config = source.config.clone();
            self.open(subject).await?;
            if config != Config::default() {
                self.admin.registry(Call::SetConfig { subject: Some(subject.to_owned()), config }).await?;
            }
        }
        self.close(subject).await?;
        self.confirm(subject).await
    }

    /// Tells the registry which of its versions the source has too, so that mirrored records are decoded with them.
    async fn confirm(&mut self, subject: &'a str) -> Result<()> {
        let versions = std::mem::take(&mut self.progress(subject).present);
        if versions.is_empty() {
            return Ok(());
        }
        match self.admin.registry(Call::Confirm { subject: subject.to_owned(), versions }).await {
            // Version 0.6 does not know the call, and a mere comparison needs no right on the cluster.
            Err(error) if matches!(error.kind, ErrorKind::NotPermitted | ErrorKind::Forbidden) => Ok(()),
            confirmed => confirmed.map(drop),
        }
    }

    async fn open(&mut self, subject: &'a str) -> Result<()> {
        // A subject without versions is in no list, so nobody would find a mode that a dropped import has left on it.
        let progress = &self.subjects[subject];
        if self.is_registry_open && !progress.is_open && progress.final_mode().is_none() {
            return Ok(());
        }

        // It is marked first, because a call that fails may have taken effect.
        if !std::mem::replace(&mut self.progress(subject).is_open, true) {
            let call = Call::SetMode { subject: Some(subject.to_owned()), mode: Mode::Import, force: true };
            if let Err(error) = self.admin.registry(call).await {
                self.progress(subject).is_open = error.kind == ErrorKind::Unavailable;
                return Err(error);
            }
        }
        Ok(())
    }

    async fn close(&mut self, subject: &'a str) -> Result<()> {
        let progress = &self.subjects[subject];
        if progress.is_open {
            let name = Some(subject.to_owned());
            let call = match progress.final_mode() {
                Some(mode) => Call::SetMode { subject: name, mode, force: true },
                None => Call::DeleteMode { subject: name },
            };
            optional(self.admin.registry(call).await)?;
            self.progress(subject).is_open = false;
        }
        Ok(())
    }

    /// Closes the subjects that are still open. It stops at the first that finds the registry unavailable.
    async fn restore_modes(&mut self) {
        for subject in Vec::from_iter(self.subjects.keys().copied()) {
            if self.close(subject).await.is_err_and(|error| error.kind == ErrorKind::Unavailable) {
                break;
            }
        }
        let open = self.subjects.iter().filter(|(_, progress)| progress.is_open);
        self.report.left_in_import_mode = open.map(|(subject, _)| (*subject).to_owned()).collect();
    }

    /// Reports an error as a [`Problem`], unless the following calls would fail in the same way.
    fn tolerate<T>(&mut self, subject: Option<&str>, version: Option<i32>, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(Error { kind, message }) if !matches!(kind, ErrorKind::Unavailable | ErrorKind::Forbidden) => {
                self.report.problems.push(Problem { subject: subject.map(str::to_owned), version, message });
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    fn progress(&mut self, subject: &str) -> &mut Progress<'a> {
        self.subjects.get_mut(subject).expect("only subjects that were read have steps")
    }
}

impl Progress<'_> {
    fn existing(&self, number: i32) -> Option<&ArchivedVersion> {
        let versions = &self.target.versions;
        versions.binary_search_by_key(&number, |existing| existing.version).ok().map(|index| &versions[index])
    }

    /// The subject's own mode after the import.
    fn final_mode(&self) -> Option<Mode> {
        [self.target.mode, self.source.mode].into_iter().flatten().find(|mode| *mode != Mode::Import)
    }
}

/// Checks that `existing` has the id and the schema of the source. Two registries may spell one schema differently.
async fn compare(admin: &Admin, existing: &ArchivedVersion, id: SchemaId, candidate: Candidate) -> Result<()> {
    if existing.id != id {
        return Err(conflict(format!("it has id {id} in the source, and id {} in this registry", existing.id)));
    }
    if existing.definition() == candidate.definition {
        return Ok(());
    }
    let own = Candidate { definition: existing.definition(), ..candidate.clone() };
    let found = look_up(admin, candidate).await?;
    // The source may have given an id to each spelling of one schema. A look-up returns only the latest of them.
    if found == Some(id) || (found.is_some() && found == look_up(admin, own).await?) {
        return Ok(());
    }
    Err(conflict(format!("its id {id} belongs to another schema in this registry")))
}

/// The id under which the subject has the schema of `candidate`.
async fn look_up(admin: &Admin, candidate: Candidate) -> Result<Option<SchemaId>> {
    let found = admin.registry_as::<Version>(Call::LookUp { candidate, deleted: Deleted::Include }).await;
    Ok(optional(found)?.map(|found| found.schema.id))
}

/// Returns true if setting `wanted` would change `current`.
fn changes(wanted: &Config, current: &Config) -> bool {
    wanted.level.is_some_and(|level| Some(level) != current.level)
        || wanted.normalize.is_some_and(|normalize| normalize != current.normalize.unwrap_or(false))
}

fn conflict(message: String) -> Error {
    Error::new(ErrorKind::IdMismatch, message)
}
