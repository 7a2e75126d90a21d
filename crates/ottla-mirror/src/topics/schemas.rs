//! Copies the schema registry of an Ottla source, with its ids.
//!
//! The registry here is in IMPORT mode until the whole mirror ends, so that it assigns no id that the source may still
//! assign. Permanent deletions are not copied.

use std::collections::BTreeSet;

use futures_util::stream::{self, StreamExt, TryStreamExt};
use ottla_admin::Admin;
use ottla_admin::mirrors::{CallError, Caveat, CaveatKind, Problem, ProblemKind};
use ottla_admin::schemas::{Archive, ImportReport};
use ottla_admin::text::first_few;
use ottla_base::CollectMap as _;
use ottla_broker::registry::SchemaIds;
use ottla_metadata::{AlterMirroredTopics, Mirror, MirrorState, TopicState, TopicsChange};
use ottla_protocol::registry::{Call, Deleted, Error, ErrorKind, Mode, Summary};

use super::{COMPARISON_INTERVAL, checked_source};
use crate::context::Context;

/// The number of subjects with an unchanged latest version that a pass compares in full. Each costs three requests.
const RECHECKED_MAX: usize = 64;

/// The number of subjects whose modes are restored at once.
const CONCURRENT_SUBJECTS: usize = 8;

/// The most problems of single subjects that a pass reports.
const PROBLEMS_MAX: usize = 10;

/// Copies the schemas that are missing here, if `mirror` copies schemas.
pub(super) async fn copy(context: &Context, mirror: &Mirror) -> Result<Vec<Problem>, Problem> {
    if !mirror.spec.copies_schemas || !hold_registry(context, mirror).await? {
        return Ok(Vec::new());
    }
    let source = checked_source(context, mirror).await?;
    let theirs = subjects(&source).await?;
    if theirs.is_empty() {
        return Ok(Vec::new());
    }
    let local = context.local(&mirror.name);
    let ours = local.schema_subjects("", Deleted::Include).await.map_err(of_local)?;
    let round = context.clock.wall().0.unsigned_abs() / 1000 / COMPARISON_INTERVAL.as_secs();
    let archive = export(&source, due_subjects(&theirs, &ours, round)).await.map_err(of_source)?;
    let report = local.import_schemas(&archive, std::future::pending()).await;
    // An import keeps the registry's settings for the sake of other subjects, but these may all be copies too.
    if report.kept_config.is_some() && names(&ours).is_subset(&names(&theirs)) {
        local.registry(Call::SetConfig { subject: None, config: archive.config }).await.map_err(of_local)?;
    }
    Ok(problems(report))
}

/// The latest version of each subject of `source`.
pub(super) async fn subjects(source: &Admin) -> Result<Vec<Summary>, Problem> {
    // Any other call could create the registry's topic in the source.
    match source.is_registry_in_use().await.map_err(of_source)? {
        true => source.schema_subjects("", Deleted::Include).await.map_err(of_source),
        false => Ok(Vec::new()),
    }
}

/// Warns of the subjects in `local` that are no copies of `theirs`. Both registries count ids from 1.
pub(super) async fn collision_caveat(local: &Admin, theirs: &[Summary]) -> Result<Option<Caveat>, Problem> {
    if !local.is_registry_in_use().await.map_err(of_local)? {
        return Ok(None);
    }
    let theirs = BTreeSet::from_iter(theirs.iter().map(|latest| (&latest.subject, latest.id)));
    let ours = local.schema_subjects("", Deleted::Include).await.map_err(of_local)?;
    let own = Vec::from_iter(ours.iter().filter(|it| !theirs.contains(&(&it.subject, it.id))).map(|it| &it.subject));
    let message = format!(
        "the registry here has schemas of its own ({}): a schema of the source whose id is taken is not copied, which \
         blocks a promotion, and its records are not decoded here",
        first_few(&own)
    );
    Ok((!own.is_empty()).then(|| Caveat::new(CaveatKind::Schemas, message)))
}

/// Ends the IMPORT mode of a `mirror` that is stopping or was deleted, unless another mirror needs it.
pub(crate) async fn release_registry(context: &Context, mirror: &Mirror) -> Result<(), Problem> {
    let needs_import = |it: &Mirror| it.mirror_id != mirror.mirror_id && it.spec.copies_schemas && it.state.is_open();
    let is_needed = context.cluster.image().mirrors.values().any(|other| needs_import(other));
    if !mirror.spec.copies_schemas || mirror.state == MirrorState::Promoted {
        return Ok(());
    }
    skip_ids_after_promotion(context, mirror).await?;
    if is_needed {
        return Ok(());
    }
    end_import_modes(&context.local(&mirror.name)).await.map_err(|error| {
        let remedy = "`ottla schema config --mode READWRITE` ends it";
        Problem::new(ProblemKind::Other, format!("the schema registry is still in IMPORT mode ({remedy}): {error}"))
    })
}

/// Copied records and the caches of clients may have ids whose schemas were not copied: the source has lost or permanently
/// deleted them, or has issued them just before a failover.
async fn skip_ids_after_promotion(context: &Context, mirror: &Mirror) -> Result<(), Problem> {
    let image = context.cluster.image();
    if !image.topics_of_mirror(mirror.mirror_id).any(|(_, copy)| matches!(copy.topic.state, TopicState::Promoted(_))) {
        return Ok(());
    }
    let ids = SchemaIds::new(&context.controller);
    ids.skip(context.clock.wall(), &*context.entropy).await.map_err(|error| {
        Problem::new(ProblemKind::Other, format!("the schema registry is still in IMPORT mode: {error}"))
    })
}

/// Keeps the registry from assigning the ids that the records of a new mirror name. Deserializers ask for a schema by its id alone.
pub(super) async fn avoid_source_ids(context: &Context) -> Result<(), CallError> {
    let skipped = SchemaIds::new(&context.controller).skip(context.clock.wall(), &*context.entropy).await;
    skipped.map_err(|error| CallError::Unavailable(error.message))
}

/// Puts the registry into IMPORT mode. Returns false instead if the mirror has ended.
async fn hold_registry(context: &Context, mirror: &Mirror) -> Result<bool, Problem> {
    let local = context.local(&mirror.name);
    if local.schema_mode(None).await.map_err(of_local)? == Mode::Import {
        return Ok(true);
    }
    // Another broker may have just released the registry. The controller knows, and rejects this empty change then.
    let probe = AlterMirroredTopics { mirror_id: mirror.mirror_id, change: TopicsChange::Create(Vec::new()) };
    match context.decide(probe).await {
        Ok(_) => {}
        Err(CallError::Rejected(_)) => return Ok(false),
        Err(error) => return Err(Problem::new(ProblemKind::Other, format!("cannot import schemas here: {error}"))),
    }
    local.registry(Call::SetMode { subject: None, mode: Mode::Import, force: true }).await.map_err(of_local)?;
    Ok(true)
}

/// An import that was dropped leaves its subject in IMPORT mode too.
async fn end_import_modes(local: &Admin) -> Result<(), Error> {
    if !local.is_registry_in_use().await? {
        return Ok(());
    }
    end_import_mode(local, None).await?;
    let subjects = stream::iter(local.schema_subjects("", Deleted::Include).await?);
    let ends = subjects.map(|latest| end_import_mode(local, Some(latest.subject)));
    ends.buffered(CONCURRENT_SUBJECTS).try_collect().await
}

async fn end_import_mode(local: &Admin, subject: Option<String>) -> Result<(), Error> {
    if local.schema_mode(subject.as_deref()).await? == Mode::Import {
        local.registry(Call::DeleteMode { subject }).await?;
    }
    Ok(())
}

/// The subjects whose latest version differs here, and some others. Those take turns, so that changes of their
/// settings and of their older versions follow too.
fn due_subjects(theirs: &[Summary], ours: &[Summary], round: u64) -> Vec<String> {
    let ours = ours.iter().map(|latest| (latest.subject.as_str(), latest)).collect_map();
    let turns = theirs.len().div_ceil(RECHECKED_MAX) as u64;
    let due = (0u64..).zip(theirs).filter(|(number, latest)| {
        let copy = Summary { is_local: false, ..Summary::clone(latest) };
        number % turns == round % turns || ours.get(latest.subject.as_str()) != Some(&&copy)
    });
    due.map(|(_, latest)| latest.subject.clone()).collect()
}

async fn export(source: &Admin, names: Vec<String>) -> Result<Archive, Error> {
    let mut subjects = source.export_subjects(names).await?;
    for subject in &mut subjects {
        // READWRITE would exempt the subject from the registry's IMPORT mode.
        subject.mode.take_if(|mode| *mode == Mode::ReadWrite);
    }
    Ok(Archive { config: source.schema_config(None).await?, subjects, ..Archive::default() })
}

fn names(subjects: &[Summary]) -> BTreeSet<&str> {
    subjects.iter().map(|latest| latest.subject.as_str()).collect()
}

fn problems(report: ImportReport) -> Vec<Problem> {
    let of_subjects = report.problems.into_iter().take(PROBLEMS_MAX).map(|it| match (it.subject, it.version) {
        (Some(subject), Some(version)) => format!("cannot copy version {version} of subject {subject}: {}", it.message),
        (Some(subject), None) => format!("cannot copy subject {subject}: {}", it.message),
        (None, _) => format!("cannot copy the settings of the schema registry: {}", it.message),
    });
    let stopped =
        report.stopped.map(|reason| Problem::new(ProblemKind::Other, format!("cannot import schemas here: {reason}")));
    stopped.into_iter().chain(of_subjects.map(|message| Problem::new(ProblemKind::SchemaRejected, message))).collect()
}

fn of_source(error: Error) -> Problem {
    let kind = match error.kind {
        ErrorKind::Forbidden => ProblemKind::AccessDenied,
        ErrorKind::Unavailable => ProblemKind::SourceUnreachable,
        _ => ProblemKind::Other,
    };
    Problem::new(kind, format!("cannot read the source's schemas: {error}"))
}

fn of_local(error: Error) -> Problem {
    Problem::new(ProblemKind::Other, format!("cannot import schemas here: {error}"))
}

#[cfg(test)]
mod tests {
    use ottla_protocol::registry::{Format, SchemaId};

    use super::*;

    fn registry(count: usize) -> Vec<Summary> {
        let latest = |number: usize| Summary {
            subject: format!("s{number}"),
            version: 1,
            is_deleted: false,
            id: SchemaId(1),
            format: Format::Avro,
            is_local: false,
        };
        (0..count).map(latest).collect()
    }

    #[test]
    fn changed_subjects_are_due_at_once_and_all_others_in_turn() {
        let ours = registry(3 * RECHECKED_MAX - 1);
        let mut theirs = registry(3 * RECHECKED_MAX);
        theirs[1].version = 2;
        theirs[2].is_deleted = true;
        let rounds = [7, 8, 9].map(|round| due_subjects(&theirs, &ours, round));
        for due in &rounds {
            assert!([&theirs[1], &theirs[2], &theirs[ours.len()]].iter().all(|latest| due.contains(&latest.subject)));
            assert!(due.len() <= RECHECKED_MAX + 3);
        }
        assert_eq!(BTreeSet::from_iter(rounds.concat()).len(), theirs.len());
    }
}
