//! Makes a mirror's topics, their settings, and its ACLs and schemas follow the source. Each pass compares both
//! clusters and remembers nothing, so any broker can make the next one, and two passes may overlap.
//!
//! - `source_topics.rs`: the selected topics of the source, and their counterparts here.
//! - `configs.rs`: reads their settings. `settings.rs`: translates them.
//! - `changes.rs`: creates, grows and configures topics. `problems.rs`: the topics for which that fails.
//! - `rollback.rs`: the topics whose settings may have gone back in the source. `policies.rs`: the checks before a copy deletes.
//! - `acls.rs`, `schemas.rs`: the things that are copied on request.
//! - `creation.rs`: checks and creates a mirror. `dry_run.rs` and `caveats.rs`: the plan for one.

mod acls;
mod caveats;
mod changes;
mod configs;
mod creation;
mod dry_run;
mod policies;
mod problems;
mod rollback;
mod schemas;
mod settings;
mod source_topics;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::Admin;
use ottla_admin::mirrors::{ExtraAcls, Problem, ProblemKind};
use ottla_base::{CollectMap as _, Uuid};
use ottla_client::Topics;
use ottla_metadata::{AlterMirror, Image, Mirror, MirrorChange, MirrorState};
use ottla_net::timer;

pub(crate) use self::acls::copy_last_acls;
pub(crate) use self::creation::{alter, create, is_ottla};
pub(crate) use self::dry_run::plan;
pub(crate) use self::policies::{confirm_policies, copy_last_settings, pause_deletion};
pub(crate) use self::schemas::release_registry;
use self::source_topics::SourceTopics;
use crate::context::Context;
use crate::health::Subject;
use crate::problem;

/// The interval at which new topics, partitions, settings and ACLs are looked for.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(5);

/// The interval at which schemas are compared.
const COMPARISON_INTERVAL: Duration = Duration::from_secs(30);

/// The interval at which the last step of a promotion is repeated.
const FINISH_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Follows the source while the mirror copies, and completes the mirror once it has stopped.
pub(crate) async fn run(context: Arc<Context>, mirror_id: Uuid) {
    let state = move |image: &Image| image.mirror_by_id(mirror_id).map(|mirror| mirror.state);
    loop {
        let mirror = context.cluster.image().mirror_by_id(mirror_id).cloned();
        let before = mirror.as_ref().map(|mirror| mirror.state);
        tokio::select! {
            biased;
            is_running = wait_until(&context, move |image| state(image) != before) => if !is_running {
                return;
            },
            () = work(&context, mirror) => {}
        }
        for subject in [Subject::Topics, Subject::Settings, Subject::Acls, Subject::Schemas] {
            context.health.set_problems(mirror_id, subject, Vec::new());
        }
        context.health.set_extra_acls(mirror_id, ExtraAcls::default());
    }
}

/// Creates, grows and configures the topics of `mirror` now, and returns the problems of single topics. Errors: the
/// source cannot be used.
pub(crate) async fn sync(context: &Context, mirror: &Mirror) -> Result<Vec<Problem>, Problem> {
    let source_topics = SourceTopics::fetch(context, &mirror.spec, Some(mirror)).await?;
    let mut problems = changes::extend(context, mirror, &source_topics).await?;
    problems.extend(changes::configure(context, mirror, &source_topics).await?);
    Ok(problems)
}

/// Gives the topics of `mirror` the settings of the source now, unless the source cannot be used.
async fn copy_settings(context: &Context, mirror: &Mirror) -> Result<Vec<Problem>, Problem> {
    // The search for new topics reports such a source.
    let Ok(source_topics) = SourceTopics::fetch(context, &mirror.spec, Some(mirror)).await else {
        return Ok(Vec::new());
    };
    changes::configure(context, mirror, &source_topics).await
}

/// The topics of the source that `mirror` selects and has not created, each with the reason.
pub(crate) async fn unmirrored(context: &Context, mirror: &Mirror) -> Result<BTreeMap<String, String>, Problem> {
    let source_topics = SourceTopics::fetch(context, &mirror.spec, Some(mirror)).await?;
    let new =
        source_topics.new.iter().map(|topic| (topic.name.to_string(), "this cluster does not have it".to_owned()));
    // A named topic that neither side has leaves nothing behind.
    let blocked = source_topics.problems.iter().filter(|(_, cause)| cause.kind != ProblemKind::TopicMissing);
    Ok(new.chain(blocked.map(|(name, cause)| (name.to_owned(), cause.message.clone()))).collect_map())
}

/// Copies ACLs and schemas now, if `mirror` has them.
pub(crate) async fn copy_extras(context: &Context, mirror: &Mirror) -> Vec<Problem> {
    let (acls, schemas) = tokio::join!(biased; acls::copy(context, mirror), schemas::copy(context, mirror));
    // An ACL that covers too much must not hold up the promotion that ends that.
    let mut problems = [Vec::from_iter(acls.err()), flatten(schemas)].concat();
    // Both say the same about a source that cannot be used.
    problems.dedup();
    problems
}

/// Does what the state of `mirror` asks for, and never ends.
async fn work(context: &Context, mirror: Option<Arc<Mirror>>) {
    if let Some(mirror) = mirror {
        match mirror.state {
            MirrorState::Mirroring => follow(context, mirror.mirror_id).await,
            MirrorState::Stopping => finish(context, &mirror).await,
            MirrorState::Paused | MirrorState::Promoted => {}
        }
    }
    std::future::pending().await
}

/// Each subject has its own loop, so that one that hangs or fails holds up no other.
async fn follow(context: &Context, mirror_id: Uuid) {
    let topics = |mirror: Arc<Mirror>| async move {
        let source_topics = SourceTopics::fetch(context, &mirror.spec, Some(&mirror)).await?;
        changes::extend(context, &mirror, &source_topics).await
    };
    let settings = |mirror: Arc<Mirror>| async move { copy_settings(context, &mirror).await };
    let acls = |mirror: Arc<Mirror>| async move { acls::copy(context, &mirror).await };
    let schemas = |mirror: Arc<Mirror>| async move { schemas::copy(context, &mirror).await };
    tokio::join!(
        biased;
        repeat(context, mirror_id, Subject::Topics, DISCOVERY_INTERVAL, topics),
        repeat(context, mirror_id, Subject::Settings, DISCOVERY_INTERVAL, settings),
        repeat(context, mirror_id, Subject::Acls, DISCOVERY_INTERVAL, acls),
        repeat(context, mirror_id, Subject::Schemas, COMPARISON_INTERVAL, schemas),
    );
}

/// Makes a pass after each `interval`, and notes its problems. One that fails as a whole is repeated sooner.
async fn repeat<F>(
    context: &Context,
    mirror_id: Uuid,
    subject: Subject,
    interval: Duration,
    pass: impl Fn(Arc<Mirror>) -> F,
) where
    F: Future<Output = Result<Vec<Problem>, Problem>>,
{
    loop {
        let Some(mirror) = context.cluster.image().mirror_by_id(mirror_id).cloned() else { return };
        let outcome = pass(mirror).await;
        let pause = if outcome.is_ok() { interval } else { DISCOVERY_INTERVAL };
        context.health.set_problems(mirror_id, subject, flatten(outcome));
        timer::sleep(pause).await;
    }
}

/// Completes a stopping mirror when its last topic is promoted. It needs no source.
async fn finish(context: &Context, mirror: &Mirror) {
    let mirror_id = mirror.mirror_id;
    let is_promoted = move |image: &Image| image.topics_of_mirror(mirror_id).all(|(topic, _)| !topic.is_mirrored());
    while wait_until(context, is_promoted).await {
        let problem = release_registry(context, mirror).await.err();
        let is_released = problem.is_none();
        context.health.set_problems(mirror_id, Subject::Schemas, Vec::from_iter(problem));
        if is_released && context.decide(AlterMirror { mirror_id, change: MirrorChange::Finish }).await.is_ok() {
            return;
        }
        timer::sleep(FINISH_RETRY_INTERVAL).await;
    }
}

/// Waits until `condition` is true of the image. Returns false if the node is stopping.
async fn wait_until(context: &Context, condition: impl Fn(&Image) -> bool) -> bool {
    let mut images = context.cluster.published().clone();
    while !condition(&images.get()) {
        if !images.changed().await {
            return false;
        }
    }
    true
}

/// The source of `mirror`, once it has shown the cluster id that the mirror was created with.
async fn checked_source(context: &Context, mirror: &Mirror) -> Result<Arc<Admin>, Problem> {
    let source = context.sources.admin(&mirror.spec.source)?;
    problem::check_cluster_id(mirror, &source_topics::metadata(&source, Topics::None).await?)?;
    Ok(source)
}

fn flatten(outcome: Result<Vec<Problem>, Problem>) -> Vec<Problem> {
    outcome.unwrap_or_else(|problem| vec![problem])
}
